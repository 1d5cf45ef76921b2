package mirror

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/queue"
	"amqpd/store"
)

var (
	simSeed  = flag.Uint64("sim.seed", 0, "play this seed again, and tell what happens")
	simSeeds = flag.Uint64("sim.seeds", 500, "how many seeds the simulator plays")
	simFrom  = flag.Uint64("sim.from", 1, "the first one")
	simSteps = flag.Int("sim.steps", 1000, "how many steps each takes")
)

// sim is a deterministic cluster simulation that performs one random step at a time. The state
// machines are the broker's real ones; disks, connections, the controller's log and clients are
// simulated. The same seed reproduces the same run.
type sim struct {
	rnd   *rand.Rand
	now   int64
	tell  func(format string, args ...any)
	state *meta.State // the controller's state
	log   [][]byte    // the controller's log, which nodes apply entry by entry
	late  [][]byte    // proposals in transit
	nodes []*simNode
	conns []*simConn
	apart map[[2]int]bool // pairs of nodes that cannot reach each other
	calm  bool            // no more faults are injected
	harms int             // faults per thousand steps
	kinds uint64          // enabled fault kinds; a run with few kinds exposes bugs that many would mask
	slow  int             // how slowly the controller decides
	quiet bool            // a temporary period without faults and with fewer publishes
	moved bool            // state that verify checks has changed

	detailed   bool // see sim_keys_test.go
	likeBroker bool // see sim_letters_test.go

	ids      []uint64 // queue IDs
	messages []*simMessage
	senders  []*sender
	tickets  []*openTicket
	named    map[[2]uint64]int    // maps (queue, sequence number) to the message value
	ended    map[[2]uint64]bool   // entries whose settlement was acknowledged to a client
	claims   map[uint64]*simClaim // by queue; nil in runs in which consumers do not reattach
	seen     map[string]int       // event counts, to prove that the run exercised something
}

// simMessage is the clients' view of a message. Its value is its index in sim.messages.
type simMessage struct {
	simKeyed
	queue     uint64
	stamp     uint64 // 0 if the sender's release has none
	confirmed bool
	settled   bool    // a consumer has acknowledged the message
	rejecter  *Leader // the last leader at which a consumer has rejected the message, or nil
	delivered int
	loose     bool   // delivered without a lease, after a false refusal, or after the horizon timed out
	fresh     int    // deliveries without the redelivered flag
	freshAs   uint64 // the sequence number of that delivery, if the message was an entry
}

// sender publishes to one queue through its current leader. After a leader change it resends the
// unconfirmed messages in order.
type sender struct {
	queue uint64
	to    *Leader
	open  []int
	stamp uint64 // the last one
}

// openTicket is a ticket that is still waiting for the leader's disk.
type openTicket struct {
	*ticket
	r *replica
	l *Leader
}

func newSim(seed uint64, likeBroker bool, tell func(string, ...any)) *sim {
	s := &sim{
		rnd: rand.New(rand.NewPCG(seed, 1)), harms: 4 << (seed % 5), now: 1_000_000, tell: tell, state: meta.New(), apart: map[[2]int]bool{},
		named: map[[2]uint64]int{}, ended: map[[2]uint64]bool{}, seen: map[string]int{}, likeBroker: likeBroker,
	}
	if s.kinds = s.rnd.Uint64() | 7<<3; seed%3 == 0 { // crashed nodes always restart
		s.kinds = ^uint64(0)
	}
	if seed%2 == 1 {
		s.claims = map[uint64]*simClaim{}
	}
	s.detailed = seed%7 < 3
	s.slow = 1 << s.rnd.IntN(6)
	maxLag = 1 << (seed % 4)
	s.propose(meta.PutVhost{Vhost: meta.Vhost{Name: "/"}})
	s.propose(s.policy())
	for i := range 3 + s.rnd.IntN(3) {
		n := &simNode{s: s, name: string(rune('a' + i)), disk: newSimDisk(), state: meta.New(), clean: true}
		s.nodes = append(s.nodes, n)
		n.boot()
	}
	for i, kind := range []string{"classic", "quorum"} {
		home := s.nodes[s.rnd.IntN(len(s.nodes))].name
		r := s.propose(meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: "m" + kind, Durable: true, Kind: kind, Home: home}})
		s.ids = append(s.ids, r.QueueID)
		s.senders = append(s.senders, &sender{queue: s.ids[i]})
	}
	return s
}

