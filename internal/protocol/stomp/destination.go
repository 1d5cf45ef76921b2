package stomp

import (
	"bytes"
	"crypto/md5"
	"encoding/binary"
	"errors"
	"math"
	"unicode/utf8"

	"amqpd/amqp"
)

// kind says what a destination names.
type kind uint8

const (
	declaredQueue kind = iota // /queue/q, or just q
	existingQueue             // /amq/queue/q and /reply-queue/q
	topic                     // /topic/key
	exchange                  // /exchange/x and /exchange/x/key
)

const (
	tempQueuePrefix  = "/temp-queue/"
	replyQueuePrefix = "/reply-queue/"
)

var prefixes = [...]struct {
	text string
	kind kind
}{{"/queue/", declaredQueue}, {"/topic/", topic}, {"/exchange/", exchange}, {"/amq/queue/", existingQueue}, {replyQueuePrefix, existingQueue}}

// cutPrefix returns what follows the prefix of a destination.
func cutPrefix(text []byte) (k kind, rest []byte, found bool) {
	for _, p := range prefixes {
		if len(text) >= len(p.text) && string(text[:len(p.text)]) == p.text {
			return p.kind, text[len(p.text):], true
		}
	}
	return declaredQueue, text, false
}

// destination is a parsed destination header.
type destination struct {
	kind          kind
	exchange, key []byte // key is also the name of a queue
	envelope      []byte // both, as in amqp.Publish
	slashes       bool   // the key was written with a slash
}

// destination parses a frame's destination. The result points into the scratch space.
func (c *codec) destination(f *frame) (d destination, err error) {
	text := f.get("destination")
	if text == nil {
		return d, fail("Missing destination", "%q must include a 'destination' header", f.command)
	}
	kind, key, known := cutPrefix(text)
	name := key
	var x []byte
	if kind == exchange {
		x, key, _ = bytes.Cut(key, []byte("/"))
		name = x
	}
	d.kind, d.slashes = kind, bytes.IndexByte(key, '/') >= 0
	switch {
	case !known && bytes.HasPrefix(text, []byte(tempQueuePrefix)):
		return d, fail("Invalid destination", "'%s' is not a valid destination for '%s'", text, f.command)
	case !known && d.slashes:
		return d, fail("Unknown destination", "'%s' is not a valid destination.\n"+
			"Valid destination types are: /temp-queue, /exchange, /topic, /queue, /amq/queue, /reply-queue/.", text)
	case len(name) == 0:
		return d, fail("Invalid destination", "'%s' has no name", text)
	case !utf8.Valid(text) || bytes.ContainsAny(text, "\r\n"):
		return d, fail("Invalid destination", "a destination must be UTF-8 without line breaks")
	}
	w := c.work
	b := append(w.lent, 0)
	if kind == topic || string(x) == DefaultTopicExchange {
		b = append(b, c.options.TopicExchange...)
	} else {
		b = appendName(b, x)
	}
	keyAt := len(b) - len(w.lent)
	b = appendName(append(b, 0), key)
	w.lent, d.envelope = b, b[len(w.lent):]
	d.exchange, d.key = d.envelope[1:keyAt], d.envelope[keyAt+1:]
	if max(len(d.exchange), len(d.key)) > amqp.MaxShortString {
		return d, fail("Invalid destination", "a name in a destination may have at most %d bytes", amqp.MaxShortString)
	}
	d.envelope[0], d.envelope[keyAt] = byte(len(d.exchange)), byte(len(d.key))
	return d, nil
}

// escapedSlash is the only escape in a destination.
const escapedSlash = "%2F"

// appendName appends a name from a destination.
func appendName(b, name []byte) []byte {
	for {
		before, after, found := bytes.Cut(name, []byte(escapedSlash))
		if b, name = append(b, before...), after; !found {
			return b
		}
		b = append(b, '/')
	}
}

// appendDestination appends the destination that a message was published to.
func (c *codec) appendDestination(b, envelope []byte) []byte {
	x, key, _ := amqp.SplitEnvelope(envelope)
	switch {
	case len(x) == 0:
		b = append(b, "/queue/"...)
	case string(x) == c.options.TopicExchange || string(x) == DefaultTopicExchange:
		b = append(b, "/topic/"...)
	default:
		if b = c.appendSegment(append(b, "/exchange/"...), x); len(key) > 0 {
			b = append(b, '/')
		}
	}
	if c.slashes.Load() {
		return appendEscaped(b, c.version, key)
	}
	return c.appendSegment(b, key)
}

// appendSegment is the reverse of appendName.
func (c *codec) appendSegment(b, name []byte) []byte {
	for {
		before, after, found := bytes.Cut(name, []byte("/"))
		if b, name = appendEscaped(b, c.version, before), after; !found {
			return b
		}
		b = append(b, escapedSlash...)
	}
}

