package main

import (
	"cmp"
	"crypto/tls"
	"errors"
	"slices"
	"strconv"
	"strings"

	"amqpd/internal/pki"
	"amqpd/rabbitmq"
)

// tlsSettings are the TLS settings of one kind of listener, or of the client that fetches
// definitions.
type tlsSettings struct {
	cert, key  string   // PEM paths
	password   string   // of key; may be ""
	ca         string   // PEM path; may be ""
	versions   []uint16 // nil means 1.2 and 1.3
	ciphers    []uint16 // nil means Go's defaults
	depth      *int     // maximum intermediate certificates in the peer's chain; nil means any
	issuers    string   // PEM path; may be ""
	revocation pki.CRLCheck
	crl        []string // files and directories with revocation lists
}

// options returns s for package pki. Errors name settings with prefix, or with pair for the certificate and key.
func (s tlsSettings) options(prefix, pair string) pki.Options {
	return pki.Options{
		Cert: s.cert, Key: s.key, Password: s.password, CA: s.ca, Issuers: s.issuers,
		Depth: s.depth, CRLCheck: s.revocation, CRL: s.crl, Versions: s.versions, Ciphers: s.ciphers,
		Names: pki.Names{
			Cert: pair + "cert", Key: pair + "key", Password: pair + "key-password", Issuers: pair + "issuers", CA: prefix + "ca",
			CRLCheck: prefix + "crl-check", CRL: prefix + "crl or crl_sources", Versions: prefix + "versions", Ciphers: prefix + "ciphers",
		},
	}
}

// or returns s with fallbacks from other. If s has no certificate, it takes other's, and also other's
// versions and ciphers unless it sets its own.
func (s tlsSettings) or(other tlsSettings) tlsSettings {
	if s.cert != "" {
		return s
	}
	s.cert, s.key, s.password = other.cert, other.key, other.password
	s.issuers = cmp.Or(s.issuers, other.issuers, other.ca)
	if s.versions == nil {
		s.versions = other.versions
	}
	if s.ciphers == nil {
		s.ciphers = other.ciphers
	}
	return s
}

// tlsGroup describes one set of TLS settings, whose keys have the same prefix.
type tlsGroup struct {
	prefix  string
	field   func(*config) *tlsSettings
	changes change
	rabbit  string // the space-separated RabbitMQ key groups that supply it
	certDoc string
	caDoc   string
	// ca derives the CA file from the group's cacertfile, verify and fail_if_no_peer_cert.
	ca func([]rabbitmq.Entry) (string, bool)
}

// The groups of TLS settings, apart from those of WebSocket listeners.
var (
	amqpTLS = tlsGroup{
		prefix: "tls-", field: func(c *config) *tlsSettings { return &c.tls }, changes: connections, rabbit: "ssl_options",
		certDoc: "PEM file with the server's certificate, followed by its chain",
		caDoc:   "PEM file with the CA certificates that may sign client certificates", ca: clientCA,
	}
	webTLS = tlsGroup{
		prefix: "http-tls-", field: func(c *config) *tlsSettings { return &c.webTLS }, changes: connections,
		rabbit:  "management.ssl management.listener.ssl_opts",
		certDoc: "certificate of the management API and the console; empty uses tls-cert with its key, versions and ciphers",
		caDoc:   "PEM file with CA certificates; TLS clients of the management API then need a certificate signed by one of them, in addition to a password; empty requires no certificate",
		ca:      webClientCA,
	}
	metricsTLS = tlsGroup{
		prefix: "metrics-tls-", field: func(c *config) *tlsSettings { return &c.metricsTLS }, changes: connections, rabbit: "prometheus.ssl",
		certDoc: "certificate of metrics-tls-listen; empty uses tls-cert with its key, versions and ciphers",
		caDoc:   "PEM file with CA certificates; clients of metrics-tls-listen then need a certificate signed by one of them; empty requires no certificate",
		ca:      webClientCA,
	}
	clusterTLS     = tlsGroup{prefix: "cluster-tls-", field: func(c *config) *tlsSettings { return &c.cluster.tls }, changes: atStart}
	definitionsTLS = tlsGroup{
		prefix: "definitions-tls-", field: func(c *config) *tlsSettings { return &c.definitionsTLS }, changes: atStart, rabbit: "definitions.tls",
		certDoc: "client certificate for fetching definitions over HTTPS; empty presents none",
		caDoc:   "PEM file with the CA certificates for the definitions server; empty uses the system's",
		ca:      func(found []rabbitmq.Entry) (string, bool) { return valueOf(found, ".cacertfile"), true },
	}
)

