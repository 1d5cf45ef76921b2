package mqtt

import (
	"math"
	"slices"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// backlog counts down the messages that were in the session's queues when a retained message was found. They may
// have older values of its topic, so they go first. Later messages do not delay it.
type backlog struct {
	left    [len(ownTags)]uint32 // guarded by conn.mu: by QoS
	counted bool                 // the queues were asked within backlogRecount
}

// backlogRecount is how often the queues are asked again, because messages also leave them by expiry or a purge.
const backlogRecount = time.Second

func newBacklog() *backlog {
	return &backlog{left: [...]uint32{math.MaxUint32, math.MaxUint32, math.MaxUint32}}
}

func (c *conn) setBacklog(b *backlog) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.backlog = b
}

// mayHaveQueued reports whether an earlier subscription may have queued messages with the topic of p.
func (c *conn) mayHaveQueued(w *walk, p *retainedPacket) bool {
	if w.repeated {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.subs.matching(nil, []byte(p.Topic)), func(s *subscription) bool { return s != p.sub && c.hasQueue(s) })
}

// awaitsBacklog reports whether retained messages have to wait. If so, work is called again later.
func (c *conn) awaitsBacklog() bool {
	b := c.backlog
	if b == nil || c.backlogSent() {
		return false
	}
	if b.counted {
		return true
	}
	readyOnly := amqp.Table{{Key: protocol.ReadyOnly, Value: amqp.Bool(true)}} // waiting dead letters are never delivered
	for qos, exists := range c.session.queues {
		if !exists || c.closed || c.define(&amqp.QueueDeclare{Queue: c.ownQueue(byte(qos)), Passive: true, Arguments: readyOnly}) != nil {
			c.limitBacklog(qos, 0)
		}
	}
	if c.backlogSent() {
		return c.closed
	}
	b.counted = true
	time.AfterFunc(backlogRecount, func() {
		c.broker.Post(func() {
			b.counted = false
			c.work()
		})
	})
	return true
}

func (c *conn) backlogSent() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Max(c.backlog.left[:]) == 0 && len(c.window.waiting) == 0
}

// noteBacklog takes a queue's answer to awaitsBacklog.
func (c *conn) noteBacklog(m *amqp.QueueDeclareOk) {
	for qos := range ownTags {
		if m.Queue == c.ownQueue(byte(qos)) {
			c.limitBacklog(qos, m.MessageCount)
		}
	}
}

func (c *conn) limitBacklog(qos int, most uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if b := c.backlog; b != nil {
		b.left[qos] = min(b.left[qos], most)
	}
}

// delivered counts a delivery to the consumer with that tag, and reports whether it was the last of its queue's.
// REQUIRES conn.mu.
func (b *backlog) delivered(tag string) (last bool) {
	qos := slices.Index(ownTags[:], tag)
	if qos < 0 || b.left[qos] == 0 {
		return false
	}
	b.left[qos]--
	return b.left[qos] == 0
}
