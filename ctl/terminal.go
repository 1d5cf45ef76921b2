package ctl

import (
	"io"

	"amqpd/internal/terminal"
)

// Short names for what most commands need of package terminal.

type progress = terminal.Progress

func printable(text string) string { return terminal.Printable(text) }

func isTerminal(stream any) bool { return terminal.Is(stream) }

func counted(n int64, noun string) string { return terminal.Counted(n, noun) }

// newProgress starts a progress bar on standard error, unless quiet output was requested.
func (c *call) newProgress(label string, total int64) *progress {
	if c.quiet || c.silent {
		return terminal.NewProgress(io.Discard, label, total)
	}
	return terminal.NewProgress(c.Err, label, total)
}
