package cli

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"amqpd/internal/plumbing/terminal"
)

// This file has what publish and consume share while they run: signals and a counter.

// signalGrace is how long a command waits after a signal for the work that it has begun.
const signalGrace = 3 * time.Second

// watchSignals returns a context that ends with SIGINT or SIGTERM, or with the command's context. A second signal kills the process.
func (c *call) watchSignals() (ctx context.Context, release func()) {
	ctx, release = signal.NotifyContext(c.ctx, os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, release)
	return ctx, release
}

// counter shows the progress of work whose total is not known, on a terminal.
type counter struct {
	call  *call
	label string
	due   <-chan time.Time // says when to call show; nil if there is nothing to show
	drawn bool
}

// newCounter returns a counter that first appears after a second.
func (c *call) newCounter(label string, wanted bool) *counter {
	k := &counter{call: c, label: label}
	if wanted && terminal.Is(c.errOut) {
		k.due = time.After(time.Second)
	}
	return k
}

const eraseLine = "\r\x1b[K"

func (k *counter) show(messages int64) {
	fmt.Fprintf(terminal.Unguarded(k.call.errOut), "%s%s %s ... ", eraseLine, k.label, terminal.Counted(messages, "message"))
	k.drawn = true
	k.due = time.After(200 * time.Millisecond)
}

// end erases the counter, so that a line can be printed in its place.
func (k *counter) end() {
	if k.drawn {
		fmt.Fprint(terminal.Unguarded(k.call.errOut), eraseLine)
		k.drawn = false
	}
}
