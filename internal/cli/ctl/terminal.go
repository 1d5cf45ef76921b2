package ctl

import (
	"amqpd/internal/plumbing/terminal"
)

// Short names for what most commands need of package terminal.

func printable(text string) string { return terminal.Printable(text) }

func isTerminal(stream any) bool { return terminal.Is(stream) }

func counted(n int64, noun string) string { return terminal.Counted(n, noun) }
