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

// errForwarded ends a connection on which something came that makes no sense.
var errForwarded = errors.New("a forwarded message makes no sense")

// errStray ends a connection on which messages come for a queue with copies that another node
// leads. Their sender sends them to that one, marked.
var errStray = errors.New("the queue is led by another node")

// takeForwarded puts what another node forwards into the queues of this one, and
// answers when it is as safe as they keep it.
func (b *Broker) takeForwarded(peer cluster.Peer, conn net.Conn) {
	if !b.incoming.add(conn) {
		return
	}
	defer b.incoming.remove(conn)
	in := &intake{b: b, from: peer, out: newAnswerer(b, conn), t: newBatch(b)}
	in.t.use = toBring
	end := b.incoming.replace(serviceForward, peer, conn)
	answering := make(chan struct{})
	go func() { in.out.run(); close(answering) }()
	err := in.read(conn)
	in.t.reset() // what is not answered comes again, marked, and must not come later than that
	end()
	if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) && !errors.Is(err, errStray) {
		b.log.Warn("connection from another node ended", slog.String("node", b.nodeNamed(peer.ID)), slog.Any("error", err))
	}
	close(in.out.ended)
	<-answering
	in.t.end()
}

// intake is one connection from a forwarder. Its reader owns it.
type intake struct {
	b    *Broker
	from cluster.Peer
	out  *answerer
	t    *batch

	numbers []uint64    // of the batch's messages
	group   bool        // the batch is a part of a group, of which more is to come
	grouped bool        // the batch is a group
	ids     []byte      // of the queues that were looked up last
	queues  []*queueRef // those queues
	traits  traitCache  // of the latest message that takeTraits has parsed
	asked   bool        // since the latest read the node has asked for all that is agreed on
	knows   bool        // and has got it
	patient bool        // the forwarder has said forwardPatient
	waits   []queueWait // of the batch's messages
}

