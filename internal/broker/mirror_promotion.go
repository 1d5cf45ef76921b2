package broker

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/replicarepair"
	"amqpd/internal/cluster/meta"
	"amqpd/mirror"
)

// Promotion compares the running replicas of a queue that waits for an operator to force-promote one of them.
type Promotion = replicarepair.Promotion

// How long the other nodes may take to say what their replicas hold. A page that only shows the answers waits less.
const (
	promotionTimeout     = 5 * time.Second
	promotionViewTimeout = time.Second
)

// ErrNotCompared means that ForceLead has changed nothing, because a running node did not say what its replica holds.
var ErrNotCompared = errors.New("the replicas cannot be compared")

// Promotion returns the comparison by which ForceLead would decide now. It returns nil if a running replica is in sync, or if
// the queue cannot be force-promoted.
func (b *Broker) Promotion(q *meta.Queue) *Promotion {
	if q.Exclusive || b.node.Isolated() {
		return nil
	}
	return replicarepair.Compare(b.node, healHost{b}, b.state.View(), q, promotionViewTimeout)
}

// ForceLead makes a node the leader and the only in-sync replica of a queue. It refuses a node that is behind another
// running replica with an *amqp.Error that names the better one.
func (b *Broker) ForceLead(who Actor, q *meta.Queue, node string) error {
	refuse := func(format string, args ...any) error { return amqp.PreconditionFailed(0, format, args...) }
	what := resource("queue", q.Vhost, q.Name)
	if q.Exclusive { // on another node it would have no owner, and never end
		return refuse("%s is exclusive, and ends with its connection", what)
	}
	if err := b.node.CatchUp(); err != nil { // without a majority, this node does not know which nodes run
		return err
	}
	view := b.state.View()
	n, exists := view.NodeNamed(node)
	p, placed := view.Placement(q.ID)
	switch {
	case !exists || !n.Alive:
		return refuse("node '%s' is not running", node)
	case !placed || n.Witness:
		return b.ApplyFor(who, view.ForcePromotion(q, n)) // it fails, and says what was not found
	case p.Leader != 0 && !p.InSync.Has(n.Number):
		leader, _ := view.NodeNumbered(p.Leader)
		return refuse("another running node has all messages of %s: make that node, '%s', the leader", what, leader.Name)
	case p.Leader == n.Number && !view.Minority(q.ID):
		return nil
	case p.Leader != 0 && !view.Minority(q.ID): // the queue would lose its other replicas, and confirm with one disk until they are back
		return refuse("%s has a leader and enough replicas: use the action 'lead'", what)
	}
	command := view.ForcePromotion(q, n)
	details := []any{slog.String("vhost", q.Vhost), slog.String("queue", q.Name), slog.String("node", node)}
	if promotion := replicarepair.Compare(b.node, healHost{b}, view, q, promotionTimeout); promotion != nil {
		if silent := promotion.Unanswered(); silent != nil {
			return fmt.Errorf("%w: node '%s' did not answer, and may have more of %s; try again when that node answers or is down",
				ErrNotCompared, silent.Node.Name, what)
		}
		chosen := promotion.Candidate(node)
		if better := promotion.Superior(chosen); better != nil {
			return refuse("the replica of %s on %s is behind the replica on %s, which has received more: promote '%s' instead",
				what, describeCandidate(chosen), describeCandidate(better), better.Node.Name)
		}
		command = promotion.Command(chosen)
		if chosen.Answered {
			details = append(details, slog.Uint64("messages", chosen.Messages))
		}
	}
	err := b.ApplyFor(who, command)
	if errors.Is(err, meta.ErrInUse) {
		return refuse("a node that has all messages of %s has just returned, so no promotion is needed", what)
	}
	if err == nil {
		b.log.Warn("an operator has force-promoted a replica: the queue continues with the messages of that replica", details...)
	}
	return err
}

// describeCandidate names a candidate's node, with its number of messages if that is known.
func describeCandidate(c *replicarepair.Candidate) string {
	if !c.Answered {
		return "'" + c.Node.Name + "'"
	}
	return fmt.Sprintf("'%s' (messages: %d)", c.Node.Name, c.Messages)
}

// contents describes the local replica of a queue that this node does not lead.
func (m *mirrors) contents(id uint64) (held replicarepair.Contents) {
	m.Copy(id, func(c *mirror.Copy) {
		if c.Stream != nil {
			s := c.Stream.Stats()
			log := &replicarepair.LogContents{FirstOffset: s.FirstOffset, LastPosition: c.Stream.End() - 1, Epochs: c.Stream.Epochs(), Incomplete: c.Incomplete}
			held = replicarepair.Contents{End: s.EndOffset + 1, Messages: s.Messages + s.Pending, Log: log}
			if len(log.Epochs) > 0 {
				held.Epoch = log.Epochs[len(log.Epochs)-1].Epoch
			}
			return
		}
		s := c.Core.Stats()
		held = replicarepair.Contents{End: c.Core.NextSeq(), Messages: uint64(s.Ready + s.Unacked + s.Delayed + s.Prepared + c.Core.Letters())}
		var numbers mirror.Numbers
		for word, set := range c.Core.Live(0) {
			numbers.AddWord(word, set)
		}
		for r := range numbers.Ranges() {
			if len(held.Ranges) == replicarepair.MaxRanges {
				held.Ranges = nil
				return
			}
			held.Ranges = append(held.Ranges, r)
		}
	})
	return held
}
