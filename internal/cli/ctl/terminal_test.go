package ctl

import (
	"strings"
	"testing"

	"amqpd/internal/plumbing/terminal"
)

func TestFormatters_KeepNamesAsText(t *testing.T) {
	const hostile = "a\n7\tb\r\x1b[2J\u009b\u202e"
	for name, format := range formatters {
		var out strings.Builder
		format(&call{IO: IO{Out: terminal.Writer{Raw: &out}}}, rows{columns: []string{"id", "arguments"}, list: [][]any{{hostile, table{hostile: hostile}}}})
		for _, part := range []string{"\n7", "\tb", "\r", "\x1b[2J", "\u009b", "\u202e"} {
			if strings.Contains(out.String(), part) {
				t.Errorf("%s prints %q", name, out.String())
			}
		}
	}
}

func TestFormatters_InAPipe(t *testing.T) {
	for name, want := range map[string]string{"table": "id\né\\n\\u001b[1m\n", "csv": "\"id\"\n\"é\n\x1b[1m\"\n"} {
		var out strings.Builder
		formatters[name](&call{IO: IO{Out: &out}}, rows{columns: []string{"id"}, list: [][]any{{"é\n" + bold}}})
		if out.String() != want {
			t.Errorf("%s prints %q, want %q", name, out.String(), want)
		}
	}
}