const subscriptionPrefix = "stomp-subscription-"

// durableName returns the queue of a durable subscription. It must be RabbitMQ's name, or a queue from imported
// definitions would fill up without a consumer. That is a hash of the tuple {key, id} in Erlang's external term format.
func durableName(key, id []byte) string {
	const formatVersion, smallTuple, emptyList, byteList = 131, 104, 106, 107
	term := []byte{formatVersion, smallTuple, 2}
	for _, text := range [][]byte{key, id} {
		if len(text) == 0 {
			term = append(term, emptyList)
		} else {
			term = append(binary.BigEndian.AppendUint16(append(term, byteList), uint16(len(text))), text...)
		}
	}
	return nameOf(subscriptionPrefix, md5.Sum(term))
}

// queueArguments are the headers that become arguments of a queue. With more than RabbitMQ takes, a client that
// sends them could no longer declare the queue that it had there.
var queueArguments = []struct {
	name    string
	numeric bool
}{
	{"x-dead-letter-exchange", false}, {"x-dead-letter-routing-key", false}, {"x-expires", true}, {"x-max-age", false},
	{"x-max-length", true}, {"x-max-length-bytes", true}, {"x-max-priority", true}, {"x-message-ttl", true}, {"x-queue-type", false},
	{"x-stream-filter-size-bytes", true}, {"x-stream-max-segment-size-bytes", true},
}

// wantsDurable reports whether a frame asks for a durable queue. Except in SEND, persistent is an older name of the header.
func (f *frame) wantsDurable(def bool) bool {
	if string(f.command) != "SEND" {
		def = f.flag("persistent", def)
	}
	return f.flag("durable", def)
}

// declaration returns the queue that a frame asks for.
func declaration(f *frame, d *destination) (*amqp.QueueDeclare, error) {
	m := &amqp.QueueDeclare{Queue: string(d.key), Durable: f.wantsDurable(d.kind == declaredQueue)}
	m.AutoDelete = f.flag("auto-delete", d.kind != declaredQueue || !m.Durable)
	m.Exclusive = f.flag("exclusive", d.kind != topic && !m.Durable)
	switch name := f.get("x-queue-name"); {
	case d.kind == declaredQueue:
	case len(name) > amqp.MaxShortString || !utf8.Valid(name):
		return nil, invalidHeader("'x-queue-name' must be UTF-8 of at most %d bytes", amqp.MaxShortString)
	case len(name) > 0:
		m.Queue = string(name)
	case m.Durable:
		m.Queue = durableName(d.key, f.get("id"))
	default:
		m.Queue = nameOf(subscriptionPrefix, randomID())
	}
	for _, a := range queueArguments {
		text := f.get(a.name)
		if text == nil {
			continue
		}
		value := amqp.LongStr(string(bytes.TrimSpace(text)))
		if a.numeric {
			n, err := number(a.name, text, 0, math.MaxInt64)
			if err != nil {
				return nil, err
			}
			value = amqp.Long(n)
		}
		m.Arguments = append(m.Arguments, amqp.Field{Key: a.name, Value: value})
	}
	return m, nil
}

// maxDeclared limits the queues that a connection remembers. Beyond it, an existing queue is not compared with the headers.
const maxDeclared = 1024

// ensureQueue declares the queue of a /queue/ destination at its first use on this connection, and whenever it is gone.
func (c *codec) ensureQueue(f *frame, d *destination, noWait bool) error {
	if _, known := c.declared[string(d.key)]; (known || len(c.declared) == maxDeclared) && c.broker.HasQueue(d.key) {
		return nil
	}
	m, err := declaration(f, d)
	if err != nil {
		return err
	}
	if c.declared == nil {
		c.declared = map[string]struct{}{}
	}
	if len(c.declared) < maxDeclared {
		c.declared[m.Queue] = struct{}{}
	}
	m.NoWait = noWait
	err = c.do(c.main, m)
	// A SEND that asks for no particular queue takes the one that a subscriber has declared.
	e, _ := errors.AsType[*amqp.Error](err)
	differs := e != nil && (e.Code == amqp.CodePreconditionFailed || e.Code == amqp.CodeResourceLocked)
	if differs && isPlainSend(f, m) && c.broker.HasQueue(d.key) {
		return c.unlessClosed(nil)
	}
	return err
}

// isPlainSend reports whether f is a SEND that has no header about its queue. m is its declaration.
func isPlainSend(f *frame, m *amqp.QueueDeclare) bool {
	return string(f.command) == "SEND" && m.Arguments == nil && f.get("durable") == nil && f.get("auto-delete") == nil && f.get("exclusive") == nil
}
