package amqp091_test

import (
	"strconv"
	"time"
)

// returns lists the ways to return a delivery, and whether each is a failure.
var returns = []struct {
	failed bool
	do     func(c *client, tag uint64)
}{
	{true, func(c *client, tag uint64) { c.send("basic.reject requeue", "delivery-tag", tag) }},
	{true, func(c *client, _ uint64) { c.call("channel.close"); c.call("channel.open") }},
	{false, func(c *client, tag uint64) { c.send("basic.nack requeue", "delivery-tag", tag) }},
	{false, func(c *client, _ uint64) { c.call("basic.recover requeue") }},
}

// waitsOn returns a case for a retry type, given whether failures and other returns wait.
func waitsOn(retryType string, failures, others bool) func(*typed) {
	return func(c *typed) {
		for _, r := range returns {
			q := c.with("x-delayed-retry-min", never, "x-delayed-retry-type", retryType)
			c.confirmed(q, "m")
			r.do(c.client, c.take(q))
			if r.failed && failures || !r.failed && others {
				c.empty(q)
				c.purges(q, 1)
			} else {
				c.drain(q, "m")
			}
		}
	}
}

// waitsAtLeast returns a case in which a message is rejected once for each of the waits, in ms.
func waitsAtLeast(args []any, waits ...int) func(*typed) {
	return func(c *typed) {
		q := c.with(args...)
		c.confirmed(q, "m")
		c.consume(q)
		tag := c.deliver("redelivered", false)
		for i, ms := range waits {
			start := time.Now()
			c.send("basic.reject requeue", "delivery-tag", tag)
			tag = c.deliver("redelivered", true, "headers", table{"x-delivery-count", int64(i + 1)})
			c.atLeast(start, ms)
		}
	}
}

var retryCases = []patternCase{
	{"type all", waitsOn("all", true, true)},
	{"type failed", waitsOn("failed", true, false)},
	{"type returned", waitsOn("returned", false, true)},
	{"type disabled", waitsOn("disabled", false, false)},
	{"the wait grows linearly", waitsAtLeast([]any{"x-delayed-retry-min", 30, "x-delayed-retry-max", never}, 30, 60, 90)},
	{"the wait grows by the multiplier", waitsAtLeast([]any{"x-delayed-retry-min", 10, "x-delayed-retry-multiplier", 3}, 10, 30, 90)},
	{"the multiplier may be a double", waitsAtLeast([]any{"x-delayed-retry-min", 20, "x-delayed-retry-multiplier", 2.5}, 20, 50)},
	{"the multiplier may be a decimal", waitsAtLeast([]any{"x-delayed-retry-min", 20, "x-delayed-retry-multiplier", decimal{1, 25}}, 20, 50)},
	{"the maximum limits the wait", waitsAtLeast([]any{"x-delayed-retry-min", 10, "x-delayed-retry-multiplier", never, "x-delayed-retry-max", 40}, 10, 40, 40)},
	{"a minimum of 0 only counts", waitsAtLeast([]any{"x-delayed-retry-min", 0}, 0, 0)},
	{"without a minimum nothing waits", func(c *typed) {
		q := c.with("x-delayed-retry-max", never, "x-delayed-retry-type", "all")
		c.confirmed(q, "m")
		c.send("basic.reject requeue", "delivery-tag", c.take(q))
		c.drain(q, "m")
	}},
	{"the others go on", func(c *typed) {
		q := c.with("x-delayed-retry-min", never)
		c.qos("", 1)
		c.put(q, "1", "2")
		c.consume(q)
		c.send("basic.nack requeue", "delivery-tag", c.deliver("body", "1"))
		c.delivers("2")
		c.holds(q, 0)
	}},
	{"it returns to its old place", func(c *typed) {
		q := c.with("x-delayed-retry-min", soon)
		c.put(q, "1", "2", "3")
		c.send("basic.nack requeue", "delivery-tag", c.take(q))
		c.ready(q, 3)
		c.drain(q, "1", "2", "3")
	}},
	{"a nack with multiple makes all wait", func(c *typed) {
		q := c.with("x-delayed-retry-min", never)
		c.put(q, "1", "2", "3")
		c.take(q)
		c.send("basic.nack requeue multiple", "delivery-tag", c.take(q))
		c.drain(q, "3")
		c.purges(q, 2)
	}},
	{"every return counts towards the delivery limit", func(c *typed) {
		q, letters := c.withLetters("x-delayed-retry-min", 1, "x-delivery-limit", len(returns)-1)
		c.confirmed(q, "m")
		for _, r := range returns {
			c.ready(q, 1)
			r.do(c.client, c.take(q))
		}
		c.ready(letters, 1)
		c.header(c.get(letters), "x-first-death-reason", "delivery_limit")
		c.purges(q, 0)
	}},
	{"a rejection without requeue does not wait", func(c *typed) {
		q, letters := c.withLetters("x-delayed-retry-min", never)
		c.confirmed(q, "m")
		c.reject(q)
		c.ready(letters, 1)
	}},
	{"in a transaction the wait begins at the commit", func(c *typed) {
		q := c.with("x-delayed-retry-min", never, "x-delayed-retry-type", "failed")
		c.put(q, "failed", "returned")
		c.call("tx.select")
		first, second := c.take(q), c.take(q)
		c.send("basic.reject requeue", "delivery-tag", first)
		c.send("basic.nack requeue", "delivery-tag", second)
		c.purges(q, 0)
		c.call("tx.commit")
		c.drain(q, "returned")
		c.purges(q, 1)
	}},
	{"the TTL goes on, and ends the message at its next time", func(c *typed) {
		q, letters := c.withLetters("x-delayed-retry-min", 2*soon, "x-message-ttl", soon)
		c.consume(q)
		c.put(q, "m")
		c.send("basic.reject requeue", "delivery-tag", c.deliver())
		c.ready(letters, 1)
		c.header(c.get(letters), "x-first-death-reason", "expired")
	}},
	{"a waiting message counts towards the length limit", func(c *typed) {
		q := c.with("x-delayed-retry-min", never, "x-max-length", 1)
		c.confirmed(q, "1")
		c.send("basic.reject requeue", "delivery-tag", c.take(q))
		c.holds(q, 0)
		c.nacked(q, "2")
	}},
}

