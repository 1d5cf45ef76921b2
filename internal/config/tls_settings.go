package config

import (
	"cmp"
	"slices"
	"strings"

	"amqpd/internal/config/parse"
	"amqpd/internal/config/rabbitconf"
	"amqpd/internal/plumbing/pki"
	"amqpd/internal/rabbitmq"
)

// TLSSettings are the TLS settings of one kind of listener, or of the client that fetches
// definitions.
type TLSSettings struct {
	Cert, Key  string   // PEM paths
	Password   string   // of key; may be ""
	CA         string   // PEM path; may be ""
	Versions   []uint16 // nil means 1.2 and 1.3
	Ciphers    []uint16 // nil means Go's defaults
	Depth      *int     // maximum intermediate certificates in the peer's chain; nil means any
	Issuers    string   // PEM path; may be ""
	Revocation pki.CRLCheck
	CRL        []string // files and directories with revocation lists
}

// Options returns s for package pki. Errors name settings with prefix, or with pair for the certificate and key.
func (s TLSSettings) Options(prefix, pair string) pki.Options {
	return pki.Options{
		Cert: s.Cert, Key: s.Key, Password: s.Password, CA: s.CA, Issuers: s.Issuers,
		Depth: s.Depth, CRLCheck: s.Revocation, CRL: s.CRL, Versions: s.Versions, Ciphers: s.Ciphers,
		Names: pki.Names{
			Cert: pair + "cert", Key: pair + "key", Password: pair + "key-password", Issuers: pair + "issuers", CA: prefix + "ca",
			CRLCheck: prefix + "crl-check", CRL: prefix + "crl or crl_sources", Versions: prefix + "versions", Ciphers: prefix + "ciphers",
		},
	}
}

// Or returns s with fallbacks from other. If s has no certificate, it takes other's, and also other's
// versions and ciphers unless it sets its own.
func (s TLSSettings) Or(other TLSSettings) TLSSettings {
	if s.Cert != "" {
		return s
	}
	s.Cert, s.Key, s.Password = other.Cert, other.Key, other.Password
	s.Issuers = cmp.Or(s.Issuers, other.Issuers, other.CA)
	if s.Versions == nil {
		s.Versions = other.Versions
	}
	if s.Ciphers == nil {
		s.Ciphers = other.Ciphers
	}
	return s
}

// TLSGroup describes one set of TLS settings, whose keys have the same prefix.
type TLSGroup struct {
	Prefix  string
	Field   func(*Config) *TLSSettings
	changes change
	rabbit  string // the space-separated RabbitMQ key groups that supply it
	certDoc string
	caDoc   string
	// ca derives the CA file from the group's cacertfile, verify and fail_if_no_peer_cert.
	ca func([]rabbitmq.Entry) (string, bool)
}

// The groups of TLS settings, apart from those of WebSocket listeners.
var (
	MessagingTLS = TLSGroup{
		Prefix: "tls-", Field: func(c *Config) *TLSSettings { return &c.TLS }, changes: connections, rabbit: "ssl_options",
		certDoc: "PEM file with the server's certificate, followed by its chain",
		caDoc:   "PEM file with the CA certificates that may sign client certificates", ca: rabbitconf.ClientCA,
	}
	WebTLS = TLSGroup{
		Prefix: "http-tls-", Field: func(c *Config) *TLSSettings { return &c.WebTLS }, changes: connections,
		rabbit:  "management.ssl management.listener.ssl_opts",
		certDoc: "certificate of the management API and the console; empty uses tls-cert with its key, versions and ciphers",
		caDoc:   "PEM file with CA certificates; TLS clients of the management API then need a certificate signed by one of them, in addition to a password; empty requires no certificate",
		ca:      rabbitconf.WebClientCA,
	}
	MetricsTLS = TLSGroup{
		Prefix: "metrics-tls-", Field: func(c *Config) *TLSSettings { return &c.MetricsTLS }, changes: connections, rabbit: "prometheus.ssl",
		certDoc: "certificate of metrics-tls-listen; empty uses tls-cert with its key, versions and ciphers",
		caDoc:   "PEM file with CA certificates; clients of metrics-tls-listen then need a certificate signed by one of them; empty requires no certificate",
		ca:      rabbitconf.WebClientCA,
	}
	clusterTLS     = TLSGroup{Prefix: "cluster-tls-", Field: func(c *Config) *TLSSettings { return &c.Cluster.TLS }, changes: atStart}
	DefinitionsTLS = TLSGroup{
		Prefix: "definitions-tls-", Field: func(c *Config) *TLSSettings { return &c.DefinitionsTLS }, changes: atStart, rabbit: "definitions.tls",
		certDoc: "client certificate for fetching definitions over HTTPS; empty presents none",
		caDoc:   "PEM file with the CA certificates for the definitions server; empty uses the system's",
		ca:      func(found []rabbitmq.Entry) (string, bool) { return rabbitconf.ValueOf(found, ".cacertfile"), true },
	}
)

