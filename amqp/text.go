package amqp

import (
	"strings"
	"unicode/utf8"
)

// MaxShortString is what a short string holds, in bytes: names, routing keys,
// reply texts.
const MaxShortString = 255

// UTF8Keys tells whether the names of all fields, nested ones too, are UTF-8. Nothing on
// the wire asks for it.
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

// Cut makes text from outside fit for a place that takes UTF-8 of at most so many
// bytes: what is none becomes U+FFFD, and the end of what is longer becomes "...".
// No character is cut in two.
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
