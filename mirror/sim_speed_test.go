package mirror

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/queue"
	"amqpd/store"
)

// speedSim runs one Leader on node 1 in steps of a millisecond, against disks with given sync times. The
// simulator in sim_test.go shows that any in-sync change is safe; this one shows that the right ones are
// made.
type speedSim struct {
	*leaderFixture
	rnd     *rand.Rand
	now     int64
	disks   map[uint8]*timedDisk // by node
	every   int64                // interval between publishes; 0 for none
	decided int64                // when the controller applies pending; 0 if nothing is
	pending meta.NodeSet

	longest, removals, returns int64 // the longest wait for the mirrors, and the changes of the in-sync set
	movedTo                    uint8
}

// timedDisk syncs everything that it was given before the sync began.
type timedDisk struct {
	takes, ends             int64
	given, syncing, durable Place
}

func (d *timedDisk) End() store.LSN     { return store.LSN(d.given.Next) }
func (d *timedDisk) Durable() store.LSN { return store.LSN(d.durable.Next) }

// step reports whether a sync has ended.
func (d *timedDisk) step(now int64, rnd *rand.Rand) (synced bool) {
	if synced = d.ends != 0 && now >= d.ends; synced {
		d.durable, d.ends = d.syncing, 0
	}
	if d.ends == 0 && d.given != d.durable {
		d.syncing, d.ends = d.given, now+d.takes+rnd.Int64N(1+d.takes/8)
	}
	return synced
}

func newSpeedSim(seed uint64, replicas, least uint8) *speedSim {
	s := &speedSim{leaderFixture: &leaderFixture{}, rnd: rand.New(rand.NewPCG(seed, 2)), now: 1_000_000, disks: map[uint8]*timedDisk{}}
	s.every = 5 + s.rnd.Int64N(60)
	s.at = meta.Placement{Queue: 1, Version: 1, Epoch: 1, Leader: 1, Min: least}
	for node := uint8(1); node <= replicas; node++ {
		s.at.Target |= meta.Nodes(node)
		s.disks[node] = &timedDisk{takes: 2}
	}
	s.at.InSync = s.at.Target
	s.Leader = Lead(queue.New(1, true, policy.NewSettings(policy.Classic)), 1, &s.at, 0)
	for node := uint8(2); node <= replicas; node++ {
		s.Join(s.now, node, 1, &Want{Queue: 1, Epoch: 1, Version: 1, Join: 1, End: 1}, &s.fx)
	}
	s.run(300 + s.rnd.Int64N(100))
	return s
}

// syncs sets the sync times of the nodes, starting with node 1.
func (s *speedSim) syncs(takes ...int64) *speedSim {
	for i, ms := range takes {
		s.disks[uint8(i+1)].takes = ms
	}
	return s
}

// run plays the given time, or until the leader asks to hand over.
func (s *speedSim) run(ms int64) {
	for end := s.now + ms; s.now < end && s.movedTo == 0; s.now++ {
		if s.every != 0 && s.now%s.every == 0 && !s.Closed() {
			s.publish(1)
			s.AwaitPublished(s.now, s.now)
			s.disks[1].given.Next = s.core.NextSeq()
		}
		s.disks[1].step(s.now, s.rnd)
		s.speeds().Disk(s.now, s.disks[1])
		if due := s.Deadline(); due != 0 && due <= s.now {
			s.Tick(s.now, &s.fx)
		}
		for node := uint8(2); int(node) <= len(s.disks); node++ {
			d := s.disks[node]
			for s.Behind(node) {
				d.given, _ = s.Part(nil, node, 100, 1<<20, &Part{})
			}
			if d.step(s.now, s.rnd) {
				s.Synced(s.now, node, 1, d.durable, &s.fx)
			}
		}
		s.control()
	}
}

// control plays the controller and the publishers.
func (s *speedSim) control() {
	if s.decided != 0 && s.now >= s.decided {
		s.removals += int64((s.at.InSync &^ s.pending).Len())
		s.returns += int64((s.pending &^ s.at.InSync).Len())
		s.at.InSync, s.decided = s.pending, 0
		s.at.Version++
		s.Placed(s.now, &s.at, &s.fx)
	}
	for _, c := range s.fx.InSync {
		s.pending, s.decided = c.InSync, s.now+10
	}
	for _, m := range s.fx.Moves {
		s.movedTo = m.To
	}
	for _, w := range s.fx.Done {
		s.longest = max(s.longest, s.now-w.(int64))
	}
	for _, w := range s.published {
		s.longest = max(s.longest, s.now-w.at)
		break
	}
	s.fx.Reset()
}

func (s *speedSim) String() string {
	return fmt.Sprintf("in sync %b, %d removals, %d returns, longest wait %d ms, moved to %d", s.at.InSync, s.removals, s.returns, s.longest, s.movedTo)
}

