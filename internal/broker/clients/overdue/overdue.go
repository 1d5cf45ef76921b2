// Package overdue finds the deliveries that have exceeded a consumer timeout (amqp-behaviour §5.6).
//
// Deliveries carry no exact time, to keep the clock off the hot path. Instead a ticker samples the oldest unacknowledged
// delivery of each group, and the group is overdue if that stays the same for its timeout. A negative timeout means none.
package overdue

import (
	"cmp"
	"iter"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// MaxInterval is the longest time between two samples.
const MaxInterval = 60 * time.Second

// Ticker schedules the samples.
type Ticker struct {
	*time.Ticker
	varied atomic.Bool

	mu       sync.Mutex
	interval time.Duration // guarded by mu; it only gets shorter
}

// Init starts the ticker for the node's timeout.
func (t *Ticker) Init(node time.Duration) {
	t.Ticker, t.interval = time.NewTicker(MaxInterval), MaxInterval
	t.Cover(node)
}

// Cover makes the samples frequent enough for a timeout.
func (t *Ticker) Cover(timeout time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if interval := max(timeout, time.Second); timeout >= 0 && interval < t.interval {
		t.interval = interval
		t.Reset(interval)
	}
}

// Own is the timeout of a queue or consumer. The zero value means that it has none of its own.
type Own int64

// Or returns the timeout, or else the one that it would replace.
func (o Own) Or(inherited time.Duration) time.Duration {
	if o == 0 {
		return inherited
	}
	return time.Duration(o-1) * time.Millisecond
}

// Own covers and returns a timeout in ms, which is not set if it is negative.
func (t *Ticker) Own(ms int64) Own {
	if ms < 0 {
		return 0
	}
	own := Own(min(ms, math.MaxInt64/int64(time.Millisecond)) + 1)
	t.varied.Store(true)
	t.Cover(own.Or(0))
	return own
}

// OfConsumer is Own for the arguments of a consumer.
func (t *Ticker) OfConsumer(arguments amqp.Table) Own {
	v, _ := arguments.Get(protocol.TimeoutArgument)
	if ms, is := v.Int(); is {
		return t.Own(ms)
	}
	return 0
}

// Varied reports whether any queue or consumer has had a timeout of its own.
func (t *Ticker) Varied() bool { return t.varied.Load() }

// Group is the deliveries of a channel that time out together: those of one Source, or if that is zero all others with
// the Timeout.
type Group[S comparable] struct {
	Timeout time.Duration
	Source  S
}

// Marks is the state of one channel.
type Marks[S comparable] struct {
	since map[uint64]time.Time // by delivery tag: when it was first the oldest of its group
	// TookBack is for the channel's reader: some deliveries have returned to their queue before their settlement.
	TookBack bool
}

// Sample returns the groups that are overdue. deliveries yields the tags in ascending order, at least the first of each group.
func (m *Marks[S]) Sample(now time.Time, deliveries iter.Seq2[uint64, Group[S]]) (late []Group[S]) {
	before, seen := m.since, map[Group[S]]bool{}
	m.since = nil
	for tag, g := range deliveries {
		if seen[g] {
			continue
		}
		if m.since == nil {
			m.since = map[uint64]time.Time{}
		}
		since := cmp.Or(before[tag], now)
		seen[g], m.since[tag] = true, since
		if g.Timeout >= 0 && now.After(since) && now.Sub(since) >= g.Timeout {
			late = append(late, g)
		}
	}
	return late
}

// Error returns the error that closes a channel for a timeout.
func Error(channel uint16, timeout time.Duration) *amqp.Error {
	return amqp.PreconditionFailed(0, "delivery acknowledgement on channel %d timed out. Timeout value used: %d ms. "+
		"This timeout value can be configured, see consumers doc guide to learn more", channel, timeout.Milliseconds()).Because(amqp.CauseConsumerTimeout)
}
