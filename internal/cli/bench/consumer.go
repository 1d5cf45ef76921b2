package bench

import (
	"encoding/binary"
	"errors"
	"strconv"
	"sync/atomic"
	"time"

	"amqpd/amqp"
)

// consumer consumes over one connection.
type consumer struct {
	*conn
	run       *run
	delivered atomic.Int64
	granted   []uint64 // over AMQP 1.0, the messages that each link may get in all
}

// newConsumer subscribes consumer n of a run to its queues, which are still empty.
func newConsumer(r *run, c *conn, n int) (*consumer, error) {
	k, queues := &consumer{conn: c, run: r}, share(n, r.Consumers, r.Queues)
	if c.session != nil {
		return k, k.subscribe10(queues)
	}
	if r.Prefetch > 0 {
		if err := c.call(amqp.BasicQos{PrefetchCount: uint16(r.Prefetch)}, amqp.MethodBasicQosOk); err != nil {
			return nil, err
		}
	}
	for _, queue := range queues {
		m := amqp.BasicConsume{Queue: r.queue(queue), ConsumerTag: strconv.Itoa(queue), NoAck: r.Prefetch == 0}
		if err := c.call(m, amqp.MethodBasicConsumeOk); err != nil {
			return nil, err
		}
	}
	return k, nil
}

// consume reads until the connection ends. It acknowledges a tenth of its prefetch at a time, or fewer.
func (c *consumer) consume() error {
	r, latency := c.run, recorder{to: &c.run.latency}
	defer latency.flush()
	perAck := uint64(min(max(r.Prefetch/10, 1), r.Batch))
	if c.session != nil {
		return c.consume10(&latency, perAck)
	}
	var tag uint64 // deliveries are numbered from 1
	var ack []byte
	for left := 0; ; { // bytes of the current body
		kind, id, payload, err := c.next()
		switch {
		case err != nil:
			return err
		case id == amqp.MethodBasicCancel:
			return errors.New("the broker cancelled a consumer")
		case id == amqp.MethodBasicDeliver:
			tag, left = tag+1, r.Size
		case kind == amqp.FrameHeader && r.Pattern == patternRPC:
			if err := c.reply(payload); err != nil {
				return err
			}
		case kind == amqp.FrameBody:
			if left == r.Size && r.Rate > 0 && r.Pattern == "" && len(payload) >= stampSize {
				r.record(&latency, time.Duration(binary.BigEndian.Uint64(payload)), c.readAt)
			}
			if left -= len(payload); left > 0 {
				continue
			}
			if c.delivered.Store(int64(tag)); r.Prefetch == 0 || tag%perAck != 0 {
				continue
			}
			ack = amqp.BasicAck{DeliveryTag: tag, Multiple: perAck > 1}.Append(ack[:0], channel)
			if _, err := c.nc.Write(ack); err != nil {
				return err
			}
		}
	}
}
