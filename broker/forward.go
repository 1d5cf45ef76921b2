package broker

import (
	"encoding/binary"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Messages that are published on this node to queues of others go there by
// forwarders, one for each other node and for all clients:
//
//	batch.forward ─► kept ─► socket ─► the other node's takeForwarded
//	                  └─ until it has answered ◄──┘
//
// Messages are numbered, and answered in that order. When the connection is lost,
// those without an answer are sent again on the next one, marked, before newer ones.
//
// On the wire a message is
//
//	size u32 of what follows, number u64, flags u8, queues u16, their IDs u64,
//	envelope, content header, body
//
// and forward_answer.go has the answers.

// serviceForward is what forwarders connect to.
const serviceForward = "forward"

// The flags of a forwarded message.
const (
	forwardAgain     = 1 << iota // it was sent before, and may be there
	forwardElsewhere             // its sender keeps it if it is refused
	forwardGroup                 // with the next one it is there whole or not at all
	forwardPatient               // its sender knows all kinds of answers, unlike the first release
)

const (
	forwardHead = 8 + 1 + 2 // bytes between a message's size and its queues
	// forwardQueues is for how many queues a message is at most. For more it is sent several times.
	forwardQueues = 1 << 14
	// forwardChunk is the unit in which messages are kept.
	forwardChunk = 256 << 10
	// forwardHigh is how much may be kept for a node before publishers wait.
	forwardHigh = 32 << 20
	// forwardPatience is how long messages wait for a node that is away before they
	// are refused.
	forwardPatience = 30 * time.Second
	// forwardPause is how long a forwarder waits before it tries to connect again.
	forwardPause = 100 * time.Millisecond
)

var (
	errNodeAway = errors.New("the queue's node is away")
	errAnswer   = errors.New("an answer that makes no sense")
)

// forwarder keeps the messages for one other node until that has them.
type forwarder struct {
	b    *Broker
	node string // ID

	mu          sync.Mutex
	more        sync.Cond            // something to write, or a change of conn or ended
	chunks      []forwardPiece       // guarded by mu: what is not answered, by number
	octets      int                  // guarded by mu: of chunks
	piece       int                  // guarded by mu: the chunk that is being written
	offset      int                  // guarded by mu: where in it the next write begins
	last        uint64               // guarded by mu: number of the newest message
	answered    uint64               // guarded by mu
	sent        uint64               // guarded by mu: the highest number that a connection may have carried
	awaited     []awaited            // guarded by mu: who waits for answers, by number
	postponed   map[uint64][]awaited // guarded by mu: who waits for late answers, by ticket
	unconfirmed []unconfirmed        // guarded by mu: by number
	conn        net.Conn             // guarded by mu; nil: not connected
	awaySince   time.Time            // guarded by mu: zero while it is connected
	room        chan struct{}        // guarded by mu: closed when bytes is low again; nil: it is
	holds       map[*queueRef]uint64 // guarded by mu: queues that others lead by now, with the number of their last message here
	moving      bool                 // guarded by mu: places are changing
	strays      bool                 // guarded by mu: since they have, there may be messages for queues of other nodes
	giveUp      func()               // guarded by mu: ends the attempt to connect
	running     bool                 // guarded by mu: run is at work
	ended       bool                 // guarded by mu
	ids         []uint64             // working memory of add
	work        sync.WaitGroup
}

// forwardPiece is a chunk of messages, whole ones.
type forwardPiece struct {
	octets []byte
	upTo   uint64 // number of the last one
}

// remoteLink is one message of a batch for one queue of another node.
type remoteLink struct {
	msg int32
	q   *queueRef
	by  *forwarder // who is to bring it, set by forward
}

// forward gives the batch's messages for queues of other nodes to their forwarders.
func (t *batch) forward(grouped bool) {
	a := t.answersOf()
	for i := t.brought; i < len(t.remote); i++ {
		l := &t.remote[i]
		m := &t.msgs[l.msg]
		only := !m.routed && (i+1 == len(t.remote) || t.remote[i+1].msg != l.msg)
		m.returnable = only && m.mandatory && m.ch != nil && m.tag == 0
		m.routed, m.remote = true, a
		switch {
		case m.ch == nil && !l.q.home().led:
			m.refused, m.absent = true, true // it stays where it is, and comes again
			continue
		case m.ch != nil && m.ch.c.agent && !l.q.home().led:
			m.refused, m.ch.c.missed = true, true
			continue
		case m.tag != 0:
			a.c = m.ch.c
			if a.c.agent {
				a.c.sentTo = append(a.c.sentTo, l.q)
			}
		}
		l.by = t.bringer(i)
	}
	for i := t.brought; i < len(t.remote); i++ {
		for t.remote[i].by != nil {
			t.remote[i].by.take(t, a, grouped)
		}
	}
	t.brought = len(t.remote)
}

// bringer is who is to bring a message to its queue: who brings the one before, if that is for the
// same queue.
func (t *batch) bringer(i int) *forwarder {
	if i > 0 && t.remote[i-1].by != nil && t.remote[i-1].q == t.remote[i].q {
		return t.remote[i-1].by
	}
	return t.b.forwarders.of(t.remote[i].q, t.straight)
}

// take adds the batch's messages for a node, each once for all its queues there.
func (f *forwarder) take(t *batch, a *remoteAcks, grouped bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range t.remote {
		if l := &t.remote[i]; l.by == f {
			l.by = t.bringer(i) // it may have moved a moment ago
		}
	}
	latest := -1
	for i := 0; i < len(t.remote); {
		msg, first := t.remote[i].msg, i
		n := 0
		for ; i < len(t.remote) && t.remote[i].msg == msg && n < forwardQueues; i++ {
			if t.remote[i].by == f {
				n++
			}
		}
		if n == 0 {
			continue
		}
		m := &t.msgs[msg]
		latest = f.add(m, t.remote[first:i], grouped)
		if m.ch != nil {
			m.ch.c.brings(f.node, f.last)
		}
		f.await(m, uint64(msg), a, grouped)
	}
	if latest >= 0 && grouped {
		f.chunks[len(f.chunks)-1].octets[latest] &^= forwardGroup // the last one ends the group
	}
	for i := range t.remote {
		if l := &t.remote[i]; l.by == f {
			l.by = nil
			if _, held := f.holds[l.q]; held {
				f.holds[l.q] = f.last
			}
		}
	}
	if f.octets >= forwardHigh {
		t.crowded = f
	}
	if !f.running && !f.ended {
		f.running = true
		f.work.Go(f.run)
	}
	f.more.Signal()
}

// add appends a message for those of its queues that are the forwarder's, and returns where
// its flags are in the last chunk. REQUIRES mu.
func (f *forwarder) add(m *batchMessage, links []remoteLink, grouped bool) (flagsAt int) {
	f.last++
	flags := byte(forwardPatient)
	if m.elsewhere {
		flags |= forwardElsewhere
	}
	if m.again {
		flags |= forwardAgain
	}
	if grouped {
		flags |= forwardGroup
	}
	f.ids = f.ids[:0]
	for i := range links {
		if links[i].by == f {
			f.ids = append(f.ids, links[i].q.id)
		}
	}
	return f.append(f.last, flags, f.ids, m.env, m.forQueue(), m.body)
}

// append appends a message, whose payload is in parts, and returns where its flags are in the last
// chunk. REQUIRES mu.
func (f *forwarder) append(number uint64, flags byte, queues []uint64, payload ...[]byte) (flagsAt int) {
	size := forwardHead + 8*len(queues)
	for _, part := range payload {
		size += len(part)
	}
	k := len(f.chunks) - 1
	if k < 0 || len(f.chunks[k].octets)+4+size > cap(f.chunks[k].octets) {
		f.chunks = append(f.chunks, forwardPiece{octets: large.Get(max(forwardChunk, 4+size))})
		k++
	}
	b := f.chunks[k].octets
	b = binary.BigEndian.AppendUint32(b, uint32(size))
	b = binary.BigEndian.AppendUint64(b, number)
	flagsAt = len(b)
	b = append(b, flags)
	b = binary.BigEndian.AppendUint16(b, uint16(len(queues)))
	for _, id := range queues {
		b = binary.BigEndian.AppendUint64(b, id)
	}
	for _, part := range payload {
		b = append(b, part...)
	}
	f.chunks[k].octets, f.chunks[k].upTo = b, number
	f.octets += 4 + size
	return flagsAt
}

// await notes who waits for the answer to the latest message. REQUIRES mu.
func (f *forwarder) await(m *batchMessage, msg uint64, a *remoteAcks, grouped bool) {
	tag, ch := m.tag, m.ch
	if ch == nil || grouped {
		tag, ch = msg, nil
	} else if tag == 0 {
		if m.returnable {
			f.unconfirmed = append(f.unconfirmed, unconfirmed{f.last, ch})
		}
		return
	}
	f.waitFor(awaited{from: f.last, to: f.last, ch: ch, tag: tag, answers: a})
}

// waitFor notes who waits for the answer to one message, behind all others. REQUIRES mu.
func (f *forwarder) waitFor(one awaited) {
	if k := len(f.awaited) - 1; k >= 0 {
		w := &f.awaited[k]
		if w.answers == one.answers && w.ch == one.ch && w.to+1 == one.from && w.tag+(one.from-w.from) == one.tag {
			w.to = one.to
			return
		}
	}
	one.answers.left.Add(1)
	f.awaited = append(f.awaited, one)
}

// full returns what is closed when there is room for more, nil if there is.
func (f *forwarder) full() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.octets < forwardHigh || f.ended {
		return nil
	}
	if f.room == nil {
		f.room = make(chan struct{})
	}
	return f.room
}

