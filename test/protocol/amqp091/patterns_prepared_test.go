package amqp091_test

import (
	"strconv"
	"strings"
	"time"
)

// preparing declares a queue with prepared messages.
func (c *typed) preparing(args ...any) string {
	c.t.Helper()
	return c.with(append(args, "x-prepared-messages", true)...)
}

// decisionCases has a case for each state of an ID and each header. The first message has the body "first".
func decisionCases() (cases []patternCase) {
	const prepare, commit, rollback = "x-prepare", "x-commit", "x-rollback"
	states := map[string][]string{
		"unknown": nil, "undecided": {prepare}, "committed": {prepare, commit}, "consumed": {prepare, commit},
		"rolled back": {prepare, rollback}, "rolled back in advance": {rollback},
	}
	for _, cell := range []struct {
		state, header, outcome string
		ready                  []string
		waiting                int
	}{
		{"unknown", prepare, "basic.ack", nil, 1},
		{"unknown", commit, "basic.nack", nil, 0},
		{"unknown", rollback, "basic.ack", nil, 0},
		{"undecided", prepare, "basic.ack", nil, 1},
		{"undecided", commit, "basic.ack", []string{"first"}, 0},
		{"undecided", rollback, "basic.ack", nil, 0},
		{"committed", prepare, "basic.ack", []string{"first"}, 0},
		{"committed", commit, "basic.ack", []string{"first"}, 0},
		{"committed", rollback, "basic.nack", []string{"first"}, 0},
		{"consumed", prepare, "basic.ack", nil, 0},
		{"consumed", commit, "basic.ack", nil, 0},
		{"consumed", rollback, "basic.nack", nil, 0},
		{"rolled back", prepare, "basic.nack", nil, 0},
		{"rolled back", commit, "basic.nack", nil, 0},
		{"rolled back", rollback, "basic.ack", nil, 0},
		{"rolled back in advance", prepare, "basic.nack", nil, 0},
		{"rolled back in advance", commit, "basic.nack", nil, 0},
		{"rolled back in advance", rollback, "basic.ack", nil, 0},
	} {
		cases = append(cases, patternCase{cell.header + " for an ID that is " + cell.state, func(c *typed) {
			q, letters := c.withLetters("x-prepared-messages", true)
			for _, header := range states[cell.state] {
				c.confirmed(q, "first", header, "id")
			}
			if cell.state == "consumed" {
				c.ack(q, c.take(q))
			}
			c.answered(cell.outcome, "", q, "second", "headers", table{cell.header, "id"})
			c.holds(q, len(cell.ready))
			c.drain(q, cell.ready...)
			c.purges(q, cell.waiting)
			c.empty(letters)
		}})
	}
	return cases
}

// mixed returns a fanout exchange with a queue that takes prepared messages and one that does not.
func (c *typed) mixed() (x, q, plain string) {
	c.t.Helper()
	x, q = c.exchange("fanout"), c.preparing()
	c.bind(q, x, "")
	return x, q, c.bound(x, "")
}

