package textfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// PlaceError says where in a text something is wrong.
type PlaceError struct {
	Line, Column int // from 1 on; a column is a character
	Err          error
}

func (e *PlaceError) Error() string {
	return fmt.Sprintf("line %d, column %d: %v", e.Line, e.Column, e.Err)
}

// Unwrap gives the reason.
func (e *PlaceError) Unwrap() error { return e.Err }

// At makes the error of an offset in a text, which may be behind its end.
func At(text []byte, offset int, err error) error {
	before := text[:min(max(offset, 0), len(text))]
	line := before[bytes.LastIndexByte(before, '\n')+1:]
	return &PlaceError{1 + bytes.Count(before, []byte("\n")), 1 + utf8.RuneCount(line), err}
}

var byteOrderMark = []byte("\xef\xbb\xbf")

// Decode returns a text as UTF-8 without a byte-order mark. It accepts UTF-8 and UTF-16.
// Other encodings cannot be told apart, so they are an error, a *PlaceError.
func Decode(text []byte) ([]byte, error) {
	if order, is := utf16Order(text); is {
		if len(text)%2 != 0 { // the decoder would put U+FFFD there without an error
			return nil, errors.New("the file is UTF-16 and ends in the middle of a character")
		}
		return unicode.UTF16(order, unicode.UseBOM).NewDecoder().Bytes(text)
	}
	text = bytes.TrimPrefix(text, byteOrderMark)
	if _, valid, err := transform.Bytes(encoding.UTF8Validator, text); err != nil {
		return nil, At(text, valid, fmt.Errorf("the byte 0x%02x is not UTF-8; save the file as UTF-8", text[valid]))
	}
	return text, nil
}

// hasMark reports whether text begins with a byte-order mark of UTF-8 or UTF-16.
func hasMark(text []byte) bool {
	return bytes.HasPrefix(text, byteOrderMark) || bytes.HasPrefix(text, []byte("\xff\xfe")) || bytes.HasPrefix(text, []byte("\xfe\xff"))
}

// utf16Order reports whether text is UTF-16, and in which byte order. Without a mark
// that shows in the first character, which is ASCII in every format that amqpd reads.
func utf16Order(text []byte) (order unicode.Endianness, is bool) {
	switch {
	case len(text) < 2:
	case text[0] == 0xff && text[1] == 0xfe, text[0] != 0 && text[1] == 0:
		return unicode.LittleEndian, true
	case text[0] == 0xfe && text[1] == 0xff, text[0] == 0 && text[1] != 0:
		return unicode.BigEndian, true
	}
	return order, false
}

// JSON gives the valid JSON that a text means. It takes what Decode takes, comments
// (// and /* */), a comma behind the last element, and strings as RabbitMQ takes them:
// with tabs and the like, or in single quotes. Blanks stand for what it leaves out.
// Its error is a *PlaceError where the text begins like an object or a list.
//
// The library tailscale/hujson does not fit here. It refuses those strings, its errors
// quote a malformed string, which may be a password, and it recurses without a limit,
// so that a few megabytes of "[" end the process.
func JSON(text []byte) ([]byte, error) {
	text, err := Decode(text)
	if err != nil {
		return nil, err
	}
	plain := strict(text)
	if json.Valid(plain) {
		return plain, nil
	}
	if escaped := escape(plain); json.Valid(escaped) {
		return escaped, nil
	}
	var any any
	err = json.Unmarshal(plain, &any)
	if bad := (*json.SyntaxError)(nil); errors.As(err, &bad) && bytes.IndexAny(bytes.TrimSpace(plain), "{[") == 0 {
		return nil, At(text, int(bad.Offset)-1, err)
	}
	return nil, err
}

// strict copies a text with blanks for comments and last commas.
func strict(text []byte) []byte {
	plain := bytes.Clone(text)
	comma := -1 // a comma with nothing but blanks behind it so far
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

// quoted is the length of the string that text begins with.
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

// escape writes the strings of a text as JSON has them.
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
			case c == '\\': // the quote follows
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

// comment is the length of the comment that text begins with, 0 if it does not.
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
