package config

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cast"

	"amqpd/internal/config/rabbitconf"
)

// variable returns the environment variable of a key.
func variable(key string) string {
	return "AMQPD_" + strings.ToUpper(strings.ReplaceAll(key, "-", "_"))
}

// rowsOf returns the settings with these keys, or all of them if there are none.
func rowsOf(keys []string) []setting {
	return slices.DeleteFunc(slices.Clone(settings), func(s setting) bool { return len(keys) > 0 && !slices.Contains(keys, s.key) })
}

// Load reads the settings with these keys, or all of them if there are none.
func Load(in Input, keys ...string) (*Config, error) {
	from, err := openSources(in)
	if err != nil {
		return nil, err
	}
	c := &Config{
		texts: map[string]string{}, sources: map[string]string{}, setHere: map[string]bool{},
		again: func() (*Config, error) { return Load(in, keys...) }, usualListen: in.Listen, unrecorded: from.unrecorded,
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
	c.PluginsFile = cmp.Or(from.list.path, from.value(rabbitconf.PluginsFileKey))
	c.PIDFile, c.KeepsPIDFile = rabbitconf.PIDFile(from.Conf, c.NodeName)
	if dir, implied := strings.CutSuffix(c.LogFile, rabbitconf.NodeLog); implied {
		c.LogFile, c.LogFileImplied = dir+c.NodeName+".log", true
		c.texts["log-file"] = c.LogFile
	}
	c.PinnedPlugins = c.pinnedPlugins(from.list)
	c.Unused, err = from.unused()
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
			return "", errors.New("is not a single value; see amqpd help reference/settings for its form")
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

// Print writes every setting with its source, and the keys of RabbitMQ that have no effect.
func (c *Config) Print(w io.Writer) error {
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, s := range settings {
		fmt.Fprintf(out, "%s\t%s\t%s\n", s.key, s.shown(c.texts[s.key]), c.sources[s.key])
	}
	if len(c.Unused) > 0 {
		fmt.Fprintf(out, "\nwithout effect here\n")
	}
	for _, key := range c.Unused {
		fmt.Fprintf(out, "%s\t%s\t%s\n", key.Key, key.Place, key.Why)
	}
	return out.Flush()
}

// Source returns where the value of a setting comes from, worded as the subject of an error message.
func (c *Config) Source(key string) string { return c.sources[key] }

// IsDefault reports whether no source sets a key.
func (c *Config) IsDefault(key string) bool {
	return slices.Contains([]string{byDefault, byRabbitMQ, byKept, byFallback, byUnreadable}, c.sources[key])
}

// Reread reads the sources of c again.
func (c *Config) Reread() (*Config, error) { return c.again() }
