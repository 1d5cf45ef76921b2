package broker

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"amqpd/amqp"
	"amqpd/cluster"
	"amqpd/message"
	"amqpd/policy"
	"amqpd/store"
)

// errForwarded closes a connection that carries a malformed message.
var errForwarded = errors.New("malformed forwarded message")

// errMisrouted closes a connection that carries messages for a replicated queue that another node
// leads. The sender then resends them to that node, flagged.
var errMisrouted = errors.New("the queue is led by another node")

// serveForward enqueues the messages that another node forwards, and acknowledges each once its queues
// have stored it.
func (b *Broker) serveForward(peer cluster.Peer, conn net.Conn) {
	if !b.peers.incoming.add(conn) {
		return
	}
	defer b.peers.incoming.remove(conn)
	in := &receiver{b: b, from: peer, out: newAckWriter(b, conn), t: newBatch(b)}
	in.t.use = toForward
	end := b.peers.incoming.replace(serviceForward, peer, conn)
	written := make(chan struct{})
	go func() { in.out.run(); close(written) }()
	err := in.read(conn)
	in.t.reset() // unacknowledged messages will be resent, and must not be enqueued after their duplicates
	end()
	if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) && !errors.Is(err, errMisrouted) {
		b.log.Warn("connection from another node ended", slog.String("node", b.nodeName(peer.ID)), slog.Any("error", err))
	}
	close(in.out.ended)
	<-written
	in.t.end()
}

// receiver is the receiving end of one forwarder's connection. Its reader goroutine owns it.
type receiver struct {
	b    *Broker
	from cluster.Peer
	out  *ackWriter
	t    *batch

	numbers      []uint64    // numbers of the messages in the batch
	group        bool        // the batch holds an incomplete group
	grouped      bool        // the batch holds a group
	ids          []byte      // queue IDs of the last lookup
	queues       []*queueRef // result of the last lookup
	traits       traitCache  // properties of the last message parsed
	catchUpTried bool        // catchUp was called since the last read
	catchUpDone  bool        // and it succeeded
	lateAcks     bool        // the sender set forwardLateAcks
	waits        []queueWait // replicas that the batch's messages wait for
}

// read receives messages until the connection ends.
func (in *receiver) read(conn io.Reader) error {
	from := newReadBuffer(readLarge)
	for {
		b, err := from.read(conn)
		in.catchUpTried = false
		used, terr := in.take(b)
		if terr != nil {
			return terr
		}
		if in.flush(); in.t.misrouted {
			return errMisrouted
		}
		need := 0
		if rest := b[used:]; len(rest) >= 4 {
			if need = 4 + int(binary.BigEndian.Uint32(rest)); need > policy.MaxMessage+1<<20 {
				return errForwarded
			}
		}
		from.consume(used, need)
		if err != nil {
			return err
		}
	}
}

// take adds the complete messages in b to the batch and returns their size in bytes.
func (in *receiver) take(b []byte) (used int, err error) {
	for len(b)-used >= 4 {
		size := int(binary.BigEndian.Uint32(b[used:]))
		if len(b)-used-4 < size {
			break
		}
		if err := in.message(b[used+4 : used+4+size : used+4+size]); err != nil {
			return used, err
		}
		used += 4 + size
	}
	return used, nil
}

// message adds one message to the batch. Its bytes are borrowed until flush, unless it is part of a
// group.
func (in *receiver) message(b []byte) error {
	if len(b) < forwardHead {
		return errForwarded
	}
	number, flags, n := binary.BigEndian.Uint64(b), b[8], int(binary.BigEndian.Uint16(b[9:]))
	b = b[forwardHead:]
	if len(b) < 8*n || !message.Valid(b[8*n:]) {
		return errForwarded
	}
	if flags&forwardGroup != 0 && !in.grouped {
		in.flush() // earlier messages are borrowed, and the group may outlast this read
	}
	known := true
	if ids := b[:8*n]; string(ids) != string(in.ids) {
		known = in.lookUp(ids)
	}
	queues := in.queues
	if flags&forwardResent != 0 && in.b.isolated() && in.replicated() && !in.caughtUp() {
		// The sender may know of a newer leader. If this node led before that one and leads again, it
		// must learn of both changes first. Otherwise the original could arrive from the other node's
		// replica after this duplicate.
		known, queues = false, nil
	}
	if in.misrouted() && (in.b.catchUp() != nil || in.misrouted()) {
		return errMisrouted
	}
	payload := b[8*n:]
	if flags&forwardGroup != 0 { // the rest of the group may come with a later read
		payload = slices.Clone(payload)
	}
	m := batchMessage{ttl: -1, keptBySender: flags&forwardKeptBySender != 0, redelivered: flags&forwardResent != 0}
	m.take(payload)
	in.takeTraits(&m)
	m.refused, m.nodeDown = !known, !known
	in.lateAcks = flags&forwardLateAcks != 0
	if n == 1 && len(queues) == 0 && known {
		_, key, _ := amqp.SplitEnvelope(m.env)
		in.t.reply(string(key), &m) // a direct reply, or else the queue was deleted
	}
	in.numbers = append(in.numbers, number)
	in.t.add(&m, queues)
	in.group = flags&forwardGroup != 0
	if in.grouped = in.grouped || in.group; !in.group && (in.grouped || in.t.full()) {
		in.flush()
	}
	return nil
}

