package streamread

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/stream"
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
	Life      uint32 // see Member.life
	Partition int
	Turn      uint64
	Offset    uint64
	Stored    bool
	Usage     *Usage
}

// Usage is a node's number of readers, and what they have done since its last report.
type Usage struct {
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
	set  *Set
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
		o = &outbox{sent: make(chan struct{})}
		if m.out == nil {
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
	s := m.set
	for more := true; more; {
		m.mu.Lock()
		batch := noteBatch{s.node.Self(), o.first, o.notes[:min(len(o.notes), notesPerBatch)]}
		m.mu.Unlock()
		switch {
		case node == s.node.ID():
			s.takeNotes(batch)
		case s.node.Context().Err() != nil:
		case !peer.IsUp(s.node.View(), node):
			s.redirect(batch.Notes)
		default:
			if taken, _ := peer.Ask[bool](s.node, node, serviceNotes, notesTimeout, batch); !taken {
				s.node.Sleep(notesPause)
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
func (s *Set) redirect(notes []note) {
	for _, n := range slices.Backward(notes) {
		if r := s.host.Find(n.Queue); r != nil && n.Kind == noteStore {
			r.storeOffset(n.Name, n.Offset, false)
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
	ctx, cancel := context.WithTimeout(m.set.node.Context(), notesDrainTimeout)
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
func (s *Set) takeNotes(batch noteBatch) bool {
	ahead := func(n note) bool {
		r := s.host.Find(n.Queue)
		// A census may follow a fence and a return of this node. Applying the fence afterwards would void the answer.
		return r == nil || r.CurrentEpoch() < n.Epoch || n.Kind == noteCensus
	}
	if batch.From.Node != s.node.ID() && slices.ContainsFunc(batch.Notes, ahead) && s.node.CatchUp() != nil {
		return false
	}
	in := s.mail.inbox(batch.From.Node)
	in.mu.Lock()
	defer in.mu.Unlock()
	if batch.From.Process > in.process {
		in.process, in.next = batch.From.Process, 0
	}
	t := s.host.Batch()
	defer t.End()
	for i := range batch.Notes {
		n, number := &batch.Notes[i], batch.First+uint64(i)
		if batch.From.Process < in.process || number < in.next {
			continue
		}
		in.next = number + 1
		if r := s.host.Find(n.Queue); r != nil {
			r.takeNote(t, batch.From.Node, n)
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

// takeNote handles one note from a node.
func (r *Stream) takeNote(t Batch, from string, n *note) {
	switch n.Kind {
	case noteStore, noteAcked:
		r.writeOffset(t, n)
		return
	case noteUsage:
		t.AddUsage(r.id, from, n.Usage)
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
func (r *Stream) tell(node string, n note) {
	n.Queue, n.Epoch, n.Census = r.id, r.epoch, r.census
	if !r.deleted {
		r.set.mail.post(node, n)
	}
}
