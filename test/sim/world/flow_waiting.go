package world

import (
	"errors"
	"math/rand/v2"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// besideWaiting adds a queue to a flow, with one message that waits for longer than the run: for its retry, or else for
// its delay. No fault may deliver it, or make the queue count as empty.
func besideWaiting(retried bool, start func(*traffic)) func(*traffic) {
	const day = 24 * hour
	return func(t *traffic) {
		w, queue := t.w, "waiting-"+t.name
		arguments, headers := object{"x-delayed-delivery": true}, amqp.Table{"x-delay": day}
		if retried {
			arguments, headers = object{"x-delayed-retry-type": "all", "x-delayed-retry-min": day}, nil
		}
		w.put("policies/%2F/"+queue, mirrorPolicy(queue, "all", nil, 2))
		w.declare(queue, "classic", arguments)
		w.must(w.anyNode().visit(portAMQP, time.Minute, onChannel(func(ch *amqp.Channel) error {
			err := errors.Join(ch.Tx(), ch.Publish("", queue, false, false, filler(headers)), ch.TxCommit())
			if err != nil || !retried {
				return err
			}
			d, _, err := ch.Get(queue, false)
			return errors.Join(err, d.Reject(true), ch.TxCommit())
		})))
		w.client("tidier of "+queue, portAMQP, onChannel(func(ch *amqp.Channel) error { return w.checkWaiting(ch, queue) }))
		start(t)
	}
}

func (w *World) checkWaiting(ch *amqp.Channel, queue string) error {
	time.Sleep(rand.N(10 * time.Second))
	_, found, err := ch.Get(queue, false)
	if found {
		w.violate("no message is early", "that of %s", queue)
	}
	if err != nil {
		return err
	}
	_, err = ch.QueueDelete(queue, false, true, false)
	if err == nil {
		w.violate("no queue disappears", "%s was deleted as empty", queue)
	}
	return err
}
