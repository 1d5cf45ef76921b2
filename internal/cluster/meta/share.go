package meta

import "maps"

// Share counts one node's part of the cluster's queues.
type Share struct {
	Leads  int // queues that the node leads
	InSync int // queues for which it is in sync, including those that it leads
	Behind int // queues for which it should have a replica but is not in sync yet

	// Alone counts the queues that have no in-sync replica on another live node. They are unavailable
	// whenever this node is down.
	Alone int
}

// Waiting returns the number of queues without a leader. Its cost depends only on the number of nodes.
func (v *View) Waiting() int {
	if v.cluster == nil {
		return 0
	}
	n := v.cluster.placements.items.Len()
	for _, m := range v.members() {
		n -= m.leads
	}
	return n
}

// Shares returns each node's Share, by Node.Number. It is empty on a standalone node. The first call on a view visits its queues.
func (v *View) Shares() map[uint8]Share {
	if v.cache == nil {
		return v.countShares()
	}
	if v.cache.shares.Load() == nil {
		v.cache.shares.Store(new(v.countShares()))
	}
	return maps.Clone(*v.cache.shares.Load())
}

func (v *View) countShares() map[uint8]Share {
	shares := map[uint8]Share{}
	var alive NodeSet
	for n := range v.Nodes() {
		shares[n.Number] = Share{}
		if n.Alive {
			alive |= Nodes(n.Number)
		}
	}
	for p := range v.Placements() {
		for number := range (p.InSync | p.Target).All() {
			s := shares[number]
			switch {
			case !p.InSync.Has(number):
				s.Behind++
			case p.InSync&alive&^Nodes(number) == 0:
				s.Alone++
				fallthrough
			default:
				s.InSync++
			}
			if p.Leader == number {
				s.Leads++
			}
			shares[number] = s
		}
	}
	return shares
}
