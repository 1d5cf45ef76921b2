package soak

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// churn is something that is created and removed again and again. Each round uses new names, so that a table which
// forgets to remove them grows.
type churn struct {
	name     string
	interval time.Duration
	round    func(r *round) error
}

// round is one repetition of a churn. Its connection and channel last for the whole run.
type round struct {
	*soak
	number int
	name   string
	conn   *amqp.Connection
	ch     *amqp.Channel
}

var churns = []churn{
	{"connections", 150 * time.Millisecond, churnConnection},
	{"channels", 150 * time.Millisecond, churnChannel},
	{"consumers", 150 * time.Millisecond, churnConsumer},
	{"bindings", 400 * time.Millisecond, churnBinding},
	{"queues", 400 * time.Millisecond, churnQueue},
}

var small = amqp.Publishing{Body: []byte("churn"), DeliveryMode: amqp.Persistent}

// run repeats the churn on each node in turn, until the load ends.
func (c churn) run(s *soak) error {
	rounds := make([]round, len(s.nodes))
	for i := range rounds {
		conn, err := s.dial(i)
		if err != nil {
			return err
		}
		defer conn.Close()
		ch, err := confirming(conn)
		if err != nil {
			return err
		}
		if _, err := ch.QueueDeclare(c.name, true, false, false, false, nil); err != nil {
			return err
		}
		rounds[i] = round{soak: s, conn: conn, ch: ch}
	}
	tick := time.NewTicker(c.interval)
	defer tick.Stop()
	n := 0
	for ; s.next(tick); n++ {
		r := rounds[n%len(rounds)]
		r.number, r.name = n, c.name+"."+strconv.Itoa(n)
		if err := c.round(&r); err != nil {
			return fmt.Errorf("%s: %w", r.name, err)
		}
	}
	s.t.Logf("%-12s %d came and went", c.name, n)
	return nil
}

// pass consumes from a queue, and waits for a message that it publishes.
func pass(ch *amqp.Channel, exchange, key, queue, tag string) error {
	deliveries, err := ch.Consume(queue, tag, false, false, false, false, nil)
	if err != nil {
		return err
	}
	if err := send(ch, exchange, key, small); err != nil {
		return err
	}
	select {
	case d := <-deliveries:
		return d.Ack(false)
	case <-time.After(must.Timeout):
		return errors.New("the message does not arrive")
	}
}

// churnConnection uses an exclusive queue on a new connection. Every other connection just closes its socket.
func churnConnection(r *round) error {
	socket, err := net.Dial("tcp", r.nodes[r.number%len(r.nodes)].Addr)
	if err != nil {
		return err
	}
	defer socket.Close()
	c, err := amqp.DialConfig("amqp://", amqp.Config{Dial: func(_, _ string) (net.Conn, error) { return socket, nil }})
	if err != nil {
		return err
	}
	if r.number%2 == 0 {
		defer c.Close()
	}
	ch, err := confirming(c)
	if err != nil {
		return err
	}
	if _, err := ch.Consume("connections", "", false, false, false, false, nil); err != nil { // usually on another node
		return err
	}
	q, err := ch.QueueDeclare("", false, true, true, false, nil)
	if err != nil {
		return err
	}
	return pass(ch, "", q.Name, q.Name, r.name)
}

// churnChannel passes a message through a new channel. The node closes every other one, after an error.
func churnChannel(r *round) error {
	ch, err := confirming(r.conn)
	if err != nil {
		return err
	}
	if err := pass(ch, "", "channels", "channels", r.name); err != nil {
		return err
	}
	if r.number%2 == 0 {
		return ch.Close()
	}
	if err := ch.Cancel(r.name, false); err != nil { // or it could take the next round's message
		return err
	}
	if _, err := ch.QueueDeclarePassive(r.name, false, false, false, false, nil); err == nil {
		return errors.New("a queue exists that was never declared")
	}
	return nil
}

func churnConsumer(r *round) error {
	return errors.Join(pass(r.ch, "", "consumers", "consumers", r.name), r.ch.Cancel(r.name, false))
}

// churnBinding routes a message through two new bindings and a new exchange.
func churnBinding(r *round) error {
	return errors.Join(
		r.ch.ExchangeDeclare(r.name, "fanout", true, false, false, false, nil),
		r.ch.ExchangeBind(r.name, r.name+".#", "amq.topic", false, nil),
		r.ch.QueueBind("bindings", "", r.name, false, nil),
		pass(r.ch, "amq.topic", r.name+".key", "bindings", r.name), r.ch.Cancel(r.name, false),
		r.ch.ExchangeDelete(r.name, false, false))
}

// churnQueue deletes a durable queue of each kind in turn, with messages from two nodes in it.
func churnQueue(r *round) error {
	kind := []string{"classic", "mirrored", "quorum", "stream"}[r.number%4]
	name, arguments := kind+"."+r.name, amqp.Table{}
	if kind != "mirrored" {
		arguments["x-queue-type"] = kind
	}
	if _, err := r.ch.QueueDeclare(name, true, false, false, false, arguments); err != nil {
		return err
	}
	if err := send(r.ch, "", name, small); err != nil {
		return err
	}
	if err := r.with(r.number+1, func(ch *amqp.Channel) error { return send(ch, "", name, small) }); err != nil {
		return err
	}
	_, err := r.ch.QueueDelete(name, false, false, false)
	return err
}