// takeTraits is batchMessage.takeTraits with a cache, because consecutive messages usually have the
// same properties.
func (in *receiver) takeTraits(m *batchMessage) {
	last, raw := &in.traits, m.header[message.PropertiesAt:]
	if last.ok && bytes.Equal(raw, last.raw) {
		m.persistent, m.priority, m.ttl = last.t.persistent, last.t.priority, last.t.ttl
		return
	}
	m.takeTraits()
	last.t = traits{persistent: m.persistent, priority: m.priority, ttl: m.ttl}
	if last.ok = len(raw) <= maxCachedTraits; last.ok {
		last.raw = append(last.raw[:0], raw...)
	}
}

// lookUp resolves queue IDs and skips deleted queues. It returns false if some ID is unknown and the
// node could not catch up with the cluster.
func (in *receiver) lookUp(ids []byte) (known bool) {
	in.ids, in.queues, known = append(in.ids[:0], ids...), nil, true
	for ; len(ids) > 0; ids = ids[8:] {
		q, err := in.b.awaitQueue(binary.BigEndian.Uint64(ids))
		if q != nil {
			in.queues = append(in.queues, q)
		}
		known = known && err == nil
	}
	if !known {
		in.ids = in.ids[:0] // do not cache the failure
	}
	return known
}

// caughtUp reports whether the node has applied all changes committed before the last read.
func (in *receiver) caughtUp() bool {
	if !in.catchUpTried {
		in.catchUpTried, in.catchUpDone = true, in.b.catchUp() == nil
	}
	return in.catchUpDone
}

// replicated reports whether any queue of the current message has replicas.
func (in *receiver) replicated() bool {
	return slices.ContainsFunc(in.queues, func(q *queueRef) bool { return q.replicated.Load() })
}

// misrouted reports whether the current message is for a replicated queue that another node leads. The
// sender may have already resent it there.
func (in *receiver) misrouted() bool {
	return in.t.misrouted || slices.ContainsFunc(in.queues, func(q *queueRef) bool { return q.replicated.Load() && q.here() == nil })
}

// flush hands the batch to its queues and schedules its ack. It does nothing while a group is
// incomplete.
func (in *receiver) flush() {
	t := in.t
	if len(t.msgs) == 0 || in.group {
		return
	}
	t.b.store.Throttle()
	t.tick()
	t.receiver = in // only for these messages; resulting dead letters are local publishes
	if in.grouped {
		t.commit(nil)
		t.forward(true)
		in.grouped = false
	} else {
		t.publishToQueues()
	}
	t.receiver = nil
	t.b.peers.arrivals.reach(in.from, in.numbers[len(in.numbers)-1])
	a := in.pendingAck()
	t.reportOutcomes()
	t.reset()
	t.publishDeadLetters()
	t.finish()
	t.flushDirty()
	in.numbers, in.waits = in.numbers[:0], nil
	if !t.misrouted {
		in.out.add(a)
	}
}

// awaitReplicas makes the ack for the messages just published to q wait for its replicas. REQUIRES
// q.mu.
func (in *receiver) awaitReplicas(q *localQueue, first int32) {
	t := in.t
	w := queueWait{queue: q.id, replicas: newRemoteAcks(q)}
	if !q.leader.AwaitPublished(t.now, &replicaWait{acks: w.replicas}) {
		return
	}
	for i := first; i >= 0; i = t.links[i].next {
		w.numbers = appendSeq(w.numbers, in.numbers[t.links[i].msg])
	}
	in.waits = append(in.waits, w)
	q.armLeader(t.now)
}

// pendingAck returns the ack for the batch, after its queues have taken it.
func (in *receiver) pendingAck() pendingAck {
	t := in.t
	a := pendingAck{upTo: in.numbers[len(in.numbers)-1], size: len(in.numbers), at: t.now, lsn: t.b.definedAt(), waits: in.waits, lateAcks: in.lateAcks}
	logged := false
	for i := range t.msgs {
		switch m := &t.msgs[i]; {
		case m.nodeDown:
			a.unknown = appendSeq(a.unknown, in.numbers[i])
		case m.refused:
			a.refused = append(a.refused, in.numbers[i])
		}
		if l := t.msgs[i].remote; l != nil {
			a.passedOn = append(a.passedOn, passedOn{msg: i, number: in.numbers[i], acks: l})
		}
		logged = logged || t.msgs[i].logged
	}
	if logged {
		a.lsn = t.b.store.End()
	}
	return a
}

