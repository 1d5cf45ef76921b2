package broker

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"amqpd/broker/internal/peer"
	"amqpd/stream"
)

// A stream's leader and the nodes of its readers exchange notes. The notes from one node to another arrive
// once and in order, for as long as the cluster considers the receiver up. A node's notes to itself take the
// same path, so a single node is no special case.

// serviceNotes takes the notes of another node.
const serviceNotes = "stream-notes"

// noteKind says what a note means, and which of its fields are set.
type noteKind uint8

// The notes to a stream's leader.
const (
	noteStore   noteKind = iota // a client stores Offset under Name
	noteUsage                   // Usage describes the sender's readers
	noteJoin                    // Member is in the group Name of Partition, and holds Turn, or 0
	noteLeave                   // Member has left the group Name
	noteAcked                   // the holder of Turn has processed the group Name up to Offset
	noteRelease                 // the Turn in the group Name has ended
	noteCounted                 // the sender has reported all its members
)

// The notes from a stream's leader.
const (
	noteCensus     noteKind = iota + 64 // report all members; Turn numbers the request
	noteActivate                        // Member begins Turn, after Offset if it is Stored
	noteDeactivate                      // Member is to release Turn
)

// note is a message about one stream. It is ignored in any other epoch than its own, except for a noteStore.
type note struct {
	Kind   noteKind
	Queue  uint64
	Epoch  uint32
	Census uint64 // the last that the sender has received in that epoch

	Name      string
	Member    stream.MemberID
	Life      uint32 // see groupMember.life
	Partition int
	Turn      uint64
	Offset    uint64
	Stored    bool
	Usage     *streamUsage
}

// streamUsage is a node's number of readers, and what they have done since its last report.
type streamUsage struct {
	Readers                       int
	Delivered, Acked, Redelivered uint64
}

// noteBatch is a request to serviceNotes. The sender repeats it until it is answered with true.
type noteBatch struct {
	From  peer.Process
	First uint64 // number of Notes[0]; a process numbers its notes to each node from 0
	Notes []note
}

const (
	notesTimeout  = 5 * time.Second // limits one request
	notesPause    = 100 * time.Millisecond
	notesPerBatch = 4096
	// notesBacklog is the number of unsent notes to a node at which offsets and usage are held back.
	notesBacklog = 1 << 16
	// reportDelay is how long offsets are gathered before they are sent to the leader.
	reportDelay = 100 * time.Millisecond
	// notesDrainTimeout limits how long a stopping node waits for its last notes.
	notesDrainTimeout = 2 * time.Second
)

// mail holds a node's notes to and from all nodes. Its mutex is a leaf.
type mail struct {
	b    *Broker
	work sync.WaitGroup

	mu      sync.Mutex
	out     map[string]*outbox    // guarded by mu: by node ID
	in      map[string]*noteInbox // guarded by mu: by node ID
	stopped bool                  // guarded by mu
}

// outbox holds the notes for one node. Its goroutine runs while there are any. Guarded by mail.mu.
type outbox struct {
	notes []note
	first uint64        // number of notes[0]
	sent  chan struct{} // closed when first increases
}

// noteInbox orders the batches from one node.
type noteInbox struct {
	mu      sync.Mutex // held while notes are handled
	process uint64
	next    uint64
}

// post queues a note for a node. It never blocks.
func (m *mail) post(node string, n note) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped || node == "" {
		return
	}
	o := m.out[node]
	if o == nil {
		if o = (&outbox{sent: make(chan struct{})}); m.out == nil {
			m.out = map[string]*outbox{}
		}
		m.out[node] = o
	}
	if o.notes = append(o.notes, n); len(o.notes) == 1 {
		m.work.Go(func() { m.send(node, o) })
	}
}

// congested reports whether a node is far behind with its notes.
func (m *mail) congested(node string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.out[node] != nil && len(m.out[node].notes) >= notesBacklog
}

