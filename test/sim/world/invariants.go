package world

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"amqpd/internal/broker"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
)

// invariant is a condition that must hold at the latest within some time after its phase has begun.
//
// Each delivery is checked as it happens (traffic.deliver): it is of a message that was sent, unchanged, not early,
// in order, and flagged if it is a repeat. So is each confirm and removal (custody.go), and each step of replication
// (package audit).
type invariant struct {
	name   string
	when   phase
	within time.Duration
	check  func(*World) error
}

type phase int

const (
	always       phase = iota
	whileLasting       // one node has a fault that stays
	afterRepair        // all faults of a round are repaired
	whileBusy          // now and then between two rounds
	atEnd              // the publishers have stopped
)

var invariants = []invariant{
	{"a move adds before it removes", always, 0, replicasStay},
	{"no queue disappears", always, 0, queuesStay},
	{"a disk with room raises no alarm", always, 0, noDiskAlarm},
	{"a node rejoins a healthy cluster at once", always, 0, rejoinsAtOnce},

	{"a healthy majority confirms", whileLasting, 40 * time.Second, majorityConfirms},
	{"a login waits for no silent node", whileLasting, 40 * time.Second, loginsAreQuick},
	{"a replica that keeps pace is in sync", whileLasting, time.Minute, nearReplicaInSync},
	{"confirms do not wait for one slow disk", whileLasting, time.Minute, slowDiskLeftOut},
	{"a move ends", whileLasting, 90 * time.Second, moveEnds},

	{"every node serves", afterRepair, 2 * time.Minute, allReady},
	{"the members have their votes", afterRepair, 2 * time.Minute, votesAreGiven},
	{"every replica catches up", afterRepair, 2 * time.Minute, allInSync},
	{"replicas have the same contents", afterRepair, 0, contentsAgree},
	{"replicas have the same offsets and sequences", afterRepair, 0, namesAgree},
	{"all nodes have the same definitions", afterRepair, 2 * time.Minute, definitionsAgree},
	{"a flow's check of a round passes", afterRepair, 2 * time.Minute, eachFlow((*traffic).auditRound)},
	{"an upgrade is held until it is finalized", afterRepair, 2 * time.Minute, holdFollowsOperator},
	{"every flow confirms again", afterRepair, 2 * time.Minute, eachFlow((*traffic).confirmsAgain)},
	{"every publish is answered", afterRepair, 2 * time.Minute, eachFlow((*traffic).allAnswered)},
	{"every confirmed message arrives", afterRepair, 2 * time.Minute, eachFlow((*traffic).allArrived)},

	{"a healthy cluster takes a backup", whileBusy, time.Minute, backupIsWhole},
	{"a healthy cluster gives its standby a complete point", whileBusy, 2 * time.Minute, pointIsWhole},

	{"the replicas end up equal and empty", atEnd, time.Minute, replicasAgree},
	{"the mirrors end up with all receipts and commits", atEnd, time.Minute, func(w *World) error { return w.auditor.AtRest() }},
	{"each reference has its entry", atEnd, time.Minute, referencesAreExact},
	{"a flow's own check passes", atEnd, time.Minute, eachFlow((*traffic).audit)},
}

func eachFlow(check func(*traffic) error) func(*World) error {
	return func(w *World) error {
		for _, t := range w.traffic {
			if err := check(t); err != nil {
				return fmt.Errorf("%s: %w", t.name, err)
			}
		}
		return nil
	}
}

// replicasStay checks that only the loss of a disk lowers the number of replicas that have a backlog.
func replicasStay(w *World) error {
	for _, r := range w.replicas {
		complete := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return !r.complete[n] })
		wanted := r.wanted
		if w.round.has(losesDisk) {
			wanted--
		}
		if !w.ending && !w.forked() && r.backlog != nil && len(complete) < wanted {
			return fmt.Errorf("only %v have the backlog of %s, instead of %d nodes", complete, r.name, wanted)
		}
	}
	return nil
}

func queuesStay(w *World) error {
	for _, t := range w.traffic {
		if _, exists := w.definitions().Queue("/", t.name); !exists && !t.temporary {
			return fmt.Errorf("%s is gone", t.name)
		}
	}
	return nil
}

