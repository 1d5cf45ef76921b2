package main

import (
	"cmp"
	"crypto/tls"
	"errors"
	"slices"
	"strconv"
	"strings"

	"amqpd/rabbitmq"
)

// tlsSettings are the TLS settings of one kind of listener, or of the client that fetches
// definitions.
type tlsSettings struct {
	cert, key string   // PEM paths
	password  string   // of key; "" none
	ca        string   // PEM path, "" none
	versions  []uint16 // nil: 1.2 and 1.3
	ciphers   []uint16 // nil: Go's choice
	depth     *int     // most intermediate certificates in the peer's chain; nil: any number
}

// or gives the settings of a listener that may share the certificate of another: without one
// of its own it takes that, and also its versions and ciphers unless it has its own.
func (s tlsSettings) or(other tlsSettings) tlsSettings {
	if s.cert != "" {
		return s
	}
	s.cert, s.key, s.password = other.cert, other.key, other.password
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
	rabbit  string // the groups of RabbitMQ's keys that fill it, separated by blanks
	certDoc string
	caDoc   string
	// ca takes the group's cacertfile, verify and fail_if_no_peer_cert.
	ca func([]rabbitmq.Entry) (string, bool)
}

var (
	amqpTLS = tlsGroup{
		prefix: "tls-", field: func(c *config) *tlsSettings { return &c.tls }, changes: connections, rabbit: "ssl_options",
		certDoc: "PEM file with the server's certificate, followed by its chain",
		caDoc:   "PEM file with the authorities that may sign a client's certificate", ca: authorities,
	}
	webTLS = tlsGroup{
		prefix: "http-tls-", field: func(c *config) *tlsSettings { return &c.webTLS }, changes: connections,
		rabbit:  "management.ssl management.listener.ssl_opts",
		certDoc: "the certificate of the management API and the console; empty takes tls-cert with its key, versions and ciphers",
		caDoc:   "PEM file with authorities: a client of the management API with TLS has to show a certificate that one of them signed, beside its password; empty asks for none",
		ca:      webAuthorities,
	}
	metricsTLS = tlsGroup{
		prefix: "metrics-tls-", field: func(c *config) *tlsSettings { return &c.metricsTLS }, changes: connections, rabbit: "prometheus.ssl",
		certDoc: "the certificate of metrics-tls-listen; empty takes tls-cert with its key, versions and ciphers",
		caDoc:   "PEM file with authorities: a client of metrics-tls-listen has to show a certificate that one of them signed; empty asks for none",
		ca:      webAuthorities,
	}
	definitionsTLS = tlsGroup{
		prefix: "definitions-tls-", field: func(c *config) *tlsSettings { return &c.definitionsTLS }, changes: atStart, rabbit: "definitions.tls",
		certDoc: "the client certificate with which definitions are fetched over HTTPS; empty shows none",
		caDoc:   "PEM file with the authorities that may sign the certificate of the server with the definitions; empty: those of the system",
		ca:      func(found []rabbitmq.Entry) (string, bool) { return valueOf(found, ".cacertfile"), true },
	}
)

// keys gives RabbitMQ's keys of some options in the group, in the order of the options.
func (g tlsGroup) keys(options string) string {
	var keys []string
	for option := range strings.FieldsSeq(options) {
		for group := range strings.FieldsSeq(g.rabbit) {
			keys = append(keys, group+"."+option)
		}
	}
	return strings.Join(keys, " ")
}

// rows are the settings of the group.
func (g tlsGroup) rows() []setting {
	text := func(field func(*tlsSettings) *string, parse func(string) (string, error)) func(*config, string) error {
		return into(func(c *config) *string { return field(g.field(c)) }, parse)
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
			key: "key-password", kind: "text", secret: true, doc: "the password of " + g.prefix + "key, if it has one",
			rabbit: rabbitKeys{keys: g.keys("password")},
			set:    text(func(s *tlsSettings) *string { return &s.password }, optionalPassword),
		},
		{
			key: "ca", kind: "path", doc: g.caDoc,
			rabbit: rabbitKeys{keys: g.keys("cacertfile verify fail_if_no_peer_cert"), text: g.ca},
			set:    text(func(s *tlsSettings) *string { return &s.ca }, anyText),
		},
		{
			key: "depth", kind: "number", doc: "how many intermediate certificates may be between the other side's certificate and " + g.prefix + "ca; empty is any number",
			rabbit: rabbitKeys{keys: g.keys("depth")},
			set:    into(func(c *config) **int { return &g.field(c).depth }, chainDepth),
		},
		{
			key: "versions", kind: "list", doc: "the TLS versions that are allowed, of 1.2 and 1.3; empty is both",
			rabbit: rabbitKeys{keys: g.keys("versions.$version") + " " + erlangVersions, text: versionsOf},
			set:    into(func(c *config) *[]uint16 { return &g.field(c).versions }, tlsVersions),
		},
		{
			key: "ciphers", kind: "list", doc: "the cipher suites that are allowed, by their standard or OpenSSL's names; empty is Go's choice",
			rabbit: rabbitKeys{keys: g.keys("ciphers.$cipher"), text: joinedValues},
			set:    into(func(c *config) *[]uint16 { return &g.field(c).ciphers }, cipherSuites),
		},
	}
	for i := range rows {
		rows[i].key, rows[i].changes = g.prefix+rows[i].key, g.changes
	}
	return rows
}

