package lww

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
)

var seeds = flag.Int("seeds", 25, "number of simulations")

// memoryLog is a Log whose unsynced calls a crash may lose.
type memoryLog struct {
	records map[uint64][]byte // by position, which is the sequence number; removed ones stay
	synced  map[uint64]bool   // the live records on disk
	pending []int64           // later calls: a sequence number to append, or its negation to remove
	next    uint64            // the first sequence number that is not on disk
	lost    uint64            // Take fails for this one
}

func newLog() *memoryLog { return &memoryLog{records: map[uint64][]byte{}, synced: map[uint64]bool{}} }

func (l *memoryLog) Append(seq uint64, a, b, c []byte) uint64 {
	l.records[seq], l.pending = slices.Concat(a, b, c), append(l.pending, int64(seq))
	return seq
}

func (l *memoryLog) Remove(seq, _ uint64) { l.pending = append(l.pending, -int64(seq)) }
func (l *memoryLog) Hold(uint64)          {}

func (l *memoryLog) Take(pos uint64) ([]byte, error) {
	if pos == l.lost {
		return nil, ErrLost
	}
	return slices.Clone(l.records[pos]), nil
}

func (l *memoryLog) Wants(string) (bool, error) { return true, nil }

func (l *memoryLog) Sync() error {
	for _, call := range l.pending {
		if call < 0 {
			delete(l.synced, uint64(-call))
		} else {
			l.synced[uint64(call)], l.next = true, uint64(call)+1
		}
	}
	l.pending = nil
	return nil
}

type simNode struct {
	id       string
	log      *memoryLog
	table    *Table
	skew     int64
	links    map[*simNode]*simLink
	had      map[Key]*simWrite // the highest version that has been on its disk
	removed  bool
	released bool // it sends and reads no Request.Absence, like release 0.6.0
}

// simLink is a connection with at most one request or reply in flight.
type simLink struct {
	out     *Link // nil if it is broken; the request may still arrive
	request *Request
	reply   *Reply
}

type simWrite struct {
	Item
	step   int
	origin *simNode
	// unknown says that some members had not heard of origin. They do not keep a tombstone for it, so the
	// write may outlast a later deletion that they make meanwhile.
	unknown bool
}

type simulation struct {
	*rand.Rand
	t       *testing.T
	step    int
	nodes   []*simNode
	writes  map[string]*simWrite // by key and version
	latest  map[Key]*simWrite    // by step
	highest map[Key]Version
	cut     map[*simNode]bool // one side of a partition
	dropped bool              // a tombstone has been dropped before the end
}

// newSimulation starts three nodes.
func newSimulation(t *testing.T, seed int) *simulation {
	s := &simulation{
		Rand: rand.New(rand.NewPCG(uint64(seed), 0)), t: t, cut: map[*simNode]bool{},
		writes: map[string]*simWrite{}, latest: map[Key]*simWrite{}, highest: map[Key]Version{},
	}
	for range 3 {
		s.add()
	}
	return s
}

func (s *simulation) clock(n *simNode) int64 { return 10_000 + int64(s.step) + n.skew }

func (s *simulation) members() []*simNode {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *simNode) bool { return n.removed })
}

func (s *simulation) pick() *simNode {
	members := s.members()
	return members[s.IntN(len(members))]
}

// start starts a node from its disk, and breaks its connections.
func (s *simulation) start(n *simNode) {
	n.table = New(Options{Log: n.log, Process: s.Uint32(), Changed: func(Key) {}})
	for _, seq := range slices.Sorted(maps.Keys(n.log.synced)) {
		if err := n.table.Restore(seq, seq, n.log.records[seq]); err != nil {
			s.t.Fatal(err)
		}
	}
	n.table.Restored(n.log.next)
	s.learnMembers(n)
	for _, other := range s.nodes {
		if l := n.links[other]; l != nil {
			l.out, l.reply = nil, nil
		}
		if l := other.links[n]; l != nil {
			*l = simLink{}
		}
	}
}

func (s *simulation) learnMembers(n *simNode) {
	var others []string
	for _, other := range s.members() {
		if other != n {
			others = append(others, other.id)
		}
	}
	n.table.SetMembers(n.id, others)
}

func (s *simulation) add() {
	n := &simNode{id: strconv.Itoa(len(s.nodes)), log: newLog(), skew: s.Int64N(400) - 200, links: map[*simNode]*simLink{}, had: map[Key]*simWrite{}}
	s.nodes = append(s.nodes, n)
	s.start(n)
}

func (s *simulation) write(n *simNode) {
	k, now := Key{strconv.Itoa(s.IntN(2)), strconv.Itoa(s.IntN(6))}, s.clock(n)
	w := Write{Key: k, Value: []byte(strconv.Itoa(s.step))}
	if s.IntN(4) == 0 {
		w.Expires = now + s.Int64N(300)
	}
	if s.IntN(2) == 0 {
		n.table.Delete(k, now)
	} else if _, err := n.table.Put(&w, now); err != nil {
		s.t.Fatal(err)
	}
	it, _ := parse(n.log.records[n.table.seq])
	unknown := slices.ContainsFunc(s.members(), func(other *simNode) bool { return other != n && other.table.peers[n.id] == nil })
	s.latest[k] = &simWrite{it, s.step, n, unknown}
	s.writes[fmt.Sprint(k, it.Version)] = s.latest[k]
	if it.compare(s.highest[k]) > 0 {
		s.highest[k] = it.Version
	}
}

