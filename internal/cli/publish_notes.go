package cli

import (
	"sync/atomic"

	"amqpd/internal/plumbing/terminal"
)

// publishNotes collects what the user must know although the broker has confirmed every message.
type publishNotes struct {
	queue  string      // "" if the messages go to an exchange
	before *queueDrops // nil if the HTTP API cannot be asked

	// The publisher's goroutine counts these messages.
	rerouted atomic.Int64 // they had a header CC or BCC
	keyed    atomic.Int64 // they have the usual header for deduplication
}

// newPublishNotes is called before the first message is sent.
func (c *call) newPublishNotes(queue string) *publishNotes {
	return &publishNotes{queue: queue, before: c.queueDrops(queue)}
}

// queueDrops counts the messages that a queue has confirmed, and then has not kept.
type queueDrops struct {
	Duplicates int64 `json:"duplicates_dropped"`
	Discarded  struct {
		Pushed int64 `json:"maxlen"` // by newer messages, out of a full queue
	} `json:"discarded"`
}

// queueDrops returns what a queue has dropped so far, or nil if the HTTP API cannot be asked.
func (c *call) queueDrops(queue string) *queueDrops {
	var drops queueDrops
	if queue == "" || c.node == nil || c.get(path("queues", c.vhost, queue)+"?columns=name,duplicates_dropped,discarded", &drops) != nil {
		return nil
	}
	return &drops
}

// removeRouting removes the headers with which a saved message would reach further queues, beside those of the command line.
func (n *publishNotes) removeRouting(m *outgoing) {
	kept := m.Properties.Headers.Without("CC").Without("BCC")
	if len(kept) < len(m.Properties.Headers) {
		m.Properties.Headers = kept
		n.rerouted.Add(1)
	}
}

// count notes a message as it is sent.
func (n *publishNotes) count(m *outgoing) {
	if _, hasKey := m.Properties.Headers.Get("x-deduplication-header"); hasKey {
		n.keyed.Add(1)
	}
}

// say prints the notes.
func (n *publishNotes) say(c *call) {
	if rerouted := n.rerouted.Load(); rerouted > 0 {
		c.say("The header CC or BCC was removed from %s, because it would have routed copies to other queues.", terminal.Counted(rerouted, "message"))
	}
	const why = "A queue that deduplicates confirms and drops a message whose key it still knows. With x-cache-ttl, it also knows the keys of consumed messages."
	after := c.queueDrops(n.queue)
	if n.before == nil || after == nil {
		if keyed := n.keyed.Load(); keyed > 0 {
			c.say("Warning: %s had a deduplication key, and may have been dropped as duplicates. %s", terminal.Counted(keyed, "message"), why)
		}
		return
	}
	if dropped := after.Duplicates - n.before.Duplicates; dropped > 0 {
		c.say("Warning: meanwhile the queue has dropped %s. %s", terminal.Counted(dropped, "duplicate"), why)
	}
	if pushed := after.Discarded.Pushed - n.before.Discarded.Pushed; pushed > 0 {
		c.say("Warning: the queue is at its length limit, and has meanwhile given up its oldest %s.", terminal.Counted(pushed, "message"))
	}
}
