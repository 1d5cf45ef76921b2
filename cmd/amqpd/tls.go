package main

import (
	"cmp"
	"crypto/tls"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"amqpd/internal/pki"
	"amqpd/mgmt/metrics"
)

// certificates holds the TLS configuration of the listeners. It can be reloaded at runtime. Each
// handshake uses the current configuration, so renewing a certificate needs no restart and breaks no
// connection.
type certificates struct {
	amqp, web, metrics atomic.Pointer[serverTLS] // nil if no listener of that kind uses TLS

	webSockets map[*protocolPlugin]*atomic.Pointer[serverTLS] // the map never changes
}

// serverTLS is the TLS configuration of one kind of listener.
type serverTLS struct {
	file     string // path of the certificate
	config   *tls.Config
	expiries []metrics.Certificate
}

// loadCertificates reads the files named by the listeners' TLS settings. It returns nil if there is no
// TLS listener.
func loadCertificates(c *config) (*certificates, error) {
	if !c.listensWithTLS() {
		return nil, nil
	}
	s := &certificates{webSockets: map[*protocolPlugin]*atomic.Pointer[serverTLS]{}}
	for _, pl := range protocolPlugins {
		s.webSockets[pl] = new(atomic.Pointer[serverTLS])
	}
	return s, s.load(c)
}

// listensWithTLS reports whether any listener for clients speaks TLS, or will once its plugin is enabled.
func (c *config) listensWithTLS() bool {
	return c.messagingHasTLS() || c.webHasTLS() || len(c.metricsTLSListen) > 0 ||
		slices.ContainsFunc(c.pluginListeners(), func(l pluginListener) bool { return l.secure && len(l.addresses) > 0 })
}

// messagingHasTLS reports whether a listener uses the certificates of AMQP.
func (c *config) messagingHasTLS() bool {
	return len(c.amqpsListen)+len(c.stream.tlsListen) > 0 || c.pluginHasTLS(func(l pluginListener) bool { return !l.web })
}

// webHasTLS reports whether a listener of the management API speaks TLS.
func (c *config) webHasTLS() bool {
	return len(c.httpsListen) > 0 || c.httpTLS && len(c.httpListen) > 0
}

// load reads the files named by the settings. After an error the previous configuration stays in
// effect.
func (s *certificates) load(c *config) (err error) {
	var forAMQP, forWeb, forMetrics *serverTLS
	if c.messagingHasTLS() {
		forAMQP, err = tlsForAMQP(c)
	}
	if c.webHasTLS() && err == nil {
		forWeb, err = tlsForHTTP(c, webTLS)
	}
	if len(c.metricsTLSListen) > 0 && err == nil {
		forMetrics, err = tlsForHTTP(c, metricsTLS)
	}
	forWebSockets := map[*protocolPlugin]*serverTLS{}
	for _, pl := range protocolPlugins {
		if err == nil && c.pluginHasTLS(func(l pluginListener) bool { return l.web && l.plugin == pl }) {
			forWebSockets[pl], err = tlsForWebSocket(c, pl.webTLS())
		}
	}
	if err != nil {
		return err
	}
	for pl, current := range s.webSockets {
		current.Store(forWebSockets[pl])
	}
	s.amqp.Store(forAMQP)
	s.web.Store(forWeb)
	s.metrics.Store(forMetrics)
	return nil
}

// tlsForAMQP builds the TLS configuration of the AMQP listeners.
func tlsForAMQP(c *config) (*serverTLS, error) {
	m, err := loadTLS(c, c.tls, amqpTLS.prefix, amqpTLS.prefix)
	if err != nil {
		return nil, err
	}
	o := m.Server()
	// TLS 1.3 sends session tickets after the handshake. RabbitMQ sends none, and its Java client
	// loses bytes in non-blocking mode if anything precedes the first AMQP frame.
	o.SessionTicketsDisabled = true
	switch {
	case c.tlsVerifyPeer:
		o.ClientAuth = tls.RequireAndVerifyClientCert
	case c.tls.ca != "":
		o.ClientAuth = tls.VerifyClientCertIfGiven
	}
	return &serverTLS{c.tls.cert, o, c.tls.expiries("amqp", m)}, nil
}

// tlsForHTTP builds the TLS configuration of a group's HTTP listeners. They offer HTTP/2. They request
// a client certificate only if the group has a CA, because their users log in with a password.
func tlsForHTTP(c *config, g tlsGroup) (*serverTLS, error) {
	own, pair := *g.field(c), g.prefix
	if own.cert == "" {
		pair = amqpTLS.prefix
	}
	s := own.or(c.tls)
	m, err := loadTLS(c, s, g.prefix, pair)
	if err != nil {
		return nil, err
	}
	o := m.Server()
	o.NextProtos = []string{"h2", "http/1.1"}
	if s.ca != "" {
		o.ClientAuth = tls.RequireAndVerifyClientCert
	}
	return &serverTLS{s.cert, o, s.expiries(strings.TrimSuffix(g.prefix, "-tls-"), m)}, nil
}

// tlsForWebSocket is tlsForHTTP without HTTP/2, which has no upgrade.
func tlsForWebSocket(c *config, g tlsGroup) (*serverTLS, error) {
	s, err := tlsForHTTP(c, g)
	if err == nil {
		s.config.NextProtos = []string{"http/1.1"}
	}
	return s, err
}

// loadTLS reads the files of a listener; see tlsSettings.options.
func loadTLS(c *config, s tlsSettings, prefix, pair string) (*pki.Material, error) {
	o := s.options(prefix, pair)
	o.Names.CRLCheck = cmp.Or(c.source(o.Names.CRLCheck), o.Names.CRLCheck)
	if s.ca == "" { // no client is asked for a certificate
		o.CRLCheck = pki.CRLOff
	}
	return pki.Load(o)
}

// expiry returns a function that reports the file and expiry of the current AMQP certificate. It
// returns nil if there are no certificates.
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

// pluginExpiries is expiry for the TLS listeners of the protocolPlugins, by their protocol names.
func (s *certificates) pluginExpiries() map[string]func() (file string, expires time.Time) {
	if s == nil {
		return nil
	}
	all := map[string]func() (string, time.Time){}
	for pl, current := range s.webSockets {
		all[pl.name+"/ssl"] = s.expiry()
		all["https/web-"+pl.name] = func() (string, time.Time) { return current.Load().expiry() }
	}
	return all
}

func (s *serverTLS) expiry() (file string, expires time.Time) {
	if s == nil { // the listener is just being closed
		return "", time.Now().AddDate(10000, 0, 0)
	}
	return s.file, s.config.Certificates[0].Leaf.NotAfter
}

// listenerConfig returns the configuration for the AMQP listener, which delegates every handshake to
// the current one.
func (s *certificates) listenerConfig() *tls.Config { return current(&s.amqp) }

// webConfig is listenerConfig for the management API.
func (s *certificates) webConfig() *tls.Config { return current(&s.web) }

// metricsConfig is listenerConfig for the metrics.
func (s *certificates) metricsConfig() *tls.Config { return current(&s.metrics) }

func current(of *atomic.Pointer[serverTLS]) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			if s := of.Load(); s != nil {
				return s.config, nil
			}
			return nil, errors.New("the listener's plugin is being enabled or disabled")
		},
	}
}
