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

// Publishes to queues on other nodes go through forwarders. There is one for each other node, shared
// by all clients:
//
//	batch.forward ─► buffer ─► socket ─► serveForward on the other node
//	                  └─ kept until acked ◄──┘
//
// Messages are numbered and acknowledged in order. If the connection is lost, the unacknowledged ones
// are resent on the next connection, flagged and ahead of newer ones.
//
// A message on the wire is
//
//	size u32 of what follows, number u64, flags u8, queue count u16, queue IDs u64,
//	envelope, content header, body
//
// The acks are described in forward_receive.go.

// serviceForward is the service that forwarders connect to.
const serviceForward = "forward"

// The flags of a forwarded message.
const (
	forwardResent       = 1 << iota // sent before, so the queue may already have it
	forwardKeptBySender             // the sender keeps it if it is nacked
	forwardGroup                    // stored atomically with the next message
	forwardLateAcks                 // the sender understands postponed acks, unlike the first release
)

const (
	forwardHead = 8 + 1 + 2 // bytes between a message's size and its queue IDs
	// forwardQueues limits the queue IDs per message. A message with more queues is sent several
	// times.
	forwardQueues = 1 << 14
	// forwardChunk is the size of a forwarder's buffers, in bytes.
	forwardChunk = 256 << 10
	// forwardHigh is the amount of unacknowledged bytes for one node at which publishers must wait.
	forwardHigh = 32 << 20
	// forwardTimeout is how long messages wait for a node that is down before they are nacked.
	forwardTimeout = 30 * time.Second
	// forwardPause is the pause between two connection attempts.
	forwardPause = 100 * time.Millisecond
)

var (
	errNodeDown = errors.New("the queue's node is down")
	errBadReply = errors.New("invalid reply from another node")
)

// forwarder sends messages to one other node, and keeps them until they are acknowledged.
type forwarder struct {
	b    *Broker
	node string // node ID

	mu          sync.Mutex
	more        sync.Cond             // signalled when there is data to write, or conn or ended changes
	chunks      []forwardBuffer       // guarded by mu: unacknowledged messages, in order
	bytes       int                   // guarded by mu: total size of chunks
	chunk       int                   // guarded by mu: index of the chunk being written
	offset      int                   // guarded by mu: start of the next write in that chunk
	last        uint64                // guarded by mu: number of the newest message
	acked       uint64                // guarded by mu
	sent        uint64                // guarded by mu: highest number that may have been written
	waiting     []ackRange            // guarded by mu: waiters for acks, in order
	postponed   map[uint64][]ackRange // guarded by mu: waiters for postponed acks, by ticket
	unconfirmed []unconfirmed         // guarded by mu: in order
	conn        net.Conn              // guarded by mu; nil while disconnected
	downSince   time.Time             // guarded by mu: zero while connected
	room        chan struct{}         // guarded by mu: closed when the backlog is low again; nil if no one waits
	holds       map[*queueRef]uint64  // guarded by mu: moved queues, with the number of their last message here
	moving      bool                  // guarded by mu: placements are being changed
	mayReroute  bool                  // guarded by mu: since the last change, some messages may belong to other nodes
	cancelDial  func()                // guarded by mu: aborts the current dial
	running     bool                  // guarded by mu: the goroutine run exists
	ended       bool                  // guarded by mu
	ids         []uint64              // scratch space for add
	work        sync.WaitGroup
}

// forwardBuffer holds a sequence of complete messages.
type forwardBuffer struct {
	bytes []byte
	upTo  uint64 // number of the last message
}

// remoteLink pairs a message of a batch with a queue on another node.
type remoteLink struct {
	msg int32
	q   *queueRef
	by  *forwarder // set by forward until that forwarder has taken the message
}

// forward hands the batch's messages for remote queues to their forwarders.
func (t *batch) forward(grouped bool) {
	a := t.remoteAcks()
	for i := t.forwarded; i < len(t.remote); i++ {
		l := &t.remote[i]
		m := &t.msgs[l.msg]
		only := !m.routed && (i+1 == len(t.remote) || t.remote[i+1].msg != l.msg)
		m.returnable = only && m.mandatory && m.ch != nil && m.tag == 0
		m.routed, m.remote = true, a
		switch {
		case m.ch == nil && !l.q.home().led:
			m.refused, m.nodeDown = true, true // an internal message: its source keeps it and retries
			continue
		case m.ch != nil && m.ch.c.agent != nil && !l.q.home().led:
			m.refused, m.ch.c.agent.missed = true, true
			continue
		case m.tag != 0:
			a.c = m.ch.c
			if a.c.agent != nil {
				a.c.agent.sentTo = append(a.c.agent.sentTo, l.q)
			}
		}
		l.by = t.forwarderFor(i)
	}
	for i := t.forwarded; i < len(t.remote); i++ {
		for t.remote[i].by != nil {
			t.remote[i].by.take(t, a, grouped)
		}
	}
	t.forwarded = len(t.remote)
}

