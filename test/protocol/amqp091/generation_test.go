package amqp091_test

import (
	"fmt"
	"slices"
	"strings"
)

// addedCases cover what RabbitMQ 4 accepts and 3.10 does not. amqpd has it in both generations.
var addedCases = []specCase{
	{name: "§13 a classic queue takes x-queue-leader-locator", added: true, run: func(c *client) {
		c.queue("exclusive", "auto-delete", table{"x-queue-leader-locator", "client-local"})
		c.checkValues("queue.declare durable", "x-queue-leader-locator", nil, []any{"client-local", "balanced", "random", "least-leaders", "min-masters"},
			[]any{"nearest", "invalid_queue_locator_arg"})
	}},
	{name: "§13 a classic queue's x-queue-leader-locator is not compared", differs: "RabbitMQ 4 compares it, and 3.10 refuses it", run: func(c *client) {
		c.call("queue.declare", "queue", c.queue(table{"x-queue-leader-locator", "balanced"}))
		c.call("queue.declare", "queue", c.queue(), "arguments", table{"x-queue-leader-locator", "balanced"})
	}},
	{name: "§13 x-queue-master-locator takes any value", added: true, run: func(c *client) {
		c.checkValues("queue.declare", "x-queue-master-locator", nil, []any{"balanced", "nearest", 1}, nil)
	}},
	{name: "§13 x-queue-type undefined is no type", added: true, run: func(c *client) {
		c.queue("auto-delete", table{"x-queue-type", "undefined"}) // only a classic queue can be like this
	}},
	{name: "§13 x-queue-type undefined equals no type in a redeclaration", differs: "RabbitMQ 4 stores the word and compares it", run: func(c *client) {
		undefined := table{"x-queue-type", "undefined"}
		c.call("queue.declare", "queue", c.queue(undefined))
		c.call("queue.declare", "queue", c.queue(), "arguments", undefined)
	}},
	{name: "§13 x-consumer-timeout is not compared", run: func(c *client) {
		for _, kind := range []string{"classic", "quorum"} {
			q := c.queue("durable", table{"x-queue-type", kind, "x-consumer-timeout", 600000})
			c.call("queue.declare durable", "queue", q, "arguments", table{"x-queue-type", kind, "x-consumer-timeout", 700000})
			c.call("queue.declare durable", "queue", q, "arguments", table{"x-queue-type", kind})
		}
	}},
	{name: "§13 x-cancel-on-ha-failover is taken on a quorum queue, and as text", added: true, run: func(c *client) {
		c.consume(c.quorum(nil), table{"x-cancel-on-ha-failover", true})
		c.consume(c.queue(), table{"x-cancel-on-ha-failover", "true"})
	}},
	{name: "§13 any delivery mode is taken and delivered unchanged", added: true, run: func(c *client) {
		for _, q := range []string{c.queue("durable"), c.queue("durable", quorumQueue)} {
			for _, mode := range []int{0, 3, 255} {
				c.publish("", q, "m", "delivery-mode", mode)
				c.ready(q, 1)
				c.get(q, "delivery-mode", mode)
			}
		}
	}},
	{name: "§13 a start-ok of more than 4096 bytes is taken", added: true, run: func(c *client) {
		c.login(login{properties: table{"long", strings.Repeat("x", 7000)}}).queue()
	}},
	{name: "§13 x-last-death-* name the latest dead-lettering", added: true, run: func(c *client) {
		end := c.queue()
		second := c.queue(table{"x-dead-letter-exchange", "", "x-dead-letter-routing-key", end})
		x := c.exchange("fanout")
		c.bind(second, x, "")
		first := c.queue(table{"x-message-ttl", 0, "x-dead-letter-exchange", x})
		c.put(first, "m")
		c.ready(second, 1)
		c.send("basic.reject", "delivery-tag", c.take(second))
		c.ready(end, 1)
		ev := c.get(end)
		c.header(ev, "x-first-death-queue", first)
		c.header(ev, "x-last-death-queue", second)
		c.header(ev, "x-last-death-reason", "rejected")
		c.header(ev, "x-last-death-exchange", x)
	}},
	{name: "§13 a mandatory reply is delivered and not returned", added: true, run: func(c *client) {
		s := c.sibling()
		name := s.requester()
		c.call("confirm.select")
		c.send("basic.publish mandatory", "routing-key", name, "body", "reply")
		c.acked(1) // a return would come first
		s.delivers("reply")
	}},
	{name: "§13 a mandatory reply to a requester that has gone is returned", differs: "RabbitMQ 4 never returns a reply", run: func(c *client) {
		s := c.sibling()
		name := s.requester()
		s.call("channel.close", "code", 200)
		c.send("basic.publish mandatory", "routing-key", name, "body", "reply")
		c.expect("basic.return", "code", 312, "text", "NO_ROUTE")
	}},
	{name: "§13 x-local-random: one bound queue gets each message", added: true, run: func(c *client) {
		x, a, b := c.exchange("x-local-random"), c.queue("exclusive"), c.queue("exclusive")
		c.send("basic.publish mandatory", "exchange", x)
		c.expect("basic.return", "code", 312)
		c.bind(a, x, "")
		c.bind(b, x, "")
		c.call("confirm.select")
		for range 60 {
			c.publish(x, "any key", "m")
		}
		c.acked(60)
		if inA, inB := c.count(a, "message-count"), c.count(b, "message-count"); inA == 0 || inB == 0 || inA+inB != 60 {
			c.fail("the queues have %d and %d of 60 messages", inA, inB)
		}
	}},
	{name: "§13 x-local-random: no binding key, and no exchange as destination", added: true, run: func(c *client) {
		x := c.exchange("x-local-random")
		c.refuse(406, "Non empty binding 'key' key not permitted", "queue.bind", "queue", c.queue(), "exchange", x, "routing-key", "key")
		c.refuse(406, "Destination not found", "exchange.bind", "destination", c.exchange("fanout"), "source", x)
	}},
}