// speedCases lists situations, each of which reports whether the leader did the right thing.
var speedCases = []struct {
	name            string
	replicas, least uint8
	play            func(s *speedSim) bool
}{
	{"a slow mirror leaves once, and returns when it has recovered", 3, 2, func(s *speedSim) bool {
		s.syncs(2, 2, []int64{100, 500, 2500}[s.rnd.IntN(3)]).run(12_000)
		out := s.at.InSync == meta.Nodes(1, 2)
		s.syncs(2, 2, 2).run(7000)
		return out && s.removals == 1 && s.returns == 1 && s.longest < 330
	}},
	{"two slow mirrors of four leave", 5, 3, func(s *speedSim) bool {
		s.syncs(2, 500, 2, 900, 2).run(5000)
		return s.at.InSync == meta.Nodes(1, 3, 5) && s.returns == 0 && s.longest < 330
	}},
	{"the only mirror leaves if it is very slow", 2, 1, func(s *speedSim) bool {
		s.syncs(2, 100).run(3000)
		stayed := s.removals == 0
		s.syncs(2, 600).run(5000)
		return stayed && s.removals == 1 && s.returns == 0 && s.longest < 500
	}},
	{"equally slow disks change nothing", 3, 2, func(s *speedSim) bool {
		ms := []int64{50, 500, 2500}[s.rnd.IntN(3)]
		s.syncs(ms, ms, ms).run(12_000)
		return s.removals == 0 && s.movedTo == 0
	}},
	{"equally slow mirrors change nothing", 3, 2, func(s *speedSim) bool {
		s.syncs(2, 500, 500).run(8000)
		return s.removals == 0
	}},
	{"a mirror that is as slow as the leader stays", 2, 1, func(s *speedSim) bool {
		s.syncs(500, 500).run(8000)
		return s.removals == 0 && s.movedTo == 0
	}},
	{"a pause of the leader's process changes nothing", 3, 2, func(s *speedSim) bool {
		s.syncs(2, 2, 12)
		for range 20 {
			s.run(100 + s.rnd.Int64N(100))
			s.now += 700
		}
		return s.removals == 0 && s.movedTo == 0
	}},
	{"short delays that are far apart change nothing", 3, 2, func(s *speedSim) bool {
		for range 10 {
			s.syncs(2, 2, 100).run(70)
			s.syncs(2, 2, 2).run(500)
		}
		return s.removals == 0
	}},
	{"a mirror that pauses again and again stays out", 3, 2, func(s *speedSim) bool {
		for range 10 {
			s.syncs(2, 2, 600).run(100)
			s.syncs(2, 2, 2).run(2900)
		}
		return s.removals <= 3
	}},
	{"a mirror does not return before its disk has the data", 3, 2, func(s *speedSim) bool {
		s.syncs(2, 2, 60_000).run(500)
		s.every = 0
		s.run(5000)
		return s.removals == 1 && s.returns == 0 && s.candidate == 0
	}},
	{"a slow mirror returns when the minimum needs it", 3, 2, func(s *speedSim) bool {
		s.syncs(2, 2, []int64{500, 2500}[s.rnd.IntN(2)]).run(6000)
		s.disks[2].takes = 1 << 30
		s.run(25_000)
		return s.at.InSync == meta.Nodes(1, 3)
	}},
	{"the probation does not delay a mirror that is needed", 3, 2, func(s *speedSim) bool {
		s.syncs(2, 2, 300).run(400)
		s.syncs(2, 1<<30, 2).run(850)
		return s.at.InSync == meta.Nodes(1, 3)
	}},
	{"a leader with a slow disk hands over to the fastest mirror", 3, 2, func(s *speedSim) bool {
		s.syncs([]int64{200, 500, 60_000}[s.rnd.IntN(3)], 12, 2).run(1800)
		return s.movedTo == 3
	}},
	{"one slow sync of the leader changes nothing", 3, 2, func(s *speedSim) bool {
		for range 4 {
			s.syncs(600).run(100)
			s.syncs(2).run(1500)
		}
		return s.movedTo == 0
	}},
	{"a mirror that stores a large message stays", 3, 2, func(s *speedSim) bool {
		s.speeds().Busy(s.now, 3, 100<<20)
		s.syncs(2, 2, 2000).run(100)
		s.syncs(2, 2, 2).run(13_000)
		stayed := s.removals == 0
		s.syncs(2, 2, 2000).run(400)
		return stayed && s.removals == 1
	}},
	{"a leader that stores a large message stays", 3, 2, func(s *speedSim) bool {
		s.speeds().Busy(s.now, 0, 100<<20)
		s.syncs(2000).run(100)
		s.syncs(2).run(5000)
		return s.movedTo == 0
	}},
	{"a slow leader stays if the minimum needs it", 3, 3, func(s *speedSim) bool {
		s.syncs(500, 2, 2).run(4000)
		return s.movedTo == 0
	}},
}

func TestSimulation_Speeds(t *testing.T) {
	defer func(was int) { maxLag = was }(maxLag)
	maxLag = 4096
	for seed := *simFrom; seed <= *simFrom+min(*simSeeds/100, 100) && !t.Failed(); seed++ {
		for _, c := range speedCases {
			if s := newSpeedSim(seed, c.replicas, c.least); !c.play(s) {
				t.Errorf("seed %d: not true that %s: %v", seed, c.name, s)
			}
		}
	}
}

// A node that one queue has found slow costs the next queue only lateMargin.
func TestSpeeds_SharedByQueues(t *testing.T) {
	first, second := newSpeedSim(1, 3, 2), newSpeedSim(2, 3, 2)
	first.syncs(2, 2, 500).run(1000)
	second.SetSpeeds(first.speeds())
	second.now, second.disks[1].given = first.now, first.disks[1].given
	second.disks[1].durable = second.disks[1].given
	if second.syncs(2, 2, 500).run(500); second.removals != 1 || second.longest > 3*lateMargin {
		t.Error(second)
	}
}
