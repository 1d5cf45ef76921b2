package cli

import (
	"sync/atomic"

	"amqpd/internal/terminal"
)

// publishNotes collects what the user must know although the broker has confirmed every message.
type publishNotes struct {
	queue            string // "" if the messages go to an exchange
	duplicatesBefore int64
	countsDuplicates bool // the HTTP API has told duplicatesBefore

	// The publisher's goroutine counts these messages.
	rerouted atomic.Int64 // they had a header CC or BCC
	keyed    atomic.Int64 // they have the usual header for deduplication
}

// newPublishNotes is called before the first message is sent.
func (c *call) newPublishNotes(queue string) *publishNotes {
	n := &publishNotes{queue: queue}
	n.duplicatesBefore, n.countsDuplicates = c.droppedDuplicates(queue)
	return n
}

// droppedDuplicates returns how many duplicates a queue has dropped so far, if the HTTP API can be asked.
func (c *call) droppedDuplicates(queue string) (n int64, known bool) {
	var q struct {
		Dropped int64 `json:"duplicates_dropped"`
	}
	known = queue != "" && c.node != nil && c.get(path("queues", c.vhost, queue)+"?columns=name,duplicates_dropped", &q) == nil
	return q.Dropped, known
}

// removeRouting removes the headers with which a saved message would reach further queues, beside those of the command line.
func (n *publishNotes) removeRouting(m *outgoing) {
	before := len(m.Headers)
	delete(m.Headers, "CC")
	delete(m.Headers, "BCC")
	if len(m.Headers) < before {
		n.rerouted.Add(1)
	}
}

// count notes a message as it is sent.
func (n *publishNotes) count(m *outgoing) {
	if _, hasKey := m.Headers["x-deduplication-header"]; hasKey {
		n.keyed.Add(1)
	}
}

// say prints the notes.
func (n *publishNotes) say(c *call) {
	if rerouted := n.rerouted.Load(); rerouted > 0 {
		c.say("The header CC or BCC was removed from %s, because it would have routed copies to other queues.", terminal.Counted(rerouted, "message"))
	}
	const why = "A queue that deduplicates confirms and drops a message whose key it still knows. With x-cache-ttl, it also knows the keys of consumed messages."
	dropped, known := c.droppedDuplicates(n.queue)
	switch keyed := n.keyed.Load(); {
	case known && n.countsDuplicates && dropped > n.duplicatesBefore:
		c.say("Warning: meanwhile the queue has dropped %s. %s", terminal.Counted(dropped-n.duplicatesBefore, "duplicate"), why)
	case (!known || !n.countsDuplicates) && keyed > 0:
		c.say("Warning: %s had a deduplication key, and may have been dropped as duplicates. %s", terminal.Counted(keyed, "message"), why)
	}
}