func (s *sim) settings(id uint64) policy.Settings {
	kind := policy.Classic
	if q, ok := s.state.View().QueueByID(id); ok && q.Kind == "quorum" {
		kind = policy.Quorum
	}
	settings := policy.NewSettings(kind)
	if settings.DeadLetter = true; s.detailed {
		withDetails(&settings)
	}
	return settings
}

// policy returns a random policy for the classic queue.
func (s *sim) policy() meta.Command {
	d := policy.Definition{"ha-mode": "all"}
	if n := s.rnd.IntN(5); n > 1 {
		d = policy.Definition{"ha-mode": "exactly", "ha-params": int64(n)}
	}
	if n := s.rnd.IntN(4); n > 0 {
		d["ha-min-in-sync"] = int64(n)
	}
	return meta.PutPolicy{Policy: meta.Policy{Vhost: "/", Name: "p", Pattern: "^m", ApplyTo: "all", Definition: d}}
}

// find returns the policies of a queue.
func (s *sim) find(q *meta.Queue) (ordinary, operator *meta.Policy) {
	kind, _ := policy.ParseKind(q.Kind)
	return policy.NewMatcher(s.state.View().Policies("/")).Match(q.Name, kind.Target()), nil
}

// propose applies a command on the controller immediately.
func (s *sim) propose(c meta.Command) meta.Result {
	bytes := meta.Encode(c)
	decoded, _ := meta.Decode(bytes)
	before := map[uint64]int{}
	for _, id := range s.ids {
		p, _ := s.state.View().Placement(id)
		before[id] = p.InSync.Len()
	}
	register, _ := c.(meta.RegisterNode)
	r, err := s.state.Apply(decoded)
	s.tell("controller: %+v: %v", c, err)
	s.moved = true
	s.log = append(s.log, bytes)
	for _, p := range r.Placed {
		s.tell("    queue %d: epoch %d version %d, %d leads, in sync %b of %b, min %d", p.Queue, p.Epoch, p.Version, p.Leader, p.InSync, p.Target, p.Min)
		s.check(register.Lost || p.InSync.Len() >= min(before[p.Queue], int(p.Min)), "%d nodes are in sync with queue %d, and %d are wanted", p.InSync.Len(), p.Queue, p.Min)
	}
	if _, ok := c.(meta.PutPolicy); ok {
		for _, c := range s.state.View().Aims("/", 10, s.find) {
			s.propose(c)
		}
	}
	return r
}

// proposeLate sends a proposal that may arrive late, more than once or never.
func (s *sim) proposeLate(c meta.Command) {
	s.late = append(s.late, meta.Encode(c))
	if s.rnd.IntN(8) == 0 && !s.calm {
		s.late = append(s.late, meta.Encode(c))
	}
}

// connTo returns the newest connection from mirror to the given leader, or nil.
func (s *sim) connTo(leader uint8, mirror *simNode) *simConn {
	for _, c := range slices.Backward(s.conns) {
		if c.mirror == mirror && c.leader.number == leader && !c.cut {
			return c
		}
	}
	return nil
}

// fail is the panic value that ends a run with a violation.
type fail string

func (s *sim) check(ok bool, format string, args ...any) {
	if !ok {
		panic(fail(fmt.Sprintf(format, args...)))
	}
}

// logged records which message each sequence number stands for.
func (n *simNode) logged(number uint64, entries []store.Entry) {
	id := number
	for queue, r := range n.queues {
		if r.copy != nil && (r.copy.Number == number || r.copy.rebuild != nil && r.copy.rebuild.number == number) || r.leader != nil && r.number == number {
			id = queue
		}
	}
	for _, e := range entries {
		if e.Note() {
			n.s.noteLogged(&e)
			continue
		}
		at, value := [2]uint64{id, e.Seq}, n.disk.live.bodies[e.Pos]
		was, ok := n.s.named[at]
		n.s.check(!ok || was == value, "number %x of queue %d names messages %d and %d", e.Seq, id, was, value)
		n.s.named[at] = value
	}
}

