package mover

import (
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// idleTimeout ends the wait for a message that the source has counted, but that has expired or gone to
// another consumer since.
const idleTimeout = 3 * time.Second

// maxSettleDelay caps the backoff while a quorum queue applies an acknowledgement. The total is about
// 6 s.
const maxSettleDelay = 2 * time.Second

// source is the queue that messages are taken from.
type source struct {
	*link
	queue   Queue
	lastTag uint64 // of the last message taken
}

// take takes up to n messages, n > 0, and leaves no consumer behind.
func (s *source) take(n int) (batch []amqp.Delivery, err error) {
	if s.queue.AutoDelete || s.queue.Grouped { // a consumer could not tell when it has the first of every group
		batch, err = s.get(n)
	} else {
		batch, err = s.consume(n)
	}
	if err != nil {
		return nil, s.explain(err)
	}
	for i := range batch {
		// A gap is a message that arrived for a cancelled consumer. The next acknowledgement would cover it.
		if s.lastTag++; batch[i].DeliveryTag != s.lastTag {
			return nil, s.explain(fmt.Errorf("delivery %d arrived instead of %d", batch[i].DeliveryTag, s.lastTag))
		}
		if s.queue.Quorum { // these describe the delivery, and change with each one
			delete(batch[i].Headers, "x-delivery-count")
			delete(batch[i].Headers, "x-acquired-count")
			if len(batch[i].Headers) == 0 {
				batch[i].Headers = nil
			}
		}
	}
	return batch, nil
}

// get takes messages with basic.get, which needs no consumer but costs a round trip each.
func (s *source) get(n int) (batch []amqp.Delivery, err error) {
	for bytes := 0; len(batch) < n && bytes < batchBytes; {
		d, ok, err := s.Get(s.queue.Name, false)
		if err != nil || !ok {
			return batch, err
		}
		batch, bytes = append(batch, d), bytes+len(d.Body)
	}
	return batch, nil
}

// consume takes messages with a consumer that is cancelled before any is acknowledged, so that the source sends no more than n.
func (s *source) consume(n int) ([]amqp.Delivery, error) {
	if err := s.Qos(n, 0, false); err != nil {
		return nil, err
	}
	tag := fmt.Sprintf("amqpd migrate %d", s.lastTag)
	deliveries, err := s.Consume(s.queue.Name, tag, false, false, false, false, nil)
	if err != nil {
		return nil, err
	}
	batch := receive(deliveries, n)
	if err := s.Cancel(tag, false); err != nil {
		return nil, err
	}
	for d := range deliveries {
		batch = append(batch, d)
	}
	return batch, nil
}

// receive waits for n deliveries, as long as they keep coming.
func receive(deliveries <-chan amqp.Delivery, n int) (batch []amqp.Delivery) {
	idle := time.NewTimer(idleTimeout)
	defer idle.Stop()
	for len(batch) < n {
		select {
		case d, open := <-deliveries:
			if !open {
				return batch
			}
			batch = append(batch, d)
			idle.Reset(idleTimeout)
		case <-idle.C:
			return batch
		}
	}
	return batch
}

// acknowledge removes a batch from the source, and returns the queue's state afterwards. all is true
// if no other message is held.
func (s *source) acknowledge(batch []amqp.Delivery, all bool) (amqp.Queue, error) {
	if err := s.Ack(batch[len(batch)-1].DeliveryTag, true); err != nil {
		return amqp.Queue{}, s.explain(err)
	}
	// A classic queue answers after it has the acknowledgement. A quorum queue may answer before, and
	// counts the cancelled consumer until its replicas have agreed on it.
	for delay := time.Millisecond; ; delay += delay / 2 {
		q, err := s.inspect(s.queue.Name)
		if err != nil || q.Consumers == 0 || !s.queue.Quorum || !all || delay > maxSettleDelay {
			return q, err
		}
		time.Sleep(delay)
	}
}

// ErrConsumers refuses a queue with consumers: they would break the order, and the messages they hold
// would stay behind.
var ErrConsumers = errors.New("it has consumers on the source; stop them first")
