package mirror

import (
	"sync"
	"sync/atomic"

	"amqpd/internal/cluster/meta"
	"amqpd/store"
)

// Speeds records how fast this node's disk and its mirrors' nodes are. All Leaders of a node share one,
// so that a slow node is found once and not by each queue in turn. The zero value is ready to use, and
// its methods may be called from any goroutine. No safety rule depends on it.
type Speeds struct {
	mu    sync.Mutex
	nodes [meta.MaxNodes + 1]nodeSpeed // guarded by mu: by node number, and 0 for this node
	disk  diskSpeed                    // guarded by mu

	awaited atomic.Bool // a wait for mirrors has begun since the disk was last timed

	up, linked meta.NodeSet             // guarded by mu; see SetNodes
	roundTrips [meta.MaxNodes + 1]int64 // likewise
}

// nodeSpeed is the record of one mirror's node.
type nodeSpeed struct {
	process   uint64
	delay     int64 // how long its probes have been late in total, since the last one that was not
	countedTo int64 // end of the time in delay; the probes of many queues overlap
	slowAt    int64 // when it was last found slow
	probation int64 // how long after slowAt it stays out of in-sync sets
	busyUntil int64 // see Busy
}

// diskSpeed is the record of this node's disk, which is timed one sync at a time.
type diskSpeed struct {
	goal  store.LSN
	since int64 // when the log ended at goal; 0 if everything is on disk
	late  int64 // when a Leader found the wait for goal late; 0 if none has
	took  int64 // duration of the previous wait
	delay int64 // as nodeSpeed.delay
}

const (
	// minProbation is how long a slow node must keep up before it returns to an in-sync set. The time
	// doubles, up to maxProbation, whenever the node is slow again within relapseWindow.
	minProbation  = 1000
	maxProbation  = 16_000
	relapseWindow = 30_000

	// maxRoundTrip is the distance up to which confirms wait for a mirror, however much nearer the others are.
	maxRoundTrip = 100

	// A healthy node stores a large message in busyMargin milliseconds, plus one for every busyRate bytes
	// beyond busyFree. That is generous, because all replicas may share one busy machine.
	busyMargin = 300
	busyRate   = 8 << 10
	busyFree   = 4 << 20
)

// SetNodes records the nodes that are up, with their round trips in milliseconds, and those whose mirrors are connected.
// A node without contact to the controller knows of none that is up.
func (s *Speeds) SetNodes(up map[uint8]int64, linked meta.NodeSet) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.up, s.linked = 0, linked
	clear(s.roundTrips[:])
	for node, trip := range up {
		s.roundTrips[node] = trip
		s.up |= meta.Nodes(node)
	}
}

func (s *Speeds) reach() (up, linked meta.NodeSet) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.up, s.linked
}

// roundTrip returns the distance of a node, or 0 if it is unknown or above maxRoundTrip.
func (s *Speeds) roundTrip(node uint8) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if trip := s.roundTrips[node]; trip <= maxRoundTrip {
		return trip
	}
	return 0
}

// Busy records that a node is receiving or storing a large message of the given size. It is not late until
// it has had time for that. Node 0 is this node.
func (s *Speeds) Busy(now int64, node uint8, size int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := &s.nodes[node]
	n.busyUntil = max(n.busyUntil, now+busyMargin+int64(max(size-busyFree, 0)/busyRate))
}

func (s *Speeds) busyUntil(node uint8) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.nodes[node].busyUntil
}

// Disk times the syncs of this node's log. Call it after each sync, and before a Leader is given an
// acknowledgement or a tick. A log that puts off its syncs would look slow, so Disk asks it for one. It therefore
// times only the syncs that follow the start of a wait for mirrors.
func (s *Speeds) Disk(now int64, log interface {
	End() store.LSN
	Durable() store.LSN
},
) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d, durable := &s.disk, log.Durable() // read under mu, or a sync could end unnoticed
	if d.since != 0 && durable >= d.goal {
		if d.delay += now - d.late; d.late == 0 {
			d.delay = 0
		}
		d.took, d.since, d.late = now-d.since, 0, 0
	}
	if d.since != 0 || !s.awaited.Swap(false) {
		return
	}
	end := log.End() // only now, so that it covers what the wait is for
	if durable >= end {
		return
	}
	d.goal, d.since = end, now
	if lazy, ok := log.(interface{ KickSoon() }); ok {
		lazy.KickSoon()
	}
}

// ownDisk returns how long this node's disk takes, and when its current wait began, or 0.
func (s *Speeds) ownDisk(now int64) (takes, since int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d := &s.disk; d.since != 0 {
		return max(d.took, now-d.since), d.since
	}
	return s.disk.took, 0
}

// diskLate records that the disk's current wait is late, and returns the disk's delay.
func (s *Speeds) diskLate(now int64) (delay int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := &s.disk
	if d.since == 0 {
		return 0
	}
	if d.late == 0 {
		d.late = now
	}
	return d.delay + now - d.late
}

// joined clears the record of a node that has restarted.
func (s *Speeds) joined(node uint8, process uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := &s.nodes[node]; n.process != process {
		*n = nodeSpeed{process: process}
	}
}

// late records that a probe of node has been late since the given time, and returns the node's delay.
func (s *Speeds) late(node uint8, since, now int64) (delay int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := &s.nodes[node]
	n.delay += max(now-max(since, n.countedTo), 0)
	n.countedTo = now
	return n.delay
}

// timely records that node has answered a probe before it was late.
func (s *Speeds) timely(node uint8) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nodes[node].delay = 0
}

// slow starts node's probation again, because of a probe that began at the given time.
func (s *Speeds) slow(node uint8, began, now int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := &s.nodes[node]
	switch calm := began - n.slowAt; {
	case n.probation == 0 || calm > relapseWindow:
		n.probation = minProbation
	case calm > n.probation: // it had been let back in
		n.probation = min(2*n.probation, maxProbation)
	}
	n.slowAt = now
}

// probationEnd returns when node may return to in-sync sets.
func (s *Speeds) probationEnd(node uint8) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.nodes[node].slowAt + s.nodes[node].probation
}
