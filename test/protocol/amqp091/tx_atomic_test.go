package amqp091_test

const refusalChangesNothing = "RabbitMQ applies the rest of a transaction that a queue refuses, amqpd nothing"

// limited declares a durable queue that refuses what exceeds a limit.
func (c *client) limited(args ...any) string {
	return c.queue("durable", append(table{"x-overflow", "reject-publish"}, args...))
}

// failsCommit acknowledges a message and calls publish in one transaction. That must fail, and leave the message.
func (c *client) failsCommit(publish func()) {
	input := c.filled(1)
	tag := c.take(input)
	c.call("tx.select")
	c.send("basic.ack", "delivery-tag", tag)
	publish()
	c.refuse(406, "partial tx completion", "tx.commit")
	c.get(input, "body", "1", "redelivered", true)
}

// reopen closes the channel, which requeues its deliveries, and opens it again.
func (c *client) reopen() {
	c.call("channel.close", "code", 200)
	c.call("channel.open")
}

// atomicCases cover commits that meet limits, and sequences that other brokers have got wrong.
var atomicCases = []specCase{
	{name: "§6 a limit refuses all messages of a commit", differs: refusalChangesNothing, run: func(c *client) {
		for _, args := range []table{{"x-max-length", 2}, {"x-max-length-bytes", 5}, {"x-max-length", 1, "x-queue-type", "quorum"}} {
			q := c.limited(args...)
			c.failsCommit(func() { c.put(q, "aa", "bb", "cc") })
			c.call("tx.select")
			c.put(q, "dd", "ee")
			c.call("tx.commit")
			c.drain(q, "dd", "ee")
			c.reopen()
		}
	}},
	{name: "§6 a refused commit leaves no dead letter", differs: refusalChangesNothing, run: func(c *client) {
		q, letters := c.deadLettering("x-max-length", 0, "x-overflow", "reject-publish-dlx")
		c.failsCommit(func() { c.put(q, "m") })
		c.empty(letters)
	}},
	{name: "§6 a refused fan-out reaches no queue", differs: refusalChangesNothing, run: func(c *client) {
		x := c.exchange("fanout")
		q := c.bound(x, "")
		c.bind(c.limited("x-max-length", 0), x, "")
		c.failsCommit(func() { c.publish(x, "", "m") })
		c.empty(q)
	}},
	{name: "§6 a refused commit leaves no key, stream entry or return", differs: refusalChangesNothing, run: func(c *client) {
		keyed, stream, full := c.queue(table{"x-message-deduplication", true}), c.sibling().stream(nil), c.limited("x-max-length", 0)
		publish := func(body string) {
			c.publish("", keyed, body, "headers", table{"x-deduplication-header", "k"})
			c.publish("", stream, body, "headers", table{"x-stream-producer", "p", "x-stream-sequence", 1})
		}
		c.failsCommit(func() {
			publish("refused")
			c.send("basic.publish mandatory", "routing-key", c.name())
			c.put(full, "m")
		})
		c.call("tx.select")
		publish("kept")
		c.call("tx.commit")
		c.drain(keyed, "kept")
		c.reader(stream, 1, "x-stream-offset", "first").delivers("kept")
	}},
	{name: "§6 delayed messages fill a drop-head queue", differs: "RabbitMQ has no delayed delivery", run: func(c *client) {
		q := c.queue(table{"x-delayed-delivery", true, "x-max-length", 1})
		c.failsCommit(func() {
			c.publish("", q, "a", "headers", table{"x-delay", 600_000})
			c.publish("", q, "b", "headers", table{"x-delay", 600_000})
		})
		c.send("queue.purge", "queue", q)
		c.expect("queue.purge-ok", "message-count", 0)
	}},
	{name: "§6 duplicates need no room", differs: "RabbitMQ has no deduplication", run: func(c *client) {
		q := c.limited("x-max-length", 1, "x-message-deduplication", true)
		c.call("tx.select")
		for range 2 {
			c.publish("", q, "a", "headers", table{"x-deduplication-header", "k"})
			c.publish("", q, "b", "headers", table{"x-deduplication-header", "k"})
			c.call("tx.commit")
		}
		c.drain(q, "a")
	}},
	{name: "§6 what a consumer takes at once needs no room", run: func(c *client) {
		q, consumer := c.limited("x-max-length", 1), c.peer()
		consumer.qos("", 2)
		consumer.consume(q)
		c.call("tx.select")
		c.put(q, "1", "2", "3")
		c.call("tx.commit")
		consumer.delivers("1", "2")
		c.drain(q, "3")
	}},
	{name: "§6 an ack of everything, with nothing outstanding", run: func(c *client) {
		c.call("tx.select")
		c.send("basic.ack multiple", "delivery-tag", 0)
		c.send("basic.nack multiple", "delivery-tag", 0)
		c.call("tx.commit")
	}},
	{name: "§6 a commit settles a delivery of a deleted queue", run: func(c *client) {
		q, out := c.taken(1), c.queue()
		c.call("tx.select")
		c.send("basic.ack", "delivery-tag", 1)
		c.put(out, "m")
		c.call("queue.delete", "queue", q)
		c.call("tx.commit")
		c.drain(out, "m")
	}},
	{name: "§6 a redelivery is committed after a rollback", run: func(c *client) {
		q := c.sibling().quorum(nil, "m")
		tag := c.take(q)
		c.call("tx.select")
		c.send("basic.ack", "delivery-tag", tag)
		c.call("tx.rollback")
		c.call("basic.recover requeue")
		c.ready(q, 1)
		c.send("basic.ack", "delivery-tag", c.take(q, "redelivered", true))
		c.call("tx.commit")
		c.reopen()
		c.empty(q)
	}},
	{name: "§6 an ack frees prefetch at its commit", run: func(c *client) {
		q := c.filled(2)
		c.call("tx.select")
		c.qos("global", 1)
		c.consume(q)
		c.send("basic.ack", "delivery-tag", c.deliver("body", "1"))
		c.nothing(q)
		c.send("tx.commit")
		c.peer().ready(q, 0)
	}},
}