func noDiskAlarm(w *World) error {
	for _, n := range w.nodes {
		if n.broker != nil && !w.round.strikes(n, failsIO) && n.broker.OwnAlarms()&broker.AlarmDisk != 0 {
			return fmt.Errorf("%v has %v of %d bytes", n, n.volume.usage(), n.volume.size)
		}
	}
	return nil
}

func rejoinsAtOnce(w *World) error {
	if len(w.round.steps) != 1 || w.round.has(stopsAll|losesDisk|failsIO|procedure|stopsMost|mistaken) {
		return nil
	}
	// After a short absence the others may still be electing a leader.
	for _, n := range w.nodes {
		if n.process != 0 && n.server == nil && n.started > w.roundBegan+8*time.Second && w.now() > n.started+3*time.Second {
			return fmt.Errorf("%v is not ready after 3 s", n)
		}
	}
	return nil
}

// victim returns the node with the lasting fault, and the others.
func (w *World) victim() (*node, []*node) {
	index := w.round.steps[0].target
	return w.nodes[index], slices.Concat(w.nodes[:index], w.nodes[index+1:])
}

// keepsMajority reports whether the cluster can decide during the round's lasting fault. Of two nodes, only one votes.
func (w *World) keepsMajority() bool {
	victim, _ := w.victim()
	return len(w.nodes) > 2 || w.round.has(harmless|setsClock) || (victim.broker != nil && !w.seams.Votes(victim.broker))
}

// blamed reports whether n is at the other end of a cut link, and the cluster has taken that end for the faulty one.
func (w *World) blamed(n *node) bool {
	victim, _ := w.victim()
	if !w.round.has(cutsSome) || victim.host.Reaches(n.host) {
		return false
	}
	m, _ := victim.broker.Definitions().NodeNamed(n.name())
	return !m.Alive
}

// majorityConfirms checks that each queue with enough replicas on healthy nodes confirms through one of those.
func majorityConfirms(w *World) error {
	victim, healthy := w.victim()
	v := healthy[0].broker.Definitions()
	for _, t := range w.traffic {
		if t.temporary {
			continue
		}
		q, _ := v.Queue("/", t.name)
		p, _ := v.Placement(q.ID)
		if t.unmirrored && slices.Equal(w.members(v, p.InSync), []*node{victim}) { // a new policy cannot copy from it
			continue
		}
		rest := slices.DeleteFunc(w.members(v, p.Target), func(n *node) bool { return n == victim || w.blamed(n) })
		if t.ownFormat || t.refuses && !t.moves || len(rest) < int(p.Min) || t.lastConfirmed > w.roundBegan+5*time.Second {
			continue
		}
		if !slices.ContainsFunc(healthy, t.probe) {
			return fmt.Errorf("%s: %s", t.name, w.describe(v, p))
		}
	}
	return nil
}

func loginsAreQuick(w *World) error {
	_, healthy := w.victim()
	for _, n := range healthy {
		if w.plan.pausesMinority && w.blamed(n) {
			continue
		}
		if err := n.visit(portAMQP, 800*time.Millisecond, loginAMQP10); err != nil {
			return fmt.Errorf("AMQP 1.0 on %v: %w", n, err)
		}
	}
	return nil
}

// nearReplicaInSync applies to a node with a wrong clock, or with a round trip of up to 80 ms.
func nearReplicaInSync(w *World) error {
	victim, _ := w.victim()
	if kind := w.round.steps[0].fault.name; kind != "clock" && kind != "far" || victim.host.Delay > 40*time.Millisecond {
		return nil
	}
	return allInSync(w)
}

// slowDiskLeftOut checks that a node with a very slow disk has left the in-sync set of each busy queue that can do
// without it. It may have returned since.
func slowDiskLeftOut(w *World) error {
	victim, _ := w.victim()
	if victim.volume.slowness < 300*time.Millisecond {
		return nil
	}
	for _, r := range w.replicas {
		// A leader hands over when it is 1 s late. Shorter syncs add up to that only if a confirm waits for each.
		if victim.volume.slowness < 1200*time.Millisecond && w.leaderOf(r.name) == victim {
			continue
		}
		t := w.trafficNamed(r.name)
		if t != nil && t.rules == ordered && !t.elsewhere && !t.refuses && r.placement.Target.Len() > int(r.placement.Min) && !r.wasOut[victim.index] {
			return fmt.Errorf("%s: %s", r.name, w.describe(w.definitions(), &r.placement))
		}
	}
	return nil
}