// delivered records a delivery to a consumer.
func (s *sim) delivered(r *replica, d queue.Delivery) {
	value := r.n.disk.live.bodies[d.Pos]
	m := s.messages[value]
	d.Redelivered = d.Redelivered || !r.n.leased
	s.tell("%s delivers %d of queue %d, redelivered=%t", r.n, value, r.id, d.Redelivered)
	if s.verifyKeyedDelivery(r, m, d); !d.Redelivered {
		m.fresh, m.freshAs = m.fresh+1, d.Seq
		s.check(m.fresh == 1, "message %d was delivered twice without the redelivered flag", value)
		s.check(m.delivered == 0 || m.loose || r.n.refused, "message %d was delivered without the redelivered flag, and not for the first time", value)
	}
	m.loose = m.loose || r.leader.stalled || !r.n.leased || r.n.refused
	m.delivered++
	m.settled = m.settled || d.Consumer != nil && d.Consumer.NoAck
	s.seen["delivered"]++
}

// answer completes a ticket once the leader's own disk also has the data.
func (s *sim) answer(r *replica, t *ticket) {
	s.tickets = append(s.tickets, &openTicket{t, r, r.leader})
	s.settleTickets(r.n)
}

// settleTickets completes the tickets that were waiting only for n's disk.
func (s *sim) settleTickets(n *simNode) {
	all := s.tickets
	s.tickets = nil
	for _, t := range all {
		if t.r.n == n && t.r.leader == t.l && t.copied && t.lsn <= n.disk.synced {
			t.done()
		} else if t.r.leader == t.l {
			s.tickets = append(s.tickets, t)
		}
	}
}

// lostLeader is called when a node loses leadership or stops. Its waiters get no answer.
func (s *sim) lostLeader(r *replica) {
	if r.leader != nil {
		r.leader.Abandon()
		s.strand(r)
	}
}

// publish resends a sender's unconfirmed messages if necessary, and then publishes a new one.
func (s *sim) publish(p *sender) {
	view := s.nodes[s.rnd.IntN(len(s.nodes))]
	at, ok := view.state.View().Placement(p.queue)
	if !ok || !view.up {
		return
	}
	r := s.leading(at.Leader, p.queue)
	if r == nil || r.leader.Closed() {
		return
	}
	if p.to != r.leader {
		if len(p.open) > 0 && !r.n.leased { // the node must first learn of any leader in between
			return
		}
		p.to = r.leader
		for _, value := range slices.Clone(p.open) { // a recognised message may be confirmed at once
			s.tell("message %d is said again to %s", value, r.n)
			s.enqueue(r, p, value, true)
		}
	}
	if !s.calm && len(s.messages) < 1<<15 {
		value := len(s.messages)
		s.messages = append(s.messages, &simMessage{queue: p.queue, simKeyed: s.newKeyed(p.queue, value)})
		if s.rnd.IntN(4) > 0 {
			p.stamp++
			s.messages[value].stamp = p.stamp
		}
		p.open = append(p.open, value)
		s.tell("message %d goes to %s for queue %d", value, r.n, p.queue)
		s.enqueue(r, p, value, false)
	}
}

// leading returns queue id on the given node, if that node believes it is the leader.
func (s *sim) leading(number uint8, id uint64) *replica {
	for _, n := range s.nodes {
		if n.number == number && n.gate {
			if r := n.queues[id]; r != nil && r.leader != nil {
				return r
			}
		}
	}
	return nil
}

func (s *sim) enqueue(r *replica, p *sender, value int, again bool) {
	if !s.accept(r, value, again) {
		p.open = slices.DeleteFunc(p.open, func(v int) bool { return v == value })
		s.each(r)
		return
	}
	to := r.leader
	s.wait(r, r.leader.AwaitPublished, func() {
		i := slices.Index(p.open, value)
		if p.to != to || i < 0 || !s.calm && s.rnd.IntN(20) == 0 { // the confirm is lost
			p.to = nil
			return
		}
		p.open = slices.Delete(p.open, i, i+1)
		s.confirm(&s.messages[value].simKeyed)
		s.moved = true
		s.seen["confirmed"]++
		s.tell("message %d is confirmed by %s", value, r.n)
	})
}

// wait performs an operation and calls done when the leader and its replicas have the result.
func (s *sim) wait(r *replica, await func(int64, Waiter) bool, done func()) {
	var fx Effects
	r.perform(&fx)
	t := &ticket{lsn: r.n.disk.End(), done: done}
	if !await(s.now, t) {
		t.copied = true
		s.answer(r, t)
	}
	r.react(&fx)
}

