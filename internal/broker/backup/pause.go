package backup

import (
	"context"
	"errors"
	"sync"
	"time"
)

// gateLimit is how long a node keeps its gate closed for a backup. Dead letters, transfers and delayed messages wait for that
// time, on every node, so a single slow node must not extend it.
const gateLimit = 250 * time.Millisecond

var errMovesUnfinished = errors.New("messages that are on their way to another queue did not arrive in time: a disk may be full, or a node slow")

// pause is the time for which one backup has closed a node's gate.
type pause struct {
	host  Host
	timer *time.Timer // reopens the gate early; nil without a limit

	once       sync.Once
	unfinished bool   // the moves that were under way did not end in time
	moves      uint64 // Host.Moves when the gate reopened
}

// stopMoves closes the gate, and waits for the moves that are under way. With limited, the gate reopens by itself after
// gateLimit. The caller calls end.
func stopMoves(ctx context.Context, host Host, limited bool) *pause {
	p := &pause{host: host}
	timeout := stepTimeout
	if limited {
		timeout = gateLimit
	}
	deadline := time.Now().Add(timeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	p.unfinished = host.StopMoves(ctx) != nil
	if limited {
		p.timer = time.AfterFunc(time.Until(deadline), p.reopen)
	}
	return p
}

func (p *pause) reopen() {
	p.once.Do(func() {
		p.moves = p.host.Moves()
		p.host.ResumeMoves()
	})
}

// end reopens the gate, and reports whether no message has moved since stopMoves. A gate that has reopened early does no harm
// if no message has passed through it.
func (p *pause) end() (held bool) {
	moves := p.host.Moves()
	if p.timer != nil {
		p.timer.Stop()
	}
	p.reopen()
	return !p.unfinished && p.moves >= moves
}
