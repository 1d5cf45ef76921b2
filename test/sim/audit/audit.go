package audit

import (
	"fmt"
	"time"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/stream"
	"amqpd/mirror"
	"amqpd/queue"
)

// leader is a mirror.Leader with the methods that the overlay adds.
type leader interface {
	Seen() uint64
	SimQueue() (*queue.Queue, mirror.StreamLog, *mirror.Receipts)
	SimPlacement() (p *meta.Placement, self uint8)
	SimAwaited() (awaited, proposed meta.NodeSet)
	SimHas(node uint8) mirror.Place
	SimConfirmable() (next uint64, settlements bool)
	SimChanges() uint64
	SimCandidate() uint8
	SimAdded() (process uint64)
	SimFollower(node uint8) (process uint64, join uint32)
	SimWait(node uint8) (began int64, late, slow bool)
	SimDemand(now int64) (needsMirror bool, active int64)
}

// streamLog is a stream.Log with the method that the overlay adds.
type streamLog interface {
	SimState() (commit, end uint64, epochs []stream.Epoch)
}

// Auditor knows all replicas of a cluster.
type Auditor struct {
	process func() int
	violate func(invariant, format string, args ...any)
	changes func(queue string)

	loss     Loss
	damaged  bool               // a disk has had a loss, which its node may report again at any later start
	nodes    map[int]meta.Node  // by process
	received map[[2]uint64]bool // the origin and number of each receipt so far
	queues   map[uint64]*record
	links    map[link]int // the open connections
	speeds   map[pair]*speed
}

// Loss is the worst that the faults of a round do to a disk.
type Loss int

// The values of Loss.
const (
	NoLoss     Loss = iota
	KnownLoss       // the node notices it, so only what was promised in earlier epochs may be lost
	HiddenLoss      // the controller's history may fork, so nothing is checked
)

// record is what is known about a queue or stream.
type record struct {
	*Auditor
	name       string
	placement  *meta.Placement           // the newest that a node has acted on
	term       *term                     // that of the placement's epoch, or nil
	replicas   map[uint8]*replica        // of the mirrors, by node number; those of dead processes stay
	incomplete meta.NodeSet              // in-sync nodes that have found damage in a stream, and are about to report it
	ended      map[uint32]time.Time      // by epoch: when the controller was seen to have chosen another leader
	processes  [meta.MaxNodes + 1]uint64 // by node number: the latest Process that has acted on a placement
	needed     meta.NodeSet              // nodes that have been in sync, and have not been replaced since
	deleted    bool
	forced     bool // in this round, the operator promotes a replica that is out of sync

	assigned  uint64         // the highest sequence number so far
	unflagged mirror.Numbers // the entries that were delivered without the redelivered flag in this round
	committed uint64         // a stream's highest commit in this round
}

// New returns an Auditor. process returns the caller's process, and violate ends the run. changes is told when
// a mirror joins, or a leader begins to await other nodes.
func New(process func() int, violate func(invariant, format string, args ...any), changes func(queue string)) *Auditor {
	return &Auditor{
		process: process, violate: violate, changes: changes,
		nodes: map[int]meta.Node{}, queues: map[uint64]*record{}, received: map[[2]uint64]bool{},
		links: map[link]int{}, speeds: map[pair]*speed{},
	}
}

// BeginRound is called while the cluster is healthy.
func (a *Auditor) BeginRound(loss Loss) {
	if loss == HiddenLoss { // afterwards, each queue is checked again from its next epoch on
		clear(a.queues)
	}
	a.loss = loss
	a.damaged = a.damaged || loss != NoLoss
	for _, q := range a.queues {
		q.unflagged, q.committed, q.forced = mirror.Numbers{}, 0, false
	}
}

// Forces is called before the operator gives up a queue's in-sync replicas.
func (a *Auditor) Forces(name string) {
	for _, q := range a.queues {
		q.forced = q.forced || q.name == name
	}
}

// self returns the caller's node.
func (a *Auditor) self() meta.Node { return a.nodes[a.process()] }

func (q *record) failf(invariant, format string, args ...any) {
	q.violate(invariant, "%s in epoch %d: %s", q.name, q.placement.Epoch, fmt.Sprintf(format, args...))
}

// Placed is called before a node acts on the placement of a queue.
func (a *Auditor) Placed(v *meta.View, node string, id uint64) {
	self, known := v.Node(node)
	p, placed := v.Placement(id)
	if !known || !placed || a.loss == HiddenLoss {
		return
	}
	a.nodes[a.process()] = *self
	definition, _ := v.QueueByID(id)
	q := a.queues[id]
	if q == nil {
		q = &record{Auditor: a, name: definition.Name, placement: p, replicas: map[uint8]*replica{}, ended: map[uint32]time.Time{}}
		a.queues[id] = q
	}
	before := q.placement
	if p.Version == before.Version {
		q.processes[self.Number] = self.Process
	}
	if p.Version <= before.Version {
		return
	}
	q.placement = p
	q.incomplete &= p.InSync
	q.needed |= p.InSync
	if p.InSync.Len() >= p.Target.Len() {
		q.needed &= p.InSync | p.Target
	}
	if p.Leader != 0 && !p.InSync.Has(p.Leader) {
		q.failf("the leader is in sync", "node %d leads", p.Leader)
	}
	var members meta.NodeSet // a removed node leaves the set, and Min then holds back the confirms
	for n := range v.Nodes() {
		members |= meta.Nodes(n.Number)
	}
	if !a.damaged && definition.Durable && p.InSync.Len() < min(int(p.Min), (before.InSync&members).Len()) {
		q.failf("the in-sync set keeps its minimum", "it has %d of %d nodes", p.InSync.Len(), p.Min)
	}
	if p.Leader != before.Leader && p.Leader != 0 {
		q.ended[before.Epoch] = time.Now()
	}
	if p.Epoch != before.Epoch {
		q.term = nil
	}
	if q.term != nil {
		q.term.checkAdded(before)
		q.term.checkInSync()
	}
}

// AtRest returns an error unless the in-sync mirrors know all that their leaders have to tell.
func (a *Auditor) AtRest() error {
	for _, q := range a.queues {
		if q.term == nil {
			continue
		}
		for r := range q.mirrors(q.placement.InSync) {
			if !covers(r.Receipts, q.term.receipts) {
				return fmt.Errorf("%s: %v lacks receipts", q.name, r)
			}
			if r.Stream != nil && stateOf(r.Stream).commit != stateOf(q.term.log).commit {
				return fmt.Errorf("%s: %v lacks the commit", q.name, r)
			}
		}
	}
	return nil
}

func covers(all, some *mirror.Receipts) bool {
	return any(all).(interface{ SimCovers(*mirror.Receipts) bool }).SimCovers(some)
}