// keys returns the group's RabbitMQ keys for the given options, in their order.
func (g tlsGroup) keys(options string) string {
	var keys []string
	for option := range strings.FieldsSeq(options) {
		for group := range strings.FieldsSeq(g.rabbit) {
			keys = append(keys, group+"."+option)
		}
	}
	return strings.Join(keys, " ")
}

// rows returns the group's settings.
func (g tlsGroup) rows() []setting {
	text := func(field func(*tlsSettings) *string, parser func(string) (string, error)) func(*config, string) error {
		return into(func(c *config) *string { return field(g.field(c)) }, parser)
	}
	rows := []setting{
		{
			key: "cert", kind: "path", doc: g.certDoc,
			rabbit: rabbitKeys{keys: g.keys("certfile")},
			set:    text(func(s *tlsSettings) *string { return &s.cert }, anyText),
		},
		{
			key: "key", kind: "path", doc: "PEM file with the private key of " + g.prefix + "cert",
			rabbit: rabbitKeys{keys: g.keys("keyfile certfile")},
			set:    text(func(s *tlsSettings) *string { return &s.key }, anyText),
		},
		{
			key: "key-password", kind: "text", secret: true, doc: "password of " + g.prefix + "key, if it has one",
			rabbit: rabbitKeys{keys: g.keys("password")},
			set:    text(func(s *tlsSettings) *string { return &s.password }, optionalPassword),
		},
		{
			key: "ca", kind: "path", doc: g.caDoc,
			rabbit: rabbitKeys{keys: g.keys("cacertfile verify fail_if_no_peer_cert"), text: g.ca},
			set:    text(func(s *tlsSettings) *string { return &s.ca }, anyText),
		},
		{
			key: "issuers", kind: "path", doc: "PEM file with CA certificates that complete the chain of " + g.prefix + "cert, as those of " + g.prefix + "ca do, but are not trusted",
			rabbit: rabbitKeys{keys: g.keys("cacertfile"), text: issuersOf},
			set:    text(func(s *tlsSettings) *string { return &s.issuers }, anyText),
		},
		{
			key: "depth", kind: "number", doc: "maximum number of intermediate certificates between the peer's certificate and the root in " + g.prefix + "ca; empty allows any",
			rabbit: rabbitKeys{keys: g.keys("depth")},
			set:    into(func(c *config) **int { return &g.field(c).depth }, chainDepth),
		},
		{
			key: "versions", kind: "list", doc: "allowed TLS versions, from 1.2 and 1.3; empty allows both",
			rabbit: rabbitKeys{keys: g.keys("versions.$version") + " " + erlangVersions, text: versionsOf},
			set:    into(func(c *config) *[]uint16 { return &g.field(c).versions }, tlsVersions),
		},
		{
			key: "ciphers", kind: "list", doc: "allowed cipher suites, by IANA or OpenSSL name; empty uses Go's defaults",
			rabbit: rabbitKeys{keys: g.keys("ciphers.$cipher"), text: joinedValues},
			set:    into(func(c *config) *[]uint16 { return &g.field(c).ciphers }, cipherSuites),
		},
	}
	for i := range rows {
		rows[i].key, rows[i].changes = g.prefix+rows[i].key, g.changes
	}
	return append(rows, g.revocationRows()...)
}

// issuersOf returns a cacertfile, if it is usable. One that verifies nobody need not be.
func issuersOf(found []rabbitmq.Entry) (string, bool) {
	return found[0].Value, pki.HasCertificates(found[0].Value)
}

// tlsRows are the TLS settings of all listeners.
var tlsRows = slices.Concat(amqpTLS.rows(), []setting{
	{
		key: "tls-verify-peer", kind: "switch", def: "false",
		changes: connections,
		doc:     "reject TLS clients without a certificate signed by tls-ca; needs tls-ca",
		rabbit:  rabbitKeys{keys: "ssl_options.verify ssl_options.fail_if_no_peer_cert", text: mustVerify},
		set:     into(func(c *config) *bool { return &c.tlsVerifyPeer }, yesOrNo),
	},
}, webTLS.rows(), metricsTLS.rows(), clusterTLS.revocationRows())

