package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cast"
	"github.com/spf13/pflag"

	"amqpd/internal/pki"
)

// fileFlag is the flag that names the settings file. It is not in the settings table, because it
// cannot appear in the file itself.
const fileFlag = "config"

// flagText is a flag's value as the user wrote it. It is parsed later, so that an invalid value gets
// the same message from every source.
type flagText struct{ text, kind string }

// String implements pflag.Value.
func (f *flagText) String() string { return f.text }

// Set implements pflag.Value.
func (f *flagText) Set(text string) error { f.text = text; return nil }

// Type returns the placeholder that follows the flag in the help.
func (f *flagText) Type() string { return f.kind }

// addSettings adds --config to fs, and a flag for each of the keys, or for every setting if there are none.
func addSettings(fs *pflag.FlagSet, keys ...string) {
	fs.SortFlags = false
	fs.Var(&flagText{kind: "path"}, fileFlag, "YAML or TOML settings file, whose keys are the flag names without --; or RabbitMQ's rabbitmq.conf, or its directory")
	for _, s := range rowsOf(keys) {
		doc := s.doc
		if s.unit != "" {
			doc += " [" + s.unit + "]"
		}
		flag := fs.VarPF(&flagText{text: s.def, kind: s.kind}, s.key, "", doc)
		if s.kind == "switch" {
			flag.NoOptDefVal = "true"
		}
	}
}

// variable returns the environment variable of a key.
func variable(key string) string {
	return "AMQPD_" + strings.ToUpper(strings.ReplaceAll(key, "-", "_"))
}

// fromFlags returns the input of a command line whose flags addSettings has added.
func fromFlags(fs *pflag.FlagSet) Input {
	in := Input{Flags: map[string]string{}, Defaults: map[string]string{}, Env: processEnvironment()}
	fs.VisitAll(func(f *pflag.Flag) {
		value, isSetting := f.Value.(*flagText)
		switch {
		case !isSetting:
		case f.Changed:
			in.Flags[f.Name] = value.text
		default:
			in.Defaults[f.Name] = value.text
		}
	})
	return in
}

// rowsOf returns the settings with these keys, or all of them if there are none.
func rowsOf(keys []string) []setting {
	return slices.DeleteFunc(slices.Clone(settings), func(s setting) bool { return len(keys) > 0 && !slices.Contains(keys, s.key) })
}

// loadConfig reads the settings with these keys, or all of them if there are none.
func loadConfig(in Input, keys ...string) (*config, error) {
	from, err := openSources(in)
	if err != nil {
		return nil, err
	}
	c := &config{
		texts: map[string]string{}, sources: map[string]string{}, setHere: map[string]bool{},
		again: func() (*config, error) { return loadConfig(in, keys...) }, usualListen: in.Listen,
	}
	for _, s := range rowsOf(keys) {
		text, place, err := from.find(s)
		if err != nil {
			return nil, err
		}
		if err := s.set(c, text); err != nil {
			return nil, fmt.Errorf("%s: %q %w", place, s.shown(text), err)
		}
		c.texts[s.key], c.sources[s.key], c.setHere[s.key] = text, place, from.setHere(s.key)
	}
	c.pluginsFile = from.value(pluginsFileKey)
	c.unused, err = from.unused()
	return c, err
}

// keysOf lists the keys of table in its order.
func keysOf(table []setting) []string {
	keys := make([]string, len(table))
	for i, s := range table {
		keys[i] = s.key
	}
	return keys
}

// textOf converts a value parsed from a settings file back to the text form that the table parses. A
// list is joined with commas.
func textOf(value any) (string, error) {
	items, isList := value.([]any)
	if !isList {
		text, err := cast.ToStringE(value)
		if err != nil {
			return "", errors.New("is not a single value; see docs/configuration.md for its form")
		}
		return text, nil
	}
	texts := make([]string, len(items))
	for i, item := range items {
		text, err := cast.ToStringE(item)
		if err != nil {
			return "", errors.New("is not a list of single values")
		}
		texts[i] = text
	}
	return strings.Join(texts, ","), nil
}

// plainCause strips the operation and path from a file error, because the surrounding message already
// has them.
func plainCause(err error) error {
	if p := (*fs.PathError)(nil); errors.As(err, &p) {
		return p.Err
	}
	return err
}

// checkStart returns why no node should start with these settings, or nil.
func (c *config) checkStart() error { return cmp.Or(c.check(), c.checkMemoryLimit()) }

