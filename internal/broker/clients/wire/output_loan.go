package wire

import (
	"amqpd/internal/plumbing/block"
	"amqpd/internal/protocol"
)

// Backlog is a sequence of unwritten chunks. Most are the output's own buffers, which start with a frame. The others are
// loans: pieces of a large body that stays in its block, and the framing that follows each piece. A loan counts toward
// the output's size like any other chunk, so the limits for slow consumers also limit the blocks that they keep alive.
type Backlog struct {
	chunks [][]byte
	// lenders[i] is the block to which chunks[i] has a reference, or nil. It ends with the last loan.
	lenders []*block.Block
	whole   []byte // chunks[0] before its written bytes were cut off, or nil
}

// advance drops n written bytes, and frees the chunks that they complete.
func (l *Backlog) advance(n int) {
	for len(l.chunks) > 0 {
		c := l.chunks[0]
		if l.whole == nil {
			l.whole = c
		}
		if n < len(c) {
			l.chunks[0] = c[n:]
			return
		}
		if l.lent(0) {
			l.lenders[0].Release()
		} else {
			Buffers.Put(l.whole)
		}
		if len(l.lenders) > 0 {
			l.lenders[0], l.lenders = nil, l.lenders[1:]
		}
		n -= len(c)
		l.chunks[0], l.chunks, l.whole = nil, l.chunks[1:], nil
	}
}

func (l *Backlog) lent(i int) bool { return i < len(l.lenders) && l.lenders[i] != nil }

// abandon releases the loans, and returns the output's own chunks of which nothing was written.
func (l *Backlog) abandon() (unsent [][]byte) {
	for i, c := range l.chunks {
		switch {
		case l.lent(i):
			l.lenders[i].Release()
		case i > 0 || len(l.whole) <= len(c):
			unsent = append(unsent, c)
		}
	}
	*l = Backlog{}
	return unsent
}

// Lend appends frames, with the pieces of body in their gaps. It takes references to from, the body's block. REQUIRES Mu.
func (o *Output) Lend(frames []byte, gaps []protocol.Gap, body []byte, from *block.Block) {
	o.size.Add(int64(len(frames) + len(body)))
	o.budget.count(o)
	o.waiting.chunks = append(o.waiting.chunks, frames[:gaps[0].At:gaps[0].At])
	o.waiting.lenders = append(o.waiting.lenders, make([]*block.Block, len(o.waiting.chunks)-len(o.waiting.lenders))...)
	for i, g := range gaps {
		next := len(frames)
		if i+1 < len(gaps) {
			next = gaps[i+1].At
		}
		o.waiting.chunks = append(o.waiting.chunks, body[:g.Size:g.Size], frames[g.At:next:next])
		o.waiting.lenders = append(o.waiting.lenders, from, from)
		body = body[g.Size:]
	}
	from.Retain(2 * len(gaps))
}
