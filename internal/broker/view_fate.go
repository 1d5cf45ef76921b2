package broker

import (
	"bytes"
	"cmp"
	"log/slog"
	"slices"
	"strings"
	"time"

	"amqpd/amqp"
	"amqpd/internal/api"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/stats/trace"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/internal/protocol"
	"amqpd/queue"
)

type (
	// Discards describes the messages that a queue has discarded.
	Discards = undelivered.Discards
	// DiscardCounts has a number for each of DiscardReasons.
	DiscardCounts = undelivered.Counts
	// Unroutable stands for one client's messages with one key, for which an exchange had no queue.
	Unroutable = undelivered.Unroutable
)

// DiscardReasons returns the names of the elements of DiscardCounts.
func DiscardReasons() []string { return slices.Clone(undelivered.Reasons[:]) }

// Discards returns the counts of this node's queues as of the last call of Totals.
func (b *Broker) Discards() Discards { return b.stats.discards.Sum() }

// Dropped yields every reason for which this node drops messages, with their number. It begins with DiscardReasons, which
// leave out dead letters here and are as of the last call of Totals.
func (b *Broker) Dropped(yield func(reason string, messages uint64) bool) {
	discards := b.Discards()
	for i, reason := range undelivered.Reasons {
		if !yield(reason, discards.All[i]-min(discards.DeadLettered[i], discards.All[i])) {
			return
		}
	}
	countedElsewhere := map[undelivered.Cause]uint64{
		undelivered.SlowSubscriber:  b.taps.dropped.Load(),
		undelivered.Damaged:         b.DamagedMessages(),
		undelivered.Retention:       b.streams.set.Load().ExpiredMessages(),
		undelivered.RetainedExpired: b.table.Expired(),
	}
	for cause, n := range b.stats.drops.All {
		if !yield(cause.String(), cmp.Or(countedElsewhere[cause], n)) {
			return
		}
	}
}

// isPrivate reports whether the queue is meant to end with one client or its session.
func (q *localQueue) isPrivate() bool {
	return q.exclusive != nil || isPrivateName(q.name)
}

// isPrivateName reports whether the broker has named a queue, or keeps the queue for the session of an MQTT client.
func isPrivateName(name string) bool {
	return strings.HasPrefix(name, "amq.") || strings.HasPrefix(name, protocol.SessionQueuePrefix)
}

// noteDeleted records that n messages end with the queue, unless a client has asked for that. REQUIRES mu.
func (q *localQueue) noteDeleted(n int) {
	if n == 0 || q.endReason == 0 {
		return
	}
	q.b.stats.drops.Add(q.endReason, n)
	if !q.isPrivate() && q.delays == nil && (q.endReason == undelivered.AutoDeleted || q.endReason == undelivered.QueueExpired) {
		q.b.stats.deletions.Add(DeletedQueue{Vhost: q.vhost.name, Name: q.name, Cause: q.endReason.String(), Durable: q.durable, Messages: n, At: q.b.clock()})
	}
	if q.durable {
		q.b.log.Warn("a durable queue was deleted automatically with its messages", slog.String("vhost", q.vhost.name),
			slog.String("queue", q.name), slog.String("reason", q.endReason.String()), slog.Int("messages", n))
	}
}

// Discarded returns what the queue has discarded under its current leader.
func (v *QueueView) Discarded() Discards {
	if v.Discards != nil {
		return *v.Discards
	}
	return Discards{All: v.discardCounts()}
}

func (c *QueueCounts) discardCounts() DiscardCounts {
	return DiscardCounts{
		undelivered.Expired: c.Expired, undelivered.MaxLen: c.Dropped, undelivered.Rejected: c.Rejected,
		undelivered.DeliveryLimit: c.DeliveryLimited, undelivered.Duplicate: c.Duplicates, undelivered.Refused: c.Refused,
	}
}

func (c *QueueCounts) traffic(unrouted uint64) undelivered.Traffic {
	return undelivered.Traffic{Accepted: c.Stats[Publish], Consumed: c.Stats[Ack] + c.Stats[DeliverNoAck] + c.Stats[GetNoAck], Unrouted: unrouted}
}

