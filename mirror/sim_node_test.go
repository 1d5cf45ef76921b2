package mirror

import (
	"cmp"
	"fmt"
	"slices"

	"amqpd/internal/cluster/meta"
	"amqpd/queue"
	"amqpd/store"
)

// simNode drives this package's state machines as a broker does. It applies the controller's
// decisions, makes each queue lead or follow, and performs the effects.
type simNode struct {
	s       *sim
	name    string
	disk    *simDisk
	up      bool
	clean   bool // the last stop was clean
	wiped   bool // the disk was lost, and the node has not reported that yet
	process uint64
	gate    bool // this process's registration has been applied
	lease   bool // the controller receives its heartbeats
	leased  bool // it has also applied all it missed; otherwise another node may be the leader
	refused bool // it was fenced during its lease, and still trusts that lease

	state   *meta.State
	applied int
	number  uint8

	queues  map[uint64]*replica
	in      Copies
	numbers uint64
	speeds  *Speeds
	waiting map[uint64]map[uint8]*simWant // Wants for epochs that this node does not know yet
}

// replica is one queue on one node.
type replica struct {
	n      *simNode
	id     uint64
	copy   *Copy   // nil while the node leads
	leader *Leader // nil while the node follows
	core   *queue.Queue
	number uint64
	term   *Term // the node's last term as leader, or nil

	consumer   *queue.Consumer
	out        []queue.Delivery
	acked      []store.Range // what the consumer has acknowledged
	takingOver bool          // see sim.reattach
	letters    []store.Range
	fx         queue.Effects
}

type simWant struct {
	c *simConn
	w *Want
}

// simConn is a connection from a leader's node to a mirror's node.
type simConn struct {
	leader, mirror     *simNode
	process            uint64 // process of the mirror's node
	toMirror, toLeader [][]byte
	met                bool // the leader's node has accepted the connection
	cut                bool
	flight             Flight
	intake             Intake
}

// ticket is a waiter that completes when the leader and its replicas have the data.
type ticket struct {
	lsn    store.LSN // the position that the leader's own disk must reach
	copied bool
	done   func()
}

func (n *simNode) String() string { return n.name }

// Rules that a broker must follow, which mutants turn off to test the simulator.
const (
	gated      = true // do nothing before the process's own registration is applied
	toldToDrop = true // delete a replica only when its leader says so
)

// boot starts a process from the contents of the disk.
func (n *simNode) boot() {
	n.up, n.gate, n.lease, n.leased = true, false, true, true
	n.refused = false
	n.process++
	n.speeds = new(Speeds)
	n.queues = map[uint64]*replica{}
	n.waiting = map[uint64]map[uint8]*simWant{}
	n.disk.appends, n.disk.moved = n.logged, func() { n.s.moved = true }
	n.in = Copies{
		Log:    n.disk,
		Number: func() uint64 { n.numbers++; return 1<<63 + n.numbers },
		New:    n.s.newCore,
	}
	n.s.propose(meta.RegisterNode{ID: n.name, Name: n.name, Process: n.process, Lost: n.wiped})
	if !gated && n.number != 0 {
		n.open()
	}
}

// open sets up the queues that this process knows of.
func (n *simNode) open() {
	n.gate, n.wiped = true, false
	for p := range n.state.View().Placements() {
		n.placed(p)
	}
}

// recover loads a queue's replica from the disk, if there is one.
func (n *simNode) recover(id uint64) *Copy {
	number := n.disk.live.number(id)
	c := &Copy{Queue: id, Number: number, Core: n.in.New(id, number)}
	if q := n.disk.live.queues[number]; q != nil {
		var entries []store.Entry
		for _, e := range q.entries {
			entries = append(entries, e)
		}
		slices.SortFunc(entries, func(a, b store.Entry) int { return int(int64(a.Seq - b.Seq)) })
		c.Core.Restore(entries, q.next)
		c.Horizon = q.delivered
		if !n.clean { // the last delivery records may be missing
			c.Horizon = max(c.Horizon, c.Core.NextSeq())
			n.disk.Delivered(number, c.Horizon)
		}
		return c
	}
	if number != 0 && !n.disk.live.dropped[number] {
		return c // nothing was ever logged under the queue's own ID
	}
	return nil
}

// crash kills the process. The disk keeps the synced records and possibly some more.
func (n *simNode) crash(kept int, wipe bool) {
	for _, r := range n.queues {
		n.s.lostLeader(r)
		r.leader = nil
	}
	n.up, n.gate, n.clean = false, false, false
	n.disk.crash(kept)
	if wipe {
		n.disk, n.wiped = newSimDisk(), true
	}
	for _, c := range n.s.conns {
		if c.leader == n || c.mirror == n {
			c.toMirror, c.toLeader = nil, nil
			c.cut = true
		}
	}
}

