package replicarepair

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
)

// serviceContents answers a queue's ID with the Contents of the node's replica. Only nodes with peer.FeatureAfter070 are asked.
const serviceContents = "replica-contents"

// Compare asks all running nodes at once what they hold of a queue, and waits at most timeout for them. It returns nil if
// there is nothing to compare, because a running replica is in sync and so has every confirmed message.
func Compare(node *peer.Node, host Host, view *meta.View, q *meta.Queue, timeout time.Duration) *Promotion {
	placement, placed := view.Placement(q.ID)
	if !placed {
		return nil
	}
	p := &Promotion{view: view, queue: q, placement: placement}
	for n := range view.Nodes() {
		switch {
		case !n.Alive || n.Witness:
		case placement.InSync.Has(n.Number) && !placement.Outdated:
			return nil
		default:
			p.Candidates = append(p.Candidates, Candidate{Node: n})
		}
	}
	slices.SortFunc(p.Candidates, func(a, b Candidate) int { return cmp.Compare(a.Node.Name, b.Node.Name) })
	earlierRelease := node.Lacking(peer.FeatureAfter070)
	var asking sync.WaitGroup
	for i := range p.Candidates {
		c := &p.Candidates[i]
		asking.Go(func() {
			var err error
			switch {
			case c.Node.ID == node.ID():
				c.Contents, c.Counted = host.ReplicaContents(q.ID), true
			case slices.Contains(earlierRelease, c.Node.Name):
				var ends map[uint64]uint64
				ends, err = peer.Ask[map[uint64]uint64](node, c.Node.ID, ServiceReplicaEnds, timeout, []uint64{q.ID})
				c.End = ends[q.ID]
			default:
				c.Contents, err = peer.AskOften[Contents](node, c.Node.ID, serviceContents, timeout, q.ID)
				c.Counted = err == nil
			}
			c.Answered = err == nil
		})
	}
	asking.Wait()
	return p
}