// keys returns the group's RabbitMQ keys for the given options, in their order.
func (g TLSGroup) keys(options string) string {
	var keys []string
	for option := range strings.FieldsSeq(options) {
		for group := range strings.FieldsSeq(g.rabbit) {
			keys = append(keys, group+"."+option)
		}
	}
	return strings.Join(keys, " ")
}

// sharedDoc returns the description of a setting that means the same in every group. Only the group of AMQP has the
// full text. The other groups refer to that text, and name the setting of their own that key goes with.
func (g TLSGroup) sharedDoc(key, belongsTo, full string) string {
	if g.Prefix == MessagingTLS.Prefix {
		return full
	}
	return "like " + MessagingTLS.Prefix + key + ", for " + g.Prefix + belongsTo
}

// rows returns the group's settings.
func (g TLSGroup) rows() []setting {
	text := func(field func(*TLSSettings) *string, parser func(string) (string, error)) func(*Config, string) error {
		return into(func(c *Config) *string { return field(g.Field(c)) }, parser)
	}
	rows := []setting{
		{
			key: "cert", kind: "path", doc: g.certDoc,
			rabbit: rabbitKeys{keys: g.keys("certfile")},
			set:    text(func(s *TLSSettings) *string { return &s.Cert }, parse.Text),
		},
		{
			key: "key", kind: "path", doc: "PEM file with the private key of " + g.Prefix + "cert",
			rabbit: rabbitKeys{keys: g.keys("keyfile certfile")},
			set:    text(func(s *TLSSettings) *string { return &s.Key }, parse.Text),
		},
		{
			key: "key-password", kind: "text", secret: true, doc: "password of " + g.Prefix + "key, if it has one",
			rabbit: rabbitKeys{keys: g.keys("password")},
			set:    text(func(s *TLSSettings) *string { return &s.Password }, parse.OptionalPassword),
		},
		{
			key: "ca", kind: "path", doc: g.caDoc,
			rabbit: rabbitKeys{keys: g.keys("cacertfile verify fail_if_no_peer_cert"), text: g.ca},
			set:    text(func(s *TLSSettings) *string { return &s.CA }, parse.Text),
		},
		{
			key: "issuers", kind: "path",
			doc: g.sharedDoc("issuers", "cert",
				"PEM file with CA certificates that complete the chain of tls-cert, as those of tls-ca do, but are not trusted"),
			rabbit: rabbitKeys{keys: g.keys("cacertfile"), text: rabbitconf.IssuersOf},
			set:    text(func(s *TLSSettings) *string { return &s.Issuers }, parse.Text),
		},
		{
			key: "depth", kind: "number",
			doc: g.sharedDoc("depth", "ca",
				"maximum number of intermediate certificates between the peer's certificate and the root in tls-ca; empty allows any"),
			rabbit: rabbitKeys{keys: g.keys("depth")},
			set:    into(func(c *Config) **int { return &g.Field(c).Depth }, parse.ChainDepth),
		},
		{
			key: "versions", kind: "list", doc: "allowed TLS versions, from 1.2 and 1.3; empty allows both",
			rabbit: rabbitKeys{keys: g.keys("versions.$version") + " " + rabbitconf.ErlangVersions, text: rabbitconf.VersionsOf},
			set:    into(func(c *Config) *[]uint16 { return &g.Field(c).Versions }, parse.TLSVersions),
		},
		{
			key: "ciphers", kind: "list", doc: "allowed cipher suites, by IANA or OpenSSL name; empty uses Go's defaults",
			rabbit: rabbitKeys{keys: g.keys("ciphers.$cipher"), text: rabbitconf.JoinedValues},
			set:    into(func(c *Config) *[]uint16 { return &g.Field(c).Ciphers }, parse.CipherSuites),
		},
	}
	for i := range rows {
		rows[i].key, rows[i].changes = g.Prefix+rows[i].key, g.changes
	}
	return append(rows, g.revocationRows()...)
}