// forwarderFor returns the forwarder for t.remote[i]. It reuses the previous link's if that is for the
// same queue.
func (t *batch) forwarderFor(i int) *forwarder {
	if i > 0 && t.remote[i-1].by != nil && t.remote[i-1].q == t.remote[i].q {
		return t.remote[i-1].by
	}
	return t.b.peers.forwarders.of(t.remote[i].q, t.bypassHolds)
}

// take buffers the batch's messages for this forwarder's node. A message is sent once for all its
// queues there.
func (f *forwarder) take(t *batch, a *remoteAcks, grouped bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range t.remote {
		if l := &t.remote[i]; l.by == f {
			l.by = t.forwarderFor(i) // the queue may have just moved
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
			m.ch.c.noteForwarded(f.node, f.last)
		}
		f.await(m, uint64(msg), a, grouped)
	}
	if latest >= 0 && grouped {
		f.chunks[len(f.chunks)-1].bytes[latest] &^= forwardGroup // the last message ends the group
	}
	for i := range t.remote {
		if l := &t.remote[i]; l.by == f {
			l.by = nil
			if _, held := f.holds[l.q]; held {
				f.holds[l.q] = f.last
			}
		}
	}
	if f.bytes >= forwardHigh {
		t.congested = f
	}
	if !f.running && !f.ended {
		f.running = true
		f.work.Go(f.run)
	}
	f.more.Signal()
}

// add buffers m for those links that belong to this forwarder. It returns the offset of the message's
// flags in the last chunk. REQUIRES mu.
func (f *forwarder) add(m *batchMessage, links []remoteLink, grouped bool) (flagsAt int) {
	f.last++
	flags := byte(forwardLateAcks)
	if m.keptBySender {
		flags |= forwardKeptBySender
	}
	if m.redelivered {
		flags |= forwardResent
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

// append encodes a message whose payload is given in parts. It returns the offset of the message's
// flags in the last chunk. REQUIRES mu.
func (f *forwarder) append(number uint64, flags byte, queues []uint64, payload ...[]byte) (flagsAt int) {
	size := forwardHead + 8*len(queues)
	for _, part := range payload {
		size += len(part)
	}
	k := len(f.chunks) - 1
	if k < 0 || len(f.chunks[k].bytes)+4+size > cap(f.chunks[k].bytes) {
		f.chunks = append(f.chunks, forwardBuffer{bytes: buffers.Get(max(forwardChunk, 4+size))})
		k++
	}
	b := f.chunks[k].bytes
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
	f.chunks[k].bytes, f.chunks[k].upTo = b, number
	f.bytes += 4 + size
	return flagsAt
}

// await registers the waiter, if any, for the ack of the message added last. REQUIRES mu.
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
	f.waitFor(ackRange{from: f.last, to: f.last, ch: ch, tag: tag, acks: a})
}

// waitFor appends the waiter for one message, merging it with the previous range if possible. REQUIRES
// mu.
func (f *forwarder) waitFor(one ackRange) {
	if k := len(f.waiting) - 1; k >= 0 {
		w := &f.waiting[k]
		if w.acks == one.acks && w.ch == one.ch && w.to+1 == one.from && w.tag+(one.from-w.from) == one.tag {
			w.to = one.to
			return
		}
	}
	one.acks.left.Add(1)
	f.waiting = append(f.waiting, one)
}

// full returns nil if the forwarder has room, and otherwise a channel that is closed when it has.
func (f *forwarder) full() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.bytes < forwardHigh || f.ended {
		return nil
	}
	if f.room == nil {
		f.room = make(chan struct{})
	}
	return f.room
}

// forwarders holds the node's forwarders.
type forwarders struct {
	b  *Broker
	mu sync.Mutex
	m  map[string]*forwarder // guarded by mu: by node ID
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

// of returns the forwarder for a queue. That is the one that holds the queue during a move, unless
// bypassHolds is set, and otherwise the one to its leader.
func (s *forwarders) of(r *queueRef, straight bool) *forwarder {
	if f := r.forwarder.Load(); f != nil && !straight {
		return f
	}
	return s.to(r.home().node)
}

func (s *forwarders) all() []*forwarder {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.m))
}

// stop ends all forwarders and nacks their unacknowledged messages.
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

// A batch with messages for remote or replicated queues waits for acks from other nodes:
//
//	batch.remoteAcks ─► forwarder.take, awaitReplicas ─► sendToPeers ─► other nodes
//	confirmRun.ready, batch.awaitPeers ◄─ remoteAcks.end ◄─────────────────┘
//
// For a client's publishes no goroutine waits: the last ack sends the confirms. Internal publishes and
// agents block in awaitAcks.