// useDiscards returns q.discards, which it creates if necessary. REQUIRES mu.
func (q *localQueue) useDiscards() *undelivered.Account {
	if q.discards == nil {
		q.discards = new(undelivered.Account)
		if q.reported != nil {
			q.discards.Traffic = q.reported.traffic(0)
		}
	}
	return q.discards
}

// hasDeadLetterExchange reports whether the queue's dead letters reach an exchange, or wait for it. REQUIRES mu.
func (q *localQueue) hasDeadLetterExchange() bool {
	_, there := q.vhost.router.Exchange(q.letters.target.exchange)
	return there || q.letters.target.atLeastOnce
}

// updateDiscards brings q.discards and the node's sum up to the queue's current counts. REQUIRES mu.
func (q *localQueue) updateDiscards(c *QueueCounts) {
	all := c.discardCounts()
	if all == (DiscardCounts{}) {
		return
	}
	sent := DiscardCounts{
		undelivered.Expired: q.letters.counts[queue.Expired], undelivered.MaxLen: q.letters.counts[queue.MaxLen],
		undelivered.Rejected: q.letters.counts[queue.Rejected], undelivered.DeliveryLimit: q.letters.counts[queue.DeliveryLimit],
	}
	q.b.stats.discards.Update(q.useDiscards(), q.b.clock(), all, sent, c.traffic(q.letters.unroutable.Load()), c.Consumers > 0)
}

// forgetCuredLosses stops counting as recent the messages that a limit or a TTL has cost, if the settings s relax it.
// Otherwise the queue would be reported as losing messages for minutes after the remedy. core must still have the old
// settings. REQUIRES mu.
func (q *localQueue) forgetCuredLosses(s *policy.Settings) {
	relaxed := func(was, now int64) bool { return was >= 0 && (now < 0 || now > was) }
	length, size, ttl := q.core.Limits()
	roomier, longerLived := relaxed(length, s.MaxLength) || relaxed(size, s.MaxBytes), relaxed(ttl, s.MessageTTL)
	if !roomier && !longerLived {
		return
	}
	var counts QueueCounts
	q.countsLocked(&counts)
	q.updateDiscards(&counts)
	if q.discards != nil && roomier {
		q.discards.Forget(undelivered.MaxLen, undelivered.Refused)
	}
	if q.discards != nil && longerLived {
		q.discards.Forget(undelivered.Expired)
	}
	q.touchLocked()
}

// asClient identifies the connection. Any goroutine may call it, except for an agent's connection.
func (c *conn) asClient() undelivered.Client {
	if s := c.session.Load(); s != nil {
		name := cmp.Or(s.provided, s.client.ID)
		return undelivered.Client{User: s.user, Connection: c.name, ProvidedName: name[:min(len(name), amqp.MaxShortString)], Protocol: c.protocol}
	}
	return undelivered.Client{User: c.login.user.Name, Protocol: c.protocol}
}

// unroutable reports whether a client's message has reached nothing that keeps it.
func (m *batchMessage) unroutable() bool {
	return !m.routed && m.ch != nil && !undelivered.Retained(m.header)
}

// noteUnroutable records those of the connection's messages that reached no queue with their exchanges.
func (c *conn) noteUnroutable(now int64, msgs []batchMessage) {
	from := c.asClient()
	var x *undelivered.Exchange
	for n := 0; len(msgs) > 0; msgs = msgs[n:] {
		m := &msgs[0]
		if n = 1; !m.unroutable() {
			continue
		}
		for n < len(msgs) && msgs[n].unroutable() && msgs[n].mandatory == m.mandatory && bytes.Equal(msgs[n].env, m.env) {
			n++
		}
		if !m.mandatory {
			c.b.stats.drops.Add(undelivered.NoRoute, n)
		}
		name, key, _ := amqp.SplitEnvelope(m.env)
		if x == nil || x.Name != string(name) {
			x = c.vhost.exchanges.Find(string(name))
		}
		if x == nil { // the exchange was just deleted
			continue
		}
		count, reason := &x.Dropped, "dropped"
		if m.mandatory {
			count, reason = &x.Returned, "returned"
		}
		count.Add(uint64(n))
		x.Unroutable.Note(now, key, &from, uint64(n), m.mandatory)
		for i := 0; i < n && c.b.traces.On(); i++ {
			c.vhost.trace(trace.Event{Kind: "unroutable", Reason: reason, Client: from}, &msgs[i])
		}
	}
}