// requeues requeues the only message of a queue n times.
func (c *client) requeues(queue string, n int) {
	c.t.Helper()
	for range n {
		c.ready(queue, 1)
		c.send("basic.reject requeue", "delivery-tag", c.take(queue))
	}
}

// prioritized declares a quorum queue and publishes a message for each word. Its first character is
// its priority.
func (c *client) prioritized(args table, words string) string {
	c.t.Helper()
	q, p := c.quorum(args), c.sibling()
	p.call("confirm.select")
	for i, word := range strings.Fields(words) {
		p.publish("", q, word, "priority", int(word[0]-'0'))
		p.acked(uint64(i + 1))
	}
	return q
}

// challenged declares a quorum queue with a single active consumer, c, that holds "1". It returns a
// second consumer with a higher priority.
func (c *client) challenged() (q string, higher *client) {
	c.t.Helper()
	q, higher = c.quorum(table{"x-single-active-consumer", true}, "1", "2", "3"), c.sibling()
	c.call("basic.qos", "prefetch-count", 1)
	c.consume(q)
	c.delivers("1")
	higher.consume(q, table{"x-priority", 5})
	return q, higher
}

// generationCases cover the defaults that rabbitmq-generation changes.
var generationCases = slices.Concat(priorityOrderCases(), []specCase{
	{name: "§13 quorum: there is no default delivery limit", generation: 3, run: func(c *client) {
		q := c.quorum(nil, "m")
		c.requeues(q, 25)
		c.ready(q, 1)
	}},
	{name: "§13 quorum: the default delivery limit is 20", generation: 4, run: func(c *client) {
		d := c.queue()
		q := c.quorum(table{"x-dead-letter-exchange", "", "x-dead-letter-routing-key", d}, "m")
		c.requeues(q, 21)
		c.ready(d, 1)
		c.header(c.get(d), "x-first-death-reason", "delivery_limit")
		c.empty(q)
	}},
	{name: "§13 quorum: with the default limit a requeued message comes back first", generation: 4, run: func(c *client) {
		q := c.quorum(nil, "1", "2")
		c.send("basic.reject requeue", "delivery-tag", c.take(q))
		c.ready(q, 2)
		c.drain(q, "1", "2")
	}},
	{name: "§13 quorum: x-delivery-limit -1 means no limit, and requeues to the tail", added: true, run: func(c *client) {
		q := c.quorum(table{"x-delivery-limit", -1}, "1", "2")
		c.send("basic.reject requeue", "delivery-tag", c.take(q))
		c.ready(q, 2)
		c.get(q, "body", "2")
		c.requeues(q, 25)
		c.ready(q, 1)
	}},
	{name: "§13 quorum: a first basic.get has no x-delivery-count", generation: 4, run: func(c *client) {
		q := c.quorum(nil, "m")
		c.send("basic.reject requeue", "delivery-tag", c.take(q, "headers", absent{}))
		c.ready(q, 1)
		c.get(q, "headers", table{"x-delivery-count", int64(1)})
	}},
	{name: "§13 quorum: priorities have no effect", generation: 3, run: func(c *client) {
		c.drain(c.prioritized(nil, "1 9 4 5"), "1", "9", "4", "5")
	}},
	{name: "§13 quorum: a consumer gets two high messages for each normal one", generation: 4, run: func(c *client) {
		c.consume(c.prioritized(nil, "0a 0b 9a 9b 9c 9d"))
		c.delivers("9a", "9b", "0a", "9c", "9d", "0b")
	}},
	{name: "§13 quorum: a requeued message goes before the high ones", generation: 4, run: func(c *client) {
		q := c.prioritized(nil, "0a 9a 9b 9c")
		c.get(q, "body", "9a")
		c.get(q, "body", "9b")
		c.send("basic.reject requeue", "delivery-tag", c.take(q, "body", "0a"))
		c.ready(q, 2)
		c.drain(q, "0a", "9c")
	}},
	{name: "§13 quorum: messages of both priorities that are requeued together keep their order", generation: 4, run: func(c *client) {
		q, s := c.prioritized(nil, "0a 0b 9a 9b 9c 9d 9e"), c.sibling()
		s.call("basic.qos", "prefetch-count", 5)
		s.consume(q)
		s.delivers("9a", "9b", "0a", "9c", "9d")
		s.call("channel.close", "code", 200)
		c.ready(q, 7)
		c.drain(q, "9a", "9b", "0a", "9c", "9d", "0b", "9e")
	}},
	{name: "§13 x-local-random: a quorum queue can be bound", differs: "RabbitMQ 4 binds only classic queues", run: func(c *client) {
		c.bind(c.quorum(nil), c.exchange("x-local-random"), "")
	}},
	{name: "§13 quorum: the single active consumer stays, whatever the priorities", generation: 3, run: func(c *client) {
		c.challenged()
		c.send("basic.ack", "delivery-tag", 1)
		c.delivers("2")
	}},
	{name: "§13 quorum: a higher priority takes over when the active consumer has settled all", generation: 4, run: func(c *client) {
		q, higher := c.challenged()
		higher.nothing(q)
		c.send("basic.ack", "delivery-tag", 1)
		higher.delivers("2", "3")
		c.nothing(q)
	}},
	{name: "§13 quorum: a higher priority takes over when the active consumer requeues", generation: 4, run: func(c *client) {
		_, higher := c.challenged()
		c.send("basic.reject requeue", "delivery-tag", 1)
		higher.delivers("1", "2", "3")
	}},
	{name: "§13 quorum: the active consumer continues if the higher priority leaves first", generation: 4, run: func(c *client) {
		q, higher := c.challenged()
		higher.call("channel.close", "code", 200)
		c.consumers(q, 1)
		c.send("basic.ack", "delivery-tag", 1)
		c.delivers("2")
	}},
	{name: "§13 quorum: the next single active consumer is the one with the highest priority", generation: 4, run: func(c *client) {
		q, low, high := c.quorum(table{"x-single-active-consumer", true}), c.sibling(), c.sibling()
		first := c.consume(q, table{"x-priority", 9})
		low.consume(q, table{"x-priority", 1})
		high.consume(q, table{"x-priority", 2})
		c.call("basic.cancel", "consumer-tag", first)
		c.put(q, "m")
		high.delivers("m")
	}},
	{name: "§13 a policy with queue-leader-locator applies to classic queues only in generation 4", run: func(c *client) {
		s, q := c.policyQueue("locator")
		s.put(q, "1", "2")
		if generation == 3 {
			s.get(q, "body", "1")
		}
		s.drain(q, "2")
	}},
})

func priorityOrderCases() (cases []specCase) {
	for _, row := range []struct {
		what                 string
		args                 table
		published, delivered string
	}{
		{"above 4 is high, and two leave for each normal one", nil, "1 2 3 4 5 6 7 8 9", "5 6 1 7 8 2 9 3 4"},
		{"a normal message does not overtake an older high one", nil, "5 6 7 8 1 9", "5 6 7 8 9 1"},
		{"drop-head drops the next to be delivered", table{"x-max-length", 3}, "1 5 2 6 7", "1 7 2"},
	} {
		cases = append(cases, specCase{name: fmt.Sprint("§13 quorum priorities: ", row.what), generation: 4, run: func(c *client) {
			c.drain(c.prioritized(row.args, row.published), strings.Fields(row.delivered)...)
		}})
	}
	return cases
}
