package rabbitmq

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"amqpd/internal/plumbing/textfile"
)

// Entry is a key with its value.
type Entry struct {
	Key, Value string
	Place      string // where it is set: a file and line, or a variable
	Terms      bool   // it came from an Erlang term, where RabbitMQ ignores unknown keys

	literal bool   // the value is a file's content, and is not substituted
	list    string // the key of the Erlang list that it is an item of; "" if it is none
}

// Conf is a whole configuration. Its keys are unique.
type Conf []Entry

// With returns c overridden by others. An Erlang list replaces an earlier one completely.
func (c Conf) With(others []Entry) Conf {
	next := slices.DeleteFunc(slices.Clone(c), func(old Entry) bool {
		return slices.ContainsFunc(others, func(e Entry) bool {
			return e.list != "" && (old.Key == e.list || strings.HasPrefix(old.Key, e.list+"."))
		})
	})
	for _, e := range others {
		next = slices.DeleteFunc(next, func(old Entry) bool { return old.Key == e.Key })
		next = append(next, e)
	}
	return next
}

// Find returns the entries that match any of the patterns, ordered by pattern and then by key.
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

// Parts splits a key at its dots. After a backslash a dot belongs to a part, and is returned without the backslash.
func Parts(key string) []string {
	parts := strings.Split(key, ".")
	for i := len(parts) - 2; i >= 0; i-- {
		if front, escaped := strings.CutSuffix(parts[i], `\`); escaped {
			parts = slices.Replace(parts, i, i+2, front+"."+parts[i+1])
		}
	}
	return parts
}

// Escape returns a name as one part of a key.
func Escape(name string) string { return strings.ReplaceAll(name, ".", `\.`) }

// Unescape is the reverse of Escape.
func Unescape(part string) string { return strings.ReplaceAll(part, `\.`, ".") }

// Match reports whether a key matches a pattern. A part that starts with $ matches any one part; a
// final * matches one or more.
func Match(pattern, key string) bool {
	parts, names := Parts(key), strings.Split(pattern, ".")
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

// beginsLikeTerms matches a comment of Erlang, or the start of a list of applications. No rabbitmq.conf begins with either.
var beginsLikeTerms = regexp.MustCompile(`^\s*(%|\[\s*[{%\]])`)

// Read reads one file: as Erlang terms if it begins like them or its name ends in .config, otherwise as rabbitmq.conf. A variable
// can give the advanced file any name, and RabbitMQ takes terms in its main file too.
func Read(path string) ([]Entry, error) {
	text, err := textfile.Lines(path)
	if err != nil {
		return nil, err
	}
	if filepath.Ext(path) == ".config" || beginsLikeTerms.Match(text) {
		return termEntries(text, path)
	}
	return parseConf(text, path)
}

// tripleQuote encloses a value of several lines.
const tripleQuote = "'''"

// parseConf reads lines of key = value.
func parseConf(text []byte, path string) ([]Entry, error) {
	var entries []Entry
	offset, skipTo := 0, 0
	for i, line := range bytes.SplitAfter(text, []byte("\n")) {
		at := offset
		if offset += len(line); at < skipTo {
			continue
		}
		plain := strings.TrimSpace(string(line))
		if plain == "" || plain[0] == '#' {
			continue
		}
		key, value, found := strings.Cut(plain, "=")
		if key = strings.TrimSpace(key); !found || key == "" || strings.ContainsAny(key, "# \t") {
			return nil, textfile.At(text, at, errors.New("expected key = value; a comment begins with #"))
		}
		value = strings.TrimSpace(value)
		if value == tripleQuote {
			lines, _, closed := bytes.Cut(text[offset:], []byte(tripleQuote))
			if !closed {
				return nil, textfile.At(text, at, fmt.Errorf("%s lacks the closing %s", key, tripleQuote))
			}
			skipTo = offset + len(lines) + len(tripleQuote)
			entries = append(entries, Entry{Key: key, Value: strings.TrimSpace(string(lines)), Place: fmt.Sprintf("%s:%d", path, i+1), literal: true})
			continue
		}
		value, literal, err := confValue(value)
		if err != nil {
			return nil, textfile.At(text, at, fmt.Errorf("%s %w", key, err))
		}
		entries = append(entries, Entry{Key: key, Value: value, Place: fmt.Sprintf("%s:%d", path, i+1), literal: literal})
	}
	return Conf(nil).With(entries), nil
}

// confValue parses the text after the equals sign: a value up to a comment, a value in single quotes,
// or $(<FILE) for a file's content.
func confValue(text string) (value string, fromFile bool, err error) {
	if strings.HasPrefix(text, "'") {
		if end := strings.IndexByte(text[1:], '\''); end >= 0 {
			return text[1 : 1+end], false, nil
		}
	}
	text, _, _ = strings.Cut(text, "#")
	text = strings.TrimSpace(text)
	if text == "" {
		return "", false, errors.New("has no value")
	}
	if file, is := strings.CutPrefix(text, "$(<"); is && strings.HasSuffix(file, ")") {
		content, err := textfile.Read(strings.TrimSpace(strings.TrimSuffix(file, ")")))
		if err != nil {
			return "", false, fmt.Errorf("takes its value from a file: %w", err)
		}
		return strings.TrimSpace(string(content)), true, nil
	}
	return text, false, nil
}
