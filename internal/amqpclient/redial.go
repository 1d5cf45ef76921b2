package amqpclient

import (
	"bytes"
	"context"
	"slices"
)

// A quorum queue of another broker counts each message that a closing connection gives back, and drops it at its
// delivery limit. So a pump keeps such messages while it replaces a failed destination. amqpd does not count what a
// link gives back, and its messages return to their queue, where the operator can reach them.

// countedHeader is the encoded name of the header by which a source shows that it counts.
var countedHeader = []byte("\x10x-delivery-count")

// counted reports whether the source has counted a return of one of the open messages. It may err towards true.
func (w *window) counted() bool {
	inBatch := func(b *batch) bool { return bytes.Contains(b.frames, countedHeader) }
	return slices.ContainsFunc(w.sent, inBatch) || slices.ContainsFunc(w.pending, inBatch) ||
		slices.ContainsFunc(w.retries.waiting, func(m waitingMessage) bool { return bytes.Contains(m.frames, countedHeader) })
}

// restart treats all that was sent as refused, and numbers the publishes from 1 again.
func (w *window) restart() {
	w.confirm(0, w.published, false)
	w.published, w.retried = 0, 0
}

// redial replaces the destination, which has failed. It returns why the pump must end instead.
func (p *Pump) redial(ctx context.Context) error {
	old := p.dst.Load()
	p.mu.Lock()
	counted := p.counted() || p.src.countsReturns && len(p.open) > 0
	p.mu.Unlock()
	if !counted || p.o.Redial == nil || p.o.AckMode != OnConfirm {
		return old.Err()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.src.life, cancel)()
	for cause := old.Err(); ctx.Err() == nil; {
		var dst *Conn
		if dst, cause = p.o.Redial(ctx, cause); cause != nil {
			continue
		}
		if dst.frameMax < p.frameMax { // the messages are encoded already
			break
		}
		p.mu.Lock()
		p.restart()
		p.dst.Store(dst)
		p.mu.Unlock()
		dst.pump.Store(p)
		if cause = dst.wire.openDestination(ctx, OnConfirm); cause == nil {
			return nil
		}
	}
	return old.Err()
}
