package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"amqpd/internal/cluster/meta"
	"amqpd/queue"
	"amqpd/store"
)

// Log is the storage for replicas. *store.Store implements it.
type Log interface {
	PutDurable(a, b, c []byte) store.Pos
	RetainAll(ps []store.Pos)
	ReleaseAll(ps []store.Pos)
	Enqueue(queue uint64, entries []store.Entry)
	Settle(queue uint64, ranges []store.Range)
	Delivered(queue, upTo uint64)
	DropQueue(queue uint64)
	WriteDefinitions(cs []store.Change) store.LSN
	End() store.LSN
}

// Copy is the replica of a queue on a mirror: a queue without consumers or timers. When the node
// becomes the leader, Core becomes the live queue.
type Copy struct {
	Queue  uint64       // meta.Queue.ID
	Number uint64       // the replica's queue number in the store; 0 after Delete
	Core   *queue.Queue // holds everything that was logged, even if not yet on disk
	// Horizon is the sequence number below which entries may have been delivered.
	Horizon uint64
	// Receipts lists the forwarded messages that the replica has or had. It may be nil.
	Receipts *Receipts
	// Stream is the log of a stream's replica, whose Core stays empty. It is nil for a queue.
	Stream StreamLog
	// Incomplete means that the stream's log has lost records, so that the leader must replace it.
	Incomplete bool
	// OutOfSync means that the node's latest placement does not have it in the in-sync set.
	OutOfSync bool

	levelled bool // a Level part, or any part of a stream, has answered the current Want
	epoch    uint32
	join     uint32 // ID of the current Want
	rebuild  *rebuild
	unswept  *unswept // nil if Core agrees with the log; see copy_sweep.go
}

// scratch is Take's working memory. It is pooled because a node may have many replicas, few of which
// are busy.
type scratch struct {
	fx      queue.Effects
	entries []store.Entry
	places  []store.Pos
}

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// rebuild is a new replica that is built next to the old one, because the old one cannot accept a
// sequence number below its end.
type rebuild struct {
	number  uint64
	core    *queue.Queue
	horizon uint64 // the horizon as logged for the new replica
}

// Copies holds the dependencies shared by all replicas on a node.
type Copies struct {
	Log Log
	// Number returns a queue number that the store has never used.
	Number func() uint64
	// New returns an empty queue with the type and arguments of queue id.
	New func(id, number uint64) *queue.Queue
	// NewStream returns the log of a new replica of stream id, which begins at the head of a segment. The
	// log that it replaces is deleted right afterwards.
	NewStream func(id, number uint64, head []byte) (StreamLog, error)
	// Requeued, unless nil, is told of a part that has added requeued messages to core, before it drops any entry.
	Requeued func(p *Part, core *queue.Queue)
	// Sweep, unless nil, must arrange later calls of Copy.Sweep for the replica of queue id, until that returns false.
	// Without it, Take removes any number of entries at once.
	Sweep func(id uint64)
	// Release, unless nil, takes over the references that one step has left of a deleted replica.
	Release func(*queue.Remains)

	joins atomic.Uint32 // number of Wants sent so far
}

// Follow starts following the leader named in p, and returns the Want to send to it. Parts that answer
// an earlier Want are refused from then on.
func (c *Copy) Follow(p *meta.Placement, in *Copies) *Want {
	c.abortRebuild(in)
	c.sweepAll(in)
	c.epoch, c.join, c.levelled = p.Epoch, in.joins.Add(1), false
	w := &Want{Queue: c.Queue, Epoch: p.Epoch, Version: p.Version, Join: c.join, End: c.Core.NextSeq()}
	if s := c.Stream; s != nil {
		w.First, w.Commit, w.End, w.Epochs = s.First(), s.Commit(), s.End(), s.Epochs()
	}
	if c.Incomplete {
		w.Commit = w.End + 1
	}
	for word, set := range c.Core.Live(0) {
		w.Has.AddWord(word, set)
	}
	return w
}

// Lead stops following, because this node has become the leader.
func (c *Copy) Lead(in *Copies) {
	c.Unfollow(in)
	c.sweepAll(in)
}

// Unfollow makes the replica refuse all parts until the next Follow, as if its connection had ended.
func (c *Copy) Unfollow(in *Copies) {
	c.abortRebuild(in)
	c.join = 0
}

// abortRebuild discards an unfinished rebuild.
func (c *Copy) abortRebuild(in *Copies) {
	if c.rebuild == nil {
		return
	}
	drop(c.rebuild.number, c.rebuild.core, in)
	c.rebuild = nil
}

// drop deletes a replica from the log and then releases its references.
func drop(number uint64, core *queue.Queue, in *Copies) {
	in.Log.DropQueue(number)
	var fx queue.Effects
	if in.Release == nil {
		core.Delete(0, &fx)
	} else {
		_, rest := core.Detach(&fx)
		rest.Release(&fx)
		in.Release(rest)
	}
	in.Log.ReleaseAll(fx.Release)
}

