package amqp

import (
	"strings"
	"unicode/utf8"
)

// MaxShortString is the maximum length in bytes of a short string, such as a name, a routing key or a
// reply text.
const MaxShortString = 255

// UTF8Keys reports whether all field names, including nested ones, are valid UTF-8. The wire format
// does not require this.
func (t Table) UTF8Keys() bool {
	for i := range t {
		if !utf8.ValidString(t[i].Key) || !t[i].Value.utf8Keys() {
			return false
		}
	}
	return true
}

func (v Value) utf8Keys() bool {
	switch v.kind {
	case KindTable:
		fields, _ := v.Table()
		return fields.UTF8Keys()
	case KindArray:
		values, _ := v.Array()
		for _, e := range values {
			if !e.utf8Keys() {
				return false
			}
		}
	}
	return true
}

// Cut converts untrusted text to valid UTF-8 of at most most bytes. Invalid sequences become U+FFFD,
// and text that is too long is truncated at a character boundary and ends in "...".
func Cut(text string, most int) string {
	text = strings.ToValidUTF8(text, string(utf8.RuneError))
	if len(text) <= most {
		return text
	}
	end := max(most-len("..."), 0)
	for end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end] + "..."
}