// stop shuts the process down cleanly, syncing everything. After a crash, the stop counts as clean
// only if the process had finished its recovery.
func (n *simNode) stop() {
	clean := n.clean || n.gate
	n.disk.sync()
	n.crash(0, false)
	n.clean = clean
}

// learn applies the controller's next decision.
func (n *simNode) learn() {
	entry := n.s.log[n.applied]
	n.applied++
	command, err := meta.Decode(entry)
	if err != nil {
		panic(err)
	}
	result, _ := n.state.Apply(command)
	if r, ok := command.(meta.RegisterNode); ok && r.ID == n.name && r.Process == n.process && !n.gate {
		self, _ := n.state.View().Node(n.name)
		n.number = self.Number
		n.open()
		return
	}
	if !n.gate {
		return
	}
	if r, ok := command.(meta.RegisterNode); ok && r.ID == n.name {
		defer func() { n.leased = n.lease }() // it has now caught up on what happened while it was fenced
	}
	if f, ok := command.(meta.FenceNode); ok && f.ID == n.name && n.refused {
		n.hear(n.lease)
	}
	for _, p := range result.Placed {
		if now, ok := n.state.View().Placement(p.Queue); ok && now.Version == p.Version {
			n.placed(p)
		}
	}
}

// hear connects this node to the controller or disconnects it. A fenced process registers again.
func (n *simNode) hear(heard bool) {
	if n.refused { // the lease has expired, or the node has learned of the fence
		n.refused, n.leased = false, false
	}
	n.lease = heard
	at, ok := n.s.state.View().Node(n.name)
	switch {
	case ok && heard && !at.Alive && at.Process == n.process:
		n.s.propose(meta.RegisterNode{ID: n.name, Name: n.name, Process: n.process})
	case ok && (!heard || at.Alive && n.applied == len(n.s.log)):
		n.leased = heard
	}
}

// reportTerms tells each leader of a queue about the ended terms of the other nodes.
func (s *sim) reportTerms(id uint64) {
	for _, n := range s.nodes {
		for _, other := range s.nodes {
			if r, before := n.queues[id], other.queues[id]; r != nil && r.leader != nil && before != nil && before.term != nil {
				r.leader.Inherit(*before.term)
			}
		}
	}
}

// placed makes a queue lead or follow according to p.
func (n *simNode) placed(p *meta.Placement) {
	defer n.s.reportTerms(p.Queue)
	r := n.queues[p.Queue]
	if r == nil {
		c := n.recover(p.Queue)
		mine := (p.InSync | p.Target).Has(n.number)
		if c == nil && mine {
			number := n.in.Number()
			n.disk.WriteDefinitions([]store.Change{NumberOf(p.Queue, number)})
			c = &Copy{Queue: p.Queue, Number: number, Core: n.in.New(p.Queue, number)}
		}
		if c == nil || !mine && c.Core.Since(0) == 0 {
			return
		}
		r = &replica{n: n, id: p.Queue, copy: c}
		n.queues[p.Queue] = r
	}
	var fx Effects
	switch {
	case p.Leader == n.number && r.leader != nil:
		r.leader.Placed(n.s.now, p, &fx)
	case p.Leader == n.number:
		r.copy.Lead(&n.in)
		r.core, r.number = r.copy.Core, r.copy.Number
		r.leader = Lead(r.core, n.number, p, r.copy.Horizon)
		r.leader.SetSpeeds(n.speeds)
		r.leader.SetReceipts(cmp.Or(r.copy.Receipts, new(Receipts)))
		r.copy = nil
		if r.takingOver = n.s.claims != nil; r.takingOver {
			r.core.Suspend()
		}
		r.core.Configure(n.s.now, n.s.settings(p.Queue), &r.fx)
	case !toldToDrop && r.copy != nil && !(p.InSync | p.Target).Has(n.number):
		r.copy.Delete(&n.in)
		delete(n.queues, p.Queue)
		return
	default:
		if r.leader != nil {
			n.s.lostLeader(r)
			horizon, term := r.leader.Horizon(), r.leader.Term()
			r.term = &term
			r.core.Follow(&r.fx)
			r.copy = &Copy{Queue: r.id, Number: r.number, Core: r.core, Horizon: horizon, Receipts: r.leader.receipts}
			r.fx.Reset()
			r.leader, r.core, r.consumer = nil, nil, nil
			r.out, r.letters = nil, nil
		}
		if c := n.s.connTo(p.Leader, n); c != nil && r.copy.epoch != p.Epoch {
			n.want(c, r, p)
		}
		return
	}
	r.react(&fx)
	for node, w := range n.waiting[p.Queue] {
		delete(n.waiting[p.Queue], node)
		n.wanted(w.c, w.w)
	}
}

