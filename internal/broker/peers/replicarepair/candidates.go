package replicarepair

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
)

// serviceContents answers a queue's ID with the Contents of the node's replica.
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
	var asking sync.WaitGroup
	for i := range p.Candidates {
		c := &p.Candidates[i]
		asking.Go(func() {
			var err error
			if c.Node.ID == node.ID() {
				c.Contents = host.ReplicaContents(q.ID)
			} else {
				c.Contents, err = peer.AskOften[Contents](node, c.Node.ID, serviceContents, timeout, q.ID)
			}
			c.Answered = err == nil
		})
	}
	asking.Wait()
	return p
}