// moveEnds moves an idle queue to two working nodes, one of which may be far away.
func moveEnds(w *World) error {
	victim, healthy := w.victim()
	if len(healthy) < 2 {
		return nil
	}
	if w.round.has(cutsSome) { // a leader cannot fill a replica that it does not reach
		return nil
	}
	to := []*node{healthy[0], healthy[len(healthy)-1]}
	if w.round.has(harmless) {
		to[1] = victim
	}
	v := to[0].broker.Definitions()
	q, _ := v.Queue("/", idleQueue)
	p, _ := v.Placement(q.ID)
	are := func(set meta.NodeSet) bool {
		nodes := w.members(v, set)
		return len(nodes) == 2 && slices.Contains(nodes, to[0]) && slices.Contains(nodes, to[1])
	}
	if !are(p.Target) {
		to[0].order("PUT", "policies/%2F/"+idleQueue, mirrorPolicy(idleQueue, "nodes", []string{to[0].name(), to[1].name()}, 1))
	}
	if !are(p.InSync) {
		return fmt.Errorf("to %v: %s", to, w.describe(v, p))
	}
	return nil
}

func allReady(w *World) error {
	for _, n := range w.nodes {
		if n.server == nil {
			return fmt.Errorf("%v is not ready", n)
		}
	}
	for _, n := range w.nodes {
		if n.broker.OwnAlarms() != 0 {
			return fmt.Errorf("%v has an alarm", n)
		}
		if n.broker.Paused() {
			return fmt.Errorf("%v is paused", n)
		}
		if w.plan.alone() {
			return nil
		}
		for _, other := range w.nodes {
			if m, known := n.broker.Definitions().Node(other.broker.ID()); !known || !m.Alive {
				return fmt.Errorf("%v takes %v for down", n, other)
			}
		}
	}
	return nil
}

// votesAreGiven checks that a cluster of three or more would survive the loss of a voter. A node that was removed, and has returned
// with its data, is ready a moment before that.
func votesAreGiven(w *World) error {
	const fewest = 3
	err := allReady(w)
	if err != nil || len(w.nodes) < fewest {
		return err
	}
	members := w.nodes[0].broker.Cluster().Members()
	voters := slices.DeleteFunc(slices.Clone(members), func(m cluster.Member) bool { return !m.Voter })
	if len(voters) < fewest {
		return fmt.Errorf("only %d of %d members vote", len(voters), len(members))
	}
	return nil
}

func allInSync(w *World) error {
	if err := allReady(w); err != nil {
		return err
	}
	for _, n := range w.nodes {
		v := n.broker.Definitions()
		for q := range v.AllQueues("/") {
			p, placed := v.Placement(q.ID)
			if placed && (p.Leader == 0 || p.InSync != p.Target) {
				return fmt.Errorf("%s on %v: %s", q.Name, n, w.describe(v, p))
			}
		}
	}
	return nil
}

// definitionsAgree compares what the nodes export for the default virtual host.
func definitionsAgree(w *World) error {
	exports := make([]json.RawMessage, len(w.nodes))
	for i, n := range w.nodes {
		if err := n.request("GET", "definitions/%2F", nil, &exports[i]); err != nil {
			return err
		}
		if !bytes.Equal(exports[i], exports[0]) {
			return fmt.Errorf("%v has %s, and %v has %s", w.nodes[0], exports[0], n, exports[i])
		}
	}
	return nil
}

func replicasAgree(w *World) (err error) {
	v := w.definitions()
	for q := range v.AllQueues("/") {
		p, placed := v.Placement(q.ID)
		if !placed {
			continue
		}
		nodes := w.members(v, p.InSync)
		first, firstEnd := w.seams.Replica(nodes[0].broker, q.ID)
		for _, n := range nodes[1:] {
			live, end := w.seams.Replica(n.broker, q.ID)
			if lacking(live, first)+lacking(first, live) > 0 || end != firstEnd {
				return fmt.Errorf("%s differs on %v and %v", q.Name, nodes[0], n)
			}
		}
	}
	for _, n := range w.nodes {
		n.broker.EachQueue("/", "", func(q *broker.QueueView) bool {
			if q.Kind != "stream" && q.Ready+q.Unacked > 0 {
				err = errors.Join(err, fmt.Errorf("%s has %d ready and %d unacknowledged messages", q.Name, q.Ready, q.Unacked))
			}
			return true
		})
	}
	return err
}
