package broker

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"

	"amqpd/amqp"
	"amqpd/cluster"
	"amqpd/message"
	"amqpd/policy"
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