// Holds reports whether p answers the replica's current Want.
func (c *Copy) Holds(p *Part) bool { return p.Join == c.join && p.Epoch == c.epoch && c.join != 0 }

// ErrOrder means that a leader sent entries out of order. The caller must close the connection, or call Unfollow.
var ErrOrder = errors.New("the replica received entries out of order")

// Take logs a part and applies it to the replica. bodies holds the positions of the batch's messages,
// each with a reference that the batch owns. If the part does not answer the current Want, Take does
// nothing and returns false.
func (c *Copy) Take(p *Part, bodies []store.Pos, in *Copies) (taken bool, err error) {
	if !c.Holds(p) {
		return false, nil
	}
	if c.Stream != nil {
		return false, fmt.Errorf("%w: entries for stream %d", ErrDecode, c.Queue)
	}
	if p.Anew && p.First {
		c.abortRebuild(in)
	}
	if p.Anew && c.rebuild == nil {
		number := in.Number()
		c.rebuild = &rebuild{number: number, core: in.New(c.Queue, number)}
	}
	number, core := c.Number, c.Core
	if p.Anew {
		number, core = c.rebuild.number, c.rebuild.core
	}
	if p.Horizon > c.Horizon { // log it before the entries, which may already have been delivered
		c.Horizon = p.Horizon
		in.Log.Delivered(c.Number, c.Horizon)
	}
	if p.Anew && c.rebuild.horizon < c.Horizon { // the old replica may still end up being used
		c.rebuild.horizon = c.Horizon
		in.Log.Delivered(number, c.Horizon)
	}
	with := scratches.Get().(*scratch)
	defer scratches.Put(with)
	entries, requeued := with.entries[:0], false
	for i := range p.Entries {
		e := &p.Entries[i]
		requeued = requeued || e.Deliveries > 0
		if entries = append(entries, e.Entry); e.Body != NoBody {
			entries[i].Pos = bodies[e.Body]
		}
	}
	entries = c.keep(&p.Keep, entries)
	with.entries = entries
	if err := ascend(core.NextSeq(), entries); err != nil {
		return false, fmt.Errorf("queue %d: %w", c.Queue, err)
	}
	if len(entries) > 0 {
		with.places = with.places[:0]
		for i := range entries {
			if !entries[i].Note() {
				with.places = append(with.places, entries[i].Pos)
			}
		}
		in.Log.RetainAll(with.places)
		in.Log.Enqueue(number, entries)
		core.Restore(entries, 0)
	}
	if requeued && !p.Anew && core.CountsDeliveries() && in.Requeued != nil {
		in.Requeued(p, core)
	}
	if p.Level {
		c.settle(core, number, p, &with.fx, in)
	}
	c.takeReceipts(p)
	return true, nil
}

// keep adds the entries that a rebuild takes over from the old replica.
func (c *Copy) keep(numbers *Numbers, entries []store.Entry) []store.Entry {
	if numbers.Empty() {
		return entries
	}
	for word, set := range numbers.Words() {
		if set &= c.Core.LiveAt(word); set != 0 {
			entries = c.Core.AppendEntries(entries, word, set)
		}
	}
	slices.SortFunc(entries, func(a, b store.Entry) int { return cmp.Compare(a.Seq, b.Seq) })
	return entries
}

func ascend(next uint64, entries []store.Entry) error {
	for i := range entries {
		if entries[i].Seq < next {
			return fmt.Errorf("%w: number %d when the next one was %d", ErrOrder, entries[i].Seq, next)
		}
		next = entries[i].Seq + 1
	}
	return nil
}

// settle applies the settlements of a Level part. During a rebuild, it then replaces the old replica
// with the new one.
func (c *Copy) settle(core *queue.Queue, number uint64, p *Part, fx *queue.Effects, in *Copies) {
	if p.Anew {
		c.unswept = nil // they are deleted with the old replica
	}
	if !p.Gone.Empty() {
		c.dropGone(core, number, slices.Collect(p.Gone.Ranges()), fx, in)
	}
	if !p.Anew {
		return
	}
	old, first := c.Number, c.Core
	c.Number, c.Core, c.rebuild = number, core, nil
	in.Log.WriteDefinitions([]store.Change{NumberOf(c.Queue, number)})
	drop(old, first, in)
}

// Delete deletes the replica, because the leader asked for that (Part.Delete) or the queue was
// deleted. The next replica of the queue on this node needs a new number. If this node's placement
// still lists it as a target, the caller creates that replica immediately.
func (c *Copy) Delete(in *Copies) {
	c.abortRebuild(in)
	in.Log.WriteDefinitions([]store.Change{NumberOf(c.Queue, 0)})
	if c.Stream != nil {
		c.Stream.Delete()
	} else {
		drop(c.Number, c.Core, in)
	}
	c.Number, c.join, c.unswept = 0, 0, nil
}
