package mirror

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
)

// streamSim replicates one stream with the real controller, Leader, Copy and codec, through crashes, power
// cuts, lost disks, broken connections, wrong fences, handovers, changes of Target, and retention. The same
// seed reproduces the same run.
type streamSim struct {
	rnd   *rand.Rand
	now   int64
	lossy bool // ForceLead and the loss of the last in-sync disk may lose messages
	seen  map[string]int

	state     *meta.State
	views     []*meta.View // after each decision
	proposals []meta.Command
	queue     uint64
	nodes     []*streamNode
	conns     []*streamConn
	numbers   uint64

	named, stamp uint64               // the last message that each producer has had confirmed
	committed    []logRecord          // every record that any node has committed
	contents     map[uint64]logRecord // by offset, the latest record that was committed there
	lossEpoch    uint64               // the epoch that began with the latest loss
	confirmed    []uint64             // not yet found in committed
}

func newStreamSim(seed uint64, seen map[string]int) *streamSim {
	s := &streamSim{
		rnd: rand.New(rand.NewPCG(seed, 0)), now: 1, lossy: seed%5 == 0, seen: seen, state: meta.New(), stamp: forwarded,
		contents: map[uint64]logRecord{},
	}
	s.decide(meta.PutVhost{Vhost: meta.Vhost{Name: "/"}})
	for id := range uint8(3 + s.rnd.IntN(2)) {
		s.nodes = append(s.nodes, &streamNode{sim: s, id: id + 1, process: 1})
		s.register(s.nodes[id], false)
	}
	size := amqp.Table{}.With("x-initial-cluster-size", amqp.Long([]int64{1, 2, 3, 3, 3}[s.rnd.IntN(5)]))
	s.decide(meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: "s", Durable: true, Kind: "stream", Arguments: size}})
	q, _ := s.state.View().Queue("/", "s")
	s.queue = q.ID
	for _, n := range s.nodes {
		n.start()
	}
	return s
}

func (s *streamSim) must(err error) {
	if err != nil {
		panic(fail(err.Error()))
	}
}

func (n *streamNode) name() string { return strconv.Itoa(int(n.id)) }

// decide applies a command, which the controller may refuse.
func (s *streamSim) decide(c meta.Command) {
	before := s.placement()
	_, _ = s.state.Apply(c)
	if before != nil && s.placement().Jumps != before.Jumps {
		s.lossEpoch = uint64(s.placement().Epoch)
	}
	s.views = append(s.views, s.state.View())
}

func (s *streamSim) register(n *streamNode, lost bool) {
	s.decide(meta.RegisterNode{ID: n.name(), Name: n.name(), Process: n.process, Lost: lost})
}

func (s *streamSim) placement() *meta.Placement {
	p, _ := s.state.View().Placement(s.queue)
	return p
}

func (s *streamSim) confirm(message uint64) {
	if s.confirmed = append(s.confirmed, message); message < forwarded {
		s.named = max(s.named, message)
	} else {
		s.stamp = max(s.stamp, message)
	}
	s.seen["confirm"]++
}

// restart starts a node that is down. One in four has lost some or all of its disk.
func (s *streamSim) restart(n *streamNode) {
	lost := s.rnd.IntN(4) == 0 && (s.lossy || s.placement().InSync != meta.Nodes(n.id))
	if d := &n.disk; lost && d.first > 0 && s.rnd.IntN(2) == 0 {
		d.records = d.records[:max(int(d.first)-1, s.rnd.IntN(len(d.records)+1))]
	} else if lost {
		*d = image{}
	}
	n.process++
	s.register(n, lost)
	n.start()
}

// fault makes something go wrong, or changes the placement as an operator would.
func (s *streamSim) fault(n *streamNode) {
	switch kind := s.rnd.IntN(9); {
	case kind <= 1 && n.up:
		n.crash()
	case kind <= 3:
		s.decide(meta.FenceNode{ID: n.name(), Process: n.process})
	case kind == 4 && len(s.conns) > 0:
		s.conns[s.rnd.IntN(len(s.conns))].close()
	case kind == 5:
		place := meta.PlaceQueue{Vhost: "/", Name: "s"}
		for _, i := range s.rnd.Perm(len(s.nodes))[:1+s.rnd.IntN(3)] {
			place.Target = append(place.Target, s.nodes[i].name())
		}
		s.decide(place)
	case kind == 6:
		to := s.nodes[s.rnd.IntN(len(s.nodes))].id
		n.lead(func(l *Leader, fx *Effects) { l.Move(s.now, to, fx) })
	case kind == 7 && s.lossy:
		s.decide(meta.ForceLead{Vhost: "/", Name: "s", To: n.name()})
	default:
		n.retain()
	}
}

