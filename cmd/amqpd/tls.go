package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"sync/atomic"
	"time"

	"amqpd/textfile"
)

// certificates is what TLS listeners show and demand. It can be read again
// while they run: each handshake takes what is current, so that a renewed
// certificate needs no restart and breaks no connection.
type certificates struct {
	amqp, web atomic.Pointer[shown] // nil where no such listener has TLS
}

// shown is what one kind of listener shows.
type shown struct {
	file   string // path of the certificate
	config *tls.Config
}

// loadCertificates reads the files that the tls-* and http-tls-* settings name. It gives nil
// when no TLS listener is set.
func loadCertificates(c *config) (*certificates, error) {
	if len(c.amqpsListen) == 0 && !c.webHasTLS() {
		return nil, nil
	}
	s := &certificates{}
	return s, s.load(c)
}

// webHasTLS tells whether a listener of the management API speaks TLS.
func (c *config) webHasTLS() bool {
	return len(c.httpsListen) > 0 || c.httpTLS && len(c.httpListen) > 0
}

// load reads the files that settings name. On an error what was current stays so.
func (s *certificates) load(c *config) error {
	forAMQP, err := c.amqpTLS()
	if err != nil {
		return err
	}
	forWeb, err := c.webTLS()
	if err != nil {
		return err
	}
	s.amqp.Store(forAMQP)
	s.web.Store(forWeb)
	return nil
}

// amqpTLS is what the listeners for AMQP show, nil where none has TLS.
func (c *config) amqpTLS() (*shown, error) {
	if len(c.amqpsListen) == 0 {
		return nil, nil
	}
	o, err := readPair("", c.tlsCert, c.tlsKey)
	if err != nil {
		return nil, err
	}
	// TLS 1.3 sends session tickets behind the handshake. RabbitMQ sends none, and the
	// non-blocking mode of its Java client loses octets when something comes before the
	// first AMQP frame.
	o.SessionTicketsDisabled = true
	if c.tlsCA != "" {
		if o.ClientCAs, err = readAuthorities("tls-ca", c.tlsCA); err != nil {
			return nil, err
		}
		o.ClientAuth = tls.VerifyClientCertIfGiven
	}
	if c.tlsVerifyPeer {
		o.ClientAuth = tls.RequireAndVerifyClientCert
	}
	return &shown{c.tlsCert, o}, nil
}

// webTLS is what the listeners for HTTP show, nil where none has TLS. They offer HTTP/2, and ask
// for a certificate only where http-tls-ca is set, because people log in with a password there.
func (c *config) webTLS() (*shown, error) {
	if !c.webHasTLS() {
		return nil, nil
	}
	begin, cert, key := "http-", c.httpTLSCert, c.httpTLSKey
	if cert == "" {
		begin, cert, key = "", c.tlsCert, c.tlsKey
	}
	o, err := readPair(begin, cert, key)
	if err != nil {
		return nil, err
	}
	o.NextProtos = []string{"h2", "http/1.1"}
	if c.httpTLSCA != "" {
		if o.ClientCAs, err = readAuthorities("http-tls-ca", c.httpTLSCA); err != nil {
			return nil, err
		}
		o.ClientAuth = tls.RequireAndVerifyClientCert
	}
	return &shown{cert, o}, nil
}

// readPair reads a certificate and its key, which settings name whose keys begin so.
func readPair(begin, certFile, keyFile string) (*tls.Config, error) {
	cert, err := textfile.Read(certFile)
	if err != nil {
		return nil, fmt.Errorf("%stls-cert: cannot read %s: %w", begin, certFile, plainCause(err))
	}
	key, err := textfile.Read(keyFile)
	if err != nil {
		return nil, fmt.Errorf("%stls-key: cannot read %s: %w", begin, keyFile, plainCause(err))
	}
	if bytes.Contains(key, []byte("ENCRYPTED")) { // in the first line, or in the second of older ones
		return nil, fmt.Errorf("%stls-key: %s has a password, which amqpd does not take; write the key without it: openssl pkey -in %s -out FILE", begin, keyFile, keyFile)
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, fmt.Errorf("%stls-cert %s and %stls-key %s are not a certificate and its key: %w", begin, certFile, begin, keyFile, err)
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{pair}}, nil
}

// expiry gives what tells the file of the current certificate for AMQP, and when it expires;
// nil without certificates.
func (s *certificates) expiry() func() (file string, expires time.Time) {
	if s == nil {
		return nil
	}
	return func() (string, time.Time) { return s.amqp.Load().expiry() }
}

// webExpiry is expiry for HTTP.
func (s *certificates) webExpiry() func() (file string, expires time.Time) {
	if s == nil {
		return nil
	}
	return func() (string, time.Time) { return s.web.Load().expiry() }
}

func (s *shown) expiry() (file string, expires time.Time) {
	return s.file, s.config.Certificates[0].Leaf.NotAfter
}

// readAuthorities reads the certificates of a PEM file, which the setting key names.
func readAuthorities(key, path string) (*x509.CertPool, error) {
	pem, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("%s: cannot read %s: %w", key, path, plainCause(err))
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%s: %s holds no certificate in PEM form", key, path)
	}
	return pool, nil
}

// listenerConfig is what tls.NewListener wants for AMQP: a configuration that hands
// every handshake on to the current one.
func (s *certificates) listenerConfig() *tls.Config { return current(&s.amqp) }

// webConfig is listenerConfig for HTTP.
func (s *certificates) webConfig() *tls.Config { return current(&s.web) }

func current(of *atomic.Pointer[shown]) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return of.Load().config, nil },
	}
}
