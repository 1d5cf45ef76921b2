package soak

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/node"
)

// Each flow publishes perBurst messages of bodySize bytes every burstInterval. Its clients move to the next node
// after so many bursts and deliveries.
const (
	perBurst      = 40
	bodySize      = 1000
	burstInterval = 400 * time.Millisecond
	burstsPerConn = 23
	takesPerConn  = 333
)

// flow is a queue with a publisher and a consumer. Messages are numbered from 0. Each must arrive intact, and never
// again once it is acknowledged: no node fails, and the consumer closes its connections properly.
type flow struct {
	queue     string
	arguments amqp.Table
	transient bool
	copies    int                    // extra times that each message is published
	headers   func(n int) amqp.Table // may be nil
	rejects   bool                   // the consumer requeues some messages once
	via       string                 // if set, messages reach the queue by expiring in this one

	confirmed atomic.Int64
	finished  atomic.Bool // confirmed is final

	// The consumer owns the rest.
	acked       map[int]bool // from low on
	low         int          // all messages below are acknowledged
	redelivered int
}

func newFlows() []*flow {
	return []*flow{
		{queue: "transient", transient: true},
		{queue: "classic"},
		{queue: "mirrored"},
		{queue: "quorum", arguments: amqp.Table{"x-queue-type": "quorum"}},
		{queue: "by-size", arguments: amqp.Table{"x-queue-type": "stream", "x-max-length-bytes": 8 << 20}},
		{queue: "by-age", arguments: amqp.Table{"x-queue-type": "stream", "x-max-age": "40s"}},
		{queue: "dead-letters", via: "mirrored.expiring"},
		{
			queue: "delayed", arguments: amqp.Table{"x-queue-type": "quorum", "x-delayed-delivery": true},
			headers: func(n int) amqp.Table { return amqp.Table{"x-delay": n / perBurst * 7 % 10 * 100} },
		},
		{
			queue: "deduplicated", arguments: amqp.Table{"x-queue-type": "quorum", "x-message-deduplication": true, "x-cache-ttl": 60_000}, copies: 1,
			headers: func(n int) amqp.Table { return amqp.Table{"x-deduplication-header": strconv.Itoa(n)} },
		},
		{
			queue: "groups", arguments: amqp.Table{"x-group-by": "group", "x-delayed-retry-min": 100}, rejects: true,
			headers: func(n int) amqp.Table { return amqp.Table{"group": n / 3} },
		},
	}
}

func (f *flow) isStream() bool { return f.arguments["x-queue-type"] == "stream" }

func (f *flow) declare(ch *amqp.Channel) error {
	_, err := ch.QueueDeclare(f.queue, true, false, false, false, f.arguments)
	if err == nil && f.via != "" {
		_, err = ch.QueueDeclare(f.via, true, false, false, false,
			amqp.Table{"x-message-ttl": 300, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": f.queue})
	}
	return err
}

// body returns the body of message n: that number, over and over.
func body(n int) (b []byte) {
	for b = make([]byte, 0, bodySize); len(b) < bodySize; {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	return b
}

// burst returns the next messages.
func (f *flow) burst() (messages []amqp.Publishing) {
	for i := range perBurst * (1 + f.copies) {
		n := int(f.confirmed.Load()) + i%perBurst
		m := amqp.Publishing{Body: body(n), DeliveryMode: amqp.Persistent}
		if f.transient {
			m.DeliveryMode = amqp.Transient
		}
		if f.headers != nil {
			m.Headers = f.headers(n)
		}
		messages = append(messages, m)
	}
	return messages
}

// publish publishes until the load ends, beginning on node at.
func (f *flow) publish(s *soak, at int) (err error) {
	defer f.finished.Store(true)
	key := f.queue
	if f.via != "" {
		key = f.via
	}
	tick := time.NewTicker(burstInterval)
	defer tick.Stop()
	for ; err == nil && s.load.Err() == nil; at++ {
		err = s.with(at, func(ch *amqp.Channel) error {
			for i := 0; i < burstsPerConn && s.next(tick); i++ {
				if err := send(ch, "", key, f.burst()...); err != nil {
					return err
				}
				f.confirmed.Add(perBurst)
			}
			return nil
		})
	}
	return err
}

func (f *flow) complete() bool { return f.finished.Load() && f.low >= int(f.confirmed.Load()) }

// consume consumes until every confirmed message has arrived. It leaves each node with messages in flight.
func (f *flow) consume(s *soak, at int) error {
	f.acked = map[int]bool{}
	for !f.complete() {
		at++
		if err := s.with(at, f.take); err != nil {
			return fmt.Errorf("the consumer of %s: %w", f.queue, err)
		}
	}
	return nil
}

// take consumes up to takesPerConn messages.
func (f *flow) take(ch *amqp.Channel) error {
	var arguments amqp.Table
	if f.isStream() {
		arguments = amqp.Table{"x-stream-offset": f.low}
	}
	if err := ch.Qos(100, 0, false); err != nil {
		return err
	}
	deliveries, err := ch.Consume(f.queue, "", false, false, false, false, arguments)
	look := time.NewTicker(burstInterval)
	defer look.Stop()
	for taken, last := 0, time.Now(); err == nil && taken < takesPerConn && !f.complete(); {
		select {
		case d, open := <-deliveries:
			if !open {
				return amqp.ErrClosed
			}
			taken, last, err = taken+1, time.Now(), f.settle(&d)
		case <-look.C:
			if time.Since(last) > node.Patience {
				return fmt.Errorf("message %d of %d does not arrive", f.low, f.confirmed.Load())
			}
		}
	}
	return err
}

// settle enters a delivery in the ledger, and acknowledges or rejects it.
func (f *flow) settle(d *amqp.Delivery) error {
	if len(d.Body) != bodySize {
		return fmt.Errorf("a body has %d bytes", len(d.Body))
	}
	n := int(binary.BigEndian.Uint64(d.Body))
	switch {
	case string(d.Body) != string(body(n)):
		return fmt.Errorf("message %d is damaged", n)
	case n < f.low || f.acked[n]:
		return fmt.Errorf("message %d arrived after it was acknowledged", n)
	case f.isStream() && n != f.low:
		return fmt.Errorf("message %d arrived instead of %d", n, f.low)
	case d.Redelivered:
		f.redelivered++
	case f.rejects && n%20 == 0:
		return d.Reject(true)
	}
	for f.acked[n] = true; f.acked[f.low]; f.low++ {
		delete(f.acked, f.low)
	}
	return d.Ack(false)
}
