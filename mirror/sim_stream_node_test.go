package mirror

import (
	"encoding/binary"
	"errors"
	"slices"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/internal/stream"
	"amqpd/queue"
	"amqpd/store"
)

// streamNode does for one stream what the broker and package transport do.
type streamNode struct {
	Log // the methods that only queues call

	sim     *streamSim
	id      uint8
	process uint64
	up      bool
	view    int // index in streamSim.views

	disk     image
	unsynced []image
	end      store.LSN
	number   uint64 // the store number that the definition names

	in      *Copies
	log     *memLog // nil without a replica
	copy    *Copy
	leader  *Leader
	syncing []uint64 // messages that are confirmed with the next sync
}

// streamConn is the connection from a leader's node to a mirror's.
type streamConn struct {
	from, to *streamNode
	down, up [][]byte
	flight   Flight
	intake   Intake
	want     *Want  // deferred
	followed uint32 // the epoch of the last Want

	ready, unsynced bool // the stream has its turn now, or after the next sync
	plan            Plan
	part            Part
}

func newCore(_, number uint64) *queue.Queue {
	return queue.New(number, true, policy.NewSettings(policy.Classic))
}

func (n *streamNode) placement() *meta.Placement {
	p, _ := n.sim.views[n.view].Placement(n.sim.queue)
	return p
}

// start recovers the node from its disk. It has applied its own registration.
func (n *streamNode) start() {
	n.up, n.view, n.number = true, len(n.sim.views)-1, n.disk.number
	n.in = &Copies{Log: n, New: newCore, Number: func() uint64 { n.sim.numbers++; return n.sim.numbers }}
	n.in.NewStream = func(_, number uint64, head []byte) (StreamLog, error) {
		records := make([]logRecord, len(head)/binary.Size(logRecord{}))
		_, err := binary.Decode(head, binary.LittleEndian, records)
		n.open(image{number, uint64(len(records)) + 1, records})
		n.sim.seen["new replica"]++
		return n.log, err
	}
	if n.number != 0 {
		n.open(n.disk)
		n.copy = &Copy{Queue: n.sim.queue, Number: n.number, Core: newCore(0, n.number), Stream: n.log}
	}
	n.relocate()
}

func (n *streamNode) open(from image) {
	n.log = &memLog{node: n, number: from.number, first: from.first, records: slices.Clone(from.records)}
	n.log.durable = n.log.End()
}

// crash stops the node, and keeps some of what it has not synced.
func (n *streamNode) crash() {
	if kept := n.sim.rnd.IntN(len(n.unsynced) + 1); kept > 0 {
		n.disk = n.unsynced[kept-1]
	}
	n.up, n.unsynced, n.log, n.copy, n.leader, n.syncing = false, nil, nil, nil, nil, nil
	for _, c := range slices.Clone(n.sim.conns) {
		if c.from == n || c.to == n {
			c.close()
		}
	}
}

func (n *streamNode) sync() {
	if len(n.unsynced) > 0 {
		n.disk, n.unsynced = n.unsynced[len(n.unsynced)-1], nil
	}
	if n.log != nil {
		n.log.durable = n.log.End()
	}
	for _, m := range n.syncing {
		n.sim.confirm(m)
	}
	n.syncing = nil
	for _, c := range n.sim.conns {
		if c.from == n && c.unsynced {
			c.ready, c.unsynced = true, false
		}
	}
}

// relocate gives the node the role that its placement assigns.
func (n *streamNode) relocate() {
	p := n.placement()
	if n.copy == nil && (p.InSync | p.Target).Has(n.id) {
		n.open(image{number: n.in.Number(), first: 1})
		n.WriteDefinitions([]store.Change{NumberOf(p.Queue, n.log.number)})
		n.copy = &Copy{Queue: p.Queue, Number: n.number, Core: newCore(0, n.number), Stream: n.log}
	}
	switch {
	case p.Leader != n.id:
		n.leader = nil
	case n.leader == nil:
		n.copy.Lead(n.in)
		if n.copy.Receipts == nil {
			n.copy.Receipts = new(Receipts)
		}
		n.leader = LeadStream(n.copy.Core, n.log, n.id, p)
		n.leader.SetReceipts(n.copy.Receipts)
	}
	n.lead(func(l *Leader, fx *Effects) { l.Placed(n.sim.now, p, fx) })
	for _, c := range n.sim.conns {
		c.join()
		c.follow()
	}
}

// lead calls f with the node's Leader, if it has one, and carries out the effects.
func (n *streamNode) lead(f func(*Leader, *Effects)) {
	if n.leader == nil {
		return
	}
	var fx Effects
	f(n.leader, &fx)
	for _, w := range fx.Done {
		n.syncing = append(n.syncing, w.(uint64))
	}
	for _, c := range n.sim.conns {
		c.ready = c.ready || c.from == n && fx.Wake.Has(c.to.id)
	}
	if len(fx.InSync) > 0 {
		n.sim.proposals = append(n.sim.proposals, meta.SetInSync{Changes: fx.InSync})
	}
	if len(fx.Moves) > 0 {
		n.sim.proposals = append(n.sim.proposals, meta.MoveLead{Moves: fx.Moves})
	}
}

