package broker

import (
	"amqpd/internal/broker/stats/waits"
	"amqpd/queue"
)

// Quantiles holds the median and the 95th percentile of a time, in ms.
type Quantiles = waits.Quantiles

// Waits says how long the messages that a queue has recently delivered, and those that clients have recently acknowledged, had been in it.
type Waits struct{ ToDelivery, ToAck Quantiles }

// waitSamplers holds the samples behind Waits. A queue has none until it delivers, and loses them after the window has passed.
type waitSamplers struct{ toDelivery, toAck waits.Sampler }

// samplers returns the queue's samplers, which it creates if necessary. REQUIRES mu.
func (q *localQueue) samplers() *waitSamplers {
	if q.waits == nil {
		q.waits = new(waitSamplers)
	}
	return q.waits
}

// sampleDeliveries counts deliveries towards the time until delivery. It leaves out a browser's copies and repeated deliveries, so that one
// message that keeps failing does not decide the figures. REQUIRES mu.
func (q *localQueue) sampleDeliveries(now int64, list []queue.Delivery) {
	if len(list) == 0 {
		return
	}
	q.samplers().toDelivery.Observe(now, len(list), func(i int) (int64, bool) {
		d := &list[i]
		repeated := d.Redelivered && (d.Count > 0 || d.Seq >= q.inheritedBefore) // a failover also flags messages that nobody has seen
		if repeated || (d.Consumer != nil && d.Consumer.Browses) {
			return 0, false
		}
		return q.waited(now, d.Seq, d.Due), true
	})
}

// samplePassed counts the messages that the batch has passed straight to consumers, and that so have not waited at all. REQUIRES mu.
func (q *localQueue) samplePassed(t *batch) {
	if t.passed > 0 {
		q.samplers().toDelivery.Observe(t.now, t.passed, func(int) (int64, bool) { return 0, true })
		t.passed = 0
	}
}

// sampleAcks counts deliveries that are about to be acknowledged towards the time until the acknowledgement. REQUIRES mu.
func (q *localQueue) sampleAcks(now int64, held []queue.Held) {
	for _, h := range held {
		for _, r := range h.Ranges {
			q.samplers().toAck.Observe(now, int(r.To-r.From+1), func(i int) (int64, bool) {
				seq, due, exists := q.core.FirstActive(r.From+uint64(i), r.From+uint64(i))
				return q.waited(now, seq, due), exists
			})
		}
	}
}

// waited returns the ms since message seq arrived, or since it became due if that was later. seq is 0 for a message that never became an
// entry. REQUIRES mu.
func (q *localQueue) waited(now int64, seq uint64, due int64) int64 {
	if seq == 0 {
		return 0
	}
	arrival := q.b.stats.ages.Arrival(&q.arrivals, q.id, seq)
	if arrival == 0 { // it has arrived in this operation, which the timeline learns of afterwards
		return 0
	}
	return now - max(arrival, due)
}

// viewWaits returns the figures of the last minutes. REQUIRES mu.
func (q *localQueue) viewWaits(now int64) Waits {
	if q.waits == nil {
		return Waits{}
	}
	return Waits{q.waits.toDelivery.Quantiles(now), q.waits.toAck.Quantiles(now)}
}

// expireWaits drops the samples that have left the window, and reports whether any remain.
func (q *localQueue) expireWaits(now int64) (remain bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.waits == nil || q.gone {
		return false
	}
	deliveries, acks := q.waits.toDelivery.Expire(now), q.waits.toAck.Expire(now)
	if !deliveries && !acks {
		q.waits = nil
	}
	q.touchLocked() // the other nodes learn only of queues that have changed
	return q.waits != nil
}

// waitsExpiry finds the queues whose samples must expire although nothing happens to those queues, without visiting all the others.
type waitsExpiry struct {
	queues map[uint64]bool // the IDs of those that may have samples
	minute int64           // of the last visit
}

// round notes the queues that have changed, and visits all noted queues once a minute.
func (e *waitsExpiry) round(b *Broker, changed []*localQueue) {
	for _, q := range changed {
		e.queues[q.id] = true
	}
	now := b.clock()
	if now/waits.Step == e.minute {
		return
	}
	sampled := map[uint64]bool{}
	for id := range e.queues {
		if q := b.ledByID(id); q != nil && q.expireWaits(now) {
			sampled[id] = true
		}
	}
	e.queues, e.minute = sampled, now/waits.Step
}
