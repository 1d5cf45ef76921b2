package broker

import (
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/queues/seqrange"
	"amqpd/internal/broker/stats/age"
	"amqpd/internal/broker/stats/clientrate"
	"amqpd/internal/plumbing/kv"
	"amqpd/internal/plumbing/steady"
	"amqpd/internal/plumbing/tick"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store/historyfile"
)

// Oldest holds the times, in unix ms, since which things have waited; 0 means that nothing does. Unlike ages, they
// stay right while a queue is idle.
type Oldest struct {
	Message int64 // arrival of the oldest ready or unacknowledged message
	Unacked int64 // the oldest delivery that a consumer holds
	Unread  int64 // arrival of the oldest message that a stream's group has yet to process
}

// SecondsSince returns the age of a time in Oldest.
func SecondsSince(at int64) float64 {
	if at == 0 {
		return 0
	}
	return float64(max(steady.Now().UnixMilli()-at, 0)/100) / 10
}

// serviceAges returns a leader's arrival times to a follower.
const serviceAges = "ages"

// ageHost implements age.Host.
type ageHost struct{ b *Broker }

func (h ageHost) WithReplica(id uint64, f func(*age.Handle, *queue.Queue)) (found bool) {
	if q := h.b.ledByID(id); q != nil {
		q.mu.Lock()
		defer q.mu.Unlock()
		if found = !q.gone; found {
			f(&q.arrivals, q.core)
		}
	} else if c := h.b.mirrors.followerOf(id); c != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		if found = c.copy != nil; found {
			f(&c.arrivals, c.copy.Core)
		}
	}
	return found
}

func (h ageHost) LeaderOf(id uint64) string {
	if r := h.b.queueByID(id); r != nil && r.here() == nil && r.home().led && !h.b.node.Single() {
		return r.home().node
	}
	return ""
}

func (h ageHost) Ask(node string, ids []uint64) (map[uint64][]byte, error) {
	return peer.Ask[map[uint64][]byte](h.b.node, node, serviceAges, time.Second, ids)
}

// ledByID returns a queue that this node leads, or nil.
func (b *Broker) ledByID(id uint64) *localQueue {
	if r := b.queueByID(id); r != nil {
		return r.here()
	}
	return nil
}

// openAges loads the arrival times that the previous run saved, which last wrote at the given time.
func (b *Broker) openAges(stopped time.Time) {
	var db *kv.DB
	if b.initial.FS == nil { // package kv needs a real file
		db = historyfile.New(b.initial.DataDir, historyfile.Ages, b.log)
	}
	b.stats.ages = age.Open(ageHost{b}, db, stopped.UnixMilli()-steady.Offset())
	b.mirrors.in.Requeued = func(p *mirror.Part, q *queue.Queue) { b.stats.ages.Requeued(p, q, b.clock()) }
}

// watchAges is the goroutine that saves arrival times and samples the lag of streams that have changed.
// It also lets the waiting times of idle queues expire.
func (b *Broker) watchAges() {
	expiry := waitsExpiry{queues: map[uint64]bool{}}
	for cursor, due := uint64(0), time.After(age.Interval); ; due = tick.Next(age.Interval) {
		select {
		case <-b.life.done:
			return
		case <-due:
		}
		b.stats.ages.Round(b.clock())
		var changed []*localQueue
		changed, cursor = b.stats.changes.Since(cursor, nil)
		expiry.round(b, changed)
		until := time.Now().Add(age.Interval / 10)
		for _, q := range changed {
			if q.led != nil {
				q.sampleLag(until)
			}
		}
		for _, id := range b.stats.lags.Streams() {
			if b.ledByID(id) == nil {
				b.stats.lags.Record(id, nil)
			}
		}
	}
}

// sampleLag records the lag of a stream's groups, or after the given time leaves that to the next round.
func (q *localQueue) sampleLag(until time.Time) {
	if time.Now().After(until) {
		q.touch()
		return
	}
	lags, groups, now := &q.b.stats.lags, map[string]age.Lag{}, q.b.clock()
	for _, g := range q.b.MonitoredGroups(q.vhost.name, q.name, until.Add(age.Interval/10)) {
		if g.Stored {
			groups[g.Name] = age.Lag{At: now, Messages: g.Lag, Oldest: g.oldest}
		}
	}
	group, oldest := lags.Worst(q.id)
	lags.Record(q.id, groups)
	if g, at := lags.Worst(q.id); g != group || at != oldest {
		q.touch() // for the other nodes
	}
}

// LagHistory calls f with a group's lag over the last hour, oldest first, if this node leads the stream. at is in
// unix ms.
func (b *Broker) LagHistory(stream uint64, group string, f func(at int64, messages uint64, behind time.Duration)) {
	for _, p := range b.stats.lags.History(stream, group, b.clock()) {
		f(p.At, p.Messages, time.Duration(p.At-age.Earlier(p.Oldest, p.At))*time.Millisecond)
	}
}

