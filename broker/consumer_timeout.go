package broker

import (
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/amqp"
)

// A channel is closed if it makes no progress with its deliveries (amqp-behaviour §5.6). A delivery's
// timeout is that of its queue, or else the node's. Deliveries carry no time, to keep the clock off the
// hot path. Instead a ticker samples the oldest unacknowledged delivery of each timeout, and the channel
// is overdue if that stays the same for so long.

// consumerTimeoutTick is the longest interval between checks of the consumer timeout.
const consumerTimeoutTick = 60 * time.Second

// consumerTimeouts schedules the checks.
type consumerTimeouts struct {
	ticker  *time.Ticker
	byQueue atomic.Bool // some queue has had a timeout of its own

	mu       sync.Mutex
	interval time.Duration // guarded by mu; it only gets shorter
}

func (t *consumerTimeouts) init(node time.Duration) {
	t.ticker, t.interval = time.NewTicker(consumerTimeoutTick), consumerTimeoutTick
	t.cover(node)
}

// cover makes the checks frequent enough for a timeout, which is negative if there is none.
func (t *consumerTimeouts) cover(timeout time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if interval := max(timeout, time.Second); timeout >= 0 && interval < t.interval {
		t.interval = interval
		t.ticker.Reset(interval)
	}
}

// cacheSettings applies changed arguments or policies to ownTimeout and hasTTL. Every node does so, because
// the client's node enforces the timeout too.
func (r *queueRef) cacheSettings() {
	b := r.vhost.b
	for again := true; again; {
		d, f := r.def.Load(), r.policies.Load()
		s, _ := b.settingsOf(d, f)
		r.ownTimeout.Store(min(s.ConsumerTimeout, math.MaxInt64/int64(time.Millisecond)))
		r.delaysDelivery.Store(s.DelayedDelivery)
		r.hasTTL.Store(s.MessageTTL > 0)
		if s.ConsumerTimeout >= 0 {
			b.timeouts.byQueue.Store(true)
			b.timeouts.cover(r.consumerTimeout(-1))
		}
		again = d != r.def.Load() || f != r.policies.Load()
	}
}

// consumerTimeout returns the timeout of the queue's deliveries, given the node's. It is negative if
// there is none. r may be nil.
func (r *queueRef) consumerTimeout(node time.Duration) time.Duration {
	if r != nil {
		if ms := r.ownTimeout.Load(); ms >= 0 {
			return time.Duration(ms) * time.Millisecond
		}
	}
	return node
}

// ackMark records when a delivery was first seen as its channel's oldest with that timeout.
type ackMark struct {
	timeout time.Duration
	tag     uint64
	at      time.Time
}

// watchConsumers is the goroutine that enforces the consumer timeout.
func (b *Broker) watchConsumers() {
	for {
		select {
		case <-b.life.done:
			return
		case now := <-b.timeouts.ticker.C:
			b.checkConsumers(now)
		}
	}
}

// checkConsumers makes each connection's reader close its channels that have overdue deliveries.
func (b *Broker) checkConsumers(now time.Time) {
	late := make(map[*conn]map[*channel]time.Duration)
	for _, c := range b.connections() {
		if chs := c.overdue(now); len(chs) > 0 {
			late[c] = chs
		}
	}
	for c, chs := range late { // all were retired first, so none gets the messages that another requeues
		c.post(func() { c.timeOut(chs) })
	}
}

// overdue returns the channels that have exceeded a timeout, with that timeout. It retires their
// consumers.
func (c *conn) overdue(now time.Time) (late map[*channel]time.Duration) {
	c.out.Mu.Lock()
	defer c.out.Mu.Unlock()
	for _, ch := range c.lists.channels {
		ch.markOldest(now)
		for _, m := range ch.marks {
			if m.timeout >= 0 && now.After(m.at) && now.Sub(m.at) >= m.timeout {
				if late == nil {
					late = map[*channel]time.Duration{}
				}
				late[ch] = m.timeout
			}
		}
	}
	for _, k := range c.lists.consumers {
		if _, is := late[k.ch]; is {
			k.retired.Store(true)
		}
	}
	return late
}

// markOldest brings the channel's marks up to date. REQUIRES out.Mu.
func (ch *channel) markOldest(now time.Time) {
	b, u := ch.c.b, &ch.unacked
	node, before := b.options.Load().ConsumerTimeout, ch.marks
	ch.marks = nil
	var last *source
	for _, d := range u.list[u.first:] {
		if d.src == nil || d.src == last {
			continue
		}
		last = d.src
		m := ackMark{timeout: d.src.ref.consumerTimeout(node), tag: d.tag, at: now}
		if slices.ContainsFunc(ch.marks, func(other ackMark) bool { return other.timeout == m.timeout }) {
			continue
		}
		if i := slices.IndexFunc(before, func(old ackMark) bool { return old.tag == m.tag }); i >= 0 {
			m.at = before[i].at
		}
		if ch.marks = append(ch.marks, m); !b.timeouts.byQueue.Load() {
			return // all others have the same timeout
		}
	}
}

// timeOut closes channels for a consumer timeout. Only the reader calls it.
func (c *conn) timeOut(late map[*channel]time.Duration) {
	maps.DeleteFunc(late, func(ch *channel, _ time.Duration) bool { return ch.closing || c.channels[ch.id] != ch })
	c.endChannels(slices.Collect(maps.Keys(late))...)
	for ch, timeout := range late {
		ch.closeWith(amqp.PreconditionFailed(0, "delivery acknowledgement on channel %d timed out. Timeout value used: %d ms. "+
			"This timeout value can be configured, see consumers doc guide to learn more", ch.id, timeout.Milliseconds()))
	}
}
