package mqtt

import (
	"container/list"

	"amqpd/internal/protocol"
)

// walk is the position of a new subscription among the retained messages. Each is read when it can be sent, so a
// filter that matches a million topics needs no memory, and gets no outdated value.
type walk struct {
	name     string // of the subscription
	after    string // the last topic sent
	repeated bool   // the session had the subscription before
}

// walkStep is the number of bytes that are sent before the reader waits for the client to read them.
const walkStep = 128 << 10

// walks holds the unfinished walks, at most one for each subscription. The zero value is empty.
type walks struct {
	order  *list.List // of *walk
	byName map[string]*list.Element
}

func (all *walks) start(name string, repeated bool) {
	all.end(name)
	if all.order == nil {
		*all = walks{list.New(), map[string]*list.Element{}}
	}
	all.byName[name] = all.order.PushBack(&walk{name: name, repeated: repeated})
}

func (all *walks) end(name string) {
	if e := all.byName[name]; e != nil {
		all.order.Remove(e)
		delete(all.byName, name)
	}
}

func (all *walks) empty() bool { return len(all.byName) == 0 }

// sendRetained continues the walks until the window or the output is full.
func (c *conn) sendRetained() {
	if c.walks.empty() || c.draining || c.awaitsBacklog() {
		return
	}
	c.watchRetained(map[string]bool{})
	defer c.watchRetained(nil)
	table := c.broker.Table()
	table.BeginLookups()
	defer table.EndLookups()
	for sent := 0; !c.walks.empty() && !c.closed; {
		if sent >= walkStep {
			c.draining = true
			c.broker.PostWhenDrained(func() {
				c.draining = false
				c.work()
			})
			return
		}
		w := c.walks.order.Front().Value.(*walk)
		p := c.nextRetained(w)
		if p == nil {
			c.walks.end(w.name)
			continue
		}
		if c.backlog == nil && c.mayHaveQueued(w, p) {
			c.setBacklog(newBacklog())
			if c.awaitsBacklog() {
				return
			}
		}
		if c.broker.Send(0, p); p.refused {
			return // until the client acknowledges something
		}
		w.after = p.Topic
		sent += len(p.Topic) + len(p.Header) + len(p.Body)
	}
	c.walks = walks{}
	c.setBacklog(nil)
}

func (c *conn) watchRetained(overtaken map[string]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.subs.overtaken = overtaken
}

// nextRetained returns the next message of a walk, or nil at its end.
func (c *conn) nextRetained(w *walk) *retainedPacket {
	s := c.subs.byName[w.name]
	if s == nil || w.after == s.filter {
		return nil
	}
	r, found := c.seekRetained(s.filter, w.after)
	if own, has := c.nextStatus(s.filter, w.after); has && (!found || own.Topic < r.Topic) {
		r, found = own, true
	}
	if !found {
		return nil
	}
	return &retainedPacket{Retained: r, c: c, sub: s}
}

// seekRetained returns the first retained message that matches a filter and whose topic is greater than after.
func (c *conn) seekRetained(filter, after string) (r protocol.Retained, found bool) {
	table, prefix := c.broker.Table(), literalPrefix(filter)
	if !hasWildcard(filter) { // only the first topic with the prefix can match
		r, found = table.NextRetained(prefix, after, func(string) bool { return true })
		return r, found && r.Topic == filter
	}
	match := func(topic string) bool { return matches(filter, topic) }
	return table.SeekRetained(prefix, after, match, func(topic string) string { return nextCandidate(filter, topic) })
}

// retainedPacket is a retained message for a subscription.
type retainedPacket struct {
	protocol.Retained
	c       *conn
	sub     *subscription
	refused bool // set by Append if the window has no room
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
	b, idAt, fits := c.endPublish(append(beginPublish(b), p.Topic...), start, &m, &o, len(p.Body))
	if !fits {
		return b[:start]
	}
	if o.qos > 0 {
		w.start(flight{awaits: firstAck[o.qos]}, b[idAt:])
	}
	return append(b, p.Body...)
}
