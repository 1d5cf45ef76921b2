package broker

import (
	"amqpd/message"
	"amqpd/queue"
)

// handOut writes deliveries until no consumer takes any more. REQUIRES q.mu.
func (t *batch) handOut(q *localQueue) {
	t.performDeliveries(q)
	for len(q.behind) > 0 {
		t.catchUp(q)
	}
}

// performDeliveries writes the deliveries gathered so far. REQUIRES q.mu.
func (t *batch) performDeliveries(q *localQueue) {
	if q.leader != nil && len(t.fx.Deliver) > 0 && t.b.isolated() {
		for i := range t.fx.Deliver {
			t.fx.Deliver[i].Redelivered = true
		}
	}
	for i := range t.fx.Deliver {
		t.deliver(q, &t.fx.Deliver[i])
	}
	t.fx.Deliver = t.fx.Deliver[:0]
	if len(t.written) > 0 {
		q.core.Remove(t.written, &t.fx)
		t.written = t.written[:0]
	}
}

// catchUp chooses and writes more for the consumers that wait for what was
// chosen to be written, or that were to get what cannot be read. So the backlog of
// a queue comes into an output bit by bit, and stops where that is full. REQUIRES
// q.mu.
func (t *batch) catchUp(q *localQueue) {
	t.behind, q.behind = q.behind, t.behind[:0]
	for i, c := range t.behind {
		if c.missed > 0 {
			q.core.SetAside(t.now, &c.Consumer, c.missed, &t.fx)
			c.missed = 0
		}
		if len(c.lost) > 0 {
			q.core.Lose(t.now, &c.Consumer, c.lost, &t.fx)
			c.lost = c.lost[:0]
		}
		q.core.Wake(t.now, &c.Consumer, &t.fx)
		t.performDeliveries(q)
		t.behind[i] = nil
	}
}

// deliver writes one delivery to its consumer. REQUIRES q.mu.
func (t *batch) deliver(q *localQueue, d *queue.Delivery) {
	c := d.Consumer.Owner.(*consumer)
	c.chosen--
	payload, err := t.reader.Read(d.Pos)
	if err != nil {
		payload, err = q.heldOf(d.Seq, err)
	}
	if err != nil {
		c.unserved(d.Seq, q.undelivered(d, c.NoAck, err))
		return
	}
	if d.Stays {
		t.written = appendSeq(t.written, d.Seq)
	}
	c.typical = max(len(payload), c.typical-c.typical/8)
	env, header, body := message.Split(payload)
	if q.counts && d.Count > 0 {
		header = message.WithDeliveryCount(header, d.Count)
	}
	t.write(q, c, d.Seq, d.Redelivered, env, header, body)
}

// passThrough writes a message from the read buffer to a consumer that
// acknowledges automatically, without storing it. REQUIRES q.mu.
func (t *batch) passThrough(q *localQueue, c *consumer, m *batchMessage) {
	c.chosen--
	t.write(q, c, 0, false, m.env, m.header, m.body)
}

// write appends basic.deliver and its content to the consumer's output.
func (t *batch) write(q *localQueue, c *consumer, seq uint64, redelivered bool, env, header, body []byte) {
	if q.vhost.traced.Load() {
		t.b.tracing.delivered(c.ch, q, redelivered, env, header, body)
	}
	o := &c.ch.c.out
	t.lock(o)
	if (o.closed || c.ch.ended) && !c.NoAck {
		c.unsent = appendSeq(c.unsent, seq) // it comes back when the consumer leaves
		return
	}
	var tag uint64
	counts := &c.ch.counts
	if c.NoAck {
		tag = c.ch.unacked.tag()
		counts[DeliverNoAck]++
	} else {
		tag = c.ch.unacked.push(outstanding{src: &c.source, seq: seq})
		counts[Deliver]++
	}
	if redelivered {
		counts[Redeliver]++
	}
	d := &t.delivery
	d.Envelope, d.Header, d.Body = env, header, body
	d.Consumer, d.Tag, d.Redelivered = c.Tag, tag, redelivered
	c.ch.writeDelivery(d)
}
