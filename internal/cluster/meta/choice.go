package meta

import "slices"

// roster has node number n at index n-1. Its methods choose nodes for replicas. They take lists of numbers instead of a
// NodeSet, so they can be simulated with more than MaxNodes. Every release must choose alike, because each node
// applies the same commands.
type roster []member

// rank is a sort key for choosing a node. Lower ranks are preferred.
type rank [7]int

// no returns 0 for true and 1 for false, so that true ranks first.
func no(b bool) int {
	if b {
		return 0
	}
	return 1
}

// best returns the first of the nodes with the lowest rank, or 0 if among is empty.
func (r roster) best(among []uint8, rankOf func(*member) rank) (best uint8) {
	var least rank
	for _, number := range among {
		own := rankOf(&r[number-1])
		if best == 0 || slices.Compare(own[:], least[:]) < 0 {
			best, least = number, own
		}
	}
	return best
}

// crowding returns how many of the replicas are in the zone of the given node.
func (r roster) crowding(replicas []uint8, node uint8) (count int) {
	for _, number := range replicas {
		if r[number-1].node.Zone == r[node-1].node.Zone {
			count++
		}
	}
	return count
}

// nextReplica chooses the node for one more of p's count replicas. It prefers current targets, among those the leader
// and the in-sync members, and then live nodes: first in the zones that the chosen ones use least, and there the
// node with the fewest replicas.
func (r roster) nextReplica(p *Placement, count int, chosen, among []uint8) uint8 {
	return r.best(among, func(m *member) rank {
		n := m.node
		return rank{
			no(!n.Replaced || count == 1), no(p.Target.Has(n.Number)), no(p.Leader == n.Number),
			no(p.InSync.Has(n.Number)), no(n.accepting()), r.crowding(chosen, n.Number), m.replicas,
		}
	})
}

// replicaMove is a possible move of one replica.
type replicaMove struct {
	from, to uint8
	zoneGain int // how many fewer of the queue's other replicas share its zone afterwards
	loadGap  int // how many more replicas from has than to
}

// improves reports whether the move spreads its queue better over the zones, or equally well with less imbalance
// between two nodes. A series of such moves therefore ends.
func (m replicaMove) improves() bool { return m.zoneGain > 0 || m.zoneGain == 0 && m.loadGap >= 2 }

// bestMove returns the most useful move of one of a queue's replicas. Neither sources nor destinations may be empty.
func (r roster) bestMove(leader uint8, replicas, sources, destinations []uint8) replicaMove {
	moveFrom := func(from uint8) replicaMove {
		others := slices.DeleteFunc(append(make([]uint8, 0, MaxNodes), replicas...), func(n uint8) bool { return n == from })
		to := r.best(destinations, func(m *member) rank { return rank{r.crowding(others, m.node.Number), m.replicas} })
		return replicaMove{from, to, r.crowding(others, from) - r.crowding(others, to), r[from-1].replicas - r[to-1].replicas}
	}
	return moveFrom(r.best(sources, func(m *member) rank {
		move := moveFrom(m.node.Number)
		return rank{-move.zoneGain, -move.loadGap, no(move.from != leader)}
	}))
}
