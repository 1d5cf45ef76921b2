package world

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// The flows of this file remove the source or the route of dead letters as soon as an answer allows that.

// withSources runs work again and again, each time for a new source queue with a burst of confirmed messages.
func (t *traffic) withSources(declare func(ch *amqp.Channel, source string) error, work func(ch, second *amqp.Channel, source string, burst []*message) error) {
	sources := 0
	t.w.client("client of "+t.name, portAMQP, func(socket net.Conn) error {
		c, err := openVhost(socket, "/")
		if err != nil {
			return err
		}
		time.Sleep(rand.N(4 * time.Second))
		t.w.awaitSafeDisks()
		ch, errFirst := c.Channel()
		second, errSecond := c.Channel()
		if err := errors.Join(errFirst, errSecond); err != nil || t.w.ending {
			return err
		}
		sources++
		source := fmt.Sprint(t.name, ".source", sources)
		if err := errors.Join(ch.Confirm(false), declare(ch, source)); err != nil {
			return err
		}
		burst, err := t.sendBurst(ch, source)
		if err != nil {
			return err
		}
		return work(ch, second, source, burst)
	})
}

// sendBurst publishes more messages than fit into a step, and returns the confirmed ones. The caller decides which must arrive.
func (t *traffic) sendBurst(ch *amqp.Channel, queue string) (confirmed []*message, err error) {
	var sent []*message
	var confirms []*amqp.DeferredConfirmation
	for n := 6 + rand.N(10); n > 0 && err == nil; n-- {
		m := t.newMessage("")
		m.mayBeLost = true
		var confirm *amqp.DeferredConfirmation
		confirm, err = ch.PublishWithDeferredConfirm("", queue, false, false, t.publishing(m))
		sent, confirms = append(sent, m), append(confirms, confirm)
	}
	for i, m := range sent {
		acked := confirms[i] != nil && confirms[i].Wait()
		t.answer(m, acked)
		if acked {
			confirmed = append(confirmed, m)
		}
	}
	return confirmed, err
}

// unbinding lets a burst expire into the flow's queue, and removes the binding when a declare counts no message. That must
// be safe after any fault, because a declare counts the dead letters that are stuck or wait for their target.
func unbinding(t *traffic) {
	const exchange = "amq.direct"
	w := t.w
	t.consume(t.name, nil, nil)
	declare := func(ch *amqp.Channel, source string) error {
		_, err := ch.QueueDeclare(source, true, false, false, false, w.queueArguments("classic", object{
			"x-message-ttl": jobDelay.Milliseconds(), "x-dead-letter-exchange": exchange,
		}))
		return errors.Join(err, ch.QueueBind(t.name, source, exchange, false, nil))
	}
	t.withSources(declare, func(ch, _ *amqp.Channel, source string, burst []*message) error {
		for _, m := range burst {
			m.mayBeLost = false
		}
		if len(burst) == 0 {
			return nil
		}
		for time.Sleep(burst[0].sent + jobDelay - w.now()); ; time.Sleep(rand.N(20 * time.Millisecond)) {
			q, err := ch.QueueDeclarePassive(source, true, false, false, false, nil)
			if err != nil {
				return err
			}
			if q.Messages == 0 {
				break
			}
		}
		if err := ch.QueueUnbind(t.name, source, exchange, nil); err != nil {
			return err
		}
		_, err := ch.QueueDelete(source, false, false, false)
		return err
	})
}

// committingRejects commits the rejection of every second message of a burst, and then purges the source, deletes it or lets it expire.
// Exactly the rejected messages must reach the flow's queue, except that a replica which is down may cause more.
func committingRejects(t *traffic) {
	w := t.w
	rejects := func(m *message) bool { return m.Number%2 == 0 }
	t.consume(t.name, nil, func(m *message, _ amqp.Delivery) bool {
		if !rejects(m) && (w.plan.alone() || w.calmSince(m.sent)) {
			w.violate("a dead letter has a true reason", "nobody has rejected %v", m)
		}
		return true
	})
	declare := func(ch *amqp.Channel, source string) error {
		_, err := ch.QueueDeclare(source, true, false, false, false, w.queueArguments("quorum", object{
			"x-expires": (5 * shortExpiry).Milliseconds(), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": t.name,
		}))
		return err
	}
	t.withSources(declare, func(ch, worker *amqp.Channel, source string, burst []*message) error {
		var rejected []*message
		began := w.now()
		err := worker.Tx()
		for i := 0; i < len(burst) && err == nil; i++ {
			d, found, errGet := worker.Get(source, false)
			err = errGet
			if found && rejects(w.identify(d.Body)) {
				rejected, err = append(rejected, w.identify(d.Body)), d.Reject(false)
			}
		}
		if err := errors.Join(err, worker.TxCommit()); err != nil {
			return err
		}
		for _, m := range rejected {
			m.mayBeLost = w.now() >= began+5*shortExpiry // the source may have expired before the commit
		}
		time.Sleep(anyOf(0, rand.N(4*time.Second)))
		switch rand.N(3) {
		case 0:
			_, err = ch.QueuePurge(source, false)
		case 1:
			_, err = ch.QueueDelete(source, false, false, false)
		}
		return err
	})
}
