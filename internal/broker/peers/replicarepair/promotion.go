package replicarepair

import (
	"cmp"
	"slices"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/stream"
	"amqpd/store"
)

// When an operator force-promotes a replica, the other running replicas follow it, and delete the messages that it
// lacks. A Promotion compares the replicas first, so that the operator cannot delete messages by choosing the wrong node.

// Contents is what a node's replica of a queue holds. Its field names are sent to other nodes.
type Contents struct {
	// End is the sequence number after the last message that the replica has received, or the offset plus one in a stream.
	End uint64
	// Epoch is the epoch of a stream's last record. A queue's sequence numbers include their epoch.
	Epoch    uint64
	Messages uint64
	// Ranges has the sequence numbers of a queue's entries in ascending order. It is nil if there are more than MaxRanges.
	Ranges []store.Range
	// Log is nil unless the replica is that of a stream.
	Log *LogContents
}

// LogContents says which records a stream's replica holds.
type LogContents struct {
	FirstOffset  uint64 // of the oldest message
	LastPosition uint64 // of the newest record
	Epochs       []stream.Epoch
	Incomplete   bool // the replica has lost records before its end
}

// epochAt returns the epoch of the record at a position. Beyond the end, it returns the epoch of the last record.
func (l *LogContents) epochAt(position uint64) (epoch uint64) {
	for _, e := range l.Epochs {
		if e.First <= position {
			epoch = e.Epoch
		}
	}
	return epoch
}

// MaxRanges limits Contents.Ranges.
const MaxRanges = 1024

// covers reports whether c is known to have every entry of other.
func (c *Contents) covers(other *Contents) bool {
	if c.Log != nil && other.Log != nil {
		// An epoch has one leader, so two logs that have the same epoch at a position agree on all records up to there.
		sameHistory := c.Log.epochAt(other.Log.LastPosition) == other.Epoch
		return sameHistory && !c.Log.Incomplete && c.Log.FirstOffset <= other.Log.FirstOffset && other.End <= c.End
	}
	rest := c.Ranges
	for _, wanted := range other.Ranges {
		for len(rest) > 0 && rest[0].To < wanted.To {
			rest = rest[1:]
		}
		if len(rest) == 0 || rest[0].From > wanted.From {
			return false
		}
	}
	return other.Ranges != nil
}

// Candidate is a running node that could become the leader of a queue.
type Candidate struct {
	Node *meta.Node
	Contents
	Answered bool // otherwise Contents is unknown
}

// HasReplica reports whether the node is known to have received any message of the queue.
func (c *Candidate) HasReplica() bool { return c.End > 1 }

// mayLack reports whether other may hold a message that c does not.
func (c *Candidate) mayLack(other *Candidate) bool {
	return other != c && other.Messages > 0 && !c.covers(&other.Contents)
}

// Promotion is the comparison of the running replicas of a queue that has no running replica in sync.
type Promotion struct {
	Candidates []Candidate // every running node except the witnesses, sorted by name

	view      *meta.View
	queue     *meta.Queue
	placement *meta.Placement
}

// Candidate returns the candidate with the given node name, or nil.
func (p *Promotion) Candidate(node string) *Candidate {
	return p.find(func(c *Candidate) bool { return c.Node.Name == node })
}

// Unanswered returns a running node that has not said what it holds, or nil. That node may have the best replica.
func (p *Promotion) Unanswered() *Candidate {
	return p.find(func(c *Candidate) bool { return !c.Answered })
}

func (p *Promotion) find(match func(*Candidate) bool) *Candidate {
	for i := range p.Candidates {
		if match(&p.Candidates[i]) {
			return &p.Candidates[i]
		}
	}
	return nil
}

// Best returns the candidate to promote, or nil if there is none or a node has not answered. Among equal candidates it
// prefers a node that is meant to have a replica.
func (p *Promotion) Best() (best *Candidate) {
	if p.Unanswered() != nil {
		return nil
	}
	wanted := func(c *Candidate) bool { return p.placement.Target.Has(c.Node.Number) }
	for i := range p.Candidates {
		c := &p.Candidates[i]
		if best == nil || p.compare(c, best) > 0 || (p.compare(c, best) == 0 && wanted(c) && !wanted(best)) {
			best = c
		}
	}
	return best
}

// Superior returns the candidate that must be promoted instead of c, or nil if c may be promoted.
func (p *Promotion) Superior(c *Candidate) *Candidate {
	best := p.Best()
	switch {
	case best == nil || p.compare(c, best) >= 0:
		return nil
	case p.Differs(c):
		return p.find(func(other *Candidate) bool { return p.compare(c, other) < 0 && !other.mayLack(c) })
	}
	return best
}

// IsBehind reports whether another candidate must be promoted instead of c.
func (p *Promotion) IsBehind(c *Candidate) bool { return p.Superior(c) != nil }

// Differs reports whether promoting the best candidate may delete messages of c. That happens only in a queue that is not
// durable, because its replicas cannot be set aside. The operator then has to choose which messages to keep.
func (p *Promotion) Differs(c *Candidate) bool {
	best := p.Best()
	return !p.queue.Durable && best != nil && best.mayLack(c)
}

// compare orders two replicas by their newest message. The number of messages decides only a tie, because an older replica
// still has the messages that were consumed after it fell behind.
func (p *Promotion) compare(a, b *Candidate) int {
	byEnd := cmp.Compare(max(a.End, 1), max(b.End, 1)) // an empty replica ends at 1, and is as good as none
	if slices.ContainsFunc(p.Candidates, func(c Candidate) bool { return !c.Answered }) {
		return byEnd
	}
	return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), byEnd, cmp.Compare(a.Messages, b.Messages))
}

// SetAside returns the running nodes that keep their replica as a recovered queue if c is promoted, because they may hold
// messages that c lacks. Those messages may have been consumed, or c may never have received them. The queue's settings
// cannot tell which, because they may have changed since c was filled.
func (p *Promotion) SetAside(c *Candidate) (nodes []*meta.Node) {
	if !p.queue.Durable {
		return nil
	}
	for i := range p.Candidates {
		if other := &p.Candidates[i]; c.mayLack(other) {
			nodes = append(nodes, other.Node)
		}
	}
	return nodes
}

// Command returns the command that promotes c. It rests on the definitions in which the candidates were chosen, so a node
// that has returned since the comparison sets its replica aside.
func (p *Promotion) Command(c *Candidate) meta.Command {
	return meta.AlsoBypassing(p.view.ForcePromotion(p.queue, c.Node), p.queue, p.SetAside(c))
}