// Oldest returns the earliest times of the queues that this node leads, without the messages that streams retain.
// It visits an idle queue only if that has unacknowledged messages or consumer groups.
func (b *Broker) Oldest() (all Oldest) {
	s := &b.stats.totalsCursor
	s.mu.Lock()
	defer s.mu.Unlock()
	var due []*localQueue
	due, s.oldestCursor = b.stats.changes.Since(s.oldestCursor, nil)
	for _, q := range due {
		q.reportOldest()
	}
	for _, id := range append(b.stats.earliest.Delivering(), b.stats.lags.Streams()...) {
		q := b.ledByID(id)
		if q == nil {
			continue
		}
		var v QueueState
		q.mu.Lock()
		if !q.gone {
			q.viewAges(&v, b.clock())
		}
		q.mu.Unlock()
		all.Unacked, all.Unread = age.Earlier(all.Unacked, v.Oldest.Unacked), age.Earlier(all.Unread, v.Oldest.Unread)
	}
	all.Message = b.stats.earliest.Arrival()
	return all
}

// reportOldest records the queue's oldest message for Broker.Oldest.
func (q *localQueue) reportOldest() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gone || q.led != nil {
		return
	}
	arrival := q.b.stats.ages.Oldest(&q.arrivals, q.id, q.core)
	if q.onlyDelays() { // its messages are meant to get old
		arrival = 0
	}
	q.b.stats.earliest.Set(q.id, arrival, q.core.Unacked() > 0)
}

// viewAges fills in Oldest, SlowestGroup and the verdicts on consumers. REQUIRES mu.
func (q *localQueue) viewAges(v *QueueState, now int64) {
	if q.led != nil {
		v.SlowestGroup, v.Oldest.Unread = q.b.stats.lags.Worst(q.id)
		return
	}
	v.Oldest.Message = q.b.stats.ages.Oldest(&q.arrivals, q.id, q.core)
	if q.core.Unacked() == 0 {
		return
	}
	review, gotten := clientrate.Review{Now: now}, q.core.Unacked()
	for k := range q.core.EachConsumer {
		c := k.Owner.(*consumer)
		review.Compare(&c.jobs, &c.finished)
		gotten -= k.Unacked()
	}
	holders := &Holders{Gotten: gotten}
	worstSince, worstIsSlow := int64(0), false
	for k := range q.core.EachConsumer {
		if k.Unacked() == 0 {
			continue
		}
		c := k.Owner.(*consumer)
		since := c.ch.heldSince(&c.source, now)
		v.Oldest.Unacked = age.Earlier(v.Oldest.Unacked, since)
		v.WithoutHeartbeats += oneIf(c.ch.c.lacksHeartbeats())
		slow := review.Judge(&c.jobs, &c.finished, since)
		if holders.Consumers == 0 || (slow && !worstIsSlow) || (slow == worstIsSlow && since < worstSince) {
			holders.Worst, worstSince, worstIsSlow = c.ch.c.identity(), since, slow
		}
		holders.Consumers++
	}
	if gotten > 0 {
		review.JudgeGetters(&q.getters)
	}
	if gotten > 0 && q.getters.Holds() { // otherwise they are those of a cancelled consumer, or from before a failover
		holders.Getter = q.useGetters().Holder
	}
	holders.SilentSince, v.Holders = review.SilentSince, holders
	v.SlowConsumers, v.StuckAt, v.ForgottenAt = review.Slow, review.StuckAt, review.ForgottenAt
}

// heldSince returns the time of a source's oldest unacknowledged delivery, or now if it has none. One scan serves
// all the channel's sources for the duration of a stamp, as there may be thousands.
func (ch *channel) heldSince(src *source, now int64) int64 {
	ch.c.out.Mu.Lock()
	defer ch.c.out.Mu.Unlock()
	u, stamp := &ch.unacked, clientrate.StampOf(now)
	if u.live > 0 && u.list[u.first].src == src {
		return u.list[u.first].at.Time(now)
	}
	if u.scanned != stamp {
		u.scanned = stamp
		for _, d := range u.list[u.first:] {
			if d.src != nil && d.src.scanned != stamp {
				d.src.scanned, d.src.oldest = stamp, d.at
			}
		}
	}
	if src.scanned != stamp {
		return now
	}
	return src.oldest.Time(now)
}

// countFinished adds settled deliveries to their consumers' rates. REQUIRES the queue's mu.
func (q *localQueue) countFinished(now int64, held []queue.Held) {
	for _, h := range held {
		n := uint32(seqrange.Count(h.Ranges))
		if h.Consumer == nil {
			q.getters.Finish(now, n)
			continue
		}
		c := h.Consumer.Owner.(*consumer)
		c.finished.Add(now, n)
		c.jobs.Finish(now, n)
	}
}
