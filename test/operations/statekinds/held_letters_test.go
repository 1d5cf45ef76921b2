package statekinds

import (
	"fmt"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/mixed"
	"amqpd/test/internal/must"
)

// The last release gets this version's notes of dead letters as a mirror, as the next leader and from its own disk. Each
// message that the notes name must still be dead-lettered, also after the next upgrade.
func TestHeldUpgrade_GoesBackInABacklogOfDeadLetters(t *testing.T) {
	t.Parallel()
	const backlog = 5000 // more than a step
	released := mixed.Release(t)
	for _, size := range []int{1, 3} {
		for _, returns := range []bool{false, true} {
			t.Run(fmt.Sprintf("nodes=%d,upgraded again=%t", size, returns), func(t *testing.T) {
				t.Parallel()
				first := startNodes(t, released, size)[0]
				restartAs(first, amqpd, holdUpgrade)
				connect(t, first).leaveDeadLetters(backlog)
				restartAs(first, released, holdUpgrade)
				if returns {
					restartAs(first, amqpd, holdUpgrade)
				}
				c := connect(t, first)
				c.declare("dead", nil)
				c.shows("queues/%2F/source?columns=messages_dlx", ":0}")
				found := map[string]string{}
				must.Await(t, func() (bool, any) {
					c.collect("source", found)
					c.collect("dead", found)
					return len(found) == backlog+3, len(found)
				})
				c.equal("the queue of the undecided message", found["undecided"], "dead")
				c.equal("the queue of the live message", found["live"], "source")
				c.equal("the queue of the rejected message", found["rejected"], "dead")
			})
		}
	}
}

// leaveDeadLetters gives the queue "source" one live message, and dead letters that wait for the queue "dead": a rejected
// message, an undecided one and a backlog that has expired.
func (c *client) leaveDeadLetters(backlog int) {
	c.declare("source", amqp.Table{
		"x-queue-type": "quorum", "x-overflow": "reject-publish", "x-dead-letter-strategy": "at-least-once",
		"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead", "x-prepared-messages": true, "x-prepare-timeout": 1000,
	})
	c.shows("queues/%2F/source?columns=node", c.name())
	c.put("source", "rejected", amqp.Table{"x-prepare": "a"})
	c.put("source", "", amqp.Table{"x-commit": "a"})
	must.OK(c.t, c.hold("source").Reject(false))
	expire := func(body string, headers amqp.Table) {
		must.OK(c.t, c.ch.Publish("", "source", false, false, amqp.Publishing{DeliveryMode: 2, Expiration: "1", Headers: headers, Body: []byte(body)}))
	}
	expire("undecided", amqp.Table{"x-prepare": "b"})
	for i := range backlog {
		expire(fmt.Sprint(i), nil)
	}
	c.shows("queues/%2F/source?columns=messages_dlx", fmt.Sprintf(":%d}", backlog+2))
	c.put("source", "live", nil)
}

// collect takes the ready messages of a queue, and records the queue under their bodies.
func (c *client) collect(queue string, found map[string]string) {
	for {
		d, ok, err := c.ch.Get(queue, true)
		must.OK(c.t, err)
		if !ok {
			return
		}
		found[string(d.Body)] = queue
	}
}