var preparedCases = []patternCase{
	{"a committed message is ready at its place, as it was published", func(c *typed) {
		q := c.preparing()
		c.confirmed(q, "1", "x-prepare", "id")
		c.confirmed(q, "2")
		c.holds(q, 1)
		c.confirmed(q, "decision", "x-commit", "id")
		c.header(c.get(q, "body", "1"), "x-prepare", "id")
		c.drain(q, "2")
	}},
	{"a consumer gets it at the commit", func(c *typed) {
		q := c.preparing()
		c.consume(q, "no-ack")
		c.confirmed(q, "1", "x-prepare", "id")
		c.confirmed(q, "2")
		c.delivers("2")
		c.confirmed(q, "", "x-commit", "id")
		c.deliver("body", "1", "redelivered", false)
	}},
	{"prepares and decisions in one read, without confirms", func(c *typed) {
		q := c.preparing()
		for i, decision := range []string{"x-commit", "x-rollback", "x-commit"} {
			id := strconv.Itoa(i)
			c.publish("", q, id, "headers", table{"x-prepare", id})
			c.publish("", q, "", "headers", table{decision, id})
		}
		c.drain(q, "0", "2")
	}},
	{"a refused commit is not remembered", func(c *typed) {
		q := c.preparing()
		c.nacked(q, "", "x-commit", "id")
		c.confirmed(q, "m", "x-prepare", "id")
		c.empty(q)
		c.confirmed(q, "", "x-rollback", "id")
	}},
	{"a delivered message cannot be rolled back", func(c *typed) {
		q := c.preparing()
		c.confirmed(q, "m", "x-prepare", "id")
		c.confirmed(q, "", "x-commit", "id")
		c.send("basic.nack requeue", "delivery-tag", c.take(q))
		c.nacked(q, "", "x-rollback", "id")
		c.drain(q, "m")
	}},
	{"no limit refuses a decision", func(c *typed) {
		q := c.preparing("x-max-length", 2)
		c.confirmed(q, "1", "x-prepare", "1")
		c.confirmed(q, "2", "x-prepare", "2")
		c.nacked(q, "3", "x-prepare", "3")
		c.confirmed(q, "large", "x-commit", "1")
		c.confirmed(q, "large", "x-rollback", "2")
		c.nacked(q, "", "x-commit", "3")
		c.drain(q, "1")
	}},
	{"an ID is forgotten after x-cache-ttl", func(c *typed) {
		q := c.preparing("x-cache-ttl", soon)
		c.confirmed(q, "", "x-rollback", "id")
		c.elapse(soon)
		c.confirmed(q, "m", "x-prepare", "id")
	}},
	{"the ID replaces the deduplication key", func(c *typed) {
		q := c.preparing("x-message-deduplication", true)
		c.confirmed(q, "1", keyHeader, "k")
		c.confirmed(q, "2", keyHeader, "k", "x-prepare", "id")
		c.confirmed(q, "", keyHeader, "k", "x-commit", "id")
		c.confirmed(q, "3", keyHeader, "id")
		c.drain(q, "1", "2")
	}},
	{"without deduplication other keys mean nothing", func(c *typed) {
		q := c.preparing()
		c.confirmed(q, "1", keyHeader, "k")
		c.confirmed(q, "2", keyHeader, "k")
		c.drain(q, "1", "2")
	}},
	{"a bad ID or several of the headers are refused", func(c *typed) {
		q := c.preparing()
		c.confirmed(q, "m", "x-prepare", "id")
		for _, header := range []string{"x-prepare", "x-cancellable", "x-commit", "x-rollback"} {
			for _, id := range []any{7, nil, []byte("id"), "", strings.Repeat("i", 1025)} {
				c.nacked(q, "bad", header, id)
			}
		}
		c.nacked(q, "bad", "x-commit", "id", "x-rollback", "id")
		c.nacked(q, "bad", "x-prepare", "new", "x-cancellable", "new")
		c.nacked(q, "bad", "x-prepare", "new", "x-commit", "id")
		c.empty(q)
		c.purges(q, 1)
	}},
	{"a prepare is refused if some queue lacks the argument", func(c *typed) {
		x, q, plain := c.mixed()
		for _, header := range []string{"x-prepare", "x-cancellable"} {
			c.answered("basic.nack", x, "", "m", "headers", table{header, "id"})
		}
		c.answered("basic.nack", x, "", "m", "headers", table{"x-commit", 7})
		c.purges(q, 0)
		c.empty(plain)
	}},
	{"a decision goes only to the queues that have it", func(c *typed) {
		x, q, plain := c.mixed()
		c.confirmed(q, "m", "x-prepare", "id")
		c.answered("basic.ack", x, "", "decision", "headers", table{"x-commit", "id"})
		c.answered("basic.ack", x, "", "plain", "headers", table{"other", 1})
		c.drain(q, "m", "plain")
		c.drain(plain, "plain")
	}},
	{"that includes the queues of CC", func(c *typed) {
		q, plain := c.preparing(), c.queue()
		c.nacked(q, "m", "x-prepare", "id", "CC", array{plain})
		c.empty(plain)
	}},
	{"and what a delayed exchange releases", func(c *typed) {
		x, q := c.delayed(), c.preparing()
		c.bind(q, x, "")
		plain := c.bound(x, "")
		c.confirmed(q, "1", "x-prepare", "1")
		c.publish(x, "", "2", "headers", table{"x-delay", 1, "x-prepare", "2"})
		c.publish(x, "", "", "headers", table{"x-delay", 1, "x-commit", "1"})
		c.ready(q, 1)
		c.purges(q, 1)
		c.empty(plain)
	}},
	{"several queues that have it all get the prepare and the decision", func(c *typed) {
		x, queues := c.exchange("fanout"), []string{c.preparing(), c.preparing()}
		for _, q := range queues {
			c.bind(q, x, "")
		}
		c.answered("basic.ack", x, "", "m", "headers", table{"x-prepare", "id"})
		c.answered("basic.ack", x, "", "", "headers", table{"x-commit", "id"})
		for _, q := range queues {
			c.drain(q, "m")
		}
	}},
	{"with a delay it waits for both", func(c *typed) {
		q, start := c.preparing("x-delayed-delivery", true), time.Now()
		c.confirmed(q, "undecided", "x-prepare", "1", "x-delay", 1)
		c.confirmed(q, "late", "x-prepare", "2", "x-delay", never)
		c.confirmed(q, "soon", "x-prepare", "3", "x-delay", soon)
		c.confirmed(q, "", "x-commit", "2")
		c.confirmed(q, "", "x-commit", "3")
		c.consume(q)
		c.delivers("soon")
		c.atLeast(start, soon)
		c.nacked(q, "", "x-rollback", "2")
		c.purges(q, 2)
	}},
	{"a cancellable message commits itself when it is due", func(c *typed) {
		q, start := c.preparing("x-delayed-delivery", true), time.Now()
		c.consume(q)
		c.confirmed(q, "m", "x-cancellable", "id", "x-delay", soon)
		c.delivers("m")
		c.atLeast(start, soon)
		c.nacked(q, "", "x-rollback", "id")
		c.confirmed(q, "again", "x-cancellable", "id", "x-delay", never)
		c.purges(q, 0)
	}},
	{"a cancellable message without a delay is due at once", func(c *typed) {
		q := c.preparing("x-delayed-delivery", true)
		c.confirmed(q, "m", "x-cancellable", "id")
		c.nacked(q, "", "x-rollback", "id")
		c.drain(q, "m")
	}},
	{"a rollback takes a cancellable message out", func(c *typed) {
		q, letters := c.withLetters("x-prepared-messages", true, "x-delayed-delivery", true)
		c.confirmed(q, "m", "x-cancellable", "id", "x-delay", never)
		c.confirmed(q, "", "x-rollback", "id")
		c.nacked(q, "m", "x-cancellable", "id", "x-delay", never)
		c.purges(q, 0)
		c.empty(letters)
	}},
	{"a cancellable message is delivered or its rollback is confirmed", func(c *typed) {
		q, s := c.preparing("x-delayed-delivery", true), c.sibling()
		s.call("confirm.select")
		var delivered []string
		for i := range 20 {
			id := strconv.Itoa(i)
			c.confirmed(q, id, "x-cancellable", id, "x-delay", 1+i%4)
			s.publish("", q, "", "headers", table{"x-rollback", id})
			if ev, _ := s.next(s.ch, deadline()); ev.name == "basic.nack" {
				delivered = append(delivered, id)
			}
		}
		c.elapse(5)
		c.drain(q, delivered...)
	}},
	{"a message that expires undecided is dead-lettered and counts as rolled back", func(c *typed) {
		q, letters := c.withLetters("x-prepared-messages", true, "x-message-ttl", 1, "x-prepare-timeout", soon)
		c.confirmed(q, "m", "x-prepare", "id")
		c.ready(letters, 1)
		c.header(c.get(letters, "body", "m"), "x-first-death-reason", "expired")
		c.nacked(q, "", "x-commit", "id")
		c.nacked(q, "m", "x-prepare", "id")
		c.confirmed(q, "", "x-rollback", "id")
	}},
	{"a dead letter is neither prepared nor a decision", func(c *typed) {
		x, target, plain := c.mixed()
		q := c.with("x-dead-letter-exchange", x, "x-max-length", 0)
		c.confirmed(target, "undecided", "x-prepare", "id")
		c.confirmed(q, "1", "x-prepare", "other")
		c.confirmed(q, "2", "x-commit", "id")
		c.ready(target, 2)
		c.drain(target, "1", "2")
		c.ready(plain, 2)
	}},
	{"purge forgets an undecided message", func(c *typed) {
		q := c.preparing()
		c.confirmed(q, "m", "x-prepare", "id")
		c.purges(q, 1)
		c.nacked(q, "", "x-commit", "id")
		c.confirmed(q, "m", "x-prepare", "id")
	}},
	{"decisions take effect at tx.commit, and a refusal fails it", func(c *typed) {
		q := c.preparing()
		c.confirmed(q, "m", "x-prepare", "id")
		c.call("tx.select")
		c.publish("", q, "", "headers", table{"x-rollback", "id"})
		c.call("tx.rollback")
		c.publish("", q, "", "headers", table{"x-commit", "id"})
		c.empty(q)
		c.call("tx.commit")
		c.drain(q, "m")
		c.publish("", q, "", "headers", table{"x-rollback", "id"})
		c.refuse(406, "partial tx completion", "tx.commit")
	}},
	{"a prepare that some queue cannot take fails a transaction", func(c *typed) {
		x, q, plain := c.mixed()
		c.call("tx.select")
		c.publish(x, "", "m", "headers", table{"x-prepare", "id"})
		c.refuse(406, "partial tx completion", "tx.commit")
		c.purges(q, 0)
		c.empty(plain)
	}},
}