// consume performs a random consumer action.
func (s *sim) consume() {
	id := s.ids[s.rnd.IntN(len(s.ids))]
	r := s.leading(uint8(1+s.rnd.IntN(len(s.nodes))), id)
	if r == nil || r.leader.Closed() {
		return
	}
	if r.takingOver {
		s.reattach(r)
		return
	}
	if r.core.MaySendOwed() && s.rnd.IntN(4) == 0 { // only in the broker's mode
		r.core.SendOwed(nil, &r.fx)
		s.each(r)
		return
	}
	if r.consumer == nil && s.rnd.IntN(3) > 0 {
		s.get(r)
		return
	}
	if r.consumer == nil {
		r.consumer = &queue.Consumer{Prefetch: 1 + s.rnd.IntN(5), NoAck: s.rnd.IntN(6) == 0}
		r.core.Subscribe(s.now, r.consumer, &r.fx)
		s.each(r)
		return
	}
	switch action := s.rnd.IntN(12); {
	case action == 0: // the consumer leaves
		r.core.Leave(s.now, queue.Leaving{Consumers: []*queue.Consumer{r.consumer}, Held: ranges(r.out)}, &r.fx)
		r.consumer, r.out = nil, nil
	case action == 1:
		s.purge(r)
		return
	case action == 2 && len(r.letters) > 0:
		s.settled(r, r.letters)
		r.core.EndLetters(r.letters, &r.fx)
		r.letters = nil
	case len(r.out) == 0:
		return
	case action < 5:
		some, how := s.some(r), []queue.Settlement{queue.Requeue, queue.Discard}[action%2]
		if how == queue.Discard {
			s.rejected(r, some)
		}
		r.core.Settle(s.now, r.consumer, ranges(some), how, &r.fx)
	case action < 7: // in a transaction
		some := ranges(s.some(r))
		s.settled(r, some)
		r.acked = append(r.acked, some...)
		r.core.Settle(s.now, r.consumer, some, queue.Ack, &r.fx)
		s.wait(r, r.leader.AwaitChanges, func() { s.commit(r.id, some) })
		return
	default:
		some := ranges(s.some(r))
		s.settled(r, some)
		r.acked = append(r.acked, some...)
		r.core.Settle(s.now, r.consumer, some, queue.Ack, &r.fx)
	}
	s.each(r)
}

// get fetches one message with basic.get and acknowledges it.
func (s *sim) get(r *replica) {
	d, ok := r.core.Get(s.now, false, &r.fx)
	if ok {
		s.delivered(r, d)
		s.seen["got"]++
		rs := []store.Range{{From: d.Seq, To: d.Seq}}
		s.settled(r, rs)
		r.core.Settle(s.now, nil, rs, queue.Ack, &r.fx)
	}
	var fx Effects
	r.perform(&fx)
	if !ok && r.core.Held() {
		r.leader.Get(s.now, &fx)
	}
	r.react(&fx)
}

// each performs the effects of an operation on a queue.
func (s *sim) each(r *replica) {
	var fx Effects
	r.perform(&fx)
	r.react(&fx)
}

// some takes a random subset of the consumer's unacknowledged deliveries.
func (s *sim) some(r *replica) []queue.Delivery {
	n := 1 + s.rnd.IntN(len(r.out))
	some := slices.Clone(r.out[:n])
	r.out = slices.Delete(r.out, 0, n)
	return some
}

func ranges(out []queue.Delivery) (rs []store.Range) {
	slices.SortFunc(out, func(a, b queue.Delivery) int { return int(int64(a.Seq - b.Seq)) })
	for _, d := range out {
		rs = append(rs, store.Range{From: d.Seq, To: d.Seq})
	}
	return rs
}

// settled records the messages that clients have settled or that have moved elsewhere.
func (s *sim) settled(r *replica, rs []store.Range) {
	for _, x := range rs {
		value := s.named[[2]uint64{r.id, x.From}]
		s.messages[value].settled = true
		s.tell("message %d is settled at %s", value, r.n)
	}
}

func (s *sim) commit(id uint64, rs []store.Range) {
	for _, x := range rs {
		s.ended[[2]uint64{id, x.From}], s.moved = true, true
		s.seen["committed"]++
		s.tell("number %x of queue %d is settled for good", x.From, id)
	}
}

