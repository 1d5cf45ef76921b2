package transport

import (
	"fmt"
	"io"
	"net"
	"slices"
	"sync"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/block"
	"amqpd/internal/plumbing/socket"
	"amqpd/mirror"
	"amqpd/store"
)

// Follows gives a Receiver access to the replicas on its node.
type Follows interface {
	// Copy calls f with a queue's replica, under the replica's lock. It returns false if there is
	// none.
	Copy(queue uint64, f func(c *mirror.Copy)) bool
	// Deleted is called after a replica was deleted at its leader's request.
	Deleted(queue uint64)
}

// Receiver is the mirror's end of a connection to a leader's node. Run reads in the calling goroutine
// and starts another one that writes.
type Receiver struct {
	conn     io.ReadWriteCloser
	direct   socket.Direct // to conn
	store    *store.Store
	copies   *mirror.Copies
	follows  Follows
	onLarge  func(size int)
	throttle func()
	onFull   func(queue uint64)            // nil: wait for space
	onError  func(queue uint64, err error) // nil: close the connection

	mu      sync.Mutex
	out     []byte        // Wants, and the rest of an acknowledgement; guarded by mu
	intake  mirror.Intake // guarded by mu
	busy    int           // size of the large message to announce, or 0; guarded by mu
	writing bool          // the writer has taken bytes that the connection has not; guarded by mu
	ended   bool          // guarded by mu

	wake chan struct{} // signals that there may be data to write
}

// NewReceiver returns a Receiver that stores its replicas in s.
func NewReceiver(conn io.ReadWriteCloser, s *store.Store, copies *mirror.Copies, follows Follows) *Receiver {
	r := &Receiver{conn: conn, store: s, copies: copies, follows: follows, onLarge: func(int) {}, throttle: func() {}, wake: make(chan struct{}, 1)}
	if nc, ok := conn.(net.Conn); ok {
		r.direct = socket.DirectTo(nc)
	}
	return r
}

// Run serves the connection until it ends, and returns the cause. The replicas must then call Follow
// on a new connection.
func (r *Receiver) Run() error {
	return serve(r.conn, r.read, r.write, func() {
		r.mu.Lock()
		r.ended = true
		r.mu.Unlock()
		r.nudge()
	})
}

// Throttle makes the Receiver call f before each batch, which may block to slow the leader down. Call it
// before Run.
func (r *Receiver) Throttle(f func()) { r.throttle = f }

// OnFull makes the Receiver refuse the messages that its disk has no room for, because the settlements that
// would free some may be behind them. Their replicas stop following. f is called for each, under its lock, and must
// arrange a later Follow. Call OnFull before Run.
func (r *Receiver) OnFull(f func(queue uint64)) { r.onFull = f }

// OnError makes a replica that cannot apply a part stop following, while the others go on. f is called as for OnFull.
func (r *Receiver) OnError(f func(queue uint64, err error)) { r.onError = f }

// Close closes the connection, which makes Run return.
func (r *Receiver) Close() error { return r.conn.Close() }

// Follow makes a replica follow the peer, which p names as the leader. The caller holds the replica's
// lock.
func (r *Receiver) Follow(c *mirror.Copy, p *meta.Placement) {
	r.mu.Lock()
	r.out = c.Follow(p, r.copies).Append(r.out)
	r.mu.Unlock()
	r.nudge()
}

// Durable notifies the receiver that the store's durable position has advanced. It never blocks.
func (r *Receiver) Durable() {
	if !r.acknowledgeNow() {
		r.nudge()
	}
}

// acknowledgeNow writes the acknowledgement that is due, which saves waking the writer. It returns false if the writer
// is needed, because other data goes first or the socket is full.
func (r *Receiver) acknowledgeNow() bool {
	if !r.mu.TryLock() { // Follow holds it while it lists a whole replica
		return false
	}
	defer r.mu.Unlock()
	if !r.direct.Possible() || r.writing || len(r.out) > 0 || r.busy > 0 {
		return false
	}
	if s, some := r.intake.Synced(r.store.Durable()); some {
		r.out = s.Append(r.out)
		r.out = slices.Delete(r.out, 0, r.direct.WriteNow([][]byte{r.out}))
	}
	return len(r.out) == 0
}

func (r *Receiver) nudge() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// write sends Wants and acknowledgements.
func (r *Receiver) write() error {
	var out []byte
	for range r.wake {
		r.mu.Lock()
		out, r.out = append(out[:0], r.out...), r.out[:0]
		if r.busy > 0 {
			out, r.busy = (&mirror.Busy{Size: uint64(r.busy)}).Append(out), 0
		}
		if s, some := r.intake.Synced(r.store.Durable()); some {
			out = s.Append(out)
		}
		r.writing = len(out) > 0
		ended := r.ended
		r.mu.Unlock()
		if ended {
			return nil
		}
		if len(out) == 0 {
			continue
		}
		if _, err := r.conn.Write(out); err != nil {
			return fmt.Errorf("writing to a leader: %w", err)
		}
		r.mu.Lock()
		r.writing = false
		r.mu.Unlock()
	}
	return nil
}

