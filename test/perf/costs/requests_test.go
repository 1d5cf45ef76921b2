package costs

import (
	"errors"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"

	"amqpd/test/internal/must"
)

// These workloads have clients that wait for each reply. In a cluster, the first node leads the queue, the client is on
// the second node, and a consumer is on the third.

var (
	quorum         = amqp.Table{"x-queue-type": "quorum"}
	durableMessage = amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}
)

func roundTrip(s *site) float64 {
	ch := s.channel(1)
	return s.repeat(func() {
		must.OK(s.t, ch.ExchangeDeclarePassive("amq.direct", "direct", true, false, false, false, nil))
	})
}

// The client pauses after each message, so that the broker cannot handle two messages at once.
func transientMessage(s *site) float64 {
	s.declare("q", nil)
	ch := s.channel(1)
	deliveries := s.consume(s.channel(2), "q", false)
	return s.repeat(func() {
		must.OK(s.t, ch.Publish("", "q", false, false, amqp.Publishing{Body: body}))
		must.OK(s.t, (<-deliveries).Ack(false))
		time.Sleep(time.Millisecond)
	})
}

func confirmedMessage(s *site) float64 {
	s.declare("q", quorum)
	ch := s.channel(1)
	must.OK(s.t, ch.Confirm(false))
	deliveries := s.consume(s.channel(2), "q", false)
	return s.repeat(func() {
		confirm, err := ch.PublishWithDeferredConfirm("", "q", false, false, durableMessage)
		must.OK(s.t, err)
		must.OK(s.t, (<-deliveries).Ack(false))
		must.Equal(s.t, confirm.Wait(), true)
		time.Sleep(time.Millisecond)
	})
}

// answerCalls starts a server for the queue "calls" on the first node.
func answerCalls(s *site) {
	s.declare("calls", nil)
	calls := s.consume(s.home, "calls", true)
	go func() {
		for d := range calls {
			_ = s.home.Publish("", d.ReplyTo, false, false, amqp.Publishing{Body: body})
		}
	}()
}

func call(s *site, ch *amqp.Channel, replyTo string, replies <-chan amqp.Delivery) {
	must.OK(s.t, ch.Publish("", "calls", false, false, amqp.Publishing{ReplyTo: replyTo}))
	must.Equal(s.t, len((<-replies).Body), len(body))
}

func directCall(s *site) float64 {
	const replyTo = "amq.rabbitmq.reply-to"
	answerCalls(s)
	ch := s.channel(1)
	replies := s.consume(ch, replyTo, true)
	return s.repeat(func() { call(s, ch, replyTo, replies) })
}

func callWithQueue(s *site) float64 {
	answerCalls(s)
	ch := s.channel(1)
	return s.repeat(func() {
		q, err := ch.QueueDeclare("", false, true, true, false, nil)
		must.OK(s.t, err)
		replies, err := ch.Consume(q.Name, "caller", true, false, false, false, nil)
		must.OK(s.t, err)
		call(s, ch, q.Name, replies)
		must.OK(s.t, ch.Cancel("caller", false))
	})
}

func rebind(s *site) float64 {
	s.declare("q", nil)
	ch := s.channel(1)
	return s.repeat(func() {
		must.OK(s.t, ch.QueueBind("q", "a.b", "amq.topic", false, nil))
		must.OK(s.t, ch.QueueUnbind("q", "a.b", "amq.topic", nil))
	})
}

// commitsEach is the number of transactions of one client.
const commitsEach = 300

// together runs each client's transaction commitsEach times, with all clients at once, and returns the cost of one transaction.
func together(s *site, transactions []func() error) float64 {
	return s.once(len(transactions)*commitsEach, func() {
		var clients errgroup.Group
		for _, transaction := range transactions {
			clients.Go(func() (err error) {
				for i := 0; i < commitsEach && err == nil; i++ {
					err = transaction()
				}
				return err
			})
		}
		must.OK(s.t, clients.Wait())
	})
}

// commits has connections that each publish one message in a transaction.
func commits(connections int) workload {
	return func(s *site) float64 {
		s.declare("q", quorum)
		var transactions []func() error
		for range connections {
			ch := s.channel(1)
			must.OK(s.t, ch.Tx())
			transactions = append(transactions, func() error {
				return errors.Join(ch.Publish("", "q", false, false, durableMessage), ch.TxCommit())
			})
		}
		return together(s, transactions)
	}
}

// consumersCommit has channels of one connection that each acknowledge one message in a transaction.
func consumersCommit(s *site) float64 {
	const channels, prefetch = 32, 10
	s.declare("q", quorum)
	s.fill("q", channels*(commitsEach+prefetch))
	conn := s.dial(1)
	var transactions []func() error
	for range channels {
		ch := s.open(conn)
		must.OK(s.t, ch.Qos(prefetch, 0, false))
		must.OK(s.t, ch.Tx())
		deliveries := s.consume(ch, "q", false)
		transactions = append(transactions, func() error { return errors.Join((<-deliveries).Ack(false), ch.TxCommit()) })
	}
	return together(s, transactions)
}
