package mirror

import (
	"fmt"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/stream"
	"amqpd/queue"
	"amqpd/store"
)

// A stream's replicas are logs that agree up to some position (docs/internals/replication.md §14). The leader finds
// that position from the epochs in a Want, and sends the records from there on:
//
//	Want ─► compareEpochs ─► Plan ─► the caller reads the records ─► Sent ═══► Copy.TakeRecords
//
// Records may be in segments on disk, so they are read between Plan and Sent, without the queue's lock.

// StreamLog is a stream's replica on this node. *stream.Log implements it.
type StreamLog interface {
	First() uint64
	End() uint64
	Commit() uint64
	Epochs() []stream.Epoch
	Stats() stream.Stats
	Head() ([]byte, error)
	Records(position uint64) *stream.Reader

	Lead(epoch uint64, jumps uint32)
	Allow(position uint64)
	Take(to stream.Appender, record []byte) error
	Cut(to stream.Appender, position uint64) error
	Logged()
	Delete()
	SetAside()
}

// entryBytes is how many bytes of a stream count as one entry of a queue, when a mirror's lag is measured.
// A record may have thousands of messages.
const entryBytes = 4 << 10

// positions presents a stream's log as numbered.
type positions struct{ StreamLog }

func (p positions) NextSeq() uint64 { return p.End() }

func (p positions) Since(from uint64) int {
	first, end := p.First(), p.End()
	if from = max(from, first); from >= end {
		return 0
	}
	recordBytes := uint64(p.Stats().Bytes) / (end - first)
	return int((end - from) * max(recordBytes/entryBytes, 1))
}

// LeadStream returns the Leader for a stream that this node now leads according to p, with the log that it
// has. core is the stream's empty queue. The Leader tells the log its epoch and what is committed.
func LeadStream(core *queue.Queue, log StreamLog, self uint8, p *meta.Placement) *Leader {
	l := &Leader{core: core, log: positions{log}, stream: log, self: self, firstEpoch: p.Epoch}
	l.begin(p)
	return l
}

// IsStream reports whether the Leader is a stream's.
func (l *Leader) IsStream() bool { return l.stream != nil }

// commit lets the log commit the records that all awaited mirrors have. The log waits for its own disk.
func (l *Leader) commit(fx *Effects) {
	if at := min(l.floor().Next, l.stream.End()); at > l.allowed && l.enoughInSync() {
		l.allowed, fx.Committed = at, true
		l.stream.Allow(at)
		l.wake(fx)
	}
}

// compareEpochs finds the position from which a mirror needs the leader's records. It needs a new replica
// if there is none, or if it would have to drop committed records, as after ForceLead.
func (l *Leader) compareEpochs(f *follower, w *Want) {
	at, found := common(l.stream.Epochs(), w.Epochs, max(l.stream.First(), w.First), min(l.stream.End(), w.End))
	if f.rebuilding = !found || at < w.Commit; !f.rebuilding {
		f.sent.Next = at
	}
}

// common returns the highest position from low to high before which two logs have a record of the same
// epoch. An epoch has one leader, so the logs agree on everything below that position.
func common(a, b []stream.Epoch, low, high uint64) (at uint64, found bool) {
	for at = high; at >= low; {
		x, y := epochOf(a, at-1), epochOf(b, at-1)
		if at == 1 || x.Epoch == y.Epoch {
			return at, true
		}
		at = max(x.First, y.First, 1)
	}
	return 0, false
}

// epochOf returns the epoch of the record at a position.
func epochOf(epochs []stream.Epoch, position uint64) stream.Epoch {
	for i := len(epochs) - 1; i >= 0; i-- {
		if epochs[i].First <= position {
			return epochs[i]
		}
	}
	return stream.Epoch{}
}

// Plan says which records a stream's mirror needs next.
type Plan struct {
	Log StreamLog // nil if the node is not a mirror
	End uint64    // the records from Part.Records.From up to here may be sent
}

// Plan begins the next part of a stream for a mirror. If p.Anew is set, the caller adds the head of the
// log's first segment and sets p.Records.From to its position. It then adds any number of the planned
// records, and calls Sent.
func (l *Leader) Plan(node uint8, p *Part) Plan {
	f := l.follower(node)
	if f == nil {
		return Plan{}
	}
	*p = Part{
		Queue: l.placement.Queue, Epoch: l.placement.Epoch, Join: f.join, Stream: true, Delete: !l.keeps(node),
		Entries: p.Entries[:0], Receipts: p.Receipts[:0],
	}
	if p.Delete {
		return Plan{Log: l.stream}
	}
	p.Anew, p.First = f.rebuilding || f.sent.Next < l.stream.First(), !f.greeted
	p.Records.From = f.sent.Next
	return Plan{Log: l.stream, End: l.stream.End()}
}

