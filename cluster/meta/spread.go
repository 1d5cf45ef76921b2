package meta

import (
	"cmp"
	"slices"
)

// SpreadQueues balances replicas across the nodes with as few moves as possible. It skips exclusive
// queues and queues whose policy names their nodes. If the leader's own replica is to be moved, the
// leader hands over leadership first.
type SpreadQueues struct{}

func (c SpreadQueues) code(*coder) Command { return c }

func (c SpreadQueues) apply(t *txn) error {
	if t.next.cluster == nil {
		return nil
	}
	var queues []*Queue
	for _, v := range slices.Collect(t.next.Vhosts()) {
		own, _ := t.vhost(v.Name)
		queues = slices.AppendSeq(queues, own.allQueues())
	}
	for t.spreadOnce(queues) {
	}
	return nil
}

// spreadOnce moves at most one replica of each queue. Every move reduces the imbalance between two
// nodes, so repeated calls terminate.
func (t *txn) spreadOnce(queues []*Queue) (moved bool) {
	takes := t.nodes((*Node).accepting)
	for _, q := range queues {
		p, _ := t.next.Placement(q.ID)
		if want := t.wanted(q, p); want.pinned || want.named != 0 {
			continue
		}
		from := t.best(p.Target&takes, func(m *member) rank { return rank{-m.replicas, no(m.node.Number != p.Leader)} })
		to := t.best(takes&^p.Target, func(m *member) rank { return rank{m.replicas} })
		if from == 0 || to == 0 || t.replicasOn(from)-t.replicasOn(to) < 2 {
			continue
		}
		moved = true
		t.change(p, func(p *Placement) bool {
			p.Target = p.Target&^Nodes(from) | Nodes(to)
			return true
		})
	}
	return moved
}

func (t *txn) replicasOn(node uint8) int { return t.next.cluster.members[node-1].replicas }

// ReplicaMovesAmong plans what SpreadQueues would do if only the given queues existed. It returns a
// PlaceQueue for each queue that should move.
func (v *View) ReplicaMovesAmong(queues []*Queue) (moves []Command) {
	if v.cluster == nil {
		return nil
	}
	// The scratch transaction counts only these queues, and is never published.
	t := begin(v)
	c := t.ownCluster()
	for i := range c.members {
		c.members[i].replicas = 0
	}
	var counted []*Queue
	for _, q := range queues {
		if p, placed := v.Placement(q.ID); placed {
			c.count(p, 1)
			counted = append(counted, q)
		}
	}
	for t.spreadOnce(counted) {
	}
	for _, q := range counted {
		old, _ := v.Placement(q.ID)
		if p, _ := t.next.Placement(q.ID); p.Target != old.Target {
			move := PlaceQueue{Vhost: q.Vhost, Name: q.Name, ID: q.ID}
			for number := range p.Target.All() {
				move.Target = append(move.Target, c.members[number-1].node.Name)
			}
			moves = append(moves, move)
		}
	}
	return moves
}

// LeadMoves plans how to balance queue leaders across the nodes, and returns the new leader for each
// queue that should move. Only a node that is in sync and in Target can become the leader. A draining
// node keeps only the queues that no other node can lead.
func (v *View) LeadMoves() map[uint64]uint8 { return v.leadMoves(slices.Collect(v.Placements())) }

// LeadMovesAmong is like LeadMoves, but counts and moves only the given queues.
func (v *View) LeadMovesAmong(queues []*Queue) map[uint64]uint8 {
	var placements []*Placement
	for _, q := range queues {
		if p, placed := v.Placement(q.ID); placed {
			placements = append(placements, p)
		}
	}
	return v.leadMoves(placements)
}

func (v *View) leadMoves(placements []*Placement) map[uint64]uint8 {
	leads := make([]int, len(v.members())+1)
	for _, p := range placements {
		leads[p.Leader]++
	}
	var takes, drained NodeSet
	for n := range v.Nodes() {
		switch {
		case n.accepting():
			takes |= Nodes(n.Number)
		case n.Alive && n.Draining:
			drained |= Nodes(n.Number)
		}
	}
	moves := map[uint64]uint8{}
	for again := true; again; {
		again = false
		for _, p := range placements {
			now := cmp.Or(moves[p.Queue], p.Leader)
			to := uint8(0)
			for n := range (p.InSync & p.Target & takes &^ Nodes(now)).All() {
				if to == 0 || leads[n] < leads[to] {
					to = n
				}
			}
			if now == 0 || to == 0 || !drained.Has(now) && leads[now]-leads[to] < 2 {
				continue
			}
			again = true
			leads[now]--
			leads[to]++
			moves[p.Queue] = to
		}
	}
	for queue, to := range moves {
		if p, _ := v.Placement(queue); p.Leader == to {
			delete(moves, queue)
		}
	}
	return moves
}
