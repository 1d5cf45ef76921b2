package amqp091_test

// endingCases cover consumers that end with unacknowledged messages, alone or together (amqp-behaviour
// §5.4, §5.5).
var endingCases = []specCase{
	{name: "§5.5 consumers that end together do not receive each other's messages", differs: "RabbitMQ keeps delivering to the consumers that end a moment later", run: func(c *client) {
		q := c.filled(2)
		s := c.peer()
		s.consume(q)
		s.delivers("1", "2")
		for range 4 {
			s.sibling().consume(q, "no-ack")
		}
		s.nc.Close()
		c.ready(q, 2)
		c.get(q, "body", "1", "redelivered", true)
		c.drain(q, "2")
	}},
	{name: "§5.5 quorum: the end of a connection with several consumers counts once", differs: "RabbitMQ keeps delivering to the consumers that end a moment later", run: func(c *client) {
		q := c.quorum(table{"x-delivery-limit", 1}, "1", "2", "3")
		s := c.peer()
		s.qos("", 3)
		s.consume(q)
		s.delivers("1", "2", "3")
		for range 4 {
			s.sibling().consume(q)
		}
		s.zero().call("connection.close", "code", 200)
		c.ready(q, 3)
		for _, body := range []string{"1", "2", "3"} {
			c.get(q, "body", body, "headers", table{"x-delivery-count", int64(1)})
		}
	}},
	{name: "§5.4 single active consumer: the next consumer gets the unacknowledged messages first", run: func(c *client) {
		q := c.queue(table{"x-single-active-consumer", true})
		s := c.peer()
		s.qos("", 2)
		s.consume(q)
		next := c.peer()
		next.consume(q)
		c.put(q, "1", "2", "3", "4")
		s.delivers("1", "2")
		s.call("channel.close", "code", 200)
		next.delivers("1", "2", "3", "4")
	}},
	{name: "§5.4 quorum, single active consumer: the next consumer gets the unacknowledged messages first", run: func(c *client) {
		q := c.quorum(table{"x-single-active-consumer", true}, "1", "2", "3", "4")
		s := c.peer()
		s.qos("", 2)
		s.consume(q)
		s.delivers("1", "2")
		next := c.peer()
		next.consume(q)
		s.nc.Close()
		next.delivers("1", "2", "3", "4")
	}},
	{name: "§4.5 quorum: a message requeued to a full queue is dropped only if no consumer has room", run: func(c *client) { c.requeueToFull(quorumQueue...) }},
	{name: "§4.5 a message requeued to a full queue is dropped only if no consumer has room", differs: "RabbitMQ drops the head of a classic queue before it delivers", run: func(c *client) { c.requeueToFull() }},
}

// requeueToFull requeues messages to a queue that has filled up meanwhile, and checks that none is
// dropped.
func (c *client) requeueToFull(args ...any) {
	c.t.Helper()
	q := c.queue("durable", append(table{"x-max-length", 2}, args...))
	s := c.peer()
	s.qos("", 2)
	s.consume(q)
	c.put(q, "1", "2")
	s.delivers("1", "2")
	c.put(q, "3", "4")
	c.ready(q, 2)
	s.send("basic.nack multiple requeue", "delivery-tag", 2)
	got := map[string]bool{}
	for range 2 {
		body, _ := s.expect("basic.deliver").values["body"].(string)
		got[body] = true
	}
	for _, body := range c.all(q) {
		got[body] = true
	}
	if len(got) != 4 {
		c.fail("of 4 messages there are %v", got)
	}
}