// want starts following the leader at the other end of c.
func (n *simNode) want(c *simConn, r *replica, p *meta.Placement) {
	c.toLeader = append(c.toLeader, r.copy.Follow(p, &n.in).Append(nil))
}

// wanted handles a Want, or defers it until this node knows its epoch.
func (n *simNode) wanted(c *simConn, w *Want) {
	r := n.queues[w.Queue]
	var fx Effects
	if r != nil && r.leader != nil && r.leader.Join(n.s.now, c.mirror.number, c.process, w, &fx) {
		r.react(&fx)
		return
	}
	if p, ok := n.state.View().Placement(w.Queue); !ok || p.Version < w.Version {
		if n.waiting[w.Queue] == nil {
			n.waiting[w.Queue] = map[uint8]*simWant{}
		}
		n.waiting[w.Queue][c.mirror.number] = &simWant{c, w}
	}
}

// react performs the state machines' effects until there are none left.
func (r *replica) react(fx *Effects) {
	if r.leader.stalled {
		r.n.s.seen["loose"]++
	}
	if slices.ContainsFunc(r.leader.probes, func(p probe) bool { return p.slow }) {
		r.n.s.seen["slow"]++
	}
	for {
		r.leader.Apply(r.n.s.now, &r.fx)
		r.performLeader(fx)
		if r.fx.Empty() {
			return
		}
		r.perform(fx)
	}
}

func (r *replica) performLeader(fx *Effects) {
	if len(fx.Done) > 0 {
		at := &r.leader.placement
		r.n.s.check(at.InSync.Len() >= int(at.Min), "%s confirms for queue %d with too few in-sync replicas", r.n, r.id)
	}
	for _, w := range fx.Done {
		w.(*ticket).copied = true
		r.n.s.answer(r, w.(*ticket))
	}
	if fx.Horizon != 0 {
		r.n.disk.Delivered(r.number, fx.Horizon)
	}
	if len(fx.InSync) > 0 {
		r.n.s.proposeLate(meta.SetInSync{Changes: slices.Clone(fx.InSync)})
	}
	if len(fx.Moves) > 0 {
		r.n.s.seen["moves"]++
		r.n.s.proposeLate(meta.MoveLead{Moves: slices.Clone(fx.Moves)})
	}
	fx.Reset()
}

// perform performs the queue's effects.
func (r *replica) perform(told *Effects) {
	fx, disk := &r.fx, r.n.disk
	for _, d := range fx.Deliver {
		if d.Stays { // the message was written to the consumer
			r.core.Remove([]store.Range{{From: d.Seq, To: d.Seq}}, fx)
		}
	}
	if r.n.s.likeBroker {
		r.endStep()
	}
	if len(fx.Persist) > 0 {
		disk.Enqueue(r.number, fx.Persist)
	}
	if len(fx.Settled) > 0 {
		disk.Settle(r.number, fx.Settled)
	}
	if fx.Delivered > 0 {
		disk.Delivered(r.number, fx.Delivered)
	}
	for _, d := range fx.Deliver {
		r.n.s.delivered(r, d)
		if !d.Consumer.NoAck {
			r.n.s.verifyDelivery(r, d)
			r.out = append(r.out, d)
		}
	}
	for _, d := range fx.DeadLetter {
		r.n.s.verifyDeadLetter(r, d)
		r.letters = append(r.letters, store.Range{From: d.Seq, To: d.Seq})
	}
	disk.ReleaseAll(fx.Release)
	r.leader.Performed(r.n.s.now, fx, told)
	fx.Reset()
}

// send builds the next batch for a mirror.
func (n *simNode) send(c *simConn) {
	b := &Batch{N: c.flight.Next()}
	for _, id := range n.s.ids {
		r := n.queues[id]
		if r == nil || r.leader == nil {
			continue
		}
		p := &Part{}
		at, some := r.leader.Part(nil, c.mirror.number, 1+n.s.rnd.IntN(5), n.s.rnd.IntN(30), p) // 0 bytes: a large message is next
		if f := r.leader.follower(c.mirror.number); f != nil && r.leader.gapped(f) {
			n.s.seen["gaps"]++
		}
		if !some {
			continue
		}
		p.Entries = slices.DeleteFunc(p.Entries, func(e Entry) bool {
			unreadable := !n.s.calm && !e.Note() && (n.s.rnd.IntN(200) == 0 || p.Anew && n.s.rnd.IntN(10) == 0)
			if unreadable {
				at = Place{}
				r.leader.Unsent(n.s.now, c.mirror.number, p, e.Seq)
				n.s.seen["unreadable"]++
			}
			return unreadable
		})
		for i := range p.Entries {
			if e := &p.Entries[i]; !e.Note() {
				e.Body = len(b.Bodies)
				b.Bodies = append(b.Bodies, n.disk.body(e.Pos))
			}
		}
		c.flight.Note(p, at)
		b.Parts = append(b.Parts, *p)
	}
	if len(b.Parts) > 0 {
		c.toMirror = append(c.toMirror, b.Append(nil))
	}
}