var delayCases = []patternCase{
	{"x-delay holds a message back, and is delivered as published", func(c *typed) {
		q, start := c.with("x-delayed-delivery", true), time.Now()
		c.consume(q, "no-ack")
		c.confirmed(q, "m", "x-delay", soon)
		c.deliver("redelivered", false, "headers", table{"x-delay", soon})
		c.atLeast(start, soon)
	}},
	{"x-opt-delivery-time wins", func(c *typed) {
		q, start := c.with("x-delayed-delivery", true), time.Now()
		c.confirmed(q, "late", "x-delay", 1, "x-opt-delivery-time", start.UnixMilli()+never)
		c.confirmed(q, "past", "x-delay", never, "x-opt-delivery-time", start.UnixMilli()-1)
		c.confirmed(q, "soon", "x-delay", never, "x-opt-delivery-time", start.UnixMilli()+soon)
		c.consume(q)
		c.delivers("past", "soon")
		c.atLeast(start, soon)
		c.purges(q, 1)
	}},
	{"numbers of any type, and their digits", func(c *typed) {
		q, at := c.with("x-delayed-delivery", true), time.Now().UnixMilli()+never
		for _, v := range []any{never, int64(never), uint32(never), float64(never), float32(never), "3600000"} {
			c.confirmed(q, "m", "x-delay", v)
		}
		c.confirmed(q, "m", "x-opt-delivery-time", float64(at))
		c.empty(q)
		c.purges(q, 7)
	}},
	{"other values mean no delay", func(c *typed) {
		const tenYears = int64(315_360_000_000)
		q := c.with("x-delayed-delivery", true)
		for _, v := range []any{0, -never, "soon", true, nil, table{}, tenYears + 1} {
			c.confirmed(q, "m", "x-delay", v)
			c.drain(q, "m")
		}
		for _, v := range []any{0, never, "soon", time.Now().UnixMilli() + tenYears + never} {
			c.confirmed(q, "m", "x-opt-delivery-time", v)
			c.drain(q, "m")
		}
	}},
	{"a consumer that keeps up gets them by time", func(c *typed) {
		q := c.with("x-delayed-delivery", true)
		c.consume(q)
		c.confirmed(q, "never", "x-delay", never)
		c.confirmed(q, "soon", "x-delay", soon)
		c.delivers("soon")
	}},
	{"a backlog is in order of arrival", func(c *typed) {
		q := c.with("x-delayed-delivery", true)
		c.confirmed(q, "1", "x-delay", soon)
		c.confirmed(q, "2")
		c.confirmed(q, "3", "x-delay", 1)
		c.ready(q, 3)
		c.drain(q, "1", "2", "3")
	}},
	{"only purge-ok and delete-ok count waiting messages", func(c *typed) {
		q := c.with("x-delayed-delivery", true)
		c.confirmed(q, "late", "x-delay", never)
		c.confirmed(q, "now")
		c.holds(q, 1)
		c.get(q, "body", "now", "message-count", 0)
		c.purges(q, 1)
		c.confirmed(q, "late", "x-delay", never)
		if c.kind == "classic" {
			c.refuse(406, "RES(queue) not empty", "queue.delete if-empty", "queue", q)
		}
		c.send("queue.delete", "queue", q)
		c.expect("queue.delete-ok", "message-count", 1)
	}},
	{"drop-head drops only ready messages, and a queue full of waiting ones refuses", func(c *typed) {
		q, letters := c.withLetters("x-delayed-delivery", true, "x-max-length", 2)
		c.confirmed(q, "late", "x-delay", never)
		c.confirmed(q, "1")
		c.confirmed(q, "2")
		c.confirmed(q, "late", "x-delay", never)
		c.nacked(q, "3")
		c.nacked(q, "4", "x-delay", never)
		c.ready(letters, 2)
		c.drain(letters, "1", "2")
		c.purges(q, 2)
	}},
	{"waiting messages count towards the limit in bytes", func(c *typed) {
		q := c.with("x-delayed-delivery", true, "x-max-length-bytes", 4, "x-overflow", "reject-publish")
		c.confirmed(q, "1234", "x-delay", never)
		c.publisher.publish("", q, "5", "headers", table{"x-delay", never}) // a quorum queue may exceed its limit by one message
		c.published++
		if _, err := c.publisher.next(c.publisher.ch, deadline()); err != nil {
			c.fail("%v", err)
		}
		c.nacked(q, "6")
	}},
	{"the TTL begins when the delay ends", func(c *typed) {
		q, letters := c.withLetters("x-delayed-delivery", true, "x-message-ttl", soon)
		c.consume(letters)
		start := time.Now()
		c.confirmed(q, "m", "x-delay", soon)
		c.delivers("m")
		c.atLeast(start, 2*soon)
	}},
	{"so does the expiration", func(c *typed) {
		q, letters := c.withLetters("x-delayed-delivery", true)
		c.consume(letters)
		start := time.Now()
		c.answered("basic.ack", "", q, "m", "expiration", strconv.Itoa(soon), "headers", table{"x-delay", soon})
		c.delivers("m")
		c.atLeast(start, 2*soon)
	}},
	{"with a TTL of 0 it does the job of a delayed exchange", func(c *typed) {
		q, letters := c.withLetters("x-delayed-delivery", true, "x-message-ttl", 0)
		c.consume(letters)
		start := time.Now()
		c.confirmed(q, "never", "x-delay", never)
		c.confirmed(q, "soon", "x-delay", soon)
		c.delivers("soon")
		c.atLeast(start, soon)
	}},
	{"a dead letter is not delayed", func(c *typed) {
		target := c.with("x-delayed-delivery", true)
		q := c.with("x-dead-letter-exchange", "", "x-dead-letter-routing-key", target)
		c.confirmed(q, "m", "x-delay", never)
		c.reject(q)
		c.ready(target, 1)
	}},
	{"what a delayed exchange releases is not delayed twice by x-delay", func(c *typed) {
		x, q := c.delayed(), c.with("x-delayed-delivery", true)
		c.bind(q, x, "")
		c.consume(q)
		c.publish(x, "", "late", "headers", table{"x-delay", 1, "x-opt-delivery-time", time.Now().UnixMilli() + never})
		c.publish(x, "", "m", "headers", table{"x-delay", 1})
		c.delivers("m")
		c.purges(q, 1)
	}},
	{"a replayed history is not delayed", func(c *typed) {
		x, q := c.exchange("x-recent-history"), c.with("x-delayed-delivery", true)
		c.bound(x, "")
		c.answered("basic.ack", x, "", "m", "headers", table{"x-delay", never})
		c.bind(q, x, "")
		c.ready(q, 1)
	}},
	{"in a transaction the delay begins at the commit", func(c *typed) {
		q := c.with("x-delayed-delivery", true)
		c.call("tx.select")
		c.publish("", q, "m", "headers", table{"x-delay", soon})
		c.elapse(soon)
		s, start := c.sibling(), time.Now()
		s.consume(q)
		c.call("tx.commit")
		s.delivers("m")
		c.atLeast(start, soon)
	}},
	{"each queue of a fanout decides for itself", func(c *typed) {
		x, q := c.exchange("fanout"), c.with("x-delayed-delivery", true)
		plain := c.bound(x, "")
		c.bind(q, x, "")
		c.answered("basic.ack", x, "", "m", "headers", table{"x-delay", never})
		c.drain(plain, "m")
		c.empty(q)
		c.purges(q, 1)
	}},
	{"priorities count among ready messages", func(c *typed) {
		q := c.queue(table{"x-delayed-delivery", true, "x-max-priority", 5})
		c.publish("", q, "low")
		c.publish("", q, "never", "priority", 5, "headers", table{"x-delay", never})
		c.publish("", q, "high", "priority", 3, "headers", table{"x-delay", 1})
		c.ready(q, 2)
		c.drain(q, "high", "low")
	}},
}
