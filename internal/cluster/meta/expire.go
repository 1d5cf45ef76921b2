package meta

import (
	"encoding/json"
	"fmt"
)

// SuspendNode is FenceNode for a process that may still be running. It deletes no queue: a non-durable
// queue without another live replica waits for the process, until ExpireNode or until the node
// registers a new one.
type SuspendNode struct {
	ID      string
	Process uint64
}

// ExpireNode records that a fenced process is gone, and with it its replicas of non-durable queues. A
// queue that has no other in-sync replica is deleted. The command does nothing if the node is alive or
// has another process.
//
// A non-zero Queue limits it to the unreplicated queue with that ID, for a client that declares the queue
// anew. Its auto-delete exchanges stay, because that client has declared them already and binds next.
type ExpireNode struct {
	ID      string
	Process uint64
	Queue   uint64
}

// RestartCluster records that a process has started and found no other that serves clients. It deletes
// the non-durable exchanges. The command does nothing while the process of an earlier RestartCluster is
// alive, because that one's clients may have declared new exchanges.
type RestartCluster struct {
	ID      string
	Process uint64
}

func (c SuspendNode) code(k *coder) Command { k.str(&c.ID); k.uint64(&c.Process); return c }

func (c RestartCluster) code(k *coder) Command { k.str(&c.ID); k.uint64(&c.Process); return c }

func (c ExpireNode) code(k *coder) Command {
	k.str(&c.ID)
	k.uint64(&c.Process)
	k.uint64(&c.Queue)
	return c
}

// splitFenceParameter names the global parameter that exists once a command of this file was applied.
const splitFenceParameter = "internal_split_fence"

func (t *txn) noteSplitFence() {
	if !t.next.UsesSplitFence() {
		_ = PutGlobalParameter{Parameter: GlobalParameter{Name: splitFenceParameter, Value: []byte("true")}}.apply(t) // it fails only at the size limit
	}
}

// UsesSplitFence reports whether SuspendNode, ExpireNode or RestartCluster has ever been applied. Nothing depends on
// that, but the mark is stored, and a replayed log must give the same definitions as a snapshot.
func (v *View) UsesSplitFence() bool {
	_, used := v.globals.get(splitFenceParameter)
	return used
}

func (c SuspendNode) apply(t *txn) error {
	t.noteSplitFence()
	t.fence(c.ID, c.Process, true)
	return nil
}

func (c ExpireNode) apply(t *txn) error {
	t.noteSplitFence()
	n, ok := t.next.Node(c.ID)
	if !ok || n.Alive || n.Process != c.Process {
		return nil
	}
	if c.Queue != 0 {
		if p, placed := t.next.Placement(c.Queue); placed && p.InSync == Nodes(n.Number) && t.next.endsWith(p, n) {
			q, _ := t.next.QueueByID(c.Queue)
			v, _ := t.vhost(q.Vhost)
			t.dropQueueAlone(v, q)
		}
		return nil
	}
	for _, p := range t.everyPlacement() {
		if t.next.endsWith(p, n) {
			t.change(p, func(p *Placement) bool {
				p.InSync &^= Nodes(n.Number)
				return p.InSync != 0
			})
		}
	}
	return nil
}

// endsWith reports whether n has an in-sync replica of a queue that ends with n's process.
func (v *View) endsWith(p *Placement, n *Node) bool {
	if !p.InSync.Has(n.Number) {
		return false
	}
	q, _ := v.QueueByID(p.Queue)
	return !q.Durable
}

// HoldsTransient reports whether a process has an in-sync replica of a non-durable queue.
func (v *View) HoldsTransient(node string, process uint64) bool {
	n, ok := v.Node(node)
	if !ok || n.Process != process {
		return false
	}
	for p := range v.Placements() {
		if v.endsWith(p, n) {
			return true
		}
	}
	return false
}

// restartParameter names the global parameter that identifies the process of the last RestartCluster.
const restartParameter = "internal_restarted_by"

func restartedBy(id string, process uint64) string {
	text, _ := json.Marshal(fmt.Sprintf("%s %d", id, process))
	return string(text)
}

func (c RestartCluster) apply(t *txn) error {
	t.noteSplitFence()
	if last, ok := t.next.globals.get(restartParameter); ok {
		if t.nodes(func(n *Node) bool { return n.Alive && restartedBy(n.ID, n.Process) == string(last.Value) }) != 0 {
			return nil
		}
	}
	record := GlobalParameter{Name: restartParameter, Value: []byte(restartedBy(c.ID, c.Process))}
	if err := (PutGlobalParameter{Parameter: record}).apply(t); err != nil {
		return err
	}
	for _, x := range t.next.TransientExchanges() {
		_ = DeleteExchange{Vhost: x.Vhost, Name: x.Name}.apply(t) // an auto-delete exchange may have gone with an earlier one
	}
	return nil
}

// TransientExchanges returns the non-durable exchanges of all virtual hosts.
func (v *View) TransientExchanges() (list []*Exchange) {
	for vhost := range v.Vhosts() {
		for x := range v.Exchanges(vhost.Name) {
			if !x.Durable {
				list = append(list, x)
			}
		}
	}
	return list
}
