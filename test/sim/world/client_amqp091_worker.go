package world

import (
	"errors"
	"math/rand/v2"
	"net"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// channelSubscription is a subscription of AMQP 0-9-1.
type channelSubscription struct {
	t           *traffic
	ch          *amqp.Channel
	queue       string
	transacted  bool
	uncommitted bool                 // a requeue waits to share its commit with acknowledgements
	deliveries  <-chan amqp.Delivery // nil if it uses basic.get
}

func (t *traffic) consumeAMQP091(socket net.Conn, queue string) error {
	return onChannel(func(ch *amqp.Channel) error {
		s := &channelSubscription{t: t, ch: ch, queue: queue, transacted: rand.N(3) == 0}
		k := worker{traffic: t, subscription: s, prefetch: t.anyPrefetch()}
		err := ch.Qos(k.prefetch, 0, false)
		if s.transacted {
			err = errors.Join(err, ch.Tx())
		}
		if t.seamless || rand.N(4) > 0 {
			err = errors.Join(err, s.subscribe())
		} else {
			k.prefetch = 1 << 16 // basic.get ignores it
		}
		if err != nil {
			return err
		}
		return k.run()
	})(socket)
}

func (s *channelSubscription) subscribe() (err error) {
	s.deliveries, err = s.ch.Consume(s.queue, "consumer", false, false, false, false, nil)
	return err
}

func (s *channelSubscription) next(timeout time.Duration) (*delivery, error) {
	if s.uncommitted {
		err := s.commit()
		if err != nil {
			return nil, err
		}
	}
	for s.deliveries == nil {
		d, found, err := s.ch.Get(s.queue, false)
		if found {
			return s.take(d), nil
		}
		if err != nil || timeout != 0 {
			return nil, err
		}
		time.Sleep(rand.N(time.Second))
	}
	var expired <-chan time.Time
	if timeout != 0 {
		expired = time.After(timeout)
	}
	select {
	case <-expired:
		return nil, nil
	case d, open := <-s.deliveries:
		if !open {
			return nil, errors.New("the consumer has ended")
		}
		return s.take(d), nil
	}
}

func (s *channelSubscription) take(d amqp.Delivery) *delivery {
	m := s.t.deliver(d.Body, d.Redelivered)
	s.t.checkProperties(m, d)
	count, _ := d.Headers["x-delivery-count"].(int64)
	return &delivery{message: m, tag: d.DeliveryTag, count: int(count)}
}

func (s *channelSubscription) commit() error {
	if !s.transacted {
		return nil
	}
	s.uncommitted = false
	return s.ch.TxCommit()
}

func (s *channelSubscription) accept(some []*delivery, oldest bool) (committed bool, err error) {
	if oldest && rand.N(2) == 0 {
		return s.transacted, errors.Join(s.ch.Ack(some[len(some)-1].tag, true), s.commit())
	}
	for _, i := range rand.Perm(len(some)) {
		err = errors.Join(err, s.ch.Ack(some[i].tag, false))
	}
	return s.transacted, errors.Join(err, s.commit())
}

func (s *channelSubscription) counts(failed bool) bool {
	return failed || s.t.w.plan.generation != "4.3"
}

func (s *channelSubscription) requeue(some []*delivery, failed bool) (err error) {
	last := some[len(some)-1].tag
	if s.transacted {
		err = errors.Join(s.ch.Ack(last, true), s.ch.TxRollback())
		s.uncommitted = true
	}
	if !failed {
		return errors.Join(err, s.ch.Nack(last, true, true))
	}
	for _, d := range some {
		err = errors.Join(err, s.ch.Reject(d.tag, true))
	}
	return err
}

func (s *channelSubscription) restart() error {
	switch {
	case rand.N(3) == 0 && s.transacted:
		return errors.Join(s.ch.Ack(0, true), s.ch.Close(), errLeaves) // without a commit
	case rand.N(3) == 0:
		return errors.Join(s.ch.Close(), errLeaves)
	case s.deliveries == nil:
		return s.recover()
	}
	err := s.ch.Cancel("consumer", false)
	if err != nil {
		return err
	}
	for d := range s.deliveries {
		s.take(d)
	}
	s.t.interrupt()
	return errors.Join(s.recover(), s.subscribe())
}

func (s *channelSubscription) recover() error {
	if rand.N(2) == 0 {
		return errors.Join(s.ch.Nack(0, true, true), s.commit())
	}
	return s.ch.Recover(true) //nolint:staticcheck // the library discourages it, but clients use it
}