func (s *sim) purge(r *replica) {
	if s.rnd.IntN(4) > 0 || s.detailed { // a purge forgets keys
		return
	}
	var rs []store.Range
	for e := range r.core.Peek() {
		rs = append(rs, store.Range{From: e.Seq, To: e.Seq})
	}
	s.settled(r, rs)
	r.core.Purge(s.now, &r.fx)
	s.wait(r, r.leader.AwaitChanges, func() { s.commit(r.id, rs) })
}

// run performs random steps, then heals the cluster and checks the final state. It includes quiet
// periods, because mirrors join the in-sync set only then, and that process must be disrupted too.
func (s *sim) run(steps int) {
	harms := s.harms
	for left := steps/4 + s.rnd.IntN(steps); left > 0; {
		s.quiet = !s.quiet && s.rnd.IntN(3) > 0
		if s.harms = harms; s.quiet {
			s.harms = 0
			s.restore()
		}
		for range min(left, 50+s.rnd.IntN(250)) {
			left--
			s.step()
			s.verify()
		}
	}
	s.heal()
}

// restore starts all nodes and reconnects them.
func (s *sim) restore() {
	clear(s.apart)
	for _, n := range s.nodes {
		if !n.up {
			n.boot()
		}
		n.hear(true)
	}
}

func (s *sim) step() {
	s.now += s.rnd.Int64N(5)
	n := s.nodes[s.rnd.IntN(len(s.nodes))]
	if !s.calm && s.rnd.IntN(1000) < s.harms {
		if what := s.rnd.IntN(16); s.kinds>>what&1 != 0 {
			s.harm(n, what)
		}
		return
	}
	switch action := s.rnd.IntN(94); {
	case action < 20 && s.quiet && !s.calm && s.rnd.IntN(8) > 0:
	case action < 20:
		s.publish(s.senders[s.rnd.IntN(len(s.senders))])
	case action < 32:
		s.consume()
	case action < 45:
		if n.up && n.applied < len(s.log) && (n.lease || !n.gate) { // without a lease the node receives no decisions
			n.learn()
		}
	case action < 55:
		if n.up {
			n.synced()
		}
	case action < 80:
		s.transfer(n)
	case action < 84:
		s.tick(n)
	case action < 88:
		s.decide()
	case action < 91:
		s.connect(n)
	case action < 93:
		if id := s.ids[s.rnd.IntN(len(s.ids))]; !s.calm && n.gate {
			s.steer(n, id, s.rnd.IntN(4))
		}
	default:
		if s.rnd.IntN(4) == 0 {
			s.now += s.rnd.Int64N(3000)
		}
	}
}

// transfer moves some data over a node's connections.
func (s *sim) transfer(n *simNode) {
	if len(s.conns) == 0 {
		return
	}
	c := s.conns[s.rnd.IntN(len(s.conns))]
	if !c.leader.up || !c.mirror.up {
		return
	}
	switch {
	case len(c.toLeader) > 0 && c.leader.gate && s.rnd.IntN(2) == 0:
		bytes := c.toLeader[0]
		c.toLeader = c.toLeader[1:]
		if !c.cut || c.met {
			c.leader.heard(c, bytes)
		}
	case len(c.toMirror) > 0 && !c.cut:
		bytes := c.toMirror[0]
		c.toMirror = c.toMirror[1:]
		m, _, err := Parse(bytes)
		if err != nil {
			panic(err)
		}
		c.mirror.receive(c, m.(*Batch))
	case c.met && c.cut: // the leader's node notices the broken connection
		c.leader.ended(c)
	case c.met && len(c.toMirror) < 3:
		c.leader.send(c)
	}
}

func (s *sim) tick(n *simNode) {
	for _, id := range s.ids {
		if r := n.queues[id]; n.gate && r != nil && r.leader != nil {
			if due := r.leader.Deadline(); due != 0 && due <= s.now {
				n.each(id, func(l *Leader, fx *Effects) { l.Tick(s.now, fx) })
			}
			s.tickQueue(r)
			if p, ok := n.state.View().Placement(id); ok && s.rnd.IntN(4) == 0 {
				n.placed(p) // apply again: the placement may have changed twice in one step
			}
		}
	}
}

