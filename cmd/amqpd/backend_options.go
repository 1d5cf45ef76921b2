package main

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"
)

// optionReader reads the options of a backend, and keeps the first error.
type optionReader struct {
	values backendOptions
	prefix string // of the keys in RabbitMQ's configuration
	err    *error // shared with the readers of groups
}

// group returns a reader of the options below name. It also has those of inherited that the group lacks.
func (r *optionReader) group(name string, inherited ...string) *optionReader {
	g := &optionReader{values: r.below(name), prefix: r.prefix + name + ".", err: r.err}
	for _, option := range inherited {
		if _, set := g.values[option]; set || len(g.below(option)) > 0 {
			continue
		}
		for key, value := range r.values {
			if key == option || strings.HasPrefix(key, option+".") {
				g.values[key] = value
			}
		}
	}
	return g
}

// groups returns the names of the groups of options below name, sorted.
func (r *optionReader) groups(name string) (names []string) {
	for key := range r.below(name) {
		first, _, _ := strings.Cut(key, ".")
		names = append(names, first)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// fail records an error that completes a sentence about an option.
func (r *optionReader) fail(name string, err error) {
	if *r.err == nil && err != nil {
		*r.err = fmt.Errorf("%s%s %w", r.prefix, name, err)
	}
}

var errNotSet = errors.New("is not set")

// option parses an option, or def if it is absent.
func option[T any](r *optionReader, name, def string, parse func(string) (T, error)) T {
	text, set := r.values[name]
	if !set {
		text = def
	}
	v, err := parse(text)
	r.fail(name, err)
	return v
}

// text returns an option, for which Erlang's word "none" means "".
func (r *optionReader) text(name string) string {
	if text := r.values[name]; text != "none" {
		return text
	}
	return ""
}

// millis returns a timeout that is given in milliseconds.
func (r *optionReader) millis(name string, def time.Duration) time.Duration {
	return option(r, name, fmt.Sprint(def.Milliseconds()), func(text string) (time.Duration, error) {
		d, err := time.ParseDuration(longest(text))
		if err != nil || d < 0 {
			return 0, errors.New("is not a number of milliseconds")
		}
		return d, nil
	})
}

// below returns the options whose names begin with name and a dot, by the rest of their names.
func (r *optionReader) below(name string) map[string]string {
	found := map[string]string{}
	for key, value := range r.values {
		if rest, is := strings.CutPrefix(key, name+"."); is {
			found[rest] = value
		}
	}
	return found
}

// list returns the values of numbered options, in order.
func (r *optionReader) list(name string) (values []string) {
	found := r.below(name)
	for _, n := range slices.SortedFunc(maps.Keys(found), func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) }) {
		values = append(values, found[n])
	}
	return values
}

// params returns the options below name as the parameters of a request.
func (r *optionReader) params(name string) url.Values {
	params := url.Values{}
	for key, value := range r.below(name) {
		params.Set(key, value)
	}
	return params
}

// tls returns the TLS configuration of a client from the options in a group.
func (r *optionReader) tls(group string) *tls.Config {
	group += "."
	verify := oneOf([]choice[bool]{{"verify_peer", true}, {"verify_none", false}})
	c := &tls.Config{
		MinVersion: tls.VersionTLS12, ServerName: firstOf(r.text(group+"sni"), r.text(group+"server_name_indication")),
		InsecureSkipVerify: !option(r, group+"verify", firstOf(r.values[group+"peer_verification"], "verify_peer"), verify),
	}
	if c.ServerName == "disable" {
		c.ServerName = ""
	}
	option(r, group+"crl_check", "false", func(text string) (bool, error) {
		if text != "false" {
			return false, errors.New("restricts access and cannot be obeyed: amqpd checks no revocation lists for login backends")
		}
		return false, nil
	})
	if versions := r.list(group + "versions"); versions != nil && !slices.Contains(versions, "tlsv1.2") {
		if c.MinVersion = tls.VersionTLS13; !slices.Contains(versions, "tlsv1.3") {
			r.fail(group+"versions", errors.New("has neither tlsv1.2 nor tlsv1.3"))
		}
	} else if versions != nil && !slices.Contains(versions, "tlsv1.3") {
		c.MaxVersion = tls.VersionTLS12
	}
	if file := r.text(group + "cacertfile"); file != "" {
		text, err := os.ReadFile(file)
		if c.RootCAs = x509.NewCertPool(); err != nil || !c.RootCAs.AppendCertsFromPEM(text) {
			r.fail(group+"cacertfile", fmt.Errorf("cannot be read: %w", cmp.Or(err, errors.New("it has no certificate"))))
		}
	}
	if file := r.text(group + "certfile"); file != "" {
		pair, err := tls.LoadX509KeyPair(file, firstOf(r.text(group+"keyfile"), file))
		if c.Certificates = []tls.Certificate{pair}; err != nil {
			r.fail(group+"certfile", fmt.Errorf("cannot be read: %w", err))
		}
	}
	depth := int(option(r, group+"depth", "10", number[uint16](0, 255)))
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if len(s.VerifiedChains) > 0 && !slices.ContainsFunc(s.VerifiedChains, func(chain []*x509.Certificate) bool { return len(chain)-2 <= depth }) {
			return fmt.Errorf("the certificate has more than %d intermediate CAs", depth)
		}
		return nil
	}
	return c
}

// transport returns an HTTP client's transport with the TLS options in a group.
func (r *optionReader) transport(group string, connect time.Duration) *http.Transport {
	return &http.Transport{
		TLSClientConfig: r.tls(group), DialContext: (&net.Dialer{Timeout: connect}).DialContext, TLSHandshakeTimeout: connect,
		MaxIdleConnsPerHost: 64, IdleConnTimeout: time.Minute,
	}
}
