package ctl

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"unicode/utf8"

	"github.com/mattn/go-isatty"
)

// Clients choose names, IDs and bodies, so these must neither steer a terminal nor add rows to a table.

// controls matches bold and noBold, control characters, and the characters that reorder or break a line.
var controls = regexp.MustCompile(`\x1b\[[01]m|[\p{Cc}\x{2028}-\x{202e}\x{2066}-\x{2069}]`)

// escape replaces the first character of a match of controls with an escape that is also valid in a JSON string.
func escape(match string) string {
	switch match {
	case "\n":
		return `\n`
	case "\t":
		return `\t`
	}
	r, size := utf8.DecodeRuneInString(match)
	return fmt.Sprintf(`\u%04x%s`, r, match[size:])
}

// printable escapes all control characters of a text.
func printable(text string) string { return controls.ReplaceAllStringFunc(text, escape) }

// terminal writes to a terminal, and escapes all control characters but line feeds, tabs and bold type.
type terminal struct{ raw io.Writer }

// guarded wraps w if it is a terminal.
func guarded(w io.Writer) io.Writer {
	if isTerminal(w) {
		return terminal{unguarded(w)}
	}
	return w
}

// unguarded undoes guarded, for output that draws. The caller makes its texts printable.
func unguarded(w io.Writer) io.Writer {
	if t, is := w.(terminal); is {
		return t.raw
	}
	return w
}

// Write implements io.Writer.
func (t terminal) Write(b []byte) (int, error) {
	text := controls.ReplaceAllStringFunc(string(b), func(match string) string {
		if match == "\n" || match == "\t" || match == bold || match == noBold {
			return match
		}
		return escape(match)
	})
	if _, err := io.WriteString(t.raw, text); err != nil {
		return 0, err
	}
	return len(b), nil
}

func isTerminal(stream any) bool {
	switch s := stream.(type) {
	case terminal:
		return true
	case *os.File:
		return isatty.IsTerminal(s.Fd())
	}
	return false
}