// noteIfUnroutable records a dead letter or a delayed message if an exchange has routed it nowhere. It is then dropped,
// unless it is dead-lettered at least once.
func (t *batch) noteIfUnroutable(exchange string, m *batchMessage, queues []*queueRef) {
	if len(queues) > 0 || m.taps != nil {
		return
	}
	q := m.deadLetter.q
	_, key, _ := amqp.SplitEnvelope(m.env)
	if m.deadLetter.from.atLeastOnce {
		if last := q.letters.unmatchedKey.Load(); last == nil || *last != string(key) {
			q.letters.unmatchedKey.Store(new(string(key)))
		}
		return
	}
	q.letters.unroutable.Add(1)
	t.b.stats.drops.Add(undelivered.NoRoute, 1)
	e := q.traceEvent("unroutable")
	e.Reason, e.Client = "dropped", undelivered.Client{Protocol: "internal", DeadLetteredBy: e.Queue}
	x := q.vhost.exchanges.Of(exchange)
	x.Dropped.Add(1)
	x.Unroutable.Note(t.now, key, &e.Client, 1, false)
	if t.b.traces.On() {
		q.vhost.trace(e, m)
	}
}

// noteFormerRoutes records the removed bindings. Of subscribers that are meant to come and go, it records only the time.
// REQUIRES definitions, and that the removed queues are still listed.
func (b *Broker) noteFormerRoutes(removed *meta.Objects) {
	for _, d := range removed.Bindings {
		v := b.vhost(d.Vhost)
		if v == nil {
			continue
		}
		q := v.queue(d.Destination)
		temporary := q != nil && (q.def.Load().Exclusive || (q.autoDelete && !q.durable))
		if api.IsPrivateQueue(d.Destination) || (temporary && d.DestinationType != "exchange") {
			v.exchanges.NoteSubscriberLeft(d.Source, b.clock())
		} else {
			v.formerRoutes.Note(b.clock(), toBinding(d))
			v.noteRouteLost(d.Source)
		}
	}
}

// noteRouteLost records that an exchange has lost a binding that was meant to stay.
func (v *vhost) noteRouteLost(exchange string) {
	if _, exists := v.b.state.View().Exchange(v.name, exchange); exists {
		v.exchanges.Of(exchange).RouteLost.Store(v.b.clock())
	}
}

const (
	serviceUnroutable = "unroutable"
	unroutableTimeout = time.Second
)

type unroutableQuery struct{ Vhosts, Exchanges []string }

// Unroutable returns the latest unroutable keys of the given exchanges, or of all, from the nodes that answer.
func (b *Broker) Unroutable(vhosts []string, exchanges ...string) []Unroutable {
	query := unroutableQuery{vhosts, exchanges}
	list := b.localUnroutable(query)
	answers, _ := peer.AskAll[[]Unroutable](b.node, serviceUnroutable, unroutableTimeout, query)
	for _, more := range answers {
		list = append(list, more...)
	}
	return undelivered.Latest(list)
}

func (b *Broker) localUnroutable(query unroutableQuery) (list []Unroutable) {
	for _, name := range query.Vhosts {
		v := b.vhost(name)
		if v == nil {
			continue
		}
		first := len(list)
		for _, x := range v.exchanges.All() {
			if len(query.Exchanges) > 0 && !slices.Contains(query.Exchanges, x.Name) {
				continue
			}
			before := len(list)
			list = x.Unroutable.AppendTo(list, name, x.Name)
			for i := before; i < len(list); i++ {
				list[i].SubscriberLeft = x.SubscriberLeft.Load()
			}
		}
		v.formerRoutes.Explain(b.clock(), v.router, list[first:])
	}
	return undelivered.Latest(list)
}