// advance takes the next step on the connection from one node to another.
func (s *simulation) advance(from, to *simNode) {
	if from == to || s.cut[from] != s.cut[to] {
		return
	}
	l, err := from.links[to], error(nil)
	switch {
	case l == nil:
		from.links[to] = new(simLink)
	case l.request != nil:
		if from.released || to.released {
			l.request.Absence = Absence{}
		}
		l.reply, err = to.table.Handle(from.id, l.request, to.log)
		l.request = nil
	case l.out == nil:
		if from.table.peers[to.id] != nil {
			*l = simLink{out: from.table.Link(to.id, func() {})}
		}
	case l.reply != nil:
		l.out.Done(l.reply)
		l.reply = nil
	default:
		l.request, err = l.out.Next()
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// check fails if a node has gone back to a value that it has had a replacement for.
func (s *simulation) check(n *simNode) {
	for scope, e := range n.table.snapshot() {
		k := Key{scope, e.name}
		w, had := s.writes[fmt.Sprint(k, e.version())], n.had[k]
		if had != nil && e.size > 0 && w.compare(had.Version) < 0 && w.step < had.step && !w.unknown {
			s.t.Fatalf("step %d: node %s has %v of step %d again, after step %d", s.step, n.id, k, w.step, had.step)
		}
		if n.log.synced[e.seq] && (had == nil || w.compare(had.Version) > 0) {
			n.had[k] = w
		}
	}
}

func (s *simulation) tombstones(n *simNode) (count int) {
	for _, u := range n.table.Scopes() {
		count += u.Tombstones
	}
	return count
}

// disturb does one random thing.
func (s *simulation) disturb(n *simNode) {
	switch roll := s.IntN(1000); {
	case roll < 25:
		s.write(n)
	case roll < 28: // a power cut
		n.log.pending = n.log.pending[:s.IntN(len(n.log.pending)+1)]
		_ = n.log.Sync()
		s.start(n)
	case roll < 34:
		if l := n.links[s.pick()]; l != nil && l.out != nil {
			l.out.Close()
			l.out = nil
		}
	case roll < 35:
		s.cut[n] = true
	case roll < 41:
		clear(s.cut)
	case roll < 42 && len(s.members()) < 5:
		s.add()
	case roll < 43 && len(s.members()) > 2:
		n.removed = true
	case roll < 70:
		s.learnMembers(n)
	case roll < 170:
		before := s.tombstones(n)
		for range 1 + s.IntN(linger) {
			n.table.Sweep(s.clock(n))
		}
		s.dropped = s.dropped || s.tombstones(n) < before
	default:
		s.advance(n, s.pick())
	}
}

// talk lets some nodes exchange all that they have.
func (s *simulation) talk(nodes ...*simNode) {
	for range 16 {
		for _, from := range nodes {
			for _, to := range nodes {
				s.advance(from, to)
			}
		}
	}
}

// heal lets the nodes talk undisturbed, and checks what they arrive at.
func (s *simulation) heal() {
	clear(s.cut)
	s.step += 1000 // everything with a deadline has expired
	members := s.members()
	for _, n := range members {
		s.learnMembers(n)
		n.table.Repair()
	}
	for range 3 * linger {
		s.talk(members...)
		for _, n := range members {
			s.check(n)
			n.table.Sweep(s.clock(n))
		}
	}
	for k, w := range s.latest {
		first, _, _ := members[0].table.Get(k, s.clock(members[0]))
		if w.Expires != 0 {
			w.Value = nil
		}
		if w.Version == s.highest[k] && !w.origin.removed && w.origin.had[k] == w && string(first.Value) != string(w.Value) {
			s.t.Errorf("%v is %q, but the last write was %q", k, first.Value, w.Value)
		}
		for _, n := range members {
			if it, _, _ := n.table.Get(k, s.clock(n)); string(it.Value) != string(first.Value) {
				s.t.Errorf("%v is %q on node %s, and %q on the first", k, it.Value, n.id, first.Value)
			}
		}
	}
	for _, n := range members {
		entries := 0
		for _, u := range n.table.Scopes() {
			entries += u.Entries
		}
		if _ = n.log.Sync(); s.tombstones(n) > 0 || len(n.log.synced) != entries {
			s.t.Errorf("node %s has %d tombstones, and %d records for %d entries", n.id, s.tombstones(n), len(n.log.synced), entries)
		}
	}
}

// Nodes converge after partitions, power cuts, skewed clocks and changes of membership. No deleted value
// comes back, however early the sweeps come, and no tombstone stays.
func TestSimulation(t *testing.T) {
	dropped := 0
	for seed := range *seeds {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			s := newSimulation(t, seed)
			for ; s.step < 3000; s.step++ {
				n := s.pick()
				s.disturb(n)
				s.check(n)
			}
			if s.heal(); s.dropped {
				dropped++
			}
		})
	}
	if dropped == 0 {
		t.Error("no simulation has dropped a tombstone during the faults")
	}
}