// decide delivers a proposal to the controller.
func (s *sim) decide() {
	if len(s.late) == 0 || !s.calm && s.rnd.IntN(s.slow) > 0 {
		return
	}
	i := s.rnd.IntN(len(s.late))
	c, err := meta.Decode(s.late[i])
	if err != nil {
		panic(err)
	}
	s.late = slices.Delete(s.late, i, i+1)
	if set, ok := c.(meta.SetInSync); ok && !s.calm && s.rnd.IntN(30) == 0 {
		s.wipeJoining(set.Changes[0])
	}
	s.propose(c)
	s.seen["proposals"]++
}

// wipeJoining restarts the node that a proposal adds with an empty disk, just before the decision.
func (s *sim) wipeJoining(c meta.InSyncChange) {
	p, _ := s.state.View().Placement(c.Queue)
	for _, n := range s.nodes {
		if (c.InSync &^ p.InSync).Has(n.number) && n.up && s.canLoseDisk(n) {
			s.tell("%s loses its disk and starts again", n)
			n.crash(0, true)
			n.boot()
		}
	}
}

// connect makes a node follow the leaders of its queues.
func (s *sim) connect(n *simNode) {
	if !n.gate {
		return
	}
	for i, leader := range s.nodes {
		j := slices.Index(s.nodes, n)
		if leader == n || !leader.up || s.apart[[2]int{min(i, j), max(i, j)}] || leader.number == 0 || s.connTo(leader.number, n) != nil {
			continue
		}
		c := &simConn{leader: leader, mirror: n, process: n.process}
		s.conns = append(s.conns, c)
		s.tell("%s connects to %s", n, leader)
		for _, id := range s.ids {
			p, ok := n.state.View().Placement(id)
			if r := n.queues[id]; ok && r != nil && r.copy != nil && p.Leader == leader.number {
				n.want(c, r, p)
			}
		}
	}
	s.conns = slices.DeleteFunc(s.conns, func(c *simConn) bool { return c.cut && !c.met && len(c.toMirror)+len(c.toLeader) == 0 })
}

// harm injects a fault or performs an operator action.
func (s *sim) harm(n *simNode, what int) {
	other := s.nodes[s.rnd.IntN(len(s.nodes))]
	i, j := slices.Index(s.nodes, n), slices.Index(s.nodes, other)
	pair := [2]int{min(i, j), max(i, j)}
	switch {
	case what < 3 && n.up && s.rnd.IntN(3) == 0:
		s.tell("%s stops", n)
		n.stop()
		s.seen["stops"]++
	case what < 3 && n.up:
		wipe := s.rnd.IntN(6) == 0 && s.canLoseDisk(n)
		s.tell("%s crashes, disk lost: %t", n, wipe)
		n.crash(s.rnd.IntN(len(n.disk.records)+1), wipe)
		s.seen["crashes"]++
		if s.rnd.IntN(2) == 0 { // a supervisor restarts it immediately
			s.tell("%s starts", n)
			n.boot()
		}
	case what < 6 && !n.up:
		s.tell("%s starts", n)
		n.boot()
	case what < 9 && n.up && n.leased && s.rnd.IntN(3) == 0: // a firewall refuses: the node is fenced during its lease
		if at, ok := s.state.View().Node(n.name); ok && at.Alive {
			n.refused = true
			s.propose(meta.FenceNode{ID: n.name, Process: at.Process})
			s.seen["refusals"]++
		}
	case what < 9: // fence the node, rightly or not; its lease has already expired
		if at, ok := s.state.View().Node(n.name); ok && at.Alive {
			if n.up {
				n.hear(false)
			}
			s.propose(meta.FenceNode{ID: n.name, Process: at.Process})
			s.seen["fences"]++
		}
	case what < 11 && n.up:
		n.hear(!n.lease)
	case what < 12 && i != j:
		s.apart[pair] = !s.apart[pair]
		for _, c := range s.conns {
			if s.apart[pair] && (c.leader == n && c.mirror == other || c.leader == other && c.mirror == n) {
				c.cut = true
			}
		}
	case what < 13 && len(s.conns) > 0:
		s.conns[s.rnd.IntN(len(s.conns))].cut = true
	case what < 15 && s.lacking(): // a lower replica count could leave only the lost replicas
	case what < 14:
		s.propose(s.policy())
	case what < 15:
		s.propose(meta.PlaceQueue{Vhost: "/", Name: "mquorum", Target: []string{n.name, other.name}})
	default:
		for _, id := range s.ids {
			if p, ok := n.state.View().Placement(id); ok && n.gate && (p.InSync &^ meta.Nodes(n.number)).Has(other.number) {
				n.each(id, func(l *Leader, fx *Effects) { l.Move(s.now, other.number, fx) })
			}
		}
	}
}