// check validates the rules that involve more than one setting.
func (c *config) check() error {
	switch {
	case len(c.amqpListen)+len(c.amqpsListen)+len(c.streamAddresses())+len(c.stream.tlsListen) == 0 &&
		!slices.ContainsFunc(c.pluginListeners(), func(l pluginListener) bool { return l.on }):
		return errors.New("amqp-listen and amqps-listen are both empty, so no client could connect; give one of them an address")
	case c.tlsVerifyPeer && c.tls.ca == "":
		return errors.New("tls-verify-peer needs a CA to verify against; set tls-ca")
	}
	groups := []tlsGroup{webTLS, metricsTLS, definitionsTLS}
	for _, pl := range protocolPlugins {
		groups = append(groups, pl.webTLS())
	}
	for _, g := range groups {
		if s := g.field(c); (s.cert == "") != (s.key == "") {
			return fmt.Errorf("%scert and %skey belong together; set both or neither", g.prefix, g.prefix)
		}
		if s := g.field(c); s.revocation != pki.CRLOff && (len(s.crl) == 0 || s.ca == "" && g.prefix != definitionsTLS.prefix) {
			return fmt.Errorf("%s: checking revocation needs lists and a CA; set %scrl and %sca", c.sources[g.prefix+"crl-check"], g.prefix, g.prefix)
		}
	}
	type tlsListener struct {
		key string
		on  bool
		tls tlsSettings
	}
	secure := []tlsListener{
		{"amqps-listen", len(c.amqpsListen) > 0, c.tls},
		{"stream-tls-listen", len(c.stream.tlsListen) > 0, c.tls},
		{"http-tls", c.httpTLS && len(c.httpListen) > 0, c.webTLS.or(c.tls)},
		{"https-listen", len(c.httpsListen) > 0, c.webTLS.or(c.tls)},
		{"metrics-tls-listen", len(c.metricsTLSListen) > 0, c.metricsTLS.or(c.tls)},
	}
	for _, l := range c.pluginListeners() {
		s := c.tls
		if l.web {
			s = l.plugin.field(c).webTLS.or(c.tls)
		}
		secure = append(secure, tlsListener{l.key, l.on && l.secure, s})
	}
	for _, l := range secure {
		if l.on && (l.tls.cert == "" || l.tls.key == "") {
			return fmt.Errorf("%s needs a certificate; set tls-cert and tls-key", l.key)
		}
	}
	for _, u := range c.vhostUsers {
		if err := c.checkPassword(u.Password); err != nil && u.Password != "" {
			return fmt.Errorf("default-vhost-users: the password of %s is refused: %w", u.Name, err)
		}
	}
	if _, err := c.logins(slog.New(slog.DiscardHandler)); err != nil {
		return err
	}
	if err := c.checkCluster(); err != nil {
		return err
	}
	return c.checkListeners()
}

// checkListeners rejects two listeners with conflicting addresses, which would fail at every start.
func (c *config) checkListeners() error {
	type listener struct{ key, address, host, port string }
	var seen []listener
	type addressList struct {
		key       string
		addresses []string
	}
	lists := []addressList{
		{"amqp-listen", c.amqpListen}, {"amqps-listen", c.amqpsListen},
		{"stream-listen", c.streamAddresses()}, {"stream-tls-listen", c.stream.tlsListen},
	}
	if c.management {
		lists = append(lists, addressList{"http-listen", c.httpListen}, addressList{"https-listen", c.httpsListen})
	}
	if c.prometheus {
		lists = append(lists, addressList{"metrics-tls-listen", c.metricsTLSListen}, addressList{"metrics-listen", c.metricsListen})
	}
	lists = append(lists, addressList{"pprof-listen", list(c.pprofListen)})
	for _, l := range c.pluginListeners() {
		if l.on {
			lists = append(lists, addressList{l.key, l.addresses})
		}
	}
	for _, l := range lists {
		for _, address := range l.addresses {
			host, port, err := net.SplitHostPort(address)
			if err != nil {
				return err // the setting's parser has already rejected this
			}
			for _, other := range seen {
				if port == other.port && port != "0" && (host == other.host || everywhere(host) || everywhere(other.host)) {
					return fmt.Errorf("%s has %s, but %s has %s already; give one of them another port", l.key, address, other.key, other.address)
				}
			}
			seen = append(seen, listener{l.key, address, host, port})
		}
	}
	return nil
}

// everywhere reports whether a listener's host means all interfaces.
func everywhere(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}

// print writes every setting with its source, and the keys of RabbitMQ that have no effect.
func (c *config) print(w io.Writer) error {
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, s := range settings {
		fmt.Fprintf(out, "%s\t%s\t%s\n", s.key, s.shown(c.texts[s.key]), c.sources[s.key])
	}
	if len(c.unused) > 0 {
		fmt.Fprintf(out, "\nwithout effect here\n")
	}
	for _, key := range c.unused {
		fmt.Fprintf(out, "%s\t%s\t%s\n", key.key, key.place, key.why)
	}
	return out.Flush()
}

// source returns where the value of a setting comes from, worded as the subject of an error message.
func (c *config) source(key string) string { return c.sources[key] }

// isDefault reports whether no source sets a key.
func (c *config) isDefault(key string) bool { return c.sources[key] == byDefault }

// reread reads the sources of c again.
func (c *config) reread() (*config, error) { return c.again() }
