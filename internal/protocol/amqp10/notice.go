package amqp10

import (
	"slices"

	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp10/frame"
)

// A link outlasts a consumer timeout. Its client is told that the deliveries are released, and once it has settled them,
// which shows that it works again, the link gets a new consumer.

// appendNotice tells the client what has happened to its consumer. REQUIRES conn.mu.
func (l *outLink) appendNotice(b []byte, event protocol.ConsumerEvent) []byte {
	s := l.s
	if event != protocol.ConsumerTimedOut {
		l.activity = event
		return l.appendActivity(b)
	}
	l.timedOut = true
	for _, d := range s.unsettled.list {
		if d.link == l {
			b = (&frame.Disposition{First: uint32(d.id), Last: uint32(d.id), State: frame.Released}).Append(b, s.channel)
		}
	}
	s.later(func() error {
		s.timedOut = append(s.timedOut, l)
		return s.restartTimedOut()
	})
	return b
}

// appendActivity says whether the link is the single active consumer. That waits for the client's first flow, and for the
// deliveries that a flow would count. REQUIRES conn.mu.
func (l *outLink) appendActivity(b []byte) []byte {
	if l.activity == 0 || l.serial == 0 || l.waiting > 0 || l.detached {
		return b
	}
	w := l.flowState()
	w.Properties = amqp10.Append(nil, amqp10.Map{amqp10.Symbol("rabbitmq:active"), l.activity == protocol.ConsumerActive})
	l.activity = 0
	return w.Append(b, l.s.channel)
}

// restartTimedOut gives new consumers to the links that have settled all since their timeout.
func (s *session) restartTimedOut() error {
	links := s.timedOut
	s.timedOut = nil
	for _, l := range links {
		if l.detached || s.ended {
			continue
		}
		if l.holdsDeliveries() {
			s.timedOut = append(s.timedOut, l)
			continue
		}
		err := l.restart()
		if err != nil {
			err = l.fail(err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *outLink) holdsDeliveries() bool {
	l.s.c.mu.Lock()
	defer l.s.c.mu.Unlock()
	return l.waiting > 0 || slices.ContainsFunc(l.s.unsettled.list, func(d sent) bool { return d.link == l })
}

// restart starts a consumer with the credit that the last one has left.
func (l *outLink) restart() error {
	s := l.s
	if err := l.stopConsumer(); err != nil { // the reply follows the broker's own basic.cancel
		return err
	}
	s.c.mu.Lock()
	l.timedOut, l.taken = false, 0
	f := protocol.Flow{Consumer: l.consumer, UpTo: uint64(l.credit), Serial: l.serial}
	s.c.mu.Unlock()
	l.consume.Queue = l.queue
	if err := s.do(l.consume); err != nil {
		return err
	}
	l.consuming = true
	return s.check(s.ch.Flow(f))
}
