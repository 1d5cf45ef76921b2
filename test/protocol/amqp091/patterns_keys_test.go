package amqp091_test

import (
	"strconv"
	"strings"
)

// keyHeader is the default header for deduplication keys.
const keyHeader = "x-deduplication-header"

// deduplicating declares a queue with deduplication.
func (c *typed) deduplicating(args ...any) string {
	c.t.Helper()
	return c.with(append(args, "x-message-deduplication", true)...)
}

var deduplicationCases = []patternCase{
	{"a duplicate is confirmed and dropped, and neither returned nor dead-lettered", func(c *typed) {
		q, letters := c.withLetters("x-message-deduplication", true)
		c.confirmed(q, "1", keyHeader, "a")
		c.confirmed(q, "2", keyHeader, "a")
		c.confirmed(q, "3", keyHeader, "b")
		c.holds(q, 2)
		c.header(c.get(q, "body", "1"), keyHeader, "a")
		c.drain(q, "3")
		c.empty(letters)
	}},
	{"duplicates in one read, without confirms", func(c *typed) {
		q := c.deduplicating()
		for i := range 100 {
			c.publish("", q, strconv.Itoa(i), "headers", table{keyHeader, i % 3})
		}
		c.drain(q, "0", "1", "2")
	}},
	{"a key is known while its message is unacknowledged, and no longer", func(c *typed) {
		q := c.deduplicating()
		c.confirmed(q, "1", keyHeader, "k")
		tag := c.take(q)
		c.confirmed(q, "2", keyHeader, "k")
		c.ack(q, tag)
		c.confirmed(q, "3", keyHeader, "k")
		c.drain(q, "3")
	}},
	{"a key is known after a requeue", func(c *typed) {
		q := c.deduplicating()
		c.confirmed(q, "1", keyHeader, "k")
		c.send("basic.nack requeue", "delivery-tag", c.take(q))
		c.holds(q, 1)
		c.confirmed(q, "2", keyHeader, "k")
		c.drain(q, "1")
	}},
	{"another header", func(c *typed) {
		q := c.deduplicating(keyHeader, "order")
		c.confirmed(q, "1", "order", "a", keyHeader, "k")
		c.confirmed(q, "2", "order", "b", keyHeader, "k")
		c.confirmed(q, "3", "order", "a")
		c.drain(q, "1", "2")
	}},
	{"message_id means the property", func(c *typed) {
		q := c.deduplicating(keyHeader, "message_id")
		c.answered("basic.ack", "", q, "1", "message-id", "a")
		c.answered("basic.ack", "", q, "2", "message-id", "a")
		c.confirmed(q, "3", "message_id", "a")
		c.drain(q, "1", "3")
	}},
	{"an integer is its digits", func(c *typed) {
		q := c.deduplicating()
		for _, v := range []any{"-7", -7, int8(-7), int64(-7)} {
			c.confirmed(q, "m", keyHeader, v)
		}
		c.drain(q, "m")
	}},
	{"a message without a key is no duplicate", func(c *typed) {
		q := c.deduplicating()
		for range 2 {
			c.confirmed(q, "m")
			for _, v := range []any{"", nil, true, 1.5, table{}} {
				c.confirmed(q, "m", keyHeader, v)
			}
		}
		c.holds(q, 12)
	}},
	{"a key over 1,024 bytes is refused", func(c *typed) {
		q := c.deduplicating()
		c.confirmed(q, "1", keyHeader, strings.Repeat("k", 1024))
		c.nacked(q, "2", keyHeader, strings.Repeat("k", 1025))
		c.drain(q, "1")
	}},
	{"x-cache-ttl keeps a key after its message has left", func(c *typed) {
		q := c.deduplicating("x-cache-ttl", never)
		c.consume(q, "no-ack")
		c.confirmed(q, "1", keyHeader, "k")
		c.delivers("1")
		c.confirmed(q, "2", keyHeader, "k")
		c.confirmed(q, "3")
		c.delivers("3")
	}},
	{"x-cache-ttl counts from when the message leaves", func(c *typed) {
		q := c.deduplicating("x-cache-ttl", soon)
		c.confirmed(q, "1", keyHeader, "k")
		c.elapse(soon)
		c.confirmed(q, "2", keyHeader, "k")
		c.drain(q, "1")
		c.elapse(soon)
		c.confirmed(q, "3", keyHeader, "k")
		c.drain(q, "3")
	}},
	{"x-cache-size keeps the newest keys", func(c *typed) {
		q := c.deduplicating("x-cache-size", 2)
		for _, key := range []string{"a", "b", "c"} {
			c.confirmed(q, key, keyHeader, key)
		}
		c.confirmed(q, "a again", keyHeader, "a")
		c.drain(q, "a", "b", "c")
		for _, key := range []string{"c", "b", "a"} {
			c.confirmed(q, key, keyHeader, key)
		}
		c.drain(q, "a")
	}},
	{"a full queue confirms a duplicate, and does not know a key that it refused", func(c *typed) {
		q := c.deduplicating("x-max-length", 1, "x-overflow", "reject-publish", "x-cache-ttl", never)
		bodies := []string{"1"}
		c.confirmed(q, "1", keyHeader, "a")
		if c.kind == "quorum" { // it exceeds its limit by one message
			bodies = append(bodies, "over")
			c.confirmed(q, "over")
		}
		c.nacked(q, "2", keyHeader, "b")
		c.confirmed(q, "1 again", keyHeader, "a")
		c.drain(q, bodies...)
		c.confirmed(q, "2", keyHeader, "b")
		c.drain(q, "2")
	}},
	{"a duplicate does not push the head out", func(c *typed) {
		q := c.deduplicating("x-max-length", 1)
		c.confirmed(q, "1", keyHeader, "a")
		c.confirmed(q, "2", keyHeader, "a")
		c.drain(q, "1")
	}},
	{"a key leaves with a message that is dropped, expires or is rejected", func(c *typed) {
		q, letters := c.withLetters("x-message-deduplication", true, "x-max-length", 1)
		c.confirmed(q, "dropped", keyHeader, "k")
		c.confirmed(q, "other")
		c.drain(q, "other")
		c.answered("basic.ack", "", q, "expired", "expiration", "1", "headers", table{keyHeader, "k"})
		c.ready(letters, 2)
		c.confirmed(q, "rejected", keyHeader, "k")
		c.reject(q)
		c.ready(letters, 3)
		c.confirmed(q, "last", keyHeader, "k")
		c.drain(q, "last")
	}},
	{"a duplicate does not fail a transaction, and a rollback leaves no key", func(c *typed) {
		q := c.deduplicating("x-cache-ttl", never)
		c.call("tx.select")
		c.publish("", q, "rolled back", "headers", table{keyHeader, "k"})
		c.call("tx.rollback")
		c.publish("", q, "1", "headers", table{keyHeader, "k"})
		c.publish("", q, "2", "headers", table{keyHeader, "k"})
		c.call("tx.commit")
		c.drain(q, "1")
	}},
	{"messages stay behind one that is not safe yet", func(c *typed) {
		q := c.deduplicating()
		c.consume(q, "no-ack")
		for i := range 20 {
			c.publish("", q, "keyed", "headers", table{keyHeader, i})
			c.put(q, "plain")
		}
		for range 20 {
			c.delivers("keyed", "plain")
		}
	}},
	{"purge forgets the keys of all but unacknowledged messages", func(c *typed) {
		q := c.deduplicating("x-cache-ttl", never)
		keys := []string{"left", "held", "ready"}
		for _, key := range keys {
			c.confirmed(q, key, keyHeader, key)
		}
		c.get(q)
		c.take(q)
		c.purges(q, 1)
		for _, key := range keys {
			c.confirmed(q, key, keyHeader, key)
		}
		c.drain(q, "left", "ready")
	}},
	{"a dead letter is no duplicate", func(c *typed) {
		target := c.deduplicating()
		q := c.with("x-dead-letter-exchange", "", "x-dead-letter-routing-key", target)
		c.confirmed(target, "1", keyHeader, "k")
		c.confirmed(q, "2", keyHeader, "k")
		c.reject(q)
		c.ready(target, 2)
	}},
	{"what a delayed exchange releases can be a duplicate", func(c *typed) {
		x, q := c.delayed(), c.deduplicating()
		c.bind(q, x, "")
		c.confirmed(q, "1", keyHeader, "k")
		c.publish(x, "", "2", "headers", table{"x-delay", 1, keyHeader, "k"})
		c.publish(x, "", "3", "headers", table{"x-delay", 1})
		c.consume(q)
		c.delivers("1", "3")
	}},
	{"each queue of a fanout has its own keys", func(c *typed) {
		x, first, second := c.exchange("fanout"), c.deduplicating(), c.deduplicating()
		plain := c.bound(x, "")
		c.bind(first, x, "")
		c.bind(second, x, "")
		c.confirmed(first, "0", keyHeader, "k")
		for _, body := range []string{"1", "2"} {
			c.answered("basic.ack", x, "", body, "headers", table{keyHeader, "k"})
		}
		c.drain(first, "0")
		c.drain(second, "1")
		c.drain(plain, "1", "2")
	}},
	{"a waiting message's key is known", func(c *typed) {
		q := c.deduplicating("x-delayed-delivery", true)
		c.confirmed(q, "1", keyHeader, "k", "x-delay", never)
		c.confirmed(q, "2", keyHeader, "k")
		c.empty(q)
	}},
	{"on a queue that is not durable", func(c *typed) {
		q := c.queue(table{"x-message-deduplication", true, "x-cache-size", 10})
		for range 2 {
			c.confirmed(q, "m", keyHeader, "k")
		}
		c.drain(q, "m")
		c.confirmed(q, "m", keyHeader, "k")
		c.empty(q)
	}},
}

