package mqtt

import (
	"slices"

	"amqpd/protocol"
)

// walk is the position of a new subscription among the retained messages. Each is read when it can be sent, so a
// filter that matches a million topics needs no memory, and gets no outdated value.
type walk struct {
	name  string // of the subscription
	topic string // as the client wrote a filter without wildcards; otherwise ""
	after string // the last topic sent
}

// walkStep is the number of bytes that are sent before the reader waits for the client to read them.
const walkStep = 128 << 10

func (c *conn) startWalk(s *subscription, filter []byte, replaces bool) {
	if replaces {
		c.endWalk(s)
	}
	w := walk{name: s.name}
	if !hasWildcard(s.filter) {
		w.topic = string(filter)
	}
	c.walks = append(c.walks, w)
}

func (c *conn) endWalk(s *subscription) {
	c.walks = slices.DeleteFunc(c.walks, func(w walk) bool { return w.name == s.name })
}

// sendRetained continues the walks until the window or the output is full.
func (c *conn) sendRetained() {
	if len(c.walks) == 0 || c.draining {
		return
	}
	c.watchRetained(map[string]bool{})
	defer c.watchRetained(nil)
	for sent := 0; len(c.walks) > 0 && !c.closed; {
		if sent >= walkStep {
			c.draining = true
			c.broker.PostWhenDrained(func() {
				c.draining = false
				c.work()
			})
			return
		}
		w := &c.walks[0]
		p := c.nextRetained(w)
		if p == nil {
			c.walks = c.walks[1:]
			continue
		}
		if c.broker.Send(0, p); p.refused {
			return // until the client acknowledges something
		}
		w.after = p.Topic
		sent += len(p.Topic) + len(p.Header) + len(p.Body)
	}
	c.walks = nil
}

func (c *conn) watchRetained(overtaken map[string]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.subs.overtaken = overtaken
}

// nextRetained returns the next message of a walk, or nil at its end.
func (c *conn) nextRetained(w *walk) *retainedPacket {
	s := c.subs.byName[w.name]
	if s == nil || w.topic != "" && w.after != "" {
		return nil
	}
	// Without wildcards only the first topic with the prefix can match, so the search stops there.
	r, found := c.broker.Table().NextRetained(literalPrefix(s.filter), w.after, func(topic string) bool {
		return w.topic != "" || matches(s.filter, topic)
	})
	if !found || w.topic != "" && r.Topic != s.filter {
		return nil
	}
	p := &retainedPacket{Retained: r, c: c, sub: s, name: w.topic}
	if p.name == "" {
		p.name = r.Topic
	}
	return p
}

// retainedPacket is a retained message for a subscription.
type retainedPacket struct {
	protocol.Retained
	c       *conn
	sub     *subscription
	name    string // the topic that the client sees
	refused bool   // set by Append if the window has no room
}

func (p *retainedPacket) Append(b []byte, _ uint16) []byte {
	c, m := p.c, readOutgoing(p.Header)
	o := sendOptions{qos: min(m.qos, p.sub.qos()), retain: true}
	if p.sub.id != 0 {
		o.ids = []uint32{p.sub.id}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.subs.overtaken[p.Topic] { // the client has a value that is at least as new
		return b
	}
	w, start := &c.window, len(b)
	if p.refused = o.qos > 0 && (len(w.waiting) > 0 || len(w.flights) >= w.size); p.refused {
		return b
	}
	b, idAt, fits := c.endPublish(append(beginPublish(b), p.name...), start, &m, &o, len(p.Body))
	if !fits {
		return b[:start]
	}
	if o.qos > 0 {
		w.start(flight{awaits: firstAck[o.qos]}, b[idAt:])
	}
	return append(b, p.Body...)
}
