package amqp091_test

// stream declares a stream with the extra args, and publishes each body as a chunk of its own.
func (c *client) stream(args table, bodies ...string) string {
	c.t.Helper()
	q := c.queue("durable", append(args, "x-queue-type", "stream"))
	c.call("confirm.select")
	for i, body := range bodies {
		c.put(q, body)
		c.acked(uint64(i + 1))
	}
	return q
}

// reader returns a consumer of a stream on another connection.
func (c *client) reader(q string, prefetch int, args ...any) *client {
	c.t.Helper()
	r := c.peer()
	r.qos("", prefetch)
	r.consume(q, table(args))
	return r
}

// startsAt returns a case in which a consumer with the given x-stream-offset gets the given bodies. The stream
// has a, b and c when it subscribes, and gets d afterwards.
func startsAt(offset any, bodies ...string) func(*client) {
	return func(c *client) {
		q := c.stream(nil, "a", "b", "c")
		r := c.reader(q, 10, "x-stream-offset", offset)
		c.put(q, "d")
		c.acked(4)
		r.delivers(bodies...)
	}
}

// refusedConsume returns a case in which a consumer's arguments get a 406.
func refusedConsume(text string, args ...any) func(*client) {
	return func(c *client) {
		q := c.stream(nil)
		c.qos("", 1)
		c.refuse(406, like(text), "basic.consume", "queue", q, "arguments", table(args))
	}
}

const crashes = "RabbitMQ closes the connection with 541"

var streamCases = []specCase{
	{name: "§7 first", run: startsAt("first", "a", "b", "c", "d")},
	{name: "§7 last", run: startsAt("last", "c", "d")},
	{name: "§7 next", run: startsAt("next", "d")},
	{name: "§7 an offset", run: startsAt(1, "b", "c", "d")},
	{name: "§7 a negative offset", added: true, run: startsAt(-5, "a", "b", "c", "d")},
	{name: "§7 an age", run: startsAt("1h", "a", "b", "c", "d")},
	{name: "§7 a bad unit", run: refusedConsume("invalid arg 'x-stream-offset' .*invalid_stream_offset_arg.*", "x-stream-offset", "1x")},
	{name: "§7 an unknown word", differs: crashes, run: refusedConsume("invalid arg 'x-stream-offset' .*", "x-stream-offset", "FIRST")},
	{name: "§7 an offset of another type", differs: crashes, run: refusedConsume("invalid arg 'x-stream-offset' .*", "x-stream-offset", true)},
	{name: "§7 an empty filter", differs: crashes, run: refusedConsume("invalid arg 'x-stream-filter' .*", "x-stream-filter", array{})},
	{name: "§7 no consumer priorities", run: refusedConsume("invalid arg 'x-priority' .* of queue type rabbit_stream_queue", "x-priority", 1)},
	{name: "§7 an age without digits", differs: crashes, run: func(c *client) {
		c.refuse(406, like("invalid arg 'x-max-age' .*"), "queue.declare durable", "queue", c.name(),
			"arguments", table{"x-queue-type", "stream", "x-max-age", "D"})
	}},
	{name: "§7 the size of filters is checked", added: true, run: func(c *client) {
		c.refuse(406, "Invalid value for  x-stream-filter-size-bytes", "queue.declare durable", "queue", c.name(),
			"arguments", table{"x-queue-type", "stream", "x-stream-filter-size-bytes", 3})
	}},
	{name: "§7 no message TTL", run: func(c *client) {
		c.refuse(406, "invalid arg 'x-message-ttl' for RES(queue) of queue type rabbit_stream_queue", "queue.declare durable", "queue", c.name(),
			"arguments", table{"x-queue-type", "stream", "x-message-ttl", 1})
	}},
	{name: "§7 a consumer needs a prefetch limit", added: true, run: func(c *client) {
		c.refuse(406, "consumer prefetch count is not set for stream RES(queue)", "basic.consume", "queue", c.stream(nil))
	}},
	{name: "§7 no automatic acknowledgement", added: true, run: func(c *client) {
		q := c.stream(nil)
		c.qos("", 1)
		c.refuseHard(540, "automatic acknowledgement not supported by stream RES(queue)", "basic.consume no-ack", "queue", q)
	}},
	{name: "§7 no basic.get", run: func(c *client) {
		c.refuseHard(540, "basic.get not supported by stream queues RES(queue)", "basic.get", "queue", c.stream(nil))
	}},
	{name: "§7 no purge", run: func(c *client) {
		c.refuseHard(540, "queue.purge not supported by stream queues RES(queue)", "queue.purge", "queue", c.stream(nil))
	}},
	{name: "§7 a reject counts as an acknowledgement", added: true, run: func(c *client) {
		r := c.reader(c.stream(nil, "a", "b"), 1, "x-stream-offset", 0)
		r.send("basic.reject requeue", "delivery-tag", r.deliver("body", "a"))
		r.deliver("body", "b", "redelivered", false)
	}},
	{name: "§7 a delivery has its offset, and its exchange and key", run: func(c *client) {
		q := c.stream(nil, "a")
		c.bind(q, "amq.direct", q+"-key")
		c.publish("amq.direct", q+"-key", "b", "headers", table{"x-stream-offset", 7})
		c.acked(2)
		r := c.reader(q, 1, "x-stream-offset", 1)
		r.header(r.expect("basic.deliver", "exchange", "amq.direct", "routing-key", q+"-key", "body", "b"), "x-stream-offset", int64(1))
	}},
	{name: "§7 nested headers are kept", differs: "RabbitMQ drops tables and arrays", run: func(c *client) {
		q := c.stream(nil)
		c.publish("", q, "a", "headers", table{"nested", table{"k", "v"}})
		c.acked(1)
		r := c.reader(q, 1, "x-stream-offset", 0)
		r.header(r.expect("basic.deliver"), "nested", table{"k", "v"})
	}},
	{name: "§7 a filter", added: true, run: func(c *client) {
		q := c.stream(nil)
		for i, value := range []string{"red", "green", "red"} {
			c.publish("", q, value, "headers", table{"x-stream-filter-value", value})
			c.acked(uint64(i + 1))
		}
		c.reader(q, 9, "x-stream-offset", 0, "x-stream-filter", "green").delivers("green")
	}},
	{name: "§7 a filter value that is no string", differs: crashes, run: func(c *client) {
		c.publish("", c.stream(nil), "a", "headers", table{"x-stream-filter-value", 1})
		c.soft(406, like("header 'x-stream-filter-value' must be a string.*"), "basic.publish")
	}},
	{name: "§7 a delete ignores its flags, and cancels consumers", added: true, run: func(c *client) {
		q := c.stream(nil, "a")
		r := c.reader(q, 1)
		c.check(c.call("queue.delete if-unused if-empty", "queue", q), "queue.delete-ok", "message-count", 0)
		r.expect("basic.cancel")
	}},
}