// send delivers an outbox until it is empty. The notes for a node that is down are dropped: it has lost its
// streams and members, and gets a census when it returns.
func (m *mail) send(node string, o *outbox) {
	b := m.b
	for more := true; more; {
		m.mu.Lock()
		batch := noteBatch{b.node.Self(), o.first, o.notes[:min(len(o.notes), notesPerBatch)]}
		m.mu.Unlock()
		switch {
		case node == b.node.ID():
			b.takeNotes(batch)
		case b.node.Context().Err() != nil:
		case !peer.IsUp(b.state.View(), node):
			b.redirect(batch.Notes)
		default:
			if taken, _ := peer.Ask[bool](b.node, node, serviceNotes, notesTimeout, batch); !taken {
				b.node.Sleep(notesPause)
				continue
			}
		}
		m.mu.Lock()
		o.notes, o.first = o.notes[len(batch.Notes):], o.first+uint64(len(batch.Notes))
		close(o.sent)
		if o.sent, more = make(chan struct{}), len(o.notes) > 0; !more {
			o.notes = nil
		}
		m.mu.Unlock()
	}
}

// redirect keeps the offsets among undeliverable notes for their streams' next leaders.
func (b *Broker) redirect(notes []note) {
	for _, n := range slices.Backward(notes) {
		if r := b.queueByID(n.Queue); r != nil && n.Kind == noteStore {
			r.stream.storeOffset(n.Name, n.Offset, false)
		}
	}
}

// await waits until the notes posted to a node so far have been handled or dropped.
func (m *mail) await(ctx context.Context, node string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	o := m.out[node]
	if o == nil {
		return nil
	}
	for end := o.first + uint64(len(o.notes)); o.first < end && ctx.Err() == nil; {
		sent := o.sent
		m.mu.Unlock()
		select {
		case <-sent:
		case <-ctx.Done():
		}
		m.mu.Lock()
	}
	return ctx.Err()
}

// drain waits briefly for the notes posted so far, and takes no more.
func (m *mail) drain() {
	ctx, cancel := context.WithTimeout(m.b.node.Context(), notesDrainTimeout)
	defer cancel()
	m.mu.Lock()
	m.stopped = true
	nodes := slices.Collect(maps.Keys(m.out))
	m.mu.Unlock()
	for _, node := range nodes {
		_ = m.await(ctx, node)
	}
}

// takeNotes handles the notes of a batch that are new. It returns false if this node must first catch up
// with the cluster and cannot.
func (b *Broker) takeNotes(batch noteBatch) bool {
	ahead := func(n note) bool {
		r := b.queueByID(n.Queue)
		// A census may follow a fence and a return of this node. Applying the fence afterwards would void the answer.
		return r == nil || r.stream.currentEpoch() < n.Epoch || n.Kind == noteCensus
	}
	if batch.From.Node != b.node.ID() && slices.ContainsFunc(batch.Notes, ahead) && b.node.CatchUp() != nil {
		return false
	}
	in := b.streams.mail.inbox(batch.From.Node)
	in.mu.Lock()
	defer in.mu.Unlock()
	if batch.From.Process > in.process {
		in.process, in.next = batch.From.Process, 0
	}
	t := b.acquire()
	defer b.release(t)
	for i := range batch.Notes {
		n, number := &batch.Notes[i], batch.First+uint64(i)
		if batch.From.Process < in.process || number < in.next {
			continue
		}
		in.next = number + 1
		if r := b.queueByID(n.Queue); r != nil {
			r.stream.takeNote(t, batch.From.Node, n)
		}
	}
	return true
}

func (m *mail) inbox(node string) *noteInbox {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.in[node] == nil {
		if m.in == nil {
			m.in = map[string]*noteInbox{}
		}
		m.in[node] = new(noteInbox)
	}
	return m.in[node]
}

func (r *streamRef) currentEpoch() uint32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.epoch
}

// takeNote handles one note from a node.
func (r *streamRef) takeNote(t *batch, from string, n *note) {
	switch n.Kind {
	case noteStore, noteAcked:
		r.writeOffset(t, n)
		return
	case noteUsage:
		if q := r.here(); q != nil {
			q.noteUsage(t, from, n.Usage)
		}
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case n.Epoch != r.epoch || r.deleted:
	case n.Kind >= noteCensus:
		r.obey(n)
	default:
		r.lead(from, n)
	}
}