// read receives and applies batches.
func (r *Receiver) read() error {
	var bodies []store.Pos
	var large assembly
	return readMessages(r.conn, func(m mirror.Message) error {
		if p, ok := m.(*mirror.Piece); ok {
			return large.add(p)
		}
		b, ok := m.(*mirror.Batch)
		if !ok {
			return fmt.Errorf("%w: %T from a leader", mirror.ErrDecode, m)
		}
		if err := large.complete(b); err != nil {
			return err
		}
		claim, noRoom := r.admit(b)
		bodies = r.putMessages(b, large.block, bodies[:0])
		refused, err := r.take(b, bodies, noRoom)
		claim.Release()
		large.stored()
		r.store.ReleaseAll(slices.DeleteFunc(bodies, func(pos store.Pos) bool { return pos == 0 }))
		if err != nil {
			return err
		}
		end := r.store.End()
		r.mu.Lock()
		r.intake.Note(b.N, end, refused)
		r.mu.Unlock()
		if r.store.Durable() >= end {
			r.nudge()
		} else if !b.Lazy() {
			r.store.Kick()
		}
		return nil
	})
}

// admit applies back pressure to the leader, and claims room for the batch's messages. It empties the parts whose
// messages may not be stored, and returns their indexes. A replica that is catching up stops short of the disk alarm,
// which would block the publishers of the whole cluster.
func (r *Receiver) admit(b *mirror.Batch) (claim store.Claim, noRoom map[int]bool) {
	r.throttle()
	if r.onFull == nil {
		r.store.Throttle()
		return claim, nil
	}
	size := 0
	for _, body := range b.Bodies {
		size += len(body)
	}
	r.store.Pace()
	claim, fits := r.store.Claim(size)
	if fits && (size == 0 || !r.catchesUp(b.Parts) || r.store.MayCatchUp()) {
		return claim, nil
	}
	noRoom = map[int]bool{}
	for i := range b.Parts {
		if p := &b.Parts[i]; len(p.Entries)+p.Records.Count > 0 && (!fits || r.catchesUp(b.Parts[i:i+1])) {
			p.Entries, noRoom[i] = p.Entries[:0], true
		}
	}
	return claim, noRoom
}

// catchesUp reports whether one of the parts is for a replica that is out of sync, and needs more than that part.
func (r *Receiver) catchesUp(parts []mirror.Part) (found bool) {
	look := func(c *mirror.Copy) { found = c.OutOfSync }
	for i := 0; i < len(parts) && !found; i++ {
		if !parts[i].Level {
			r.follows.Copy(parts[i].Queue, look)
		}
	}
	return found
}

// putMessages stores the bodies that queues refer to, and returns their positions. The position of any other
// body is 0, because a stream's log stores its records itself. large is the block of an assembled message, or nil.
func (r *Receiver) putMessages(b *mirror.Batch, large *block.Block, bodies []store.Pos) []store.Pos {
	const wanted = ^store.Pos(0)
	bodies = append(bodies, make([]store.Pos, len(b.Bodies))...)
	for i := range b.Parts {
		for j := range b.Parts[i].Entries {
			if body := b.Parts[i].Entries[j].Body; body != mirror.NoBody {
				bodies[body] = wanted
			}
		}
	}
	for i, body := range b.Bodies {
		if len(body) >= LargeMessage {
			r.onLarge(len(body))
		}
		switch {
		case bodies[i] != wanted:
		case large.Contains(body):
			bodies[i] = r.store.AdoptCopy(large, body)
		default:
			bodies[i] = r.store.PutCopy(body)
		}
	}
	return bodies
}

// take passes each part to its replica, and returns the refused parts.
func (r *Receiver) take(b *mirror.Batch, bodies []store.Pos, noRoom map[int]bool) (refused []mirror.Refusal, err error) {
	for i := range b.Parts {
		p := &b.Parts[i]
		taken, deleted := false, false
		r.follows.Copy(p.Queue, func(c *mirror.Copy) {
			if noRoom[i] && c.Holds(p) { // only now, because an earlier part may free space
				c.Unfollow(r.copies)
				r.onFull(p.Queue)
			}
			if noRoom[i] {
				return
			}
			if deleted = p.Delete && c.Holds(p); deleted {
				c.Delete(r.copies)
				taken = true
				return
			}
			if p.Stream {
				taken, err = c.TakeRecords(p, b.Bodies, r.copies)
			} else {
				taken, err = c.Take(p, bodies, r.copies)
			}
			if err != nil && r.onError != nil {
				c.Unfollow(r.copies)
				r.onError(p.Queue, err)
				err = nil
			}
		})
		if err != nil {
			return nil, err
		}
		if deleted {
			r.follows.Deleted(p.Queue)
		}
		if !taken {
			refused = append(refused, mirror.Refusal{Queue: p.Queue, Join: p.Join})
		}
	}
	return refused, nil
}