// forwarders are a node's, by the ID of the other one.
type forwarders struct {
	b  *Broker
	mu sync.Mutex
	m  map[string]*forwarder // guarded by mu
}

func (s *forwarders) to(node string) *forwarder {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.m[node]
	if f == nil {
		f = &forwarder{b: s.b, node: node}
		f.more.L = &f.mu
		if s.m == nil {
			s.m = map[string]*forwarder{}
		}
		s.m[node] = f
	}
	return f
}

// of is the forwarder that brings messages to a queue: with straight to where that is now, whoever
// holds it.
func (s *forwarders) of(r *queueRef, straight bool) *forwarder {
	if f := r.via.Load(); f != nil && !straight {
		return f
	}
	return s.to(r.home().node)
}

func (s *forwarders) all() []*forwarder {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.m))
}

// stop ends all forwarders, and refuses the messages that have no answer yet.
func (s *forwarders) stop() {
	all := s.all()
	for _, f := range all {
		f.end()
	}
	for _, f := range all {
		f.work.Wait()
		f.refuseAll()
	}
}

// A batch whose messages go to other nodes, or to queues with copies there, waits for answers:
//
//	answersOf ─► forwarder.take, awaitCopies ─► askOthers ─► the other nodes
//	confirmRun.certain, awaitOthers ◄─ remoteAcks.end ◄─────────────┘
//
// Clients wait for their confirms, without holding anybody up. The broker itself, and an agent, block in
// awaitAnswers.