// Sent completes a planned part, whose records end at position end. Pass at to Synced once the mirror has
// the part on disk. If some is false the part must not be sent: it has no news, or this node has stopped
// leading since Plan, so that the records may be another leader's.
func (l *Leader) Sent(node uint8, p *Part, end uint64) (at Place, some bool) {
	f := l.follower(node)
	if f == nil || f.join != p.Join || l.placement.Epoch != p.Epoch {
		return at, false
	}
	if p.Delete {
		if some = !l.keeps(node); some {
			l.unfollow(node)
		}
		return at, some
	}
	if p.Anew { // the mirror discards the old replica's receipts
		l.resendReceipts(f)
	}
	p.Records.Commit = l.stream.Commit()
	some = p.First || p.Records.Count > 0 || p.Records.Commit > f.commit
	f.sent, f.commit = Place{end, l.changes, l.horizon}, p.Records.Commit
	f.greeted, f.levelled, f.rebuilding = true, true, false
	l.addReceipts(f, p)
	return f.sent, some || len(p.Receipts) > 0
}

// AwaitsDisk reports whether a mirror has been sent everything, but the commit will rise with this node's next
// sync. No Effects announce that, so the caller plans another part then. New records wake it as usual.
func (l *Leader) AwaitsDisk(node uint8) bool {
	f := l.follower(node)
	if f == nil || !l.keeps(node) || !f.greeted || f.sent.Next != l.stream.End() || f.commit >= l.allowed || f.commit < l.stream.Commit() {
		return false
	}
	f.awake, f.urgent, f.awaitsDisk = false, false, true
	return true
}

// Joined reports whether a stream's replica has had a part in answer to its current Want.
func (c *Copy) Joined() bool { return c.join != 0 && c.levelled }

// TakeRecords is Take for a stream's part. bodies are those of its batch.
func (c *Copy) TakeRecords(p *Part, bodies [][]byte, in *Copies) (taken bool, err error) {
	if !c.Holds(p) {
		return false, nil
	}
	if c.Stream == nil {
		return false, fmt.Errorf("%w: records for queue %d", ErrDecode, c.Queue)
	}
	if err := c.append(p, bodies[p.Records.Body:][:p.Records.Count], in); err != nil {
		return false, fmt.Errorf("stream %d: %w", c.Queue, err)
	}
	c.Stream.Allow(min(p.Records.Commit, c.Stream.End()))
	c.takeReceipts(p)
	return true, nil
}

func (c *Copy) append(p *Part, records [][]byte, in *Copies) (err error) {
	if p.Anew || p.First { // the receipts may be for records that are dropped now
		c.Receipts, c.levelled = nil, true
	}
	switch {
	case p.Anew:
		err, records = c.restart(records[0], p.Records.From, in), records[1:]
	case p.First && p.Records.From < c.Stream.End():
		err = c.Stream.Cut(in.Log, p.Records.From)
	}
	if err != nil {
		return err
	}
	if end := c.Stream.End(); end != p.Records.From {
		return fmt.Errorf("%w: position %d when the next one was %d", ErrOrder, p.Records.From, end)
	}
	for i := 0; i < len(records) && err == nil; i++ {
		err = c.Stream.Take(in.Log, records[i])
	}
	if len(records) > 0 || p.Anew || p.First {
		c.Stream.Logged()
	}
	return err
}

// restart replaces the replica with an empty one that begins at the head of a segment, which is at the
// given position. The old one is set aside if it has committed records that the leader has lost.
func (c *Copy) restart(head []byte, position uint64, in *Copies) error {
	number := in.Number()
	log, err := in.NewStream(c.Queue, number, head)
	if err != nil {
		return err
	}
	old, diverged := c.Stream, c.Stream.Commit() > position && !c.Incomplete
	c.Number, c.Core, c.Stream, c.Incomplete = number, in.New(c.Queue, number), log, false
	in.Log.WriteDefinitions([]store.Change{NumberOf(c.Queue, number)})
	if diverged {
		old.SetAside()
	} else {
		old.Delete()
	}
	return nil
}