// A node acknowledges forwarded messages in order, many with one ack. A queue with too few replicas
// may confirm nothing for a long time and must not hold up other queues, so the ack for its messages
// is postponed under a ticket and follows later. An ack on the wire is
//
//	number u64, kind and count u16, list of count u64

// The kinds of acks. Each gives the number and the list a meaning.
const (
	ackUpTo       = iota << 13 // all messages up to the number are done; those in the list are nacked
	ackPostponed               // the number is a ticket; the list has pairs of first and last message that wait for it
	ackReplicated              // all replicas have the ticket's messages
	ackUnknown                 // the outcome of the ticket's messages is unknown, so they are nacked

	ackCountMask = 1<<13 - 1
)

const (
	ackHead    = 8 + 2 // bytes before the list
	ackListMax = 4096  // most entries in a list
	// postponeAfter is how long an ack waits for replicas before it is postponed, in milliseconds. It
	// is a little longer than a leader waits for a replica that it can do without.
	postponeAfter = 2000
	// postponeEarly replaces postponeAfter while the acks of other messages are held up. It is not
	// used otherwise, because the sender cannot resend a postponed message after a failover.
	postponeEarly = 50
)

// pendingAck is the ack for one batch, until it can be sent.
type pendingAck struct {
	upTo     uint64
	size     int   // number of messages
	at       int64 // when the queues took the batch, in unix ms
	lateAcks bool  // see forwardLateAcks
	refused  []uint64
	unknown  []store.Range // nacked because their outcome is unknown

	lsn      store.LSN
	waits    []queueWait
	passedOn []passedOn
}

// passedOn is a received message that was forwarded to yet another node, because its queue has moved.
type passedOn struct {
	msg    int // index in its batch
	number uint64
	acks   *ackList
}

// isHeldUp reports whether some messages of the batch wait for no replica, or no longer.
func (a *pendingAck) isHeldUp() bool {
	waiting := len(a.passedOn)
	for _, w := range a.waits {
		if w.replicas.complete() {
			continue
		}
		for _, r := range w.numbers {
			waiting += int(r.To - r.From + 1)
		}
	}
	return waiting < a.size
}

// queueWait is the part of a batch that waits for the replicas of one queue.
type queueWait struct {
	queue    uint64
	numbers  []store.Range
	replicas *remoteAcks
	ticket   uint64 // set once it is postponed
}

// ackWriter writes the acks of one receiver. Its goroutine, run, owns all fields that are not guarded.
type ackWriter struct {
	b     *Broker
	conn  net.Conn
	more  chan struct{} // capacity 1; signals that due has grown
	ended chan struct{} // closed when the receiver has stopped reading

	mu  sync.Mutex
	due []pendingAck // guarded by mu: in order

	out       []byte
	tickets   uint64
	postponed map[uint64][]queueWait // by queue ID, oldest first
	slow      map[uint64]bool        // queues whose replicas were late and have not replied since
}

func newAckWriter(b *Broker, conn net.Conn) *ackWriter {
	return &ackWriter{
		b: b, conn: conn, more: make(chan struct{}, 1), ended: make(chan struct{}),
		postponed: map[uint64][]queueWait{}, slow: map[uint64]bool{},
	}
}

// add queues an ack behind all earlier ones.
func (s *ackWriter) add(a pendingAck) {
	s.mu.Lock()
	s.due = append(s.due, a)
	s.mu.Unlock()
	select {
	case s.more <- struct{}{}:
	default:
	}
}

// run sends acks as they become ready.
func (s *ackWriter) run() {
	var look <-chan time.Time // nil while no ticket is open
	for s.send() {
		if look == nil && len(s.postponed) > 0 {
			look = time.After(forwardPoll)
		}
		select {
		case <-s.ended:
			return
		case <-look:
			look = nil
			s.ackTickets()
		case <-s.more:
			if !s.ackDue() {
				return
			}
		}
	}
}

// ackDue acknowledges all queued batches. It returns false if the connection has failed or the broker
// is stopping.
func (s *ackWriter) ackDue() bool {
	s.mu.Lock()
	list := s.due
	s.due = nil
	s.mu.Unlock()
	for i := range list {
		a := &list[i]
		if !s.ready(a) && (!s.send() || !s.await(list[i:])) {
			return false
		}
		s.nackUnknown(a)
		if len(a.refused) > 0 || i+1 == len(list) || !s.ready(&list[i+1]) { // otherwise the next ack covers this one
			s.conclude(a)
		}
	}
	return true
}

// ready reports whether an ack can be sent without waiting.
func (s *ackWriter) ready(a *pendingAck) bool {
	return len(a.passedOn) == 0 && len(a.waits) == 0 && a.lsn <= s.b.store.Durable()
}

