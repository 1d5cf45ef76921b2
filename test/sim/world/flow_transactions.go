package world

import (
	"errors"
	"math/rand/v2"
	"net"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// transacting has a worker that moves each message to the second queue in a transaction.
func transacting(t *traffic) {
	t.atomic = t.w.plan.alone()
	onward(t)
	work := onChannel(func(ch *amqp.Channel) error { return t.move(ch, t.name, t.name+".out") })
	go func() {
		if t.toOneNode { // it begins where both queues are local
			t.w.logf("  worker of %s: %v", t.name, t.w.leaderOf(t.name).visit(portAMQP, 0, work))
		}
		t.w.client("worker of "+t.name, portAMQP, work)
	}()
}

// transactingToLimits moves each message through two short queues, which refuse many commits. All workers are channels of
// one connection. An input that is gone without its output is a confirmed message that never arrives.
func transactingToLimits(t *traffic) {
	queues := []string{t.name, t.name + ".middle", t.name + ".out"}
	for _, queue := range queues[1:] {
		t.w.declare(queue, "quorum", object{"x-max-length": 2, "x-overflow": "reject-publish"})
	}
	t.publish()
	t.consume(queues[2], nil, func(m *message, _ amqp.Delivery) bool {
		if m.Number%50 == 0 && !t.w.ending {
			time.Sleep(rand.N(8 * time.Second))
		}
		return true
	})
	t.w.client("workers of "+t.name, portAMQP, func(socket net.Conn) error {
		c, err := openAMQP(socket)
		if err != nil {
			return err
		}
		const workers = 4
		ended := make(chan error, workers)
		for i := range workers {
			go func() { ended <- t.keepMoving(c, queues[i%2], queues[i%2+1]) }()
		}
		return <-ended
	})
}

// keepMoving calls move with a new channel after each failure, until the connection ends.
func (t *traffic) keepMoving(c *amqp.Connection, from, to string) error {
	for {
		ch, err := c.Channel()
		if err != nil {
			return err
		}
		e, _ := errors.AsType[*amqp.Error](t.move(ch, from, to))
		if e == nil || e.Code != amqp.PreconditionFailed {
			return errors.New("a worker has lost its queue")
		}
		t.w.report.Events["failed commits"]++
		time.Sleep(100*time.Millisecond + rand.N(time.Second))
	}
}

// move moves messages between two queues, with a transaction for each.
func (t *traffic) move(ch *amqp.Channel, from, to string) error {
	if err := ch.Tx(); err != nil {
		return err
	}
	return receive(ch, from, nil, func(d amqp.Delivery) error {
		m := t.w.identify(d.Body)
		err := errors.Join(ch.Publish("", to, false, false, t.publishing(m)), d.Ack(false), ch.TxCommit())
		t.tracef(m, "is moved to %s: %v", to, err)
		return err
	})
}