// step performs one random step that is not a fault.
func (s *streamSim) step(n *streamNode, publish bool) {
	kind := s.rnd.IntN(40)
	switch {
	case kind < 24 && len(s.conns) > 0:
		c := s.conns[s.rnd.IntN(len(s.conns))]
		[]func(){c.send, c.send, c.take, c.answer}[kind%4]()
	case kind == 24 && len(s.proposals) > 0:
		i := s.rnd.IntN(len(s.proposals))
		s.decide(s.proposals[i])
		s.proposals = slices.Delete(s.proposals, i, i+1)
	case !n.up:
		if kind == 25 {
			s.restart(n)
		}
	case kind < 28:
		n.sync()
	case kind < 30 && n.view < len(s.views)-1:
		n.view++
		n.relocate()
	case kind == 30:
		if own, _ := s.views[n.view].NodeNumbered(n.id); !own.Alive {
			s.register(n, false)
		}
	case kind < 33:
		s.connect(n)
	case kind == 33:
		s.now += s.rnd.Int64N(100)
		if l := n.leader; l != nil && l.Deadline() != 0 && l.Deadline() <= s.now {
			n.lead(func(l *Leader, fx *Effects) { l.Tick(s.now, fx) })
		}
	case publish && kind < 37:
		n.publish(s.named + 1 + s.rnd.Uint64N(4))
	case publish:
		n.publish(s.stamp + 1 + s.rnd.Uint64N(4))
	}
}

// connect connects a node to its leader. Connections to nodes that no longer lead are closed only by faults.
func (s *streamSim) connect(n *streamNode) {
	id := n.placement().Leader
	if id == 0 || id == n.id || !s.nodes[id-1].up || slices.ContainsFunc(s.conns, func(c *streamConn) bool { return c.to == n && c.from.id == id }) {
		return
	}
	c := &streamConn{from: s.nodes[id-1], to: n}
	s.conns = append(s.conns, c)
	c.follow()
}

// verify checks the invariants.
func (s *streamSim) verify() {
	for _, n := range s.nodes {
		if n.log != nil {
			s.verifyCommitted(n)
		}
	}
	if s.lossy {
		return
	}
	for id := range s.placement().InSync.All() {
		has, end := s.nodes[id-1].disk.records, len(s.committed)
		if len(has) < end || end > 0 && has[end-1] != s.committed[end-1] {
			s.must(fmt.Errorf("in-sync node %d lacks a committed record on its disk", id))
		}
		for _, m := range s.confirmed {
			if !slices.ContainsFunc(has, func(r logRecord) bool { return r.Message == m }) {
				s.must(fmt.Errorf("in-sync node %d lacks the confirmed message %d", id, m))
			}
		}
	}
	s.confirmed = slices.DeleteFunc(s.confirmed, func(m uint64) bool {
		return slices.ContainsFunc(s.committed, func(r logRecord) bool { return r.Message == m })
	})
}

// verifyCommitted checks the records that a node has committed since the last call.
func (s *streamSim) verifyCommitted(n *streamNode) {
	l := n.log
	for ; l.checked < l.Commit()-1; l.checked++ {
		r := l.records[l.checked]
		// After a loss, the leader may commit an old tail that its predecessors had replaced.
		if was, known := s.contents[r.Offset]; known && was != r && max(was.Epoch, r.Epoch) >= s.lossEpoch {
			s.must(fmt.Errorf("offset %d is message %d on node %d, and was %d", r.Offset, r.Message, n.id, was.Message))
		}
		s.contents[r.Offset] = r
		if r.Message < forwarded {
			if l.named++; r.Message != l.named {
				s.must(fmt.Errorf("node %d has the named producer's message %d in place of %d", n.id, r.Message, l.named))
			}
		}
		if l.checked == uint64(len(s.committed)) {
			s.committed = append(s.committed, r)
		}
	}
}

// settled reports whether exactly the target nodes have the stream, with all its records committed.
func (s *streamSim) settled() bool {
	p := s.placement()
	if p.InSync != p.Target || p.Leader == 0 || s.nodes[p.Leader-1].leader == nil {
		return false
	}
	want := s.nodes[p.Leader-1].log
	return !slices.ContainsFunc(s.nodes, func(n *streamNode) bool {
		if !n.up || n.view < len(s.views)-1 || !p.Target.Has(n.id) {
			return !n.up || n.view < len(s.views)-1 || n.log != nil
		}
		return n.log.Commit() != want.End() || !slices.Equal(n.log.records, want.records)
	})
}

func (s *streamSim) run() (err error) {
	defer func() {
		if why := recover(); why != nil {
			err = fmt.Errorf("%v", why)
		}
	}()
	pick := func() *streamNode { return s.nodes[s.rnd.IntN(len(s.nodes))] }
	for faults, i := 1+s.rnd.IntN(20), 0; i < 3**simSteps; i++ {
		if s.rnd.IntN(1000) < faults {
			s.fault(pick())
		} else {
			s.step(pick(), true)
		}
		s.verify()
	}
	for i := 0; !s.settled(); i++ {
		if i == 200_000 {
			return fmt.Errorf("the replicas do not converge: %+v", s.placement())
		}
		s.step(pick(), false)
		s.verify()
	}
	return nil
}

func TestSimulation_Streams(t *testing.T) {
	defer func(was int) { maxLag = was }(maxLag)
	from, seeds, seen := *simFrom, *simSeeds, map[string]int{}
	if *simSeed != 0 {
		from, seeds = *simSeed, 1
	}
	for seed := from; seed < from+seeds; seed++ {
		maxLag = []int{2, 4096}[seed%2]
		if err := newStreamSim(seed, seen).run(); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	t.Log(seen)
	for _, event := range []string{"confirm", "repeat", "cut", "new replica", "deleted replica"} {
		if seen[event] == 0 && seeds >= 100 {
			t.Errorf("no run had a %s", event)
		}
	}
}
