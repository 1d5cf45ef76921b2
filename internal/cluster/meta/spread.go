package meta

import (
	"cmp"
	"slices"
)

// SpreadQueues spreads each queue's replicas over the zones, and then balances the nodes. It skips exclusive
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

// spreadOnce moves at most one replica of each queue.
func (t *txn) spreadOnce(queues []*Queue) (moved bool) {
	takes := t.nodes((*Node).accepting)
	for _, q := range queues {
		if m := t.bestMove(q, takes, takes); m.improves() {
			t.moveReplica(q, m)
			moved = true
		}
	}
	return moved
}

// bestMove returns the most useful move of one of q's replicas, or the zero value if none can move.
func (t *txn) bestMove(q *Queue, sources, destinations NodeSet) replicaMove {
	p, _ := t.next.Placement(q.ID)
	sources, destinations = sources&p.Target, destinations&^p.Target
	if want := t.wanted(q, p); want.pinned || want.named != 0 || sources == 0 || destinations == 0 {
		return replicaMove{}
	}
	return t.next.members().bestMove(p.Leader, p.Target.list(), sources.list(), destinations.list())
}

func (t *txn) moveReplica(q *Queue, m replicaMove) {
	p, _ := t.next.Placement(q.ID)
	t.change(p, func(p *Placement) bool {
		p.Target = p.Target&^Nodes(m.from) | Nodes(m.to)
		return true
	})
}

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
// or leaving node keeps only the queues that no other node can lead.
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
		case n.Alive && (n.Draining || n.Leaving):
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