// publish handles a message of the named producer, which is refused after a gap, or a forwarded one.
func (n *streamNode) publish(message uint64) {
	n.lead(func(l *Leader, fx *Effects) {
		switch sequence := n.log.sequence(); {
		case l.Closed(), message < forwarded && message > sequence+1:
			return
		case message <= sequence, n.copy.Receipts.Has(1, message):
			n.sim.seen["repeat"]++
		case message < forwarded:
			n.log.add(message)
		default:
			n.log.add(message)
			n.copy.Receipts.Add(Receipt{1, message, message})
			l.Received(1, message)
		}
		l.Performed(n.sim.now, new(queue.Effects), fx)
		if !l.AwaitPublished(n.sim.now, message) {
			fx.Done = append(fx.Done, message)
		}
	})
}

// retain deletes some committed records.
func (n *streamNode) retain() {
	if l := n.log; l != nil {
		l.first += n.sim.rnd.Uint64N(l.Commit() - l.first + 1)
		l.set(l.records)
	}
}

func (c *streamConn) close() {
	s := c.from.sim
	s.conns = slices.DeleteFunc(s.conns, func(other *streamConn) bool { return other == c })
	c.from.lead(func(l *Leader, fx *Effects) { l.Leave(s.now, c.to.id, fx) })
}

// follow sends a Want if the mirror has not yet followed this leader's epoch.
func (c *streamConn) follow() {
	if p := c.to.placement(); c.to.copy != nil && p.Leader == c.from.id && c.followed != p.Epoch {
		c.followed, c.up = p.Epoch, append(c.up, c.to.copy.Follow(p, c.to.in).Append(nil))
	}
}

func (c *streamConn) join() {
	c.from.lead(func(l *Leader, fx *Effects) {
		if c.want != nil && l.Join(c.from.sim.now, c.to.id, c.to.process, c.want, fx) {
			c.want = nil
		}
	})
}

// send plans a part, or completes the planned one. Anything may happen in between.
func (c *streamConn) send() {
	p, r := &c.part, &c.part.Records
	if c.plan.Log == nil {
		if c.ready {
			c.ready = false
			c.from.lead(func(l *Leader, _ *Effects) { c.plan = l.Plan(c.to.id, p) })
		}
		return
	}
	log, end, b := c.plan.Log.(*memLog), min(c.plan.End, c.plan.Log.End()), Batch{}
	if c.plan.Log = nil; !p.Delete && (log != c.from.log || !p.Anew && r.From < log.first) {
		c.ready = true
		return
	}
	if p.Anew {
		head, _ := log.Head()
		r.From, b.Bodies = log.first, [][]byte{head}
	}
	next := r.From
	for ; next < end && next < r.From+3; next++ {
		record, _ := binary.Append(nil, binary.LittleEndian, log.records[next-1])
		b.Bodies = append(b.Bodies, record)
	}
	r.Count = len(b.Bodies)
	c.from.lead(func(l *Leader, _ *Effects) {
		if at, some := l.Sent(c.to.id, p, next); some {
			b.N, b.Parts = c.flight.Next(), []Part{*p}
			c.flight.Note(p, at)
			c.down = append(c.down, b.Append(nil))
		}
		if l.AwaitsDisk(c.to.id) {
			c.unsynced = true
			if l.hasPending(l.follower(c.to.id)) && len(l.follower(c.to.id).receipts) == 0 {
				panic("the sender would spin until the sync")
			}
		} else if l.Behind(c.to.id) {
			c.ready = true
		}
	})
}

func (c *streamConn) pop(from *[][]byte) Message {
	if len(*from) == 0 {
		return nil
	}
	m, _, err := Parse((*from)[0])
	c.from.sim.must(err)
	*from = (*from)[1:]
	return m
}

// take passes the next batch to the mirror.
func (c *streamConn) take() {
	b, some := c.pop(&c.down).(*Batch)
	if !some {
		return
	}
	n, p := c.to, &b.Parts[0]
	refused := []Refusal{{p.Queue, p.Join}}
	switch {
	case n.copy == nil:
	case p.Delete && n.copy.Holds(p):
		n.copy.Delete(n.in)
		n.copy, n.log, c.followed, refused = nil, nil, 0, nil
		n.sim.seen["deleted replica"]++
		n.relocate()
	default:
		if n.copy.Holds(p) && p.First && !p.Anew && p.Records.From < n.log.End() {
			n.sim.seen["cut"]++
		}
		taken, err := n.copy.TakeRecords(p, b.Bodies, n.in)
		if errors.Is(err, stream.ErrCommitted) && n.sim.lossy { // its commit has risen since the Want
			c.close()
			return
		}
		if n.sim.must(err); taken {
			refused = nil
		}
	}
	c.intake.Note(b.N, n.end, refused)
}

// answer acknowledges what the mirror's disk has, and passes the next message to the leader.
func (c *streamConn) answer() {
	if s, some := c.intake.Synced(c.to.end - store.LSN(len(c.to.unsynced))); some {
		c.up = append(c.up, s.Append(nil))
		return
	}
	switch m := c.pop(&c.up).(type) {
	case *Want:
		c.want = m
		c.join()
	case *Synced:
		now := c.from.sim.now
		for _, r := range m.Refused {
			c.from.lead(func(l *Leader, fx *Effects) { l.Refused(now, c.to.id, r.Join, fx) })
		}
		c.flight.Synced(m, func(_ uint64, join uint32, at Place) {
			c.from.lead(func(l *Leader, fx *Effects) { l.Synced(now, c.to.id, join, at, fx) })
		})
	}
}