// tlsRows are the TLS settings of all listeners.
var tlsRows = slices.Concat(amqpTLS.rows(), []setting{
	{
		key: "tls-verify-peer", kind: "switch", def: "false",
		changes: connections,
		doc:     "refuse a TLS client without a certificate that tls-ca signed; needs tls-ca",
		rabbit:  rabbitKeys{keys: "ssl_options.verify ssl_options.fail_if_no_peer_cert", text: mustVerify},
		set:     into(func(c *config) *bool { return &c.tlsVerifyPeer }, yesOrNo),
	},
	{
		key: "tls-crl-check", kind: "off|peer|chain|best-effort", def: "off",
		changes: connections,
		doc: "refuse a client whose certificate is revoked: peer checks that certificate and chain also its intermediate ones, " +
			"and both need a current list of each issuer; best-effort checks the chain against the lists that are there",
		rabbit: rabbitKeys{keys: "ssl_options.crl_check", text: each(crlCheckOf)},
		set:    into(func(c *config) *crlCheck { return &c.crlCheck }, oneOf(crlChecks)),
	},
	{
		key: "tls-crl", kind: "list",
		changes: connections,
		doc:     "files with revocation lists in PEM or DER, or folders of them; a file that changes is read again at the next handshake",
		rabbit:  rabbitKeys{keys: "ssl_options.crl_sources.$index ssl_options.crl_sources.$index.path ssl_options.crl_check", text: crlSourcesOf},
		set:     into(func(c *config) *[]string { return &c.crl }, crlPaths),
	},
}, webTLS.rows(), metricsTLS.rows())

// verifies tells whether RabbitMQ would verify a client's certificate.
func verifies(found []rabbitmq.Entry) bool { return valueOf(found, ".verify") == "verify_peer" }

// demandsCertificate tells whether RabbitMQ would refuse a client without a certificate.
// Since Erlang 26 verify_peer does, unless fail_if_no_peer_cert says otherwise.
func demandsCertificate(found []rabbitmq.Entry) bool {
	return verifies(found) && valueOf(found, ".fail_if_no_peer_cert") != "false"
}

// noAuthorities stands for a cacertfile that verify_peer needs and that is not set. No file
// has this name, so the start stops.
const noAuthorities = "(verify_peer needs a cacertfile)"

// authorities are those that sign clients' certificates, which are looked at only where
// RabbitMQ verifies them.
func authorities(found []rabbitmq.Entry) (string, bool) {
	return valueOf(found, ".cacertfile"), verifies(found)
}

// mustVerify is demandsCertificate as the text of a switch.
func mustVerify(found []rabbitmq.Entry) (string, bool) {
	return strconv.FormatBool(demandsCertificate(found)), true
}

// webAuthorities are those that have to have signed a client's certificate. One that need not be
// there says nothing of who the client is.
func webAuthorities(found []rabbitmq.Entry) (string, bool) {
	return cmp.Or(valueOf(found, ".cacertfile"), noAuthorities), demandsCertificate(found)
}

// erlangVersions are the TLS versions of all of Erlang, which count where a group has none.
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

// tlsVersions accepts 1.2 and 1.3, also as Erlang's tlsv1.2. Older versions may be in the list,
// and are never spoken.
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

// cipherSuites gives those suites of a list that Go considers secure. The others are never
// offered, which can only keep more clients out.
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

// bareSuite reduces the name of a cipher suite to what its standard and OpenSSL's names have
// in common.
func bareSuite(name string) string {
	name = strings.NewReplacer("TLS_", "", "WITH_", "", "CBC_", "", "_", "", "-", "").Replace(strings.ToUpper(name))
	return strings.Replace(name, "POLY1305SHA256", "POLY1305", 1)
}

// chainDepth accepts a number of certificates, or nothing.
func chainDepth(text string) (*int, error) {
	if text == "" {
		return nil, nil
	}
	n, err := number[uint16](0, 255)(text)
	return new(int(n)), err
}

// optionalPassword accepts what password does, and nothing.
func optionalPassword(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	return password(text)
}
