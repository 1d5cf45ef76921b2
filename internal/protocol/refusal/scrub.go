package refusal

import (
	"regexp"
	"strings"
	"unicode"

	"amqpd/amqp"
)

// maxText limits each text and name in a row, in bytes.
const maxText = 300

// secrets are the parts of a text that may hold a secret or a body. The sign spares most texts the pattern.
var secrets = []struct {
	sign        string
	pattern     *regexp.Regexp
	replacement string
}{
	{"<<", regexp.MustCompile(`(?s)<<(.*>>(: \{frame_too_large,\d+,\d+\}$)|.*)`), "…$2"}, // the bytes of a frame
	{"://", regexp.MustCompile(`://\S*[^\s']`), "://…"},
	{"@", regexp.MustCompile(`[^\s']*:\S*@`), "…@"},       // a URI without its scheme
	{"eyJ", regexp.MustCompile(`\beyJ[\w.=-]{16,}`), "…"}, // a JSON web token
}

// scrub returns a text from a client as a row may hold it.
func scrub(text string) string {
	text = amqp.Cut(text, 4*maxText)
	for _, s := range secrets {
		if strings.Contains(text, s.sign) {
			text = s.pattern.ReplaceAllString(text, s.replacement)
		}
	}
	return bounded(strings.Map(printable, text))
}

// printable replaces the characters that could steer a terminal.
func printable(r rune) rune {
	if unicode.IsGraphic(r) {
		return r
	}
	return ' '
}

// bounded returns valid UTF-8 of at most maxText bytes, which keeps no larger string alive.
func bounded(text string) string { return strings.Clone(amqp.Cut(text, maxText)) }

// safeText returns the text for a row. What a parser quotes may be any part of the input, such as a body.
func (r *Refusal) safeText() string {
	if before, _, quotes := strings.Cut(r.Text, `"`); quotes && r.Reason == ProtocolError {
		return scrub(before + "…")
	}
	return scrub(r.Text)
}
