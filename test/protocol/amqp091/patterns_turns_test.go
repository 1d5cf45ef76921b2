package amqp091_test

import (
	"strings"
	"time"
)

// fair declares a fair queue, and publishes a message for each word with its first letter as the key. A message that
// begins with "-" has no key.
func (c *typed) fair(bodies string, args ...any) string {
	c.t.Helper()
	q := c.with(append(args, "x-fair-by", "k")...)
	for body := range strings.FieldsSeq(bodies) {
		if body[0] == '-' {
			c.confirmed(q, body)
		} else {
			c.confirmed(q, body, "k", body[:1])
		}
	}
	return q
}

var rateCases = []patternCase{
	{"basic.get finds nothing when it is early, and a redelivery counts", func(c *typed) {
		q := c.with("x-max-delivery-rate", "1/h")
		c.confirmed(q, "1")
		c.confirmed(q, "2")
		tag := c.take(q, "body", "1")
		c.empty(q)
		c.send("basic.reject requeue", "delivery-tag", tag)
		c.empty(q)
		c.holds(q, 2)
	}},
	{"a consumer that is waiting gets the messages at the rate", func(c *typed) {
		q := c.with("x-max-delivery-rate", "20/s")
		c.consume(q, "no-ack")
		start := time.Now()
		for _, body := range []string{"1", "2", "3"} {
			c.confirmed(q, body)
		}
		c.delivers("1", "2", "3")
		c.atLeast(start, 88)
	}},
	{"a declare with another rate is accepted, and changes nothing", func(c *typed) {
		q := c.with("x-max-delivery-rate", "1/h")
		c.call("queue.declare durable", "queue", q, "arguments", c.argumentsWith("x-max-delivery-rate", "1000/s"))
		c.confirmed(q, "1")
		c.confirmed(q, "2")
		c.take(q, "body", "1")
		c.empty(q)
	}},
}

var fairCases = []patternCase{
	{"keys take turns, and messages without a key share one", func(c *typed) {
		q := c.fair("a1 a2 a3 -1 -2 b1")
		c.holds(q, 6)
		c.drain(q, "a1", "-1", "b1", "a2", "-2", "a3")
	}},
	{"the key with the fewest unacknowledged messages goes next", func(c *typed) {
		q := c.fair("a1 a2 b1 b2 b3")
		c.take(q, "body", "a1")
		for _, body := range []string{"b1", "b2", "b3"} {
			c.ack(q, c.take(q, "body", body))
		}
		c.take(q, "body", "a2")
	}},
	{"x-fair-max-unacked holds a key back until an acknowledgement", func(c *typed) {
		q := c.fair("a1 a2 a3 b1", "x-fair-max-unacked", 2)
		first := c.take(q, "body", "a1")
		c.take(q, "body", "b1")
		c.take(q, "body", "a2")
		c.empty(q)
		c.ack(q, first)
		c.take(q, "body", "a3")
	}},
	{"x-fair-max-rate holds for each key", func(c *typed) {
		q := c.fair("a1 a2 b1 b2", "x-fair-max-rate", "1/h")
		c.drain(q, "a1", "b1")
		c.holds(q, 2)
	}},
	{"groups and priorities are refused", func(c *typed) {
		for other, value := range map[string]any{"x-group-by": "g", "x-jms-groups": true} {
			c.refuse(406, like("invalid arg 'x-fair-by' for queue .*: it cannot be combined with "+other),
				"queue.declare durable", "queue", c.name(), "arguments", c.argumentsWith("x-fair-by", "k", other, value))
		}
		c.refuse(406, like("invalid arg 'x-fair-by' for queue .*: it cannot be combined with x-max-priority"),
			"queue.declare durable", "queue", c.name(), "arguments", table{"x-fair-by", "k", "x-max-priority", 5})
	}},
	{"a consumer with a selector is refused", func(c *typed) {
		c.refuse(406, like("queue .* has fair-by, so it takes no consumer with a selector.*"),
			"basic.consume", "queue", c.fair(""), "arguments", table{"x-selector", "k = 'a'"})
	}},
}
