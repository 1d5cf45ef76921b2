package rabbitmq

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"amqpd/internal/plumbing/textfile"
)

// The types of terms. Strings and binaries are text.
type (
	atom  string
	text  string
	num   string // as written
	tuple []any
	list  []any
)

// maxDepth limits the nesting of terms; real files need six levels.
const maxDepth = 64

// terms is a parser for a sequence of Erlang terms.
type terms struct {
	text  string
	at    int
	depth int
}

// skipSpace skips white space and comments.
func (t *terms) skipSpace() {
	for t.at < len(t.text) {
		switch r, n := utf8.DecodeRuneInString(t.text[t.at:]); {
		case r == '%':
			end := strings.IndexByte(t.text[t.at:], '\n')
			if end < 0 {
				end = len(t.text) - t.at
			}
			t.at += end
		case unicode.IsSpace(r):
			t.at += n
		default:
			return
		}
	}
}

// take consumes mark if it is next, and reports whether it was.
func (t *terms) take(mark string) bool {
	t.skipSpace()
	if !strings.HasPrefix(t.text[t.at:], mark) {
		return false
	}
	t.at += len(mark)
	return true
}

// next reads one term.
func (t *terms) next() (any, error) {
	if t.depth++; t.depth > maxDepth {
		return nil, errors.New("terms are nested too deeply")
	}
	defer func() { t.depth-- }()
	t.skipSpace()
	rest := t.text[t.at:]
	switch {
	case rest == "":
		return nil, errors.New("unexpected end of text")
	case t.take("<<"):
		return t.binary()
	case t.take("["):
		items, err := t.items("]")
		return list(items), err
	case t.take("{"):
		items, err := t.items("}")
		return tuple(items), err
	case t.take("#{"):
		return t.pairs()
	case rest[0] == '"':
		return t.adjacent()
	case rest[0] == '\'':
		s, err := t.quoted('\'')
		return atom(s), err
	}
	return t.word()
}

// items reads terms up to the closing bracket end.
func (t *terms) items(end string) ([]any, error) {
	items := []any{}
	if t.take(end) {
		return items, nil
	}
	for {
		item, err := t.next()
		if err != nil {
			return nil, err
		}
		items = append(items, item)
		if t.take(end) {
			return items, nil
		}
		if !t.take(",") {
			return nil, fmt.Errorf("expected a comma or %s", end)
		}
	}
}

// pairs reads the rest of a map, as a list of tuples.
func (t *terms) pairs() (any, error) {
	pairs := list{}
	for !t.take("}") {
		if len(pairs) > 0 && !t.take(",") {
			return nil, errors.New("expected a comma or }")
		}
		key, err := t.next()
		if err != nil {
			return nil, err
		}
		if !t.take("=>") {
			return nil, errors.New("expected =>")
		}
		value, err := t.next()
		if err != nil {
			return nil, err
		}
		pairs = append(pairs, tuple{key, value})
	}
	return pairs, nil
}

// adjacent reads the strings that stand side by side, which Erlang joins.
func (t *terms) adjacent() (text, error) {
	var all strings.Builder
	for t.skipSpace(); strings.HasPrefix(t.text[t.at:], `"`); t.skipSpace() {
		s, err := t.quoted('"')
		if err != nil {
			return "", err
		}
		all.WriteString(s)
	}
	return text(all.String()), nil
}

// binary reads the rest of <<"text">> or <<"one", "two">>.
func (t *terms) binary() (any, error) {
	var all text
	for more := true; more; more = t.take(",") {
		s, err := t.adjacent()
		if err != nil {
			return nil, err
		}
		all += s
		t.take("/utf8")
	}
	if !t.take(">>") {
		return nil, errors.New("expected >>")
	}
	return all, nil
}

// escapes maps backslash escapes to their characters.
var escapes = map[byte]byte{'n': '\n', 't': '\t', 'r': '\r', 's': ' ', 'e': 27, '0': 0}

// quoted reads a string delimited by mark.
func (t *terms) quoted(mark byte) (string, error) {
	var b strings.Builder
	for i := t.at + 1; i < len(t.text); i++ {
		switch c := t.text[i]; {
		case c == mark:
			t.at = i + 1
			return b.String(), nil
		case c == '\\' && i+1 < len(t.text):
			i++
			if meant, is := escapes[t.text[i]]; is {
				b.WriteByte(meant)
			} else {
				b.WriteByte(t.text[i])
			}
		default:
			b.WriteByte(c)
		}
	}
	return "", fmt.Errorf("missing the closing %c", mark)
}

// word reads an atom or a number.
func (t *terms) word() (any, error) {
	rest := t.text[t.at:]
	end := strings.IndexFunc(rest, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_@.+-#", r)
	})
	if end < 0 {
		end = len(rest)
	}
	s := strings.TrimRight(rest[:end], ".") // the dot after the last term
	first, _ := utf8.DecodeRuneInString(s)
	switch {
	case s == "":
		first, _ = utf8.DecodeRuneInString(rest)
		return nil, fmt.Errorf("unexpected character %q", first)
	case unicode.IsLower(first):
		t.at += len(s)
		return atom(s), nil
	}
	n, err := number(s)
	if err != nil {
		return nil, fmt.Errorf("%s is neither an atom nor a number; put text in quotes", s)
	}
	t.at += len(s)
	return n, nil
}

// number accepts Erlang's forms: 60, 0.4, 1.0e9, 5_000, 16#ff.
func number(s string) (num, error) {
	s = strings.ReplaceAll(s, "_", "")
	if base, digits, based := strings.Cut(s, "#"); based {
		b, err := strconv.Atoi(base)
		if err != nil || b < 2 || b > 36 {
			return "", errors.New("invalid base")
		}
		n, err := strconv.ParseInt(digits, b, 64)
		return num(strconv.FormatInt(n, 10)), err
	}
	if strings.Trim(s, "+-.0123456789eE") != "" {
		return "", errors.New("not a number")
	}
	_, err := strconv.ParseFloat(s, 64)
	return num(s), err
}

// parseTerm reads the one term of a file.
func parseTerm(content []byte) (any, error) {
	t := &terms{text: string(content)}
	term, err := t.next()
	if err == nil {
		t.take(".")
		if t.skipSpace(); t.at < len(t.text) {
			err = errors.New("unexpected text after the file's term")
		}
	}
	if err != nil {
		return nil, textfile.At(content, t.at, err)
	}
	return term, nil
}
