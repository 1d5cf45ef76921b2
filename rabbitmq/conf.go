package rabbitmq

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"amqpd/textfile"
)

// Entry is a key with its value.
type Entry struct {
	Key, Value string
	Place      string // where it stands: a file with the line, a variable
	Terms      bool   // it was an Erlang term, where RabbitMQ lets unknown keys pass
}

// Conf is a whole configuration. A key is in it once.
type Conf []Entry

// With gives c with others on top: for the same key theirs is the value.
func (c Conf) With(others []Entry) Conf {
	next := slices.Clone(c)
	for _, e := range others {
		next = slices.DeleteFunc(next, func(old Entry) bool { return old.Key == e.Key })
		next = append(next, e)
	}
	return next
}

// Find lists the entries that any of the patterns means, in the order of the
// patterns, and for one pattern in that of the keys.
func (c Conf) Find(patterns []string) []Entry {
	var found []Entry
	for _, p := range patterns {
		from := len(found)
		for _, e := range c {
			if Match(p, e.Key) {
				found = append(found, e)
			}
		}
		slices.SortStableFunc(found[from:], func(a, b Entry) int { return strings.Compare(a.Key, b.Key) })
	}
	return found
}

// Match tells whether a pattern means a key. A part that begins with $ stands for any
// part; a last part * for one or more.
func Match(pattern, key string) bool {
	parts, names := strings.Split(key, "."), strings.Split(pattern, ".")
	for i, name := range names {
		switch {
		case i >= len(parts):
			return false
		case name == "*":
			return true
		case !strings.HasPrefix(name, "$") && name != parts[i]:
			return false
		}
	}
	return len(parts) == len(names)
}

// Read reads one file: Erlang terms where its name ends in .config, else the format of
// rabbitmq.conf.
func Read(path string) ([]Entry, error) {
	text, err := readText(path)
	if err != nil {
		return nil, err
	}
	if filepath.Ext(path) == ".config" {
		return termEntries(text, path)
	}
	return parseConf(text, path)
}

// readText reads a file in any encoding that people save it in.
func readText(path string) ([]byte, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return textfile.Decode(text)
}

// parseConf reads lines of key = value.
func parseConf(text []byte, path string) ([]Entry, error) {
	var entries []Entry
	offset := 0
	for i, line := range bytes.SplitAfter(text, []byte("\n")) {
		at := offset
		offset += len(line)
		plain := strings.TrimSpace(string(line))
		if plain == "" || plain[0] == '#' {
			continue
		}
		key, value, found := strings.Cut(plain, "=")
		if key = strings.TrimSpace(key); !found || key == "" || strings.ContainsAny(key, "# \t") {
			return nil, textfile.At(text, at, errors.New("there is no key = value; a comment begins with #"))
		}
		value, err := confValue(strings.TrimSpace(value))
		if err != nil {
			return nil, textfile.At(text, at, fmt.Errorf("%s %w", key, err))
		}
		entries = append(entries, Entry{Key: key, Value: value, Place: fmt.Sprintf("%s:%d", path, i+1)})
	}
	return Conf(nil).With(entries), nil
}

// confValue is what stands behind the equals sign: up to a comment, or between single
// quotes, or $(<FILE) for what a file holds.
func confValue(text string) (string, error) {
	if strings.HasPrefix(text, "'") {
		if end := strings.IndexByte(text[1:], '\''); end >= 0 {
			return text[1 : 1+end], nil
		}
	}
	text, _, _ = strings.Cut(text, "#")
	text = strings.TrimSpace(text)
	if text == "" {
		return "", errors.New("has no value")
	}
	if file, is := strings.CutPrefix(text, "$(<"); is && strings.HasSuffix(file, ")") {
		content, err := textfile.Read(strings.TrimSpace(strings.TrimSuffix(file, ")")))
		if err != nil {
			return "", fmt.Errorf("takes its value from a file: %w", err)
		}
		return strings.TrimSpace(string(content)), nil
	}
	return text, nil
}
