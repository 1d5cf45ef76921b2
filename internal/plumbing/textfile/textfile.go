package textfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"
)

// PlaceError is an error at a position in a text.
type PlaceError struct {
	Line, Column int // 1-based; columns count characters
	Err          error
}

func (e *PlaceError) Error() string {
	return fmt.Sprintf("line %d, column %d: %v", e.Line, e.Column, e.Err)
}

// Unwrap returns the underlying error.
func (e *PlaceError) Unwrap() error { return e.Err }

// At returns a *PlaceError for an offset in text. The offset may be beyond the end.
func At(text []byte, offset int, err error) error {
	before := text[:min(max(offset, 0), len(text))]
	line := before[bytes.LastIndexByte(before, '\n')+1:]
	return &PlaceError{1 + bytes.Count(before, []byte("\n")), 1 + utf8.RuneCount(line), err}
}

// JSON converts lenient JSON to valid JSON. It accepts the encodings of Decode, comments (// and /*
// */), trailing commas, and the strings that RabbitMQ accepts: single-quoted, or containing tabs and
// other control characters. Removed text is replaced with spaces. If the text starts like an object or
// a list, a syntax error is a *PlaceError. As in encoding/json, a string may have bytes that are not UTF-8.
//
// The tailscale/hujson library is unsuitable here. It rejects those strings, its errors quote a
// malformed string, which may be a password, and it recurses without a limit, so a few megabytes of
// "[" crash the process.
func JSON(text []byte) ([]byte, error) {
	text = Decode(text)
	if json.Valid(text) {
		return text, nil
	}
	plain := strict(text)
	if json.Valid(plain) {
		return plain, nil
	}
	if escaped := escape(plain); json.Valid(escaped) {
		return escaped, nil
	}
	if err := Check(text); err != nil {
		return nil, err
	}
	var any any
	err := json.Unmarshal(plain, &any)
	if bad := (*json.SyntaxError)(nil); errors.As(err, &bad) && bytes.IndexAny(bytes.TrimSpace(plain), "{[") == 0 {
		return nil, At(text, int(bad.Offset)-1, err)
	}
	return nil, err
}

// strict returns a copy of text with comments and trailing commas replaced by spaces.
func strict(text []byte) []byte {
	plain := bytes.Clone(text)
	comma := -1 // index of a comma followed only by white space so far
	for i := 0; i < len(plain); {
		switch c := plain[i]; {
		case c == '"' || c == '\'':
			i += quoted(plain[i:])
			comma = -1
			continue
		case c == '/':
			if n := comment(plain[i:]); n > 0 {
				blank(plain[i : i+n])
				i += n
				continue
			}
			comma = -1
		case c == ',':
			comma = i
		case c == '}' || c == ']':
			if comma >= 0 {
				plain[comma] = ' '
			}
			comma = -1
		case c != ' ' && c != '\n' && c != '\t' && c != '\r':
			comma = -1
		}
		i++
	}
	return plain
}

// quoted returns the length of the quoted string at the start of text.
func quoted(text []byte) int {
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case text[0]:
			return i + 1
		}
	}
	return len(text)
}

// escape rewrites the strings in text as standard JSON strings.
func escape(text []byte) []byte {
	plain := make([]byte, 0, len(text)+len(text)/8)
	for i := 0; i < len(text); {
		if text[i] != '"' && text[i] != '\'' {
			plain = append(plain, text[i])
			i++
			continue
		}
		end := i + quoted(text[i:])
		plain = append(plain, '"')
		for i++; i < end-1; i++ {
			switch c := text[i]; {
			case c == '\\' && text[i+1] != '\'':
				plain = append(plain, c, text[i+1])
				i++
			case c == '\\': // an escaped single quote needs no backslash
			case c == '"':
				plain = append(plain, '\\', c)
			case c < ' ':
				plain = fmt.Appendf(plain, "\\u%04x", c)
			default:
				plain = append(plain, c)
			}
		}
		plain = append(plain, '"')
		i = end
	}
	return plain
}

// comment returns the length of the comment at the start of text, or 0 if there is none.
func comment(text []byte) int {
	switch {
	case bytes.HasPrefix(text, []byte("//")):
		if end := bytes.IndexAny(text, "\r\n"); end >= 0 {
			return end
		}
		return len(text)
	case bytes.HasPrefix(text, []byte("/*")):
		if end := bytes.Index(text[2:], []byte("*/")); end >= 0 {
			return end + 4
		}
	}
	return 0
}

func blank(text []byte) {
	for i, c := range text {
		if c != '\n' && c != '\r' {
			text[i] = ' '
		}
	}
}
