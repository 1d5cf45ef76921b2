package rabbitmq

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"amqpd/internal/plumbing/textfile"
)

// Erlang's flags for connections between nodes. They become these keys:
//
//	proto_dist               inet_tls or inet6_tls; absent without TLS
//	ssl_dist.SIDE.OPTION     an option of -ssl_dist_opt or -ssl_dist_optfile; SIDE is server or client

// distributionFlags maps each flag to the parser of its values.
var distributionFlags = map[string]func(values []string, place string) ([]Entry, error){
	"proto_dist":       protocolFlag,
	"ssl_dist_opt":     optionsFlag,
	"ssl_dist_optfile": optionsFileFlag,
}

// flagValue matches a word that does not start another flag. A quoted word may contain spaces.
var flagValue = regexp.MustCompile(`^\s*(?:"([^"]*)"|'([^']*)'|([^-+\s]\S*))`)

// flagValues reads the words up to the next flag.
func (t *terms) flagValues() (values []string) {
	for {
		m := flagValue.FindStringSubmatch(t.text[t.at:])
		if m == nil {
			return values
		}
		t.at += len(m[0])
		values = append(values, m[1]+m[2]+m[3])
	}
}

func protocolFlag(values []string, place string) (entries []Entry, err error) {
	if len(values) == 0 {
		return nil, errors.New("names no protocol")
	}
	for _, protocol := range values {
		switch protocol {
		case "inet_tcp", "inet6_tcp":
		case "inet_tls", "inet6_tls":
			entries = []Entry{{Key: "proto_dist", Value: protocol, Place: place, Terms: true}}
		default:
			return nil, fmt.Errorf("amqpd cannot tell how %s protects traffic between nodes; use inet_tls or inet_tcp", protocol)
		}
	}
	return entries, nil
}

// optionsFlag reads server_certfile FILE client_verify verify_peer.
func optionsFlag(values []string, place string) (entries []Entry, err error) {
	for pair := range slices.Chunk(values, 2) {
		side, option, _ := strings.Cut(pair[0], "_")
		if len(pair) < 2 {
			return nil, fmt.Errorf("%s has no value", pair[0])
		}
		if entries, err = addOption(entries, side, option, pair[1], place); err != nil {
			return nil, err
		}
	}
	return entries, nil
}

// wildcardMatch is the one function call that is usual in an options file. It loosens the check of host names.
var wildcardMatch = regexp.MustCompile(`public_key\s*:\s*pkix_verify_hostname_match_fun\s*\(\s*https\s*\)`)

// optionsFileFlag reads a file with [{server, [{certfile, FILE}]}, {client, [...]}].
func optionsFileFlag(values []string, _ string) (entries []Entry, err error) {
	if len(values) != 1 {
		return nil, errors.New("takes one file")
	}
	path := values[0]
	content, err := textfile.Lines(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the options of -proto_dist: %w", err)
	}
	term, err := parseTerm(wildcardMatch.ReplaceAll(content, []byte("https")))
	if err != nil {
		return nil, fmt.Errorf("%s, with the options of -proto_dist: %w", path, err)
	}
	malformed := fmt.Errorf(`%s is no list of options for -proto_dist such as [{server, [{certfile, "cert.pem"}]}]`, path)
	sides, isList := term.(list)
	if !isList || len(sides) != len(properties(sides)) {
		return nil, malformed
	}
	for _, side := range properties(sides) {
		options, isList := side[1].(list)
		if !isList || len(options) != len(properties(options)) {
			return nil, malformed
		}
		for _, option := range slices.Backward(properties(options)) { // the first of two duplicates wins
			if entries, err = addOption(entries, plain(side[0]), plain(option[0]), plain(option[1]), path); err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
		}
	}
	return entries, nil
}

