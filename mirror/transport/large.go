package transport

import (
	"fmt"
	"time"

	"amqpd/internal/plumbing/block"
	"amqpd/mirror"
	"amqpd/store"
)

// A large message is sent ahead of its batch, in pieces that take turns with the batches of other queues.
// The queues that need it wait meanwhile:
//
//	addPart stops at the message ─► piece, batch, piece ... ─► a batch whose first body stands for the pieces
//
// One message is in transfer at a time, so that a mirror's node assembles only one per link.

const (
	// LargeMessage is the size in bytes from which a message is sent in pieces, and from which storing
	// it is expected to hold up a node's disk.
	LargeMessage = 4 << 20
	// pieceBytes is the size of a piece.
	pieceBytes = 512 << 10
)

// transfer is the large message that a Sender is sending. Only write uses it.
type transfer struct {
	pos     store.Pos // retained; 0 if it is not a queue's message
	record  recordID  // zero if it is not a stream's record
	message []byte    // nil until it has been read
	sent    int       // bytes of message
	done    bool      // all pieces were sent, or the message is unreadable
	waiting []uint64  // queues that wait for this or another large message, starting with this one's
}

// active reports whether a message or a record is in transfer.
func (t *transfer) active() bool { return t.pos != 0 || t.record != recordID{} }

// sendPiece sends the next piece of the transfer.
func (s *Sender) sendPiece(r *store.Reader) error {
	t := &s.transfer
	if t.message == nil {
		message, err := r.Read(t.pos)
		if t.message, t.done = message, err != nil; t.done {
			return nil // fill handles the error
		}
	}
	piece := mirror.Piece{Size: uint64(len(t.message)), Bytes: t.message[t.sent:min(t.sent+pieceBytes, len(t.message))]}
	t.sent += len(piece.Bytes)
	t.done = t.sent == len(t.message)
	s.options.Busy(len(t.message))
	return s.send(append(s.parts[:0], piece.AppendHead(nil), piece.Bytes))
}

// loans keeps the blocks of the large bodies that a batch sends from the store's memory. Only write uses it.
type loans struct {
	from   *store.Reader
	blocks []*block.Block
	bytes  int // of those bodies
}

// take reports whether a body that was just read stays valid until end.
func (l *loans) take(body []byte) bool {
	if len(body) < block.Large || l.from == nil || !l.from.Block().Lends(body) {
		return false
	}
	b := l.from.Block()
	b.Retain(1)
	l.blocks, l.bytes = append(l.blocks, b), l.bytes+len(body)
	return true
}

func (l *loans) end() {
	for _, b := range l.blocks {
		b.Release()
	}
	*l = loans{}
}

// endTransfer starts batch n with the message that was sent in pieces, and gives the waiting queues their
// turn. The caller holds mu, which endTransfer releases meanwhile.
func (s *Sender) endTransfer(k *mirror.Packer, r *store.Reader, n uint64) {
	t := s.transfer
	s.transfer = transfer{}
	switch {
	case t.pos == 0:
		k.Record(nil)
		s.carriedRecord = t.record
	case t.sent > 0:
		_, _ = k.Message(t.pos, func(store.Pos) ([]byte, error) { return nil, nil })
	default:
		k.Defer(0)
	}
	paced := false
	for _, queue := range append(t.waiting[1:], t.waiting[0]) { // the next transfer is another queue's
		s.mu.Unlock()
		next, _ := s.addPart(k, r, queue, partEntries, max(batchBytes-k.Size(), 1))
		s.mu.Lock()
		s.giveTurn(queue, next)
		paced = paced || next == whenPaced
	}
	if now, end := time.Now(), s.store.End(); paced {
		s.pace.note(now, now, end, end, n, t.sent) // only limits the bytes in flight
	}
	s.carried, s.carriedRecord = t.pos, recordID{}
}

// assembly is the large message that a Receiver is receiving.
type assembly struct {
	block *block.Block // holds bytes, and after complete the batch's first body
	bytes []byte       // nil between two messages
	size  uint64
}

// add appends a piece.
func (a *assembly) add(p *mirror.Piece) error {
	if a.bytes == nil {
		a.size = p.Size
		a.block, a.bytes = block.ForBody(int(p.Size))
	}
	if a.size != p.Size || uint64(len(a.bytes)+len(p.Bytes)) > a.size {
		return fmt.Errorf("%w: a piece does not fit its message", mirror.ErrDecode)
	}
	a.bytes = append(a.bytes, p.Bytes...)
	return nil
}

// complete makes the message the first body of b, if all its pieces have arrived.
func (a *assembly) complete(b *mirror.Batch) error {
	if a.bytes == nil || uint64(len(a.bytes)) < a.size {
		return nil
	}
	if len(b.Bodies) == 0 || len(b.Bodies[0]) > 0 {
		return fmt.Errorf("%w: no batch takes the pieces", mirror.ErrDecode)
	}
	b.Bodies[0], a.bytes = a.bytes, nil
	return nil
}

// stored releases the block of a complete message.
func (a *assembly) stored() {
	if a.bytes == nil {
		a.block.Release()
		a.block = nil
	}
}

// OnLarge makes the Receiver call f before it stores a large message. Call it before Run.
func (r *Receiver) OnLarge(f func(size int)) { r.onLarge = f }

// Busy tells the leader's node that this node is storing a large message, so that acknowledgements will be
// late. That node must understand pieces. Busy never blocks.
func (r *Receiver) Busy(size int) {
	r.mu.Lock()
	r.busy = max(r.busy, size)
	r.mu.Unlock()
	r.nudge()
}
