package lww

import (
	"slices"
	"strconv"
	"testing"
)

// jobs is a simulation that creates and deletes ever-new keys.
type jobs struct {
	*simulation
	live    []string
	deleted map[string]bool
}

func newJobs(t *testing.T, seed, size int) *jobs {
	usual := spareTombstones
	spareTombstones = 2
	t.Cleanup(func() { spareTombstones = usual })
	j := &jobs{simulation: newSimulation(t, seed), deleted: map[string]bool{}}
	for len(j.nodes) < size {
		j.add()
	}
	for _, n := range j.nodes {
		j.learnMembers(n)
	}
	return j
}

// create sets a new key, and confirms it.
func (j *jobs) create(n *simNode) string {
	j.step++
	name := strconv.Itoa(j.step)
	put(n.table, name, "x", int64(j.step))
	_ = n.log.Sync()
	j.live = append(j.live, name)
	return name
}

func (j *jobs) remove(n *simNode, name string) {
	j.step++
	n.table.Delete(Key{"s", name}, int64(j.step))
	_ = n.log.Sync()
	j.live = slices.DeleteFunc(j.live, func(other string) bool { return other == name })
	j.deleted[name] = true
}

// pass lets the time of one sweep pass, in which the nodes of each group can talk.
func (j *jobs) pass(groups ...[]*simNode) {
	for _, group := range groups {
		j.talk(group...)
	}
	for _, n := range j.nodes {
		n.table.Sweep(int64(j.step))
	}
}

// churn creates and deletes a key in each sweep, while the last node is away.
func (j *jobs) churn(sweeps int) {
	for range sweeps {
		n := j.nodes[j.IntN(2)]
		j.remove(n, j.create(n))
		j.pass(j.nodes[:2])
	}
}

// expect fails unless the nodes have exactly the live keys.
func (j *jobs) expect(nodes ...*simNode) {
	j.t.Helper()
	for _, n := range nodes {
		for name := range j.deleted {
			if value(n.table, name) != "" {
				j.t.Fatalf("node %s has the deleted key %s", n.id, name)
			}
		}
		if got := n.table.Usage("s").Entries; got != len(j.live) {
			j.t.Fatalf("node %s has %d of %d keys", n.id, got, len(j.live))
		}
	}
}

func TestAbsence_KeepsOnlyWhatTheMemberNeeds(t *testing.T) {
	for _, name := range []string{"plain", "restarts", "absent release", "present release"} {
		t.Run(name, func(t *testing.T) {
			j := newJobs(t, 1, 3)
			a, b, away := j.nodes[0], j.nodes[1], j.nodes[2]
			away.released, b.released = name == "absent release", name == "present release"
			shared, rewritten := j.create(a), j.create(away)
			j.create(b)
			j.pass(j.nodes)
			j.churn(linger)
			put(a.table, rewritten, "y", int64(j.step))
			j.create(away)
			j.remove(a, j.create(away))
			j.churn(1)
			j.remove(b, shared)
			j.remove(b, rewritten)
			most := 3 * linger
			for _, n := range j.nodes {
				j.churn(4 * linger)
				if name == "restarts" {
					_ = n.log.Sync()
					j.start(n)
					most += 2 * linger
				}
			}
			if got := max(j.tombstones(a), j.tombstones(b)); (got > most) != b.released {
				t.Errorf("%d tombstones after %d deletions", got, len(j.deleted))
			}
			j.start(away)
			j.pass([]*simNode{a, away})
			j.expect(a, away)
			j.healJobs()
		})
	}
}

// A round divides a burst of deletions. The part after it is within spareTombstones, so it outlasts the part before it, and
// still deletes what the absent member has written.
func TestAbsence_KeepsTheSpareRestOfABurst(t *testing.T) {
	j := newJobs(t, 1, 3)
	a, away := j.nodes[0], j.nodes[2]
	present := j.nodes[:2]
	wait := func() {
		for range 2 * linger {
			for _, n := range present {
				n.table.Repair() // idle nodes begin no round, and the agreement needs one
			}
			j.pass(present)
		}
	}
	j.remove(a, j.create(a)) // nodes look for absent members only while a tombstone waits
	wait()
	before := j.tombstones(a)
	for range spareTombstones + 1 {
		j.remove(a, j.create(a))
	}
	a.table.Repair()
	j.pass(present)
	for range spareTombstones {
		name := j.create(away)
		put(a.table, name, "y", int64(j.step))
		j.remove(a, name)
	}
	wait()
	if got := j.tombstones(a) - before; got != spareTombstones {
		t.Errorf("the burst has left %d tombstones, want %d", got, spareTombstones)
	}
	j.healJobs()
}

// healJobs ends all partitions. The nodes must arrive at the live keys, without tombstones.
func (j *jobs) healJobs() {
	j.t.Helper()
	for range 3 * linger {
		for _, n := range j.nodes {
			n.table.Repair()
		}
		j.pass(j.nodes)
	}
	j.expect(j.nodes...)
	for _, n := range j.nodes {
		if got := j.tombstones(n); got > 0 {
			j.t.Errorf("node %s keeps %d tombstones", n.id, got)
		}
	}
}

// All sides of long and overlapping partitions write, and delete what they have seen. No node gets a key back, even for a moment.
func TestAbsence_Simulation(t *testing.T) {
	for seed := range *seeds / 5 {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			j := newJobs(t, seed, 4)
			buried := map[*simNode]map[string]bool{}
			for _, n := range j.nodes {
				buried[n] = map[string]bool{}
			}
			var groups [][]*simNode
			for range 150 {
				n := j.pick()
				switch roll := j.IntN(100); {
				case roll < 3 || groups == nil:
					order := slices.Clone(j.nodes)
					j.Shuffle(len(order), func(i, k int) { order[i], order[k] = order[k], order[i] })
					split := 2 + j.IntN(2)
					groups = [][]*simNode{order[:split], order[split-j.IntN(4)/3:]}
				case roll < 4:
					n.log.pending = nil
					j.start(n)
				case roll < 9: // a short contact
					other := j.pick()
					for range j.IntN(8) {
						j.advance(n, other)
					}
				}
				j.create(j.pick())
				for _, name := range slices.Clone(j.live) {
					if value(n.table, name) != "" && j.IntN(8) == 0 {
						j.remove(n, name)
					}
				}
				j.pass(groups...)
				for _, n := range j.nodes {
					for _, e := range n.table.snapshot() {
						if e.size > 0 && buried[n][e.name] {
							t.Fatalf("node %s has key %s again", n.id, e.name)
						}
						buried[n][e.name] = e.size == 0
					}
				}
			}
			j.healJobs()
		})
	}
}