// grouped declares a queue that groups by the header g, and publishes messages whose group is their first
// letter. A message that begins with "-" is in none.
func (c *typed) grouped(bodies string, args ...any) string {
	c.t.Helper()
	q := c.with(append(args, "x-group-by", "g")...)
	for body := range strings.FieldsSeq(bodies) {
		if body[0] == '-' {
			c.confirmed(q, body)
		} else {
			c.confirmed(q, body, "g", body[:1])
		}
	}
	return q
}

var groupCases = []patternCase{
	{"only the oldest of each group is delivered, oldest first", func(c *typed) {
		q := c.grouped("a1 a2 b1 -1 a3 -2 b2 c1")
		c.holds(q, 8)
		a := c.take(q, "body", "a1")
		b := c.take(q, "body", "b1")
		for _, body := range []string{"-1", "-2", "c1"} {
			c.take(q, "body", body)
		}
		c.empty(q)
		c.holds(q, 3)
		c.ack(q, b)
		c.ack(q, a)
		c.take(q, "body", "a2")
		c.take(q, "body", "b2")
		c.empty(q)
	}},
	{"the next one goes to any consumer", func(c *typed) {
		q := c.grouped("a1 a2")
		tag := c.take(q)
		other := c.peer()
		other.consume(q)
		other.nothing(q)
		c.send("basic.ack", "delivery-tag", tag)
		other.delivers("a2")
	}},
	{"a waiting consumer gets one at a time", func(c *typed) {
		q := c.grouped("")
		c.consume(q)
		c.confirmed(q, "a1", "g", "a")
		c.confirmed(q, "a2", "g", "a")
		c.confirmed(q, "b1", "g", "b")
		tag := c.deliver("body", "a1")
		c.delivers("b1")
		c.send("basic.ack", "delivery-tag", tag)
		c.delivers("a2")
	}},
	{"the next one follows a dead letter", func(c *typed) {
		q := c.grouped("a1 a2")
		c.reject(q)
		c.drain(q, "a2")
	}},
	{"the next one follows a message that is dropped", func(c *typed) {
		c.drain(c.grouped("a1 a2 a3", "x-max-length", 2), "a2", "a3")
	}},
	{"the next one follows a message that expires", func(c *typed) {
		q := c.grouped("")
		c.answered("basic.ack", "", q, "a1", "expiration", "1", "headers", table{"g", "a"})
		c.confirmed(q, "a2", "g", "a")
		c.ready(q, 1)
		c.drain(q, "a2")
	}},
	{"without acknowledgements they come in order", func(c *typed) {
		c.consume(c.grouped("a1 a2 b1 a3"), "no-ack")
		var order string
		for range 4 {
			if body, _ := c.expect("basic.deliver").values["body"].(string); body[0] == 'a' {
				order += body
			}
		}
		if order != "a1a2a3" {
			c.fail("the order is %s", order)
		}
	}},
	{"a returned message keeps its place", func(c *typed) {
		q := c.grouped("a1 a2 b1", "x-delayed-retry-min", 0, "x-delivery-limit", 10)
		for _, r := range returns {
			r.do(c.client, c.take(q, "body", "a1"))
		}
		c.drain(q, "a1", "a2", "b1")
	}},
	{"a retry holds up its own group only", func(c *typed) {
		q := c.grouped("a1 a2 b1 b2", "x-delayed-retry-min", never)
		c.send("basic.nack requeue", "delivery-tag", c.take(q))
		c.drain(q, "b1", "b2")
		c.purges(q, 2)
	}},
	{"a delay holds up its own group only", func(c *typed) {
		q := c.grouped("", "x-delayed-delivery", true)
		c.confirmed(q, "a1", "g", "a", "x-delay", never)
		c.confirmed(q, "a2", "g", "a")
		c.confirmed(q, "b1", "g", "b")
		c.drain(q, "b1")
	}},
	{"an undecided message holds up its group until it is rolled back", func(c *typed) {
		q := c.grouped("", "x-prepared-messages", true)
		c.confirmed(q, "a1", "g", "a", "x-prepare", "id")
		c.confirmed(q, "a2", "g", "a")
		c.empty(q)
		c.confirmed(q, "", "x-rollback", "id")
		c.drain(q, "a2")
	}},
	{"by routing key", func(c *typed) {
		x, q := c.exchange("fanout"), c.with("x-group-by", "routing_key")
		c.bind(q, x, "")
		for _, body := range []string{"a1", "a2", "b1"} {
			c.publish(x, body[:1], body)
		}
		c.take(q, "body", "a1")
		c.drain(q, "b1")
	}},
	{"by correlation ID", func(c *typed) {
		q := c.with("x-group-by", "correlation_id")
		for _, body := range []string{"a1", "a2", "b1"} {
			c.publish("", q, body, "correlation-id", body[:1])
		}
		c.put(q, "-1", "-2")
		c.take(q, "body", "a1")
		c.take(q, "body", "b1")
		c.take(q, "body", "-1")
		c.drain(q, "-2")
	}},
	{"an integer is its digits, and other types are values too", func(c *typed) {
		q := c.grouped("")
		for _, v := range []any{7, "7", int64(7), []byte("b"), []byte("b"), true, true} {
			c.confirmed(q, "m", "g", v)
		}
		for range 3 {
			c.take(q)
		}
		c.empty(q)
	}},
	{"dead letters are grouped where they arrive", func(c *typed) {
		target := c.grouped("a1")
		q := c.with("x-dead-letter-exchange", "", "x-dead-letter-routing-key", target)
		c.confirmed(q, "a2", "g", "a")
		c.reject(q)
		c.ready(target, 2)
		c.take(target, "body", "a1")
		c.empty(target)
	}},
	{"purge takes those behind an unacknowledged one", func(c *typed) {
		q := c.grouped("a1 a2 a3")
		tag := c.take(q)
		c.purges(q, 2)
		c.confirmed(q, "a4", "g", "a")
		c.empty(q)
		c.ack(q, tag)
		c.drain(q, "a4")
	}},
	{"priorities are refused or ignored", func(c *typed) {
		c.refuse(406, like("invalid arg 'x-group-by' for queue .*: it cannot be combined with x-max-priority"),
			"queue.declare durable", "queue", c.name(), "arguments", c.argumentsWith("x-group-by", "g", "x-max-priority", 5))
		q := c.grouped("a1")
		c.answered("basic.ack", "", q, "b1", "priority", 9, "headers", table{"g", "b"})
		c.answered("basic.ack", "", q, "a2", "priority", 9, "headers", table{"g", "a"})
		c.drain(q, "a1", "b1", "a2")
	}},
}