// await blocks until the first ack of list can be sent. It returns false if the broker is stopping.
func (s *ackWriter) await(list []pendingAck) bool {
	a := &list[0]
	s.b.awaitDurable(a.lsn)
	for _, w := range a.waits {
		switch {
		case a.lateAcks && !s.inTime(list, w):
			w.ticket = s.postpone(w.numbers)
			s.postponed[w.queue], s.slow[w.queue] = append(s.postponed[w.queue], w), true
		case !s.b.awaitAcks(w.replicas, nil):
			a.unknown = append(a.unknown, w.numbers...)
		}
	}
	for _, m := range a.passedOn {
		if !s.b.awaitAll(m.acks, nil) {
			a.unknown = appendSeq(a.unknown, m.number)
		} else if m.acks.refused(m.msg) {
			a.refused = append(a.refused, m.number)
		}
	}
	return s.b.life.ending.Err() == nil // without an ack the sender keeps them for the next leader
}

// inTime waits for the replicas of one queue in the batch list[0], until its ack should be postponed. It
// reports whether they have replied. It does not wait if they were late last time.
func (s *ackWriter) inTime(list []pendingAck, w queueWait) bool {
	if s.slow[w.queue] || w.replicas.complete() {
		return w.replicas.complete()
	}
	waited := max(s.b.clock()-list[0].at, 0)
	for waited < postponeEarly || waited < postponeAfter && !s.holdsUpOthers(list) {
		pause := max(postponeEarly-waited, forwardPoll.Milliseconds())
		select {
		case <-w.replicas.done:
			return true
		case <-time.After(time.Duration(pause) * time.Millisecond):
			waited += pause
		case <-s.b.life.ending.Done():
			return false
		}
	}
	return w.replicas.complete()
}

// holdsUpOthers reports whether list, or the acks that were queued since, cover a message that only
// waits for its turn.
func (s *ackWriter) holdsUpOthers(list []pendingAck) bool {
	heldUp := func(a pendingAck) bool { return a.isHeldUp() }
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(list, heldUp) || slices.ContainsFunc(s.due, heldUp)
}

// postpone issues a ticket for the given messages.
func (s *ackWriter) postpone(numbers []store.Range) (ticket uint64) {
	s.tickets++
	for some := range slices.Chunk(numbers, ackListMax/2) {
		var list []uint64
		for _, r := range some {
			list = append(list, r.From, r.To)
		}
		s.append(ackPostponed, s.tickets, list)
	}
	return s.tickets
}

// ackTickets sends the result of each ticket whose wait is over. A leader completes waits in order,
// after forwardTimeout at the latest.
func (s *ackWriter) ackTickets() {
	for queue, waits := range s.postponed {
		for ; len(waits) > 0 && waits[0].replicas.complete(); waits = waits[1:] {
			if waits[0].replicas.unknown.Load() {
				s.append(ackUnknown, waits[0].ticket, nil)
				continue
			}
			s.append(ackReplicated, waits[0].ticket, nil)
			delete(s.slow, queue)
		}
		if s.postponed[queue] = waits; len(waits) == 0 {
			delete(s.postponed, queue)
		}
	}
}

// nackUnknown nacks the messages of a batch whose outcome is unknown. The sender must tell these from
// messages that a full queue rejected, because it retries a dead letter in this case.
func (s *ackWriter) nackUnknown(a *pendingAck) {
	if len(a.unknown) > 0 && a.lateAcks {
		s.append(ackUnknown, s.postpone(a.unknown), nil)
		return
	}
	for _, r := range a.unknown {
		for n := r.From; n <= r.To; n++ {
			a.refused = append(a.refused, n)
		}
	}
}

// conclude acknowledges up to the end of a batch, with several acks if the list of nacks is long.
func (s *ackWriter) conclude(a *pendingAck) {
	slices.Sort(a.refused)
	refused := slices.Compact(a.refused)
	for ; len(refused) > ackListMax; refused = refused[ackListMax:] {
		s.append(ackUpTo, refused[ackListMax-1], refused[:ackListMax])
	}
	s.append(ackUpTo, a.upTo, refused)
}

func (s *ackWriter) append(kind uint16, number uint64, list []uint64) {
	s.out = binary.BigEndian.AppendUint64(s.out, number)
	s.out = binary.BigEndian.AppendUint16(s.out, kind|uint16(len(list)))
	for _, n := range list {
		s.out = binary.BigEndian.AppendUint64(s.out, n)
	}
}

// send writes the encoded acks. It returns false if the connection has failed.
func (s *ackWriter) send() bool {
	if len(s.out) == 0 {
		return true
	}
	_, err := s.conn.Write(s.out)
	s.out = s.out[:0]
	return err == nil
}
