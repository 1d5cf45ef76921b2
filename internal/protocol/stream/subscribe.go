package stream

import (
	"errors"
	"slices"
	"strings"
	"time"

	"amqpd/internal/protocol"
	"amqpd/internal/protocol/refusal"
)

// firstChunkDelay lets the JavaScript client read the response to Subscribe by itself. If the same read has a chunk,
// the client calls the handler before the application has its consumer. RabbitMQ takes longer to open a stream.
const firstChunkDelay = 2 * time.Millisecond

// subscription is a subscription that the client has started.
type subscription struct {
	protocol.Subscription
	id     uint8
	stream string
	asked  []uint32 // correlation ids of the unanswered ConsumerUpdate frames
}

// start reads a place in a stream. The numbers of its kinds are those of protocol.StartKind.
func (f *fields) start() (s protocol.Start) {
	kind := f.u16()
	if kind > uint16(protocol.StartTime) {
		f.short = true // the size of the rest is not known
		return s
	}
	switch s.Kind = protocol.StartKind(kind); s.Kind {
	case protocol.StartOffset:
		s.At = f.u64()
	case protocol.StartTime:
		s.At = uint64(max(int64(f.u64()), 0))
	default:
	}
	return s
}

func (c *conn) subscribe(r *request) error {
	id := r.u8()
	p := protocol.Subscribe{Stream: r.str(), Start: r.start(), Credit: int(r.u16())}
	if len(r.rest) > 0 {
		p.Properties = r.properties()
	}
	if r.short {
		return nil
	}
	if c.isJavaScript() {
		p.SplitBatches = true // it would skip messages
		p.Delay = firstChunkDelay
	}
	return c.start(func() error {
		if err := interpret(&p); err != nil {
			return err
		}
		if c.subscriptions[id] != nil {
			return codeSubscriptionExists
		}
		s, err := c.streams.Subscribe(id, p)
		if err == nil && c.state == running {
			c.subscriptions[id] = &subscription{Subscription: s, id: id, stream: p.Stream}
		}
		return err
	})
}

// interpret fills in what the properties of a subscription ask for, and checks it.
func interpret(s *protocol.Subscribe) error {
	var name, super string
	single := false
	for _, p := range s.Properties {
		switch value, _ := p.Value.Str(); {
		case strings.HasPrefix(p.Key, "filter."):
			s.Filter = append(s.Filter, value)
		case p.Key == "match-unfiltered":
			s.Unfiltered = value == "true"
		case p.Key == "single-active-consumer":
			single = value == "true"
		case p.Key == "name":
			name = value
		case p.Key == "super-stream":
			super = value
		}
	}
	switch {
	case s.Start.Kind == protocol.StartUnchanged:
		return invalid("a subscription needs an offset type from 1 to 5")
	case single && name == "":
		return invalid("a single active consumer needs the property name")
	case single:
		s.Group, s.Super = name, super
	}
	return checkStream(s.Stream, s.Group, s.Super)
}

func (c *conn) unsubscribe(r *request) error {
	s := c.subscriptions[r.u8()]
	if r.short {
		return nil
	}
	if s == nil {
		return c.reply(codeNoSubscription, nil)
	}
	c.endSubscription(s)
	return c.reply(nil, nil)
}

func (c *conn) endSubscription(s *subscription) {
	delete(c.subscriptions, s.id)
	s.Close()
}

// credit is answered only if it fails.
func (c *conn) credit(r *request) error {
	id, chunks := r.u8(), r.u16()
	result := codeNoSubscription
	switch s := c.subscriptions[id]; {
	case r.short, s != nil && s.Credit(int(chunks)):
		return nil
	case s != nil:
		result = codePrecondition
	}
	refusal.Report(c.broker, refusal.Refusal{Reason: refusal.Routine, Text: "Credit: the subscription has ended or is inactive"})
	c.send(newFrame(keyCredit | responseBit).code(c.server.sent(result)).u8(id))
	return nil
}

// Activate implements [protocol.StreamCodec]. The low byte of the correlation id is the subscription.
func (c *conn) Activate(id uint8, active bool) {
	if c.starting {
		c.deferred = append(c.deferred, func() { c.Activate(id, active) })
		return
	}
	s := c.subscriptions[id]
	if s == nil {
		return
	}
	c.updates++
	correlation := (c.updates<<8 | uint32(id)) &^ (1 << 31) // some clients keep it in a signed number
	s.asked = append(s.asked, correlation)
	var flag uint8
	if active {
		flag = 1
	}
	c.send(newFrame(keyConsumerUpdate).u32(correlation).u8(id).u8(flag))
}

// consumerUpdated handles the response to ConsumerUpdate. One for a subscription that has ended is
// ignored.
func (c *conn) consumerUpdated(r *request) error {
	r.u16() // the response code, which changes nothing
	start := r.start()
	if s := c.subscriptions[uint8(r.correlation)]; s != nil && !r.short {
		if at := slices.Index(s.asked, r.correlation); at >= 0 {
			s.asked = slices.Delete(s.asked, at, at+1)
			s.Answer(start)
		}
	}
	return nil
}

// storeOffset has no response, not even for an error.
func (c *conn) storeOffset(r *request) error {
	name, stream, offset := r.str(), r.str(), r.u64()
	if r.short {
		return nil
	}
	err := checkStream(stream, name)
	if err == nil {
		err = c.streams.StoreOffset(stream, name, offset)
	}
	if errors.Is(err, protocol.ErrHangUp) {
		return err
	}
	c.server.sent(c.explain(err))
	return nil
}

func (c *conn) queryOffset(r *request) error {
	name, stream := r.str(), r.str()
	if r.short {
		return nil
	}
	var offset uint64
	var stored bool
	err := checkStream(stream, name)
	if err == nil {
		offset, stored, err = c.streams.Offset(stream, name)
	}
	if err == nil && !stored {
		err = codeNoOffset
	}
	return c.reply(err, frame{}.u64(offset))
}

// AppendChunkHead implements [protocol.StreamCodec].
func (c *conn) AppendChunkHead(b []byte, subscription uint8, lastChunk uint64, size int) []byte {
	if c.deliverV2.Load() {
		return frame(appendHead(b, keyDeliver, 2, 1+8+size)).u8(subscription).u64(lastChunk)
	}
	return append(appendHead(b, keyDeliver, 1, 1+size), subscription)
}
