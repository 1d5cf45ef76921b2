package server

import (
	"cmp"
	"crypto/tls"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"amqpd/internal/config"
	"amqpd/internal/plumbing/pki"
	"amqpd/mgmt/metrics"
)

// certificates holds the TLS configuration of the listeners. It can be reloaded at runtime. Each
// handshake uses the current configuration, so renewing a certificate needs no restart and breaks no
// connection.
type certificates struct {
	amqp, web, metrics atomic.Pointer[serverTLS] // nil if no listener of that kind uses TLS

	webSockets map[*config.ProtocolPlugin]*atomic.Pointer[serverTLS] // the map never changes
}

// serverTLS is the TLS configuration of one kind of listener.
type serverTLS struct {
	file   string // path of the certificate
	config *tls.Config
	loaded loadedTLS
}

// loadedTLS is the contents of a group's files.
type loadedTLS struct {
	use string // metrics.Certificate.Use
	*pki.Material
}

// loadCertificates reads the files named by the listeners' TLS settings. It returns nil if there is no
// TLS listener.
func loadCertificates(c *config.Config) (*certificates, error) {
	if !c.ListensWithTLS() {
		return nil, nil
	}
	s := &certificates{webSockets: map[*config.ProtocolPlugin]*atomic.Pointer[serverTLS]{}}
	for _, pl := range config.ProtocolPlugins {
		s.webSockets[pl] = new(atomic.Pointer[serverTLS])
	}
	return s, s.load(c)
}

// load reads the files named by the settings. After an error the previous configuration stays in
// effect.
func (s *certificates) load(c *config.Config) (err error) {
	var forAMQP, forWeb, forMetrics *serverTLS
	if c.MessagingHasTLS() {
		forAMQP, err = tlsForAMQP(c)
	}
	if c.WebHasTLS() && err == nil {
		forWeb, err = tlsForHTTP(c, config.WebTLS)
	}
	if len(c.MetricsTLSListen) > 0 && err == nil {
		forMetrics, err = tlsForHTTP(c, config.MetricsTLS)
	}
	forWebSockets := map[*config.ProtocolPlugin]*serverTLS{}
	for _, pl := range config.ProtocolPlugins {
		if err == nil && c.PluginHasTLS(func(l config.PluginListener) bool { return l.Web && l.Plugin == pl }) {
			forWebSockets[pl], err = tlsForWebSocket(c, pl.WebTLS())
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
func tlsForAMQP(c *config.Config) (*serverTLS, error) {
	m, err := loadTLS(c, c.TLS, config.MessagingTLS.Prefix, config.MessagingTLS.Prefix)
	if err != nil {
		return nil, err
	}
	o := m.Server()
	// TLS 1.3 sends session tickets after the handshake. RabbitMQ sends none, and its Java client
	// loses bytes in non-blocking mode if anything precedes the first AMQP frame.
	o.SessionTicketsDisabled = true
	switch {
	case c.TLSVerifyPeer:
		o.ClientAuth = tls.RequireAndVerifyClientCert
	case c.TLS.CA != "":
		o.ClientAuth = tls.VerifyClientCertIfGiven
	}
	return &serverTLS{c.TLS.Cert, o, loadedTLS{"amqp", m}}, nil
}

// tlsForHTTP builds the TLS configuration of a group's HTTP listeners. They offer HTTP/2. They request
// a client certificate only if the group has a CA, because their users log in with a password.
func tlsForHTTP(c *config.Config, g config.TLSGroup) (*serverTLS, error) {
	own, pair := *g.Field(c), g.Prefix
	if own.Cert == "" {
		pair = config.MessagingTLS.Prefix
	}
	s := own.Or(c.TLS)
	m, err := loadTLS(c, s, g.Prefix, pair)
	if err != nil {
		return nil, err
	}
	o := m.Server()
	o.NextProtos = []string{"h2", "http/1.1"}
	if s.CA != "" {
		o.ClientAuth = tls.RequireAndVerifyClientCert
	}
	return &serverTLS{s.Cert, o, loadedTLS{strings.TrimSuffix(g.Prefix, "-tls-"), m}}, nil
}

// tlsForWebSocket is tlsForHTTP without HTTP/2, which has no upgrade.
func tlsForWebSocket(c *config.Config, g config.TLSGroup) (*serverTLS, error) {
	s, err := tlsForHTTP(c, g)
	if err == nil {
		s.config.NextProtos = []string{"http/1.1"}
	}
	return s, err
}

// loadTLS reads the files of a listener; see config.TLSSettings.Options.
func loadTLS(c *config.Config, s config.TLSSettings, prefix, pair string) (*pki.Material, error) {
	o := s.Options(prefix, pair)
	o.Names.CRLCheck = cmp.Or(c.Source(o.Names.CRLCheck), o.Names.CRLCheck)
	if s.CA == "" { // no client is asked for a certificate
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

// pluginExpiries is expiry for the TLS listeners of the config.ProtocolPlugins, by their protocol names.
func (s *certificates) pluginExpiries() map[string]func() (file string, expires time.Time) {
	if s == nil {
		return nil
	}
	all := map[string]func() (string, time.Time){}
	for pl, current := range s.webSockets {
		all[pl.Name+"/ssl"] = s.expiry()
		all["https/web-"+pl.Name] = func() (string, time.Time) { return current.Load().expiry() }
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

// certificatesInUse lists the certificates that the process has loaded.
func (p *process) certificatesInUse() (all []metrics.Certificate) {
	for _, loaded := range p.loadedTLS() {
		for _, e := range loaded.CertificateExpiries() {
			c := metrics.Certificate{Use: loaded.use, File: e.File, Expires: e.Until}
			if e.What == pki.CACertificate {
				c.Use += "-ca"
			}
			all = append(all, c)
		}
	}
	return all
}

// loadedTLS lists what the listeners and the cluster use.
func (p *process) loadedTLS() (all []loadedTLS) {
	if s := p.certs; s != nil {
		servers := []*serverTLS{s.amqp.Load(), s.web.Load(), s.metrics.Load()}
		for _, pl := range config.ProtocolPlugins {
			servers = append(servers, s.webSockets[pl].Load())
		}
		for _, server := range servers {
			if server != nil {
				all = append(all, server.loaded)
			}
		}
	}
	if p.membership == nil {
		return all
	}
	m := p.membership.material.Load()
	if m != nil {
		all = append(all, loadedTLS{"cluster", m})
	}
	return all
}