// read takes messages until the connection ends.
func (in *intake) read(conn io.Reader) error {
	from := newReadBuffer(readLarge)
	for {
		b, err := from.read(conn)
		in.asked = false
		used, terr := in.take(b)
		if terr != nil {
			return terr
		}
		if in.flush(); in.t.astray {
			return errStray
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

// take gathers the whole messages in b and returns how many bytes they are.
func (in *intake) take(b []byte) (used int, err error) {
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

// message gathers one message. Its bytes are borrowed until flush, but for those of a group.
func (in *intake) message(b []byte) error {
	if len(b) < forwardHead {
		return errForwarded
	}
	number, flags, n := binary.BigEndian.Uint64(b), b[8], int(binary.BigEndian.Uint16(b[9:]))
	b = b[forwardHead:]
	if len(b) < 8*n || !message.Valid(b[8*n:]) {
		return errForwarded
	}
	if flags&forwardGroup != 0 && !in.grouped {
		in.flush() // messages in front of a group are borrowed, and it may outlast this read
	}
	known := true
	if ids := b[:8*n]; string(ids) != string(in.ids) {
		known = in.lookUp(ids)
	}
	queues := in.queues
	if flags&forwardAgain != 0 && in.b.isolated() && in.copied() && !in.informed() {
		// Its sender may know of a newer leader. A node that led before that one, and does so once more,
		// has to know of both: else the original would come from the other's copy, behind this one.
		known, queues = false, nil
	}
	if in.stray() && (in.b.catchUp() != nil || in.stray()) {
		return errStray
	}
	payload := b[8*n:]
	if flags&forwardGroup != 0 { // the rest of the group may come with a later read
		payload = slices.Clone(payload)
	}
	m := batchMessage{ttl: -1, elsewhere: flags&forwardElsewhere != 0, again: flags&forwardAgain != 0}
	m.take(payload)
	in.takeTraits(&m)
	m.refused, m.absent = !known, !known
	in.patient = flags&forwardPatient != 0
	if n == 1 && len(queues) == 0 && known {
		_, key, _ := amqp.SplitEnvelope(m.env)
		in.t.reply(string(key), &m) // else the queue was deleted
	}
	in.numbers = append(in.numbers, number)
	in.t.add(&m, queues)
	in.group = flags&forwardGroup != 0
	if in.grouped = in.grouped || in.group; !in.group && (in.grouped || in.t.full()) {
		in.flush()
	}
	return nil
}

// takeTraits is message.takeTraits for one that mostly has the properties of the one before.
func (in *intake) takeTraits(m *batchMessage) {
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

// lookUp finds the queues that a message is for. Those that were deleted are left out; false: there may
// be others, of which this node has not heard and cannot ask.
func (in *intake) lookUp(ids []byte) (known bool) {
	in.ids, in.queues, known = append(in.ids[:0], ids...), nil, true
	for ; len(ids) > 0; ids = ids[8:] {
		q, err := in.b.awaitQueue(binary.BigEndian.Uint64(ids))
		if q != nil {
			in.queues = append(in.queues, q)
		}
		known = known && err == nil
	}
	if !known {
		in.ids = in.ids[:0] // the next message asks again
	}
	return known
}

// informed tells whether the node knows all that was agreed on before the latest read.
func (in *intake) informed() bool {
	if !in.asked {
		in.asked, in.knows = true, in.b.catchUp() == nil
	}
	return in.knows
}

// copied tells whether a queue of the latest message has copies.
func (in *intake) copied() bool {
	return slices.ContainsFunc(in.queues, func(q *queueRef) bool { return q.copied.Load() })
}

// stray tells whether the latest message is for a queue that another node leads, and may have from
// its sender by now.
func (in *intake) stray() bool {
	return in.t.astray || slices.ContainsFunc(in.queues, func(q *queueRef) bool { return q.copied.Load() && q.here() == nil })
}

// flush gives what was gathered to the queues and has it answered, a group when it is
// whole.
func (in *intake) flush() {
	t := in.t
	if len(t.msgs) == 0 || in.group {
		return
	}
	t.b.store.Throttle()
	t.tick()
	t.intake = in // not for dead letters that come of it, which are this node's
	if in.grouped {
		t.commit(nil)
		t.askOthers(true)
		in.grouped = false
	} else {
		t.tellQueues()
	}
	t.intake = nil
	t.b.arrivals.reach(in.from, in.numbers[len(in.numbers)-1])
	a := in.answer()
	t.outcomes()
	t.reset()
	t.publishLetters()
	t.finish()
	t.flushDirty()
	in.numbers, in.waits = in.numbers[:0], nil
	if !t.astray {
		in.out.add(a)
	}
}

// awaitCopies has the answer to what was just published to q wait for its copies. REQUIRES q.mu.
func (in *intake) awaitCopies(q *localQueue, first int32) {
	t := in.t
	w := queueWait{queue: q.id, copies: newRemoteAcks()}
	if !q.leader.AwaitPublished(t.now, &copyWait{answers: w.copies}) {
		return
	}
	for i := first; i >= 0; i = t.links[i].next {
		w.numbers = appendSeq(w.numbers, in.numbers[t.links[i].msg])
	}
	in.waits = append(in.waits, w)
	q.armLeader(t.now)
}

// answer is what has to be said of the batch, whose queues were told.
func (in *intake) answer() dueAnswer {
	t := in.t
	a := dueAnswer{upTo: in.numbers[len(in.numbers)-1], at: t.now, lsn: t.b.definedAt(), waits: in.waits, patient: in.patient}
	logged := false
	for i := range t.msgs {
		switch m := &t.msgs[i]; {
		case m.absent:
			a.unknown = appendSeq(a.unknown, in.numbers[i])
		case m.refused:
			a.refused = append(a.refused, in.numbers[i])
		}
		logged = logged || t.msgs[i].logged
	}
	if logged {
		a.lsn = t.b.store.End()
	}
	if t.asked != nil {
		a.remote, a.numbers = t.asked, slices.Clone(in.numbers)
	}
	return a
}

// A node answers forwarded messages in their order, many at once. A queue that lacks a copy may confirm nothing
// for long, and must not hold up the others. So the answer to its messages is postponed under a ticket, and
// follows later. On the wire an answer is
//
//	number u64, kind and count u16, so many times u64

// The kinds of answers, with what their number and their list mean.
const (
	answerUpTo      = iota << 13 // all messages up to the number are done with; those in the list are refused
	answerPostponed              // the list has ranges of messages, first and last, that also wait for this ticket
	answerTaken                  // all copies have the messages of this ticket
	answerUnknown                // nobody can say whether the queue has them: they are refused

	answerCount = 1<<13 - 1 // the bits of the count
)

const (
	answerHead = 8 + 2 // bytes of an answer before its list
	answerList = 4096  // the longest list
	// postponeAfter is how long an answer waits for copies, in milliseconds: a little longer than a leader
	// does for a mirror that it can do without.
	postponeAfter = 2000
)

// dueAnswer is the answer to one batch, until it is certain.
type dueAnswer struct {
	upTo    uint64
	at      int64 // when the queues were told, unix ms
	patient bool  // see forwardPatient
	refused []uint64
	unknown []store.Range // refused, but not by their queue

	lsn     store.LSN
	waits   []queueWait
	remote  *remoteAcks // of nodes that messages had to go on to
	numbers []uint64    // of the messages, where remote is not nil
}

// queueWait is those messages of a batch that wait for the copies of one queue.
type queueWait struct {
	queue   uint64
	numbers []store.Range
	copies  *remoteAcks
	ticket  uint64 // once it is postponed
}

// answerer writes the answers of one intake. Its goroutine, run, owns what is not guarded.
type answerer struct {
	b     *Broker
	conn  net.Conn
	more  chan struct{} // one place: due was added to
	ended chan struct{} // closed when nothing more is read

	mu  sync.Mutex
	due []dueAnswer // guarded by mu: by number

	out       []byte
	tickets   uint64
	postponed map[uint64][]queueWait // by queue, oldest first
	slow      map[uint64]bool        // queues whose copies were late, until these answer again
}

func newAnswerer(b *Broker, conn net.Conn) *answerer {
	return &answerer{
		b: b, conn: conn, more: make(chan struct{}, 1), ended: make(chan struct{}),
		postponed: map[uint64][]queueWait{}, slow: map[uint64]bool{},
	}
}

// add has an answer sent behind all others.
func (s *answerer) add(a dueAnswer) {
	s.mu.Lock()
	s.due = append(s.due, a)
	s.mu.Unlock()
	select {
	case s.more <- struct{}{}:
	default:
	}
}

// run sends answers as they become certain.
func (s *answerer) run() {
	var look <-chan time.Time // nil: no ticket is open
	for s.send() {
		if look == nil && len(s.postponed) > 0 {
			look = time.After(forwardPause)
		}
		select {
		case <-s.ended:
			return
		case <-look:
			look = nil
			s.answerTickets()
		case <-s.more:
			if !s.answerDue() {
				return
			}
		}
	}
}

// answerDue answers all batches that there are; false: the connection is gone, or the broker stops.
func (s *answerer) answerDue() bool {
	s.mu.Lock()
	list := s.due
	s.due = nil
	s.mu.Unlock()
	for i := range list {
		a := &list[i]
		if !s.certain(a) && (!s.send() || !s.await(a)) {
			return false
		}
		s.doubt(a)
		if len(a.refused) > 0 || i+1 == len(list) || !s.certain(&list[i+1]) { // else the next one says it too
			s.conclude(a)
		}
	}
	return true
}

// certain tells whether an answer needs no waiting for.
func (s *answerer) certain(a *dueAnswer) bool {
	return a.remote == nil && len(a.waits) == 0 && a.lsn <= s.b.store.Durable()
}

// await returns when an answer may be given; false: never, because the broker stops.
func (s *answerer) await(a *dueAnswer) bool {
	s.b.awaitDurable(a.lsn)
	for _, w := range a.waits {
		switch {
		case a.patient && !s.inTime(a, w):
			w.ticket = s.postpone(w.numbers)
			s.postponed[w.queue], s.slow[w.queue] = append(s.postponed[w.queue], w), true
		case !s.b.awaitAnswers(w.copies):
			a.unknown = append(a.unknown, w.numbers...)
		}
	}
	if a.remote != nil {
		known := s.b.awaitAnswers(a.remote)
		for i, number := range a.numbers {
			if !known {
				a.unknown = appendSeq(a.unknown, number)
			} else if a.remote.turned(uint64(i)) {
				a.refused = append(a.refused, number)
			}
		}
	}
	return s.b.ending.Err() == nil // else the sender has them for the next leader
}

// inTime waits a little for the copies of a queue, unless they were late the last time, and tells whether that
// wait is over.
func (s *answerer) inTime(a *dueAnswer, w queueWait) bool {
	if !s.slow[w.queue] && !w.copies.over() {
		late := time.NewTimer(time.Duration(min(a.at-s.b.clock(), 0)+postponeAfter) * time.Millisecond)
		defer late.Stop()
		select {
		case <-w.copies.done:
		case <-late.C:
		case <-s.b.ending.Done():
		}
	}
	return w.copies.over()
}

// postpone gives out a ticket for messages.
func (s *answerer) postpone(numbers []store.Range) (ticket uint64) {
	s.tickets++
	for some := range slices.Chunk(numbers, answerList/2) {
		var list []uint64
		for _, r := range some {
			list = append(list, r.From, r.To)
		}
		s.append(answerPostponed, s.tickets, list)
	}
	return s.tickets
}

// answerTickets ends the tickets whose wait is over. A leader ends waits in their order, after forwardPatience
// at the latest.
func (s *answerer) answerTickets() {
	for queue, waits := range s.postponed {
		for ; len(waits) > 0 && waits[0].copies.over(); waits = waits[1:] {
			if waits[0].copies.absent.Load() {
				s.append(answerUnknown, waits[0].ticket, nil)
				continue
			}
			s.append(answerTaken, waits[0].ticket, nil)
			delete(s.slow, queue)
		}
		if s.postponed[queue] = waits; len(waits) == 0 {
			delete(s.postponed, queue)
		}
	}
}

// doubt refuses the messages of a batch that no queue has answered for. Their sender has to tell them from those
// of a full queue: it keeps a dead letter then.
func (s *answerer) doubt(a *dueAnswer) {
	if len(a.unknown) > 0 && a.patient {
		s.append(answerUnknown, s.postpone(a.unknown), nil)
		return
	}
	for _, r := range a.unknown {
		for n := r.From; n <= r.To; n++ {
			a.refused = append(a.refused, n)
		}
	}
}

// conclude answers up to the end of a batch, in pieces if much was refused.
func (s *answerer) conclude(a *dueAnswer) {
	slices.Sort(a.refused)
	refused := slices.Compact(a.refused)
	for ; len(refused) > answerList; refused = refused[answerList:] {
		s.append(answerUpTo, refused[answerList-1], refused[:answerList])
	}
	s.append(answerUpTo, a.upTo, refused)
}

func (s *answerer) append(kind uint16, number uint64, list []uint64) {
	s.out = binary.BigEndian.AppendUint64(s.out, number)
	s.out = binary.BigEndian.AppendUint16(s.out, kind|uint16(len(list)))
	for _, n := range list {
		s.out = binary.BigEndian.AppendUint64(s.out, n)
	}
}

// send writes what there is; false: the connection is gone.
func (s *answerer) send() bool {
	if len(s.out) == 0 {
		return true
	}
	_, err := s.conn.Write(s.out)
	s.out = s.out[:0]
	return err == nil
}
