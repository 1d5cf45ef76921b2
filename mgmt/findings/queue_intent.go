package findings

import (
	"strings"
	"time"

	"amqpd/internal/api"
	"amqpd/internal/broker"
	"amqpd/internal/policy"
	"amqpd/internal/protocol"
)

const (
	// minPolls is the number of empty results of basic.get that tell a polling worker from an operator who takes messages out.
	minPolls = 10
	// lateReplies is the most messages that a caller is taken to leave behind in a queue that nothing deletes.
	lateReplies = 10

	// A job that empties its queue with basic.get counts as stopped after missedPolls missed runs. The job may always pause
	// for firstPause while its interval is still being learnt, and for shortestPause after that.
	missedPolls   = 3
	firstPause    = time.Minute
	shortestPause = 10 * time.Second
	// youngBacklog is the age below which messages may just be waiting for the first run of such a job.
	youngBacklog = 25 * time.Second
)

// ShowsConsumer reports whether the counts of a queue prove that it has or had a consumer.
func ShowsConsumer(c *broker.QueueCounts) bool {
	polled := c.Stats[broker.GetEmpty] >= minPolls && c.Stats[broker.DeliverGet] > 0
	return c.Consumers > 0 || c.Stats[broker.Deliver] > 0 || c.Stats[broker.DeliverNoAck] > 0 || polled
}

func (q *Queue) hadConsumer() bool {
	return ShowsConsumer(&q.QueueCounts) || q.ConsumerLeft != 0 || q.Attended(q.ID)
}

// isPolled reports whether a client keeps emptying the queue with basic.get. Between two of its runs the queue has
// messages and no consumer, and nothing is wrong with that.
func (q *Queue) isPolled() bool {
	p := q.Polling
	if p == nil || p.Emptied == 0 {
		return false
	}
	least := either(q.Stats[broker.GetEmpty] < minPolls, firstPause, shortestPause)
	return q.since(p.Emptied) < max(least, missedPolls*time.Duration(p.Interval)*time.Millisecond)
}

func (q *Queue) isRelaxed() bool { return q.settings().Health == policy.HealthRelaxed }

func (q *Queue) isSession() bool { return strings.HasPrefix(q.Name, protocol.SessionQueuePrefix) }

// expectsConsumers reports whether the queue's messages are meant to be consumed as they arrive. If not, it is no change
// for the worse that they wait, expire or displace each other.
func (q *Queue) expectsConsumers() bool {
	switch s := q.settings(); {
	case s.Health != "":
		return !q.isRelaxed()
	case s.MaxLength == 1 && s.Overflow == policy.DropHead: // it keeps the last value
		return false
	}
	return q.Consumers > 0 || (q.hadConsumer() && !q.isPrivate())
}

// isPrivate reports whether the queue belongs to one client, which is free to leave. A generated name alone does not prove
// that: a work queue may have the ID of a tenant in its name.
func (q *Queue) isPrivate() bool {
	temporary := !q.Durable || q.settings().Expires > 0
	return q.Exclusive || q.isSession() || (api.IsPrivateQueue(q.Name) && (temporary || q.Ready <= lateReplies))
}

// mayBeUnused reports whether the queue expires when it is unused, or is meant to wait for its client.
func (q *Queue) mayBeUnused() bool { return q.settings().Expires > 0 || q.isSession() || q.isRelaxed() }

// GrowsInBatches reports whether a queue without consumers keeps growing although its publishers pause. rise returns the
// least growth in the last three steps of that many seconds.
func GrowsInBatches(c *broker.QueueCounts, rise func(step int64) int64) bool {
	const minute = 60
	return c.Consumers == 0 && c.Ready > minBacklog && (rise(minute) >= minBacklog || rise(15*minute) >= minBacklog)
}

// pilesUp reports whether the queue keeps growing, and only an alarm would stop that.
func (q *Queue) pilesUp() bool {
	s := q.settings()
	bounded := s.MaxLength > 0 || s.MaxBytes > 0 || s.MessageTTL > 0 || q.HeadExpiry != 0 || q.mayBeUnused()
	young := q.Oldest.Message != 0 && q.since(q.Oldest.Message) < youngBacklog
	return (q.KeepsGrowing || q.GrowsInBatches) && q.Ready > minBacklog && !bounded && !young
}

// ifExpected returns the severity if the queue expects consumers, and otherwise Info.
func (q *Queue) ifExpected(s Severity) Severity { return either(q.expectsConsumers(), s, Info) }

// unlessRelaxed returns the severity, or Info if a policy says that the queue's state is intended.
func (q *Queue) unlessRelaxed(s Severity) Severity { return either(q.isRelaxed(), Info, s) }