// awaited is a stretch of numbers, and whom their answers concern.
type awaited struct {
	from, to uint64
	ch       *channel // whose confirms they are; nil: the batch looks at the answers itself
	tag      uint64   // of the first one's publish, or its index in batch.msgs; the others follow
	answers  *remoteAcks
}

// remoteAcks is what a batch waits for of other nodes.
type remoteAcks struct {
	left   atomic.Int32  // stretches that are not answered
	absent atomic.Bool   // some were refused because nobody was there to say
	c      *conn         // whose confirms wait; nil: nobody's
	done   chan struct{} // closed with the last answer

	mu      sync.Mutex
	refused map[uint64]bool // guarded by mu: by index in batch.msgs, where it is not a channel's
}

// end notes that n stretches are answered.
func (a *remoteAcks) end(n int32) {
	if a.left.Add(-n) > 0 {
		return
	}
	close(a.done)
	if a.c != nil {
		a.c.confirmDurable(a.c.b.store.Durable())
	}
}

// over tells whether everything is answered; nil: nothing was asked.
func (a *remoteAcks) over() bool { return a == nil || a.left.Load() == 0 }

// turned tells whether a message of the broker's own was refused.
func (a *remoteAcks) turned(msg uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.refused[msg]
}

// refuse notes that the other node has turned a message away.
func (w *awaited) refuse(number uint64) {
	tag := w.tag + number - w.from
	if w.ch != nil {
		o := &w.ch.c.out
		o.mu.Lock()
		w.ch.confirms.turn(tag)
		o.mu.Unlock()
		return
	}
	w.answers.mu.Lock()
	if w.answers.refused == nil {
		w.answers.refused = map[uint64]bool{}
	}
	w.answers.refused[tag] = true
	w.answers.mu.Unlock()
}