// asking returns a queue with prepared messages, and the exchange and a consuming client for its questions.
func (c *typed) asking(args ...any) (q, x string, asked *client) {
	c.t.Helper()
	x, asked = c.exchange("fanout"), c.peer()
	asked.consume(c.bound(x, ""), "no-ack")
	return c.preparing(append(args, "x-prepare-check-exchange", x, "x-prepare-timeout", soon)...), x, asked
}

var questionCases = []patternCase{
	{"it repeats until it is answered", func(c *typed) {
		q, x, asked := c.asking()
		start := time.Now()
		c.confirmed(q, "m", "x-prepare", "id", "other", 1)
		for i := range 2 {
			asked.deliver("exchange", x, "routing-key", q, "body", "", "headers", table{"x-check", "id"}, "reply-to", q, "expiration", strconv.Itoa(soon))
			c.atLeast(start, (i+1)*soon)
		}
		asked.publish("", q, "", "headers", table{"x-commit", "id"})
		c.ready(q, 1)
	}},
	{"with its own routing key", func(c *typed) {
		q, _, asked := c.asking("x-prepare-check-routing-key", "check")
		c.confirmed(q, "m", "x-prepare", "id")
		asked.deliver("routing-key", "check")
	}},
	{"none is asked about a decided or a cancellable message", func(c *typed) {
		q, _, asked := c.asking("x-delayed-delivery", true)
		c.call("tx.select")
		c.publish("", q, "m", "headers", table{"x-cancellable", "cancellable", "x-delay", never})
		for _, decision := range []string{"x-commit", "x-rollback"} {
			c.publish("", q, "m", "headers", table{"x-prepare", decision})
			c.publish("", q, "", "headers", table{decision, decision})
		}
		c.call("tx.commit")
		c.confirmed(q, "m", "x-prepare", "open")
		for range 2 {
			asked.deliver("headers", table{"x-check", "open"})
		}
	}},
	{"a missing check exchange only postpones it", func(c *typed) {
		x := c.name()
		q := c.preparing("x-prepare-check-exchange", x, "x-prepare-timeout", soon)
		c.confirmed(q, "m", "x-prepare", "id")
		c.elapse(soon)
		c.call("exchange.declare", "exchange", x, "type", "fanout")
		c.consume(c.bound(x, ""))
		c.deliver("reply-to", q)
	}},
	{"a check exchange needs the permissions of a dead-letter exchange", func(c *typed) {
		a, x := c.alice(), c.grant("cr")
		a.refuse(403, denied("queue", "alice"), "queue.declare durable", "queue", c.grant("c"),
			"arguments", c.argumentsWith("x-prepare-check-exchange", c.grant("w")))
		a.refuse(403, "access to "+a.res("exchange", x)+" refused for user 'alice'", "queue.declare durable", "queue", c.grant("cr"),
			"arguments", c.argumentsWith("x-prepare-check-exchange", x))
		a.call("queue.declare durable", "queue", c.grant("cr"), "arguments", c.argumentsWith("x-prepare-check-exchange", c.grant("w")))
	}},
}