// steer starts or stops catch-up, through an operator command or a policy.
func (s *sim) steer(n *simNode, id uint64, what int) {
	if q, _ := s.state.View().QueueByID(id); what < 2 {
		found := meta.Found{Policies: s.state.View().PoliciesSum("/")}
		if p, _ := s.find(q); p != nil {
			found.Ordinary = p.Name
		}
		s.propose(meta.SyncQueue{Vhost: "/", Name: q.Name, Cancel: what == 1, Found: found})
		return
	}
	s.tell("%s: policy %d for the mirrors of queue %d", n, what, id)
	n.each(id, func(l *Leader, fx *Effects) { l.SetSync(what == 2, 0, fx) })
}

// canLoseDisk reports whether a node's disk may be lost. Up to Min-1 of the in-sync disks may be.
func (s *sim) canLoseDisk(n *simNode) bool {
	for p := range s.state.View().Placements() {
		lost := 0
		for _, m := range s.nodes {
			if p.InSync.Has(m.number) && (m.wiped || m == n) {
				lost++
			}
		}
		if lost > 0 && lost >= min(int(p.Min), p.InSync.Len()) {
			return false
		}
	}
	return true
}

// lacking reports whether a disk was lost without the controller knowing.
func (s *sim) lacking() bool {
	return slices.ContainsFunc(s.nodes, func(n *simNode) bool { return n.wiped })
}

// verify checks the invariants that must hold at all times.
func (s *sim) verify() {
	if !s.moved {
		return
	}
	s.moved = false
	live, durable := make([]bool, len(s.messages)), make([]bool, len(s.messages))
	for _, id := range s.ids {
		p, _ := s.state.View().Placement(id)
		for _, n := range s.nodes {
			if !p.InSync.Has(n.number) || n.wiped || n.number == 0 {
				continue
			}
			n.disk.live.values(id, live)
			n.disk.durable.values(id, durable)
			for value, m := range s.messages {
				if m.queue == id && m.confirmed && !(live[value] && durable[value]) && !s.mayBeGone(m) {
					s.check(durable[value], "message %d was confirmed and is not on the disk of %s, which is in sync", value, n)
					s.check(live[value], "message %d was confirmed but dropped by %s, which is in sync", value, n)
				}
			}
			s.verifyReceipts(n, id, live)
			s.verifyHorizon(n, id)
			s.verifyKeys(n, id, &n.disk.live)
			s.verifyKeys(n, id, &n.disk.durable)
			for at := range s.ended {
				s.check(at[0] != id || !n.disk.live.has(at) && !n.disk.durable.has(at), "number %x is back at %s, and its settlement was answered", at[1], n)
			}
		}
	}
}

// verifyHorizon checks that an in-sync mirror would flag each of its entries that has been delivered
// without the flag. Waiting for the second delivery would take far more seeds.
func (s *sim) verifyHorizon(n *simNode, id uint64) {
	r := n.queues[id]
	if r == nil || r.copy == nil {
		return
	}
	for value, m := range s.messages {
		if m.queue != id || m.freshAs < r.copy.Horizon {
			continue
		}
		word := m.freshAs >> wordBits
		if set := r.copy.Core.LiveAt(word) & (1 << (m.freshAs & wordMask)); set != 0 {
			flagged := r.copy.Core.AppendEntries(nil, word, set)[0].Flags&store.FlagRedelivered != 0 // this node logged it as delivered
			s.check(flagged, "message %d was delivered, and is beyond the horizon of %s, which is in sync", value, n)
		}
	}
}

// heal stops all faults and lets the cluster settle. Every waiter must then be answered, and all
// replicas must be equal.
func (s *sim) heal() {
	s.calm = true
	s.tell("from now on all is well")
	done := false
	for round := 0; !done; round++ {
		if round == 400 {
			for _, id := range s.ids {
				p, _ := s.state.View().Placement(id)
				if r := s.leading(p.Leader, id); r != nil {
					s.tell("%s: %+v", r.n, *r.leader)
				}
			}
		}
		s.check(round < 400, "the cluster does not settle: %s", s.unsettled())
		s.restore()
		for _, id := range s.ids { // once per replica is enough, because the override persists
			if p, _ := s.state.View().Placement(id); p.CatchUp != p.Target&^p.InSync {
				s.steer(nil, id, 0)
			}
		}
		for range 100 {
			s.step()
			s.verify()
		}
		for _, p := range s.senders {
			s.publish(p)
		}
		done = s.unsettled() == ""
	}
	s.verify()
	for _, id := range s.ids {
		p, _ := s.state.View().Placement(id)
		r := s.leading(p.Leader, id)
		if s.likeBroker {
			s.drainLetters(r)
		}
		if s.detailed {
			s.drain(r)
		}
	}
}