// verifies reports whether RabbitMQ would verify a client's certificate.
func verifies(found []rabbitmq.Entry) bool { return valueOf(found, ".verify") == "verify_peer" }

// demandsCertificate reports whether RabbitMQ would reject a client without a certificate. Since
// Erlang 26, verify_peer implies that unless fail_if_no_peer_cert is false.
func demandsCertificate(found []rabbitmq.Entry) bool {
	return verifies(found) && valueOf(found, ".fail_if_no_peer_cert") != "false"
}

// missingCA replaces a cacertfile that verify_peer needs but that is not set. No file has this name,
// so the start fails.
const missingCA = "(verify_peer needs a cacertfile)"

// clientCA returns the CA file for client certificates, but only if RabbitMQ would verify them.
func clientCA(found []rabbitmq.Entry) (string, bool) {
	return valueOf(found, ".cacertfile"), verifies(found)
}

// mustVerify returns demandsCertificate as the text of a boolean setting.
func mustVerify(found []rabbitmq.Entry) (string, bool) {
	return strconv.FormatBool(demandsCertificate(found)), true
}

// webClientCA returns the CA file for HTTP clients, but only if a certificate is mandatory. An
// optional certificate says nothing about who the client is.
func webClientCA(found []rabbitmq.Entry) (string, bool) {
	return cmp.Or(valueOf(found, ".cacertfile"), missingCA), demandsCertificate(found)
}

// erlangVersions are the keys of Erlang's global TLS versions, which apply if a group sets none.
const erlangVersions = "ssl.protocol_version ssl.protocol_version.$version ssl.versions.$version"

// versionsOf lists the versions of a group, or else Erlang's.
func versionsOf(found []rabbitmq.Entry) (string, bool) {
	own := slices.DeleteFunc(slices.Clone(found), func(e rabbitmq.Entry) bool { return strings.HasPrefix(e.Key, "ssl.") })
	if len(own) > 0 {
		found = own
	}
	return joinedValues(found)
}

// joinedValues lists the values of all entries.
func joinedValues(found []rabbitmq.Entry) (string, bool) {
	values := make([]string, len(found))
	for i, e := range found {
		values[i] = e.Value
	}
	return strings.Join(values, ","), true
}

// tlsVersions parses 1.2 and 1.3, also in Erlang's form tlsv1.2. Older versions may be listed but are
// never used.
func tlsVersions(text string) (versions []uint16, err error) {
	for _, name := range list(text) {
		switch strings.TrimPrefix(strings.ToLower(name), "tlsv") {
		case "1.2":
			versions = append(versions, tls.VersionTLS12)
		case "1.3":
			versions = append(versions, tls.VersionTLS13)
		case "1", "1.0", "1.1", "sslv3":
		default:
			return nil, errors.New("is not a list of TLS versions, such as 1.2,1.3")
		}
	}
	if versions == nil && len(list(text)) > 0 {
		return nil, errors.New("allows neither TLS 1.2 nor 1.3, and amqpd speaks no older version")
	}
	return versions, nil
}

// cipherSuites returns the listed suites that Go considers secure. The others are never offered, which
// can only exclude more clients.
func cipherSuites(text string) (ids []uint16, err error) {
	for _, name := range list(text) {
		for _, suite := range tls.CipherSuites() {
			if bareSuite(suite.Name) == bareSuite(name) {
				ids = append(ids, suite.ID)
			}
		}
	}
	if ids == nil && len(list(text)) > 0 {
		return nil, errors.New("names no cipher suite that amqpd has, such as TLS_AES_128_GCM_SHA256 or ECDHE-RSA-AES256-GCM-SHA384")
	}
	return ids, nil
}

// bareSuite normalises a cipher suite's name, so that its IANA and OpenSSL names compare equal.
func bareSuite(name string) string {
	name = strings.NewReplacer("TLS_", "", "WITH_", "", "CBC_", "", "_", "", "-", "").Replace(strings.ToUpper(name))
	return strings.Replace(name, "POLY1305SHA256", "POLY1305", 1)
}

// chainDepth parses an optional number of certificates.
func chainDepth(text string) (*int, error) {
	if text == "" {
		return nil, nil
	}
	n, err := number[uint16](0, 255)(text)
	return new(int(n)), err
}

// optionalPassword is like password, but also accepts an empty value.
func optionalPassword(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	return password(text)
}
