package mgmt

import (
	"net/http"
	"slices"
	"time"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
)

// loss describes the messages that a DELETE discards.
type loss struct {
	queues func(*call) []*meta.Queue
	count  func(*broker.QueueCounts) int
	// partial means that a queue whose length is unknown is left out of the count, as it is in the total that the client saw.
	partial bool
}

// losses lists the paths whose DELETE takes max-messages; see conditions.go.
var losses = map[string]loss{
	"/api/queues/{vhost}/{queue}":              {queues: queueOfPath, count: (*broker.QueueCounts).Messages},
	"/api/queues/{vhost}/{queue}/contents":     {queues: queueOfPath, count: purgeable},
	"/api/stream/super-streams/{vhost}/{name}": {queues: partitionsOfPath, count: (*broker.QueueCounts).Messages, partial: true},
	"/api/vhosts/{vhost}":                      {queues: queuesOfVhost, count: (*broker.QueueCounts).Messages, partial: true},
}

func purgeable(c *broker.QueueCounts) int { return c.Ready + c.Delayed + c.Prepared }

func queueOfPath(c *call) []*meta.Queue {
	if q, exists := c.view().Queue(c.path("vhost"), c.path("queue")); exists {
		return []*meta.Queue{q}
	}
	return nil
}

func queuesOfVhost(c *call) []*meta.Queue { return slices.Collect(c.view().Queues(c.path("vhost"))) }

func partitionsOfPath(c *call) (queues []*meta.Queue) {
	for b := range c.view().BindingsFrom(c.path("vhost"), c.path("name")) {
		q, exists := c.view().Queue(c.path("vhost"), b.Destination)
		if exists && !slices.Contains(queues, q) { // a partition may have several binding keys
			queues = append(queues, q)
		}
	}
	return queues
}

// checkLoss evaluates max-messages, with counts that it fetches from the queues' nodes now.
func (c *call) checkLoss() error {
	if !c.queries().Has("max-messages") {
		return nil
	}
	l, takesLimit := losses[c.route.path]
	if !takesLimit || c.r.Method != http.MethodDelete {
		return badRequest("This request does not take max-messages.")
	}
	limit, err := c.queryNumber("max-messages", 0)
	if err != nil {
		return err
	}
	c.s.nodes.Stale()
	total, complete := c.countLoss(l)
	for deadline := time.Now().Add(countTimeout); !complete; total, complete = c.countLoss(l) {
		if time.Now().After(deadline) || c.r.Context().Err() != nil {
			return preconditionFailed("The messages cannot be counted now, because the queue's node does not answer.")
		}
		time.Sleep(countPause)
	}
	if uint64(total) > limit {
		return preconditionFailed("This would discard %d messages, and max-messages is %d.", total, limit)
	}
	return nil
}

// A list does not wait for a busy node, and shows its last report. A deletion asks again, for up to countTimeout.
const (
	countTimeout = 5 * time.Second
	countPause   = 100 * time.Millisecond
)

// countLoss returns how many messages the request would discard, and false if it lacks a count that it needs.
func (c *call) countLoss(l loss) (total int, complete bool) {
	all := c.all(0)
	for _, q := range l.queues(c) {
		view, known := all.Queue(q)
		if !l.partial && (!known || all.IsStale(q)) {
			return 0, false
		}
		total += l.count(&view.QueueCounts)
	}
	return total, true
}