// unsettled describes how the cluster differs from the expected final state, or returns "".
func (s *sim) unsettled() string {
	if len(s.late) > 0 {
		return "proposals are in transit"
	}
	for i, id := range s.ids {
		p, _ := s.state.View().Placement(id)
		if p.InSync != p.Target || !p.InSync.Has(p.Leader) {
			return fmt.Sprintf("queue %d: in sync are %b of %b", id, p.InSync, p.Target)
		}
		if open := s.senders[i].open; len(open) > 0 {
			return fmt.Sprintf("messages %d of queue %d are not answered", open, id)
		}
		r := s.leading(p.Leader, id)
		if r == nil {
			return "there is no leader"
		}
		if r.core.AwaitsReplicated() {
			return fmt.Sprintf("queue %d waits for its replicas", id)
		}
		want := numbersOf(r.core)
		for _, n := range s.nodes {
			q := n.queues[id]
			if n.applied < len(s.log) || p.Target.Has(n.number) != (q != nil) {
				return fmt.Sprintf("%s has not seen everything", n)
			}
			if q == nil || q == r {
				continue
			}
			if has := numbersOf(q.copy.Core); !slices.Equal(has, want) {
				return fmt.Sprintf("queue %d: %s has %x, the leader %x", id, n, has, want)
			}
			if !q.receipts().includes(r.receipts()) {
				return fmt.Sprintf("queue %d: %s lacks receipts", id, n)
			}
		}
	}
	for _, n := range s.nodes {
		n.disk.verify(s)
	}
	return ""
}

// play runs one seed and returns the violation, or "" if there is none.
func play(seed uint64, likeBroker bool, steps int, tell func(string, ...any)) (s *sim, wrong string) {
	defer func() {
		switch f := recover().(type) {
		case nil:
		case fail:
			wrong = string(f)
		default:
			wrong = fmt.Sprintf("panic: %v\n%s", f, debug.Stack())
		}
	}()
	s = newSim(seed, likeBroker, tell)
	s.run(steps)
	return s, ""
}

// With manual sync, a message was unreadable once on its way to a mirror that the in-sync set could not do without.
func TestSimulation_GapOfAMirrorInSync(t *testing.T) {
	if _, wrong := play(3418, false, *simSteps, func(string, ...any) {}); wrong != "" {
		t.Fatal(wrong)
	}
}

func TestSimulation(t *testing.T) { simulate(t, false) }

func TestSimulation_InTheBrokersMode(t *testing.T) { simulate(t, true) }

// simulate plays the seeds that the flags select, and checks that those have reached every kind of event.
func simulate(t *testing.T, likeBroker bool) {
	if *simSeed != 0 {
		_, wrong := play(*simSeed, likeBroker, *simSteps, func(format string, args ...any) { fmt.Fprintf(os.Stdout, format+"\n", args...) })
		t.Fatalf("seed %d: %s", *simSeed, wrong)
	}
	seen := map[string]int{}
	for seed := *simFrom; seed < *simFrom+*simSeeds; seed++ {
		s, wrong := play(seed, likeBroker, *simSteps, func(string, ...any) {})
		if wrong != "" {
			t.Fatalf("seed %d: %s\nplay it again: go test ./mirror -run '^%s$' -sim.seed=%d", seed, wrong, t.Name(), seed)
		}
		for what, n := range s.seen {
			seen[what] += n
		}
	}
	for _, what := range strings.Fields("confirmed committed delivered crashes stops fences refusals proposals anew moves loose got gaps unreadable slow recognised claimed " +
		"notes absorbed commits rollbacks") {
		if seen[what] == 0 {
			t.Errorf("no run had a %q event", what)
		}
	}
	if likeBroker && seen["inherited letters"] == 0 {
		t.Error("no leader has sent a dead letter that was rejected at an earlier leader")
	}
	t.Log(seen)
}