// giveUp refuses all messages of the stretch, because nobody can say what became of them.
func (w *awaited) giveUp() {
	for n := w.from; n <= w.to; n++ {
		w.refuse(n)
	}
	w.answers.absent.Store(true)
}

// newRemoteAcks waits for one stretch, which is the caller's to end.
func newRemoteAcks() *remoteAcks {
	a := &remoteAcks{done: make(chan struct{})}
	a.left.Store(1)
	return a
}

// answersOf gives what the batch's messages wait for of other nodes. The batch itself is among
// what is waited for until all have been asked, see askOthers.
func (t *batch) answersOf() *remoteAcks {
	if !t.asks {
		t.asked, t.asks = newRemoteAcks(), true
	}
	return t.asked
}

// askOthers gives the batch's messages for queues of other nodes to their forwarders. No more is
// asked of other nodes then. It is called without locks.
func (t *batch) askOthers(grouped bool) {
	if len(t.remote) > t.brought {
		t.forward(grouped)
	}
	if t.asks {
		t.asks = false
		t.asked.end(1)
	}
}

// awaitAnswers waits for other nodes; false: they did not answer in time, or never will. If queues are
// named, it does not wait for one that nobody leads any more.
func (b *Broker) awaitAnswers(a *remoteAcks, queues ...*queueRef) bool {
	select {
	case <-a.done:
		return !a.absent.Load()
	default:
	}
	late := time.NewTimer(forwardPatience)
	defer late.Stop()
	var look <-chan time.Time
	if len(queues) > 0 {
		tick := time.NewTicker(forwardPause)
		defer tick.Stop()
		look = tick.C
	}
	for {
		select {
		case <-a.done:
			return !a.absent.Load()
		case <-look:
			if slices.ContainsFunc(queues, func(q *queueRef) bool { return q.here() == nil && !q.home().led }) {
				return false
			}
		case <-late.C:
			return false
		case <-b.ending.Done():
			return false
		}
	}
}

// awaitOthers waits until other nodes have what the broker itself has published, with all also
// what clients have without a confirm, and notes what they refused or did not answer.
func (t *batch) awaitOthers(all bool) {
	if t.asked == nil {
		return
	}
	var waited *remoteAcks // messages share it, and its patience
	known := false
	for i := range t.msgs {
		m := &t.msgs[i]
		if m.remote == nil || m.ch != nil && !all {
			continue
		}
		if !m.refused {
			if m.remote != waited {
				waited, known = m.remote, t.b.awaitAnswers(m.remote)
			}
			m.refused = !m.remote.over() || m.remote.turned(uint64(i))
			m.absent = m.refused && !known
			m.again = m.again || m.absent
		}
		if m.absent && m.letter != nil {
			m.letter.misses(t.queueOf(int32(i)).id, m.again)
		}
	}
	for i := range t.remote {
		l := &t.remote[i]
		if m := &t.msgs[l.msg]; m.letter != nil && !m.refused {
			m.letter.took(l.q.id)
		}
	}
}
