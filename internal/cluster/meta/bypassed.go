package meta

import (
	"fmt"
	"strconv"
	"strings"
)

// A replica is bypassed if it was down when an operator promoted one that may lack messages. Even if it was out of sync, it may have
// the only copy of confirmed messages that is left. So its node sets it aside when it returns, instead of following the new leader.

// bypassedPrefix, followed by a queue's ID, "_" and a node's ID, names the global parameter that marks a bypassed replica.
const bypassedPrefix = "internal_bypassed_"

func bypassedName(queue uint64, node string) string {
	return fmt.Sprintf("%s%d_%s", bypassedPrefix, queue, node)
}

func markBypassed(queue uint64, node string) Command {
	return PutGlobalParameter{Parameter: GlobalParameter{Name: bypassedName(queue, node), Value: []byte("true")}}
}

// mayBeOn reports whether a node that is down may have a replica. Placements no longer list a node that has been replaced.
func (p *Placement) mayBeOn(n *Node) bool {
	return (p.InSync | p.Target).Has(n.Number) || (n.Replaced && !n.Witness)
}

// ForcePromotion returns a ForceLead together with the marks of the replicas that it bypasses.
func (v *View) ForcePromotion(q *Queue, to *Node) Command {
	commands := []Command{ForceLead{Vhost: q.Vhost, Name: q.Name, ID: q.ID, To: to.Name}}
	p, placed := v.Placement(q.ID)
	if !placed || !q.Durable || (p.InSync.Has(to.Number) && !p.Outdated) {
		return commands[0]
	}
	for n := range v.Nodes() {
		// A node that has just failed may be alive in v, and down when the command is applied. If the node stays alive, the
		// whole batch fails, unless its replica is outdated.
		if (p.InSync.Has(n.Number) && !p.Outdated) || (!n.Alive && p.mayBeOn(n)) {
			commands = append(commands, markBypassed(q.ID, n.ID))
		}
	}
	return Batch{Commands: commands}
}

// AlsoBypassing adds to a result of ForcePromotion the marks of running nodes, whose replicas may have messages that the
// promoted replica has never received.
func AlsoBypassing(promotion Command, q *Queue, running []*Node) Command {
	if len(running) == 0 {
		return promotion
	}
	batch, isBatch := promotion.(Batch)
	if !isBatch {
		batch.Commands = []Command{promotion}
	}
	for _, n := range running {
		batch.Commands = append(batch.Commands, markBypassed(q.ID, n.ID))
	}
	return batch
}

// BypassRemoved returns the marks for a node's replicas of the queues without a leader, because ForcePromotion cannot mark
// a node that has been removed. Call it before the ForgetNode, and propose the marks after it, when they are no longer void.
func (v *View) BypassRemoved(n *Node) (marks []Command) {
	for p := range v.Placements() {
		if p.Leader != 0 || !p.mayBeOn(n) || p.InSync == Nodes(n.Number) {
			continue
		}
		q, _ := v.QueueByID(p.Queue)
		if q.Durable && q.DelaysFor == "" {
			marks = append(marks, markBypassed(q.ID, n.ID))
		}
	}
	return marks
}

// Bypassed reports whether a node has yet to set aside its replica of a queue. A mark is void once the node is in sync: it
// has been promoted again, or has returned with a release that ignores the mark.
func (v *View) Bypassed(queue uint64, node string) bool {
	p, placed := v.Placement(queue)
	n, known := v.Node(node)
	if !placed || (known && p.InSync.Has(n.Number)) {
		return false
	}
	_, marked := v.globals.get(bypassedName(queue, node))
	return marked
}

// EndBypass returns the command that removes the mark of a bypassed replica.
func EndBypass(queue uint64, node string) Command {
	return DeleteGlobalParameter{Name: bypassedName(queue, node)}
}

// EndVoidBypasses returns the commands that remove void marks, and those of deleted queues.
func (v *View) EndVoidBypasses() (commands []Command) {
	for p := range v.globals.from(bypassedPrefix) {
		rest, isMark := strings.CutPrefix(p.Name, bypassedPrefix)
		if !isMark {
			break
		}
		number, node, _ := strings.Cut(rest, "_")
		queue, _ := strconv.ParseUint(number, 10, 64)
		if !v.Bypassed(queue, node) {
			commands = append(commands, DeleteGlobalParameter{Name: p.Name})
		}
	}
	return commands
}