// tell sends a note to a node in the stream's current epoch. REQUIRES mu.
func (r *streamRef) tell(node string, n note) {
	if n.Queue, n.Epoch, n.Census = r.id, r.epoch, r.census; !r.deleted {
		r.b.streams.mail.post(node, n)
	}
}

// waitingOffset is a stored offset on its way to the leader.
type waitingOffset struct {
	offset uint64
	own    bool // it is from a client of this node, and not passed on from a former leader's notes
}

// storeOffset sends an offset to the leader soon. One that is passed on is older than a client's own that is
// still waiting, and does not replace it.
func (r *streamRef) storeOffset(name string, offset uint64, own bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if w, waits := r.offsets[name]; r.deleted || w.own && !own || !waits && len(r.offsets) >= notesBacklog {
		return
	}
	if r.offsets == nil {
		r.offsets = map[string]waitingOffset{}
		r.b.streams.use(r)
	}
	r.offsets[name] = waitingOffset{offset, own}
	r.reportSoon()
}

// paceOffsets makes a client that stores offsets under many names wait for the leader, so that they do not pile up.
func (r *streamRef) paceOffsets() {
	r.mu.Lock()
	leader := r.leader
	due := len(r.offsets) >= notesPerBatch && leader != "" && !r.b.streams.mail.congested(leader)
	if due {
		r.sendOffsets()
	}
	r.mu.Unlock()
	if due {
		ctx, cancel := context.WithTimeout(r.b.node.Context(), notesTimeout)
		defer cancel()
		_ = r.b.streams.mail.await(ctx, leader) // after a timeout the notes are still sent
	}
}

// reportSoon calls report after reportDelay, unless that is already scheduled.
func (r *streamRef) reportSoon() {
	if !r.reportDue.Load() && !r.reportDue.Swap(true) {
		time.AfterFunc(reportDelay, func() {
			r.reportDue.Store(false)
			r.report()
		})
	}
}

// report sends the gathered offsets and counts to the leader.
func (r *streamRef) report() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.b.streams.mail.congested(r.leader) {
		r.reportSoon()
		return
	}
	r.reportLocked()
}

// reportLocked is report, also for a leader that is behind. Without a leader it waits for placed. REQUIRES mu.
func (r *streamRef) reportLocked() {
	if r.leader == "" {
		return
	}
	r.sendOffsets()
	for _, m := range r.members {
		m.sendAcked()
	}
	r.tell(r.leader, note{Kind: noteUsage, Usage: &streamUsage{len(r.readers), r.delivered.Swap(0), r.acked.Swap(0), r.redelivered.Swap(0)}})
}

// sendOffsets sends the offsets that clients have stored. REQUIRES mu.
func (r *streamRef) sendOffsets() {
	if r.leader == "" {
		return
	}
	for name, w := range r.offsets {
		r.tell(r.leader, note{Kind: noteStore, Name: name, Offset: w.offset})
	}
	r.offsets = nil
}

// writeOffset appends the offset of a noteStore, or of a noteAcked whose turn is the current one.
func (r *streamRef) writeOffset(t *batch, n *note) {
	if q := r.here(); q != nil {
		q.lockFor(toPublish)
		defer q.mu.Unlock()
		if !q.gone {
			_, known := q.led.log.Offset(n.Name)
			if (n.Kind == noteStore || r.isCurrentTurn(n)) && (known || q.admitName(n.Name)) {
				q.write(t, func(w *stream.Writer) { w.StoreOffset(n.Name, n.Offset) })
				t.perform(q)
			}
			return
		}
	}
	if n.Kind == noteStore { // a member repeats its own
		r.storeOffset(n.Name, n.Offset, false)
	}
}

// noteUsage adds a node's report to the stream's counts.
func (q *localQueue) noteUsage(t *batch, node string, u *streamUsage) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gone {
		return
	}
	s := q.led
	s.stats[Deliver] += u.Delivered
	s.stats[Ack] += u.Acked
	s.stats[Redeliver] += u.Redelivered
	if delete(s.readers, node); u.Readers > 0 {
		s.readers[node] = u.Readers
	}
	q.usage.note(t.now, false)
	t.b.stats.changes.touch(q)
}
