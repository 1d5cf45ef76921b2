package world

import (
	"slices"
	"time"

	"amqpd/internal/broker"
)

// This file has an operator who follows docs/run/recovery.md too early, twice, or on the wrong node.

// forcedEra is the time in which a force-booted node serves without the nodes that were thought dead. Each end is 0 before it.
type forcedEra struct{ began, ended time.Duration }

// confirmedInForcedEra reports whether m must arrive from its own queue, although others may be set aside.
func (w *World) confirmedInForcedEra(m *message) bool {
	e := w.forced
	return e.began != 0 && m.sent > e.began && m.confirmed != 0 && (e.ended == 0 || m.confirmed < e.ended)
}

// forked reports whether the cluster has given up a part of its history.
func (w *World) forked() bool { return len(w.salvaged) > 0 || w.round.has(forcesBoot) }

// forceBoot stops the node, runs force_boot, and waits until the node serves again. A survivor that has yet to miss
// its leader makes the command void. The node's log then asks for it once more.
func (n *node) forceBoot() {
	for range 2 {
		n.restartForced()
		if n.w.await(30*time.Second, func() bool { return n.server != nil }) {
			return
		}
	}
	n.w.violate("a force-booted node serves", "%v is not ready", n)
}

func (n *node) restartForced() {
	release := n.keepDown((*node).stop)
	n.requestForceBoot()
	release()
}

// requestForceBoot runs the command force_boot, which acts at the node's next start.
func (n *node) requestForceBoot() {
	w := n.w
	w.logf("  operator at %v: force_boot", n)
	w.processes = append(w.processes, n)
	w.seams.Enter(len(w.processes) - 1) // the command runs on the node's machine
	err := broker.ForceBoot(dataDir)
	w.seams.Enter(0)
	w.must(err)
}

// loseMajority lets most nodes fail, and forces one to continue that may have failed first. Then the others return, and take
// over the queues.
func loseMajority(i incident) {
	w, dead := i.w, i.others()
	chance := func(oneIn int) bool { return i.random.IntN(oneIn) == 0 }
	if len(dead) > 2 && chance(2) { // a second survivor
		dead = dead[1:]
	}
	release := map[*node]func(){}
	fail := func(n *node) { release[n] = n.keepDown(oneOf(i.random, (*node).kill, (*node).kill, (*node).cutPower)) }
	if chance(2) { // every message then has to outlast the handover
		w.stalls++
		defer func() { w.stalls-- }()
	}
	fail(i.node)
	w.keepBusy(oneOf(i.random, 0, 2*time.Second, 6*time.Second))
	for _, n := range dead {
		fail(n)
	}
	hasRival := chance(5) // the operator's first choice fails too
	if hasRival {
		release[dead[0]]()
		i.continueWith(dead[0], nil)
		w.keepBusy(3 * time.Second)
		fail(dead[0])
	}
	release[i.node]()
	i.continueWith(i.node, oneOf(i.random, dead, dead, nil))
	if !hasRival { // of two forced nodes, either may have to set its messages aside
		w.forced.began = w.now()
	}
	w.keepBusy(5 * time.Second)
	if chance(4) {
		i.node.forceBoot()
		w.keepBusy(3 * time.Second)
	}
	w.forced.ended = w.now()
	for _, n := range dead {
		release[n]()
		time.Sleep(randomSpan(i.random) / 2)
	}
	w.require("every node serves", "every replica catches up", "replicas have the same contents")
	moveLeaders(i)
}

// continueWith force-boots n, removes some dead nodes, and perhaps promotes n for the queues that are down.
func (i incident) continueWith(n *node, removed []*node) {
	w := i.w
	n.forceBoot()
	time.Sleep(5 * time.Second) // until the dead nodes are shown as down
	if i.random.IntN(2) == 0 {
		for q := range w.definitions().Queues("/") {
			if w.leaderOf(q.Name) == nil {
				n.order("POST", queuePath(q.Name)+"/actions", object{"action": "force_lead", "node": n.name()})
			}
		}
	}
	for _, other := range removed {
		n.order("DELETE", "nodes/"+other.name(), nil) // it is refused while a queue needs the node
	}
}

// forceNeedlessly runs force_boot on a node of a cluster that has its majority. That must change nothing.
func forceNeedlessly(i incident) {
	if len(i.w.nodes) > 2 && i.random.IntN(2) == 0 {
		leaveRequest(i)
		return
	}
	for range 1 + i.random.IntN(2) {
		i.node.forceBoot()
	}
}

// leaveRequest runs force_boot on a node that waits for its cluster, but the partition ends before the node is restarted. The
// node then restarts during a second partition, and must wait again instead of forcing a boot.
func leaveRequest(i incident) {
	w, n := i.w, i.node
	for partition := range 2 {
		heal := i.partition(i.others(), true)
		n.keepDown((*node).kill)()
		w.keepBusy(12 * time.Second) // longer than a force boot looks for a leader
		if partition == 0 {
			n.requestForceBoot()
		}
		if n.server != nil {
			w.violate("a request to force a boot ends with its outage", "%v serves without its cluster", n)
		}
		heal()
		w.await(time.Minute, func() bool { return n.server != nil })
	}
}

// mistakeNode gives the commands for a dead node to one that runs, twice. None may cost a message.
func mistakeNode(i incident) {
	w := i.w
	for range 2 {
		if w.anyNode().order("DELETE", "nodes/"+i.node.name(), nil) {
			w.violate("a running node is not removed", "%v is", i.node)
		}
		for _, t := range w.traffic {
			w.hurry(t.name)
			w.anyNode().order("POST", queuePath(t.name)+"/actions", object{"action": "force_lead", "node": i.node.name()})
		}
	}
}

// removeTooEarly removes a node that has crashed, twice. The node then returns with its disk.
func removeTooEarly(i incident) {
	release := i.node.keepDown((*node).kill)
	for range 2 {
		i.w.keepBusy(2 * time.Second)
		i.others()[0].order("DELETE", "nodes/"+i.node.name(), nil) // it is refused while a queue needs the node
	}
	i.hold()
	release()
}

// require is verify for the named invariants, in the middle of a procedure.
func (w *World) require(names ...string) {
	w.verifyThose(func(i invariant) bool { return slices.Contains(names, i.name) })
}