// receive applies a batch.
func (n *simNode) receive(c *simConn, b *Batch) {
	bodies := make([]store.Pos, len(b.Bodies))
	for i, body := range b.Bodies {
		bodies[i] = n.disk.PutDurable(nil, body, nil)
	}
	var refused []Refusal
	for i := range b.Parts {
		p := &b.Parts[i]
		r, taken := n.queues[p.Queue], false
		if r != nil && r.copy != nil {
			if p.Delete && r.copy.Holds(p) {
				r.copy.Delete(&n.in)
				delete(n.queues, p.Queue)
				taken = true
				if p, ok := n.state.View().Placement(p.Queue); ok {
					n.placed(p)
				}
			} else if !p.Delete {
				var err error
				if taken, err = r.copy.Take(p, bodies, &n.in); err != nil {
					panic(fmt.Sprintf("%s: %v", n, err))
				}
			}
		}
		if taken && p.Anew {
			n.s.seen["anew"]++
		}
		n.s.tell("%s takes from %s: batch %d, %s, %t", n, c.leader, b.N, p, taken)
		if !taken {
			refused = append(refused, Refusal{p.Queue, p.Join})
		}
	}
	n.disk.ReleaseAll(bodies)
	c.intake.Note(b.N, n.disk.End(), refused)
	n.answer(c)
}

// answer acknowledges the durable batches to the leader's node.
func (n *simNode) answer(c *simConn) {
	if s, some := c.intake.Synced(n.disk.synced); some {
		c.toLeader = append(c.toLeader, s.Append(nil))
	}
}

func (p *Part) String() string {
	text := fmt.Sprintf("queue %d epoch %d want %d horizon %x:", p.Queue, p.Epoch, p.Join, p.Horizon)
	for i := range p.Entries {
		text += fmt.Sprintf(" %x", p.Entries[i].Seq)
	}
	if p.Anew {
		text += fmt.Sprintf(", anew, keep %x", slices.Collect(p.Keep.Ranges()))
	}
	if p.Level {
		text += fmt.Sprintf(", level, gone %x", slices.Collect(p.Gone.Ranges()))
	}
	if len(p.Receipts) > 0 {
		text += fmt.Sprintf(", receipts %d", p.Receipts)
	}
	if p.Delete {
		text += ", delete"
	}
	return text
}

// synced runs after a sync. It sends acknowledgements and completes the tickets that were waiting for
// the disk.
func (n *simNode) synced() {
	n.disk.sync()
	n.speeds.Disk(n.s.now, n.disk)
	for _, c := range n.s.conns {
		if c.mirror == n && !c.cut {
			n.answer(c)
		}
	}
	n.s.settleTickets(n)
	n.setDurable()
}

// heard handles a message from a mirror's node.
func (n *simNode) heard(c *simConn, bytes []byte) {
	if !c.met { // a new connection ends the older one
		c.met = true
		for _, old := range n.s.conns {
			if old != c && old.leader == n && old.mirror == c.mirror && old.met {
				n.ended(old)
			}
		}
	}
	m, _, err := Parse(bytes)
	if err != nil {
		panic(err)
	}
	n.s.tell("%s hears of %s: %+v", n, c.mirror, m)
	switch m := m.(type) {
	case *Want:
		n.wanted(c, m)
	case *Synced:
		for _, r := range m.Refused {
			n.each(r.Queue, func(l *Leader, fx *Effects) { l.Refused(n.s.now, c.mirror.number, r.Join, fx) })
		}
		c.flight.Synced(m, func(id uint64, join uint32, at Place) {
			n.each(id, func(l *Leader, fx *Effects) { l.Synced(n.s.now, c.mirror.number, join, at, fx) })
		})
	}
}

// ended discards the acknowledgements from a closed connection.
func (n *simNode) ended(c *simConn) {
	c.met, c.cut = false, true
	for _, id := range n.s.ids {
		n.each(id, func(l *Leader, fx *Effects) { l.Leave(n.s.now, c.mirror.number, fx) })
		delete(n.waiting[id], c.mirror.number)
	}
}

// each calls f for queue id if this node leads it.
func (n *simNode) each(id uint64, f func(*Leader, *Effects)) {
	if r := n.queues[id]; r != nil && r.leader != nil {
		var fx Effects
		n.speeds.Disk(n.s.now, n.disk)
		f(r.leader, &fx)
		r.react(&fx)
	}
}
