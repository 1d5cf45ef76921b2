package stream

import (
	"errors"
	"fmt"
	"log/slog"

	"amqpd/amqp"
	"amqpd/internal/message"
	"amqpd/internal/protocol"
)

// maxUnconfirmed limits the runs of publishing ids that a connection keeps, to 64 MiB.
const maxUnconfirmed = 1 << 22

// publisher is a declared publisher.
type publisher struct {
	protocol.Publisher
	id           uint8
	stream, name string
	calls        uint32      // of Publish; it wraps around
	denied       bool        // it has lacked its permission, which was logged
	unconfirmed  unconfirmed // guarded by conn.mu
}

func (c *conn) declarePublisher(r *request) error {
	p := &publisher{id: r.u8(), name: r.str(), stream: r.str()}
	if r.short {
		return nil
	}
	return c.start(func() (err error) {
		if err := checkStream(p.stream, p.name); err != nil {
			return err
		}
		for _, other := range c.publishers {
			if other.id == p.id || p.name != "" && other.name == p.name && other.stream == p.stream {
				return invalid("the connection already has publisher %d with the name %q", other.id, other.name)
			}
		}
		if p.Publisher, err = c.streams.Publisher(p.id, p.stream, p.name); err == nil && c.state == running {
			c.mu.Lock()
			c.publishers[p.id] = p
			c.mu.Unlock()
		}
		return err
	})
}

func (c *conn) deletePublisher(r *request) error {
	p := c.publishers[r.u8()]
	if r.short {
		return nil
	}
	if p == nil {
		return c.reply(codeNoPublisher, nil)
	}
	c.endPublisher(p)
	return c.reply(nil, nil)
}

func (c *conn) endPublisher(p *publisher) {
	p.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.publishers, p.id)
	c.unconfirmed -= p.unconfirmed.size()
}

func (c *conn) querySequence(r *request) error {
	name, stream := r.str(), r.str()
	if r.short {
		return nil
	}
	var sequence uint64
	err := checkStream(stream, name)
	if err == nil {
		sequence, err = c.streams.Sequence(stream, name)
	}
	return c.reply(err, frame{}.u64(sequence))
}

// publish checks a whole frame before it publishes any of it.
func (c *conn) publish(r *request) error {
	id, count := r.u8(), r.u32()
	list := message.Entries{List: r.rest, Filtered: r.version == 2}
	found := c.survey(list)
	if r.short = r.short || found.malformed || found.entries != int(count); r.short || count == 0 {
		return nil
	}
	if !c.admitted {
		c.admitted = true
		if err := c.broker.Admit(); err != nil {
			return err
		}
	}
	if !found.tooLarge {
		return c.forward(id, list, found)
	}
	// Only the messages that are too large fail.
	c.broker.Log().Warn("a message is larger than the maximum message size", slog.Int("publisher", int(id)), slog.Int("max", c.maxMessage))
	for rest, e := list, (message.Entry{}); rest.Next(&e); list = rest {
		list.List = list.List[:len(list.List)-len(rest.List)]
		if c.tooLarge(&e) {
			c.fail(id, list, c.explain(codeFrameTooLarge))
		} else if err := c.forward(id, list, c.survey(list)); err != nil {
			return err
		}
	}
	return nil
}

// survey describes the list of a Publish frame.
type survey struct {
	entries   int
	first     uint64 // publishing id
	gaps      bool   // the ids are not consecutive
	tooLarge  bool   // one of the entries is
	malformed bool
}

func (c *conn) survey(list message.Entries) (s survey) {
	var e message.Entry
	for ; list.Next(&e); s.entries++ {
		if s.entries == 0 {
			s.first = e.Number
		}
		s.gaps = s.gaps || e.Number != s.first+uint64(s.entries)
		s.tooLarge = s.tooLarge || c.tooLarge(&e)
	}
	s.malformed = len(list.List) > 0
	return s
}

func (c *conn) tooLarge(e *message.Entry) bool { return len(e.Data)-4 > c.maxMessage }

// forward passes a list to the broker, and keeps its publishing ids for the confirm.
func (c *conn) forward(id uint8, list message.Entries, found survey) error {
	p := c.publishers[id]
	if p == nil {
		c.fail(id, list, c.explain(codeNoPublisher))
		return nil
	}
	p.calls++
	c.mu.Lock()
	c.unconfirmed -= p.unconfirmed.size()
	if found.gaps {
		for rest, e := list, (message.Entry{}); rest.Next(&e); {
			p.unconfirmed.add(p.calls, e.Number, 1)
		}
	} else {
		p.unconfirmed.add(p.calls, found.first, found.entries)
	}
	c.unconfirmed += p.unconfirmed.size()
	full := c.unconfirmed > maxUnconfirmed
	c.mu.Unlock()
	if full {
		c.refuse(codePrecondition, fmt.Sprintf("more than %d publishes are unconfirmed", maxUnconfirmed))
		return nil
	}
	err := p.Publish(list.List, list.Filtered)
	if err == nil || errors.Is(err, protocol.ErrHangUp) {
		return err
	}
	if e, is := errors.AsType[*amqp.Error](err); is && e.Cause.DeniesAccess() {
		c.deny(p, e)
		return nil
	}
	// The publisher ends, so that a named one stores nothing behind the messages that failed.
	c.fail(id, list, c.explain(err))
	c.Unavailable(p.stream)
	return nil
}

// deny fails the last call of a publisher that has lost its permission. The publisher stays, because the Java
// client would declare it again at once, and take that refusal as final.
func (c *conn) deny(p *publisher, e *amqp.Error) {
	if c.publishers[p.id] != p { // it has ended while a login backend was asked
		return
	}
	if !p.denied {
		p.denied = true
		c.broker.Log().Warn("stream request refused", slog.String("command", "Publish"), slog.Any("reason", e))
	}
	c.count(e)
	out := c.outcomes(nil, p.id, c.server.sent(codeOf(e)))
	c.mu.Lock()
	c.unconfirmed -= p.unconfirmed.size()
	p.unconfirmed.take(p.calls, p.calls, &out)
	c.unconfirmed += p.unconfirmed.size()
	c.mu.Unlock()
	p.calls-- // the broker has given the call no number
	c.broker.Send(0, frames(out.end()))
}

// fail reports an error for each entry of a list.
func (c *conn) fail(id uint8, list message.Entries, result code) {
	out := c.outcomes(nil, id, c.server.sent(result))
	for e := (message.Entry{}); list.Next(&e); {
		out.add(e.Number, 1)
	}
	if c.state == running {
		c.broker.Send(0, frames(out.end()))
	}
}

// AppendConfirm implements [protocol.Encoder].
func (c *conn) AppendConfirm(b []byte, channel uint16, confirm protocol.Confirm) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.publishers[uint8(channel-1)]
	if p == nil {
		return b
	}
	result := codeOK
	if confirm.Nack {
		result = c.server.sent(codeUnavailable)
	}
	out := c.outcomes(b, p.id, result)
	c.unconfirmed -= p.unconfirmed.size()
	p.unconfirmed.take(uint32(confirm.First), uint32(confirm.Last), &out)
	c.unconfirmed += p.unconfirmed.size()
	return out.end()
}

// Readmit implements protocol.Readmitter.
func (c *conn) Readmit() { c.admitted = false }