// ackRange is a range of message numbers together with the waiter for their acks.
type ackRange struct {
	from, to uint64
	ch       *channel // channel to confirm on, or nil if the batch checks the result itself
	tag      uint64   // confirm tag of the first message, or its index in batch.msgs; the rest are consecutive
	acks     *remoteAcks
}

// remoteAcks counts the acks that one batch expects from other nodes.
type remoteAcks struct {
	left    atomic.Int32  // ranges that are not acknowledged yet
	unknown atomic.Bool   // some messages were nacked because their outcome is unknown
	c       *conn         // connection whose confirms wait, or nil
	done    chan struct{} // closed by the last ack

	mu      sync.Mutex
	refused map[uint64]bool // guarded by mu: nacked messages without a channel, by index in batch.msgs
}

// end counts n ranges as acknowledged. The last one sends the waiting confirms.
func (a *remoteAcks) end(n int32) {
	if a.left.Add(-n) > 0 {
		return
	}
	close(a.done)
	if a.c != nil {
		a.c.confirmDurable(a.c.b.store.Durable())
	}
}

// complete reports whether all acks have arrived. It is true for a nil a.
func (a *remoteAcks) complete() bool { return a == nil || a.left.Load() == 0 }

// wasRefused reports whether the internal message at index msg was nacked.
func (a *remoteAcks) wasRefused(msg uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.refused[msg]
}

// refuse records that the other node nacked the message with the given number.
func (w *ackRange) refuse(number uint64) {
	tag := w.tag + number - w.from
	if w.ch != nil {
		o := &w.ch.c.out
		o.mu.Lock()
		w.ch.confirms.nack(tag)
		o.mu.Unlock()
		return
	}
	w.acks.mu.Lock()
	if w.acks.refused == nil {
		w.acks.refused = map[uint64]bool{}
	}
	w.acks.refused[tag] = true
	w.acks.mu.Unlock()
}

// giveUp nacks all messages in the range, because their outcome is unknown.
func (w *ackRange) giveUp() {
	for n := w.from; n <= w.to; n++ {
		w.refuse(n)
	}
	w.acks.unknown.Store(true)
}

// newRemoteAcks returns a counter that starts at one. The caller ends that one.
func newRemoteAcks() *remoteAcks {
	a := &remoteAcks{done: make(chan struct{})}
	a.left.Store(1)
	return a
}

// remoteAcks returns the batch's ack counter. The batch holds one count itself until sendToPeers, so
// that early acks cannot complete it.
func (t *batch) remoteAcks() *remoteAcks {
	if !t.acksOpen {
		t.acks, t.acksOpen = newRemoteAcks(), true
	}
	return t.acks
}

// sendToPeers forwards the batch's remaining remote messages and releases the batch's own count. No
// lock may be held.
func (t *batch) sendToPeers(grouped bool) {
	if len(t.remote) > t.forwarded {
		t.forward(grouped)
	}
	if t.acksOpen {
		t.acksOpen = false
		t.acks.end(1)
	}
}

// awaitAcks waits for a to complete. It returns false on a timeout or if an outcome is unknown. It
// also gives up as soon as one of the given queues has no leader.
func (b *Broker) awaitAcks(a *remoteAcks, queues ...*queueRef) bool {
	select {
	case <-a.done:
		return !a.unknown.Load()
	default:
	}
	late := time.NewTimer(forwardTimeout)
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
			return !a.unknown.Load()
		case <-look:
			if slices.ContainsFunc(queues, func(q *queueRef) bool { return q.here() == nil && !q.home().led }) {
				return false
			}
		case <-late.C:
			return false
		case <-b.life.ending.Done():
			return false
		}
	}
}

// awaitPeers waits for the acks of the batch's internal messages, and with all also for those of
// clients. It marks the messages that were nacked or not acknowledged.
func (t *batch) awaitPeers(all bool) {
	if t.acks == nil {
		return
	}
	var waited *remoteAcks // messages share one counter, and so one timeout
	known := false
	for i := range t.msgs {
		m := &t.msgs[i]
		if m.remote == nil || m.ch != nil && !all {
			continue
		}
		if !m.refused {
			if m.remote != waited {
				waited, known = m.remote, t.b.awaitAcks(m.remote)
			}
			m.refused = !m.remote.complete() || m.remote.wasRefused(uint64(i))
			m.nodeDown = m.refused && !known
			m.redelivered = m.redelivered || m.nodeDown
		}
		if m.nodeDown && m.deadLetter != nil {
			m.deadLetter.missed(t.queueOf(int32(i)).id, m.redelivered)
		}
	}
	for i := range t.remote {
		l := &t.remote[i]
		if m := &t.msgs[l.msg]; m.deadLetter != nil && !m.refused {
			m.deadLetter.accepted(l.q.id)
		}
	}
}
