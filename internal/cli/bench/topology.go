package bench

import (
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
	"time"

	"amqpd/amqp"
)

// The exchange of a topic scenario has this many bindings for each queue, and this many of them get messages.
const (
	topicBindings = 100
	topicKeys     = 20
)

// topology is the queues and the exchange of one run. Their names are random, so no run touches anything else.
type topology struct {
	*Scenario
	prefix   string
	declared int // queues that may exist
}

func newTopology(s *Scenario) *topology {
	return &topology{Scenario: s, prefix: "amqpd-bench." + strings.ToLower(rand.Text()[:10])}
}

func (t *topology) queue(n int) string { return t.prefix + "." + strconv.Itoa(n) }

func (t *topology) exchange() string {
	if t.Exchange == "default" {
		return ""
	}
	return t.prefix
}

// keyCount returns the number of routing keys that the producers use together.
func (s *Scenario) keyCount() int {
	switch s.Exchange {
	case "fanout":
		return 1
	case "topic":
		return s.Queues * topicKeys
	}
	return s.Queues
}

// key returns routing key n. Consecutive keys lead to different queues.
func (t *topology) key(n int) string {
	if t.Exchange == "topic" {
		return fmt.Sprintf("q%d.b%d.created", n%t.Queues, 1+n/t.Queues*(topicBindings/topicKeys))
	}
	return t.queue(n)
}

// patterns returns the binding keys of queue n.
func (t *topology) patterns(n int) (list []string) {
	if t.Exchange == "fanout" {
		return []string{""}
	}
	for i := 0; t.Exchange == "topic" && i < topicBindings; i++ {
		if i%10 == 0 { // these match nothing, but cannot be ruled out by their first word
			list = append(list, fmt.Sprintf("#.q%d.b%d", n, i))
		} else {
			list = append(list, fmt.Sprintf("q%d.b%d.*", n, i))
		}
	}
	return list
}

// share returns the items among count that client n of clients uses. Each item has a client, and each client an item.
func share(n, clients, count int) (items []int) {
	for i := n % count; i < count; i += clients {
		items = append(items, i)
	}
	return items
}

// abandonAfter is how long after a run's planned end the broker deletes its queues, if this process is killed.
// Streams cannot expire.
const abandonAfter = 10 * time.Minute

// declare creates the topology for a run of the given length.
func (t *topology) declare(ctx context.Context, c *conn, length time.Duration) error {
	if x := t.exchange(); x != "" {
		if err := c.call(amqp.ExchangeDeclare{Exchange: x, Type: t.Exchange, Durable: true, AutoDelete: true}, amqp.MethodExchangeDeclareOk); err != nil {
			return err
		}
	}
	arguments := amqp.Table{{Key: "x-queue-type", Value: amqp.LongStr(t.QueueType)}}
	if t.QueueType != "stream" {
		arguments = append(arguments, amqp.Field{Key: "x-expires", Value: amqp.Long((length + abandonAfter).Milliseconds())})
	}
	for n := 0; n < t.Queues && ctx.Err() == nil; n++ {
		t.declared++
		if err := c.call(amqp.QueueDeclare{Queue: t.queue(n), Durable: true, Arguments: arguments}, amqp.MethodQueueDeclareOk); err != nil {
			return err
		}
		for _, pattern := range t.patterns(n) {
			if err := c.call(amqp.QueueBind{Queue: t.queue(n), Exchange: t.exchange(), RoutingKey: pattern}, amqp.MethodQueueBindOk); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// remove deletes the topology over a new connection, because an error may have closed the others.
func (t *topology) remove(ctx context.Context, b *Broker) error {
	c, err := b.dial(ctx, "", protocol091)
	if err != nil {
		return err
	}
	defer c.close()
	for n := range t.declared {
		if err := c.call(amqp.QueueDelete{Queue: t.queue(n)}, amqp.MethodQueueDeleteOk); err != nil {
			return err
		}
	}
	if t.exchange() == "" {
		return nil
	}
	return c.call(amqp.ExchangeDelete{Exchange: t.exchange()}, amqp.MethodExchangeDeleteOk)
}
