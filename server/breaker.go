package server

import (
	"context"
	"sync"

	"amqpd/internal/config/exitcode"
)

// sockets is a kind of connection through which a node can promise that something is stored.
type sockets int

// The kinds, in the order in which they are closed. Other nodes come first, so that they see a crash and not
// the departure of this node's clients.
const (
	nodeSockets sockets = iota
	clientSockets
	httpSockets
	commandSockets
	socketKinds
)

// breaker cuts a node off as the exit of its process would. The node can then be stopped without anybody
// hearing from it again.
type breaker struct {
	tripped context.Context // done once all sockets are closed
	cancel  context.CancelCauseFunc

	mu      sync.Mutex
	closers [socketKinds]func() // guarded by mu; nil for a part that has not started
}

func newBreaker() *breaker {
	b := &breaker{}
	b.tripped, b.cancel = context.WithCancelCause(context.Background())
	return b
}

// connect sets the function that closes all current and future sockets of a kind. If the breaker has tripped,
// it is called at once.
func (b *breaker) connect(kind sockets, closeAll func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closers[kind] = closeAll
	if b.cause() != nil {
		closeAll()
	}
}

// trip returns when all sockets are closed, also if another call is closing them.
func (b *breaker) trip(cause error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, closeAll := range b.closers {
		if closeAll != nil {
			closeAll()
		}
	}
	b.cancel(cause)
}

// cause returns why the breaker first tripped, or nil.
func (b *breaker) cause() error { return context.Cause(b.tripped) }

// fatal is called, with any lock of the broker held, when the node must not go on. Whatever waits for the disk
// resumes when it returns, as if its data were durable, so by then nobody may be left to hear of that.
func (p *process) fatal(err error) {
	if p.owner != nil && p.owner.Exit != nil {
		p.logs.flush()
		p.owner.Exit(err)
	}
	p.breaker.trip(exitcode.AsFailure(err))
}