// Options of Erlang's ssl that do not stop the start.
var (
	// keptOptions become entries. Those up to depth are applied. The others exclude no peer that amqpd
	// admits, and are reported as having no effect: nodes use only TLS 1.3, and identify each other by
	// ID, not by host name.
	keptOptions = strings.Fields(`certfile keyfile password cacertfile verify depth
		versions ciphers eccs dhfile server_name_indication customize_hostname_check`)
	// idleOptions describe what amqpd does anyway, or only tune Erlang.
	idleOptions = strings.Fields(`fail_if_no_peer_cert secure_renegotiate client_renegotiation honor_cipher_order honor_ecc_order
		reuse_sessions session_tickets hibernate_after log_level log_alert middlebox_comp_mode nodelay`)
)

// addOption adds an entry for an option. It refuses an unsupported option that may restrict access.
func addOption(entries Conf, side, option, value, place string) (Conf, error) {
	switch {
	case side != "server" && side != "client":
		return nil, fmt.Errorf("an option of -proto_dist is for server or client, not for %s", side)
	case option == "verify" && value != "verify_peer" && value != "verify_none":
		return nil, fmt.Errorf("%s verify of -proto_dist is verify_peer or verify_none, not %s", side, value)
	case slices.Contains(keptOptions, option):
		return entries.With([]Entry{{Key: "ssl_dist." + side + "." + option, Value: value, Place: place, Terms: true}}), nil
	case slices.Contains(idleOptions, option), option == "crl_check" && value == "false":
		return entries, nil
	}
	return nil, fmt.Errorf("amqpd does not support the %s option %s of -proto_dist, and might admit nodes that it excludes; remove it", side, option)
}

// DistributionTLS is the TLS configuration between nodes from Erlang's flags. It is empty unless
// -proto_dist selects TLS.
type DistributionTLS struct {
	Certificate, Key, Password string
	Authorities                string // the CA file; empty if peers' certificates are not verified
	Depth                      string // maximum number of intermediate certificates in a peer's chain; empty for no limit
}

// DistributionTLS returns the options of one side, "server" or "client". Options that it lacks are
// taken from the other side.
func (c Conf) DistributionTLS(side string) (DistributionTLS, error) {
	var d DistributionTLS
	if len(c.Find([]string{"proto_dist"})) == 0 {
		return d, nil
	}
	other := map[string]string{"server": "client", "client": "server"}[side]
	for _, s := range []string{side, other} {
		option := func(name string) string {
			for _, e := range c.Find([]string{"ssl_dist." + s + "." + name}) {
				return e.Value
			}
			return ""
		}
		if d.Certificate == "" {
			d.Certificate, d.Key, d.Password = option("certfile"), cmp.Or(option("keyfile"), option("certfile")), option("password")
		}
		// Since Erlang 26 a client verifies certificates by default.
		caFile, verify := option("cacertfile"), option("verify")
		switch {
		case verify == "verify_none", verify == "" && (s == "server" || caFile == ""):
		case caFile == "":
			return d, fmt.Errorf("-proto_dist: the %s option verify_peer needs a cacertfile", s)
		case d.Authorities != "" && !sameContent(d.Authorities, caFile):
			return d, errors.New("-proto_dist: server and client have different cacertfiles, but amqpd uses one certificate for both; give both the same file")
		default:
			d.Authorities, d.Depth = caFile, cmp.Or(d.Depth, option("depth"))
		}
	}
	return d, nil
}

func sameContent(a, b string) bool {
	one, err := textfile.Lines(a)
	other, failed := textfile.Lines(b)
	return a == b || err == nil && failed == nil && bytes.Equal(one, other)
}

// comment matches a comment in an arguments file.
var comment = regexp.MustCompile(`(?m)(^|\s)#.*$`)

// argumentsFile reads the file of -args_file, such as vm.args. depth is its nesting depth.
func argumentsFile(values []string, depth int) ([]Entry, error) {
	if len(values) != 1 {
		return nil, errors.New("takes one file")
	}
	if depth > 8 {
		return nil, fmt.Errorf("%s includes itself", values[0])
	}
	content, err := textfile.Lines(values[0])
	if err != nil {
		return nil, fmt.Errorf("cannot read the file, which may set -proto_dist: %w", err)
	}
	return arguments(comment.ReplaceAllString(string(content), ""), values[0], depth+1)
}