// tlsRows are the TLS settings of all listeners.
var tlsRows = slices.Concat(MessagingTLS.rows(), []setting{
	{
		key: "tls-verify-peer", kind: "switch", def: "false",
		changes: connections,
		doc:     "reject TLS clients without a certificate signed by tls-ca; needs tls-ca",
		rabbit:  rabbitKeys{keys: "ssl_options.verify ssl_options.fail_if_no_peer_cert", text: rabbitconf.MustVerify},
		set:     into(func(c *Config) *bool { return &c.TLSVerifyPeer }, parse.Bool),
	},
}, WebTLS.rows(), MetricsTLS.rows(), clusterTLS.revocationRows())

// ListensWithTLS reports whether any listener for clients speaks TLS, or will once its plugin is enabled.
func (c *Config) ListensWithTLS() bool {
	return c.MessagingHasTLS() || c.WebHasTLS() || len(c.MetricsTLSListen) > 0 ||
		slices.ContainsFunc(c.PluginListeners(), func(l PluginListener) bool { return l.Secure && len(l.Addresses) > 0 })
}

// MessagingHasTLS reports whether a listener uses the certificates of AMQP.
func (c *Config) MessagingHasTLS() bool {
	return len(c.AMQPSListen)+len(c.Stream.TLSListen) > 0 || c.PluginHasTLS(func(l PluginListener) bool { return !l.Web })
}

// WebHasTLS reports whether a listener of the management API speaks TLS.
func (c *Config) WebHasTLS() bool {
	return len(c.HTTPSListen) > 0 || c.HTTPTLS && len(c.HTTPListen) > 0
}

// revocationRows returns the group's settings for revocation lists.
func (g TLSGroup) revocationRows() []setting {
	return []setting{
		{
			key: g.Prefix + "crl-check", kind: "off|peer|chain|best-effort", def: "off", changes: g.changes,
			doc: g.sharedDoc("crl-check", "ca", "reject peers with a revoked certificate: peer checks the peer's certificate "+
				"and chain also the intermediate ones, and both need a current list from each issuer; best-effort checks the "+
				"chain against the available lists"),
			rabbit: rabbitKeys{keys: g.keys("crl_check"), text: rabbitconf.Each(rabbitconf.CRLCheckOf)},
			set:    into(func(c *Config) *pki.CRLCheck { return &g.Field(c).Revocation }, parse.OneOf(parse.CRLChecks)),
		},
		{
			key: g.Prefix + "crl", kind: "list", changes: g.changes,
			doc: g.sharedDoc("crl", "crl-check",
				"files with revocation lists in PEM or DER, or directories of them; a changed file is reread at the next handshake"),
			rabbit: rabbitKeys{keys: g.keys("crl_sources.$index crl_sources.$index.path crl_check"), text: rabbitconf.CRLSourcesOf},
			set:    into(func(c *Config) *[]string { return &g.Field(c).CRL }, parse.CRLPaths),
		},
	}
}
