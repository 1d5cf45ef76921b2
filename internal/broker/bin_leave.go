package broker

import (
	"bytes"
	"cmp"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/api"
	"amqpd/internal/broker/bin"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/policy"
	"amqpd/queue"
	"amqpd/store"
)

// A persistent message that leaves the broker without a consumer's acknowledgement goes to the history of its queue or exchange.
// Every such message passes batch.leave, which three places feed:
//
//   - A queue lists the entries that it drops in Effects.Left (leaveEntries).
//   - A dead letter that no queue has taken leaves when it is concluded (leaveUntaken).
//   - A message that never became an entry comes with its bytes (leaveUnstored).
//
// With bin-keeps=all, a queue lists its acknowledged entries too. Purges and deletions are removals of their own; see bin_keep.go and bin_deletion.go.

// defaultExchangeName stands for the default exchange in the bin and in policies, as it does in permissions.
const defaultExchangeName = "amq.default"

// fatesOfReasons has the fate for each value in Effects.LeftFor.
var fatesOfReasons = func() (fates [queue.Acked + 1]bin.Fate) {
	for why := range fates {
		fates[why] = bin.FateNamed(queue.Reason(why).String())
	}
	return fates
}()

// historyRecord describes the history of a queue or exchange.
func (v *vhost) historyRecord(kind api.RemovedKind, name string) *bin.Record {
	r := &bin.Record{Reason: api.History, Cluster: v.b.ClusterID(), Vhost: v.name, Birth: v.birth, Kind: kind, Name: name}
	r.ID = bin.HistoryID(r)
	return r
}

// historyOfExchange returns the record of an exchange's history, or nil if the bin keeps none for it.
func (v *vhost) historyOfExchange(name string) *bin.Record {
	name = cmp.Or(name, defaultExchangeName)
	if v.b.BinTime() == 0 || v.keepsNothingOf(name) {
		return nil
	}
	return v.historyRecord(api.RemovedExchange, name)
}

func (v *vhost) keepsNothingOf(exchange string) bool {
	return v.policies.Load().BinKeeps(exchange, policy.TargetExchange) == policy.KeepsNothing
}

// history returns the record of the queue's history, or nil if the bin keeps none for it. A queue that is not durable, or that
// belongs to one client, has promised its messages only for its own lifetime. REQUIRES mu.
func (q *localQueue) history() *bin.Record {
	switch {
	case q.delays != nil:
		return q.vhost.historyOfExchange(q.delays.name)
	case !q.binsMessages() || !q.durable || q.isPrivate():
		return nil
	case q.historyRecord == nil:
		q.historyRecord = q.vhost.historyRecord(api.RemovedQueue, q.name)
		q.historyRecord.Definitions = bin.QueueAlone(q.def.Load())
	}
	return q.historyRecord
}

// leave puts messages into a history, unless that is nil. The field Priority of each entry has its fate. The caller still has
// references to the messages, and no output may be locked. queued is what their queue still has. by is the consumer through
// which they have left, or nil.
func (t *batch) leave(history *bin.Record, entries []store.Entry, queued bin.Size, by *bin.Consumer) {
	if history != nil && len(entries) > 0 {
		t.inGroup(func(g *store.Group) { t.b.bin.Keep(g, history, entries, queued, by) })
	}
}

// size returns what the queue holds, including the dead letters that it owes. REQUIRES mu.
func (q *localQueue) size() bin.Size {
	messages, bodies := q.core.Total()
	_, letters := q.core.AllLetters()
	return bin.Size{Messages: messages, Bodies: bodies + letters}
}

// leaveEntries passes on the entries that the effects list as left. It runs before the batch logs their settlement, so a crash in
// between leaves them in both places. REQUIRES q.mu.
func (t *batch) leaveEntries(q *localQueue) {
	fx, history, queued := &t.fx, q.history(), q.size()
	for from, to := 0, 0; from < len(fx.Left); from = to {
		why, by := fx.LeftFor[from], fx.LeftBy[from]
		for ; to < len(fx.Left) && fx.LeftFor[to] == why && fx.LeftBy[to] == by; to++ {
			fx.Left[to].Priority = uint8(fatesOfReasons[why])
		}
		if why == queue.Acked || why == queue.Taken || why == queue.Rejected {
			consumer := t.settler(by)
			t.leave(history, fx.Left[from:to], queued, &consumer)
		} else {
			t.leave(history, fx.Left[from:to], queued, nil)
		}
	}
}

// settler names the client through which a message has left. Without a consumer, that is the client for which the batch works.
func (t *batch) settler(by *queue.Consumer) bin.Consumer {
	c, tag := t.owner, ""
	if by != nil {
		c, tag = by.Owner.(*consumer).ch.c, by.Tag
	}
	switch {
	case c == nil:
		return bin.Consumer{User: t.who.User}
	case c.login.command != nil: // such as amqpd consume, which has no login
		return bin.Consumer{User: c.login.command.who.User, Tag: tag}
	}
	return bin.Consumer{User: c.identity().User, Connection: c.name, Tag: tag}
}

// leaveUntaken passes on those finished dead letters that no queue has taken. The due messages of a delayed exchange are dead
// letters of its delay queue. An undecided dead letter counts as rolled back. REQUIRES q.mu.
func (t *batch) leaveUntaken(q *localQueue, letters []deadLetter) {
	var entries []store.Entry
	for i := range letters {
		d := &letters[i]
		isUntaken := d.untaken != 0 && d.done() && len(d.reached) == 0
		if !isUntaken || !bin.Keeps(d.untaken) || d.Undecided || d.Pos.Transient() {
			continue
		}
		e := store.Entry{Pos: d.Pos, Size: d.Size, Deliveries: d.Count, Priority: uint8(bin.FateNamed(d.untaken.String()))}
		if d.Seen || d.redelivered || d.Reason == queue.Rejected { // Seen does not count the delivery that was rejected
			e.Flags = store.FlagRedelivered
		}
		entries = append(entries, e)
	}
	if len(entries) > 0 && !q.gone { // the deletion of a queue keeps its dead letters
		t.leave(q.history(), entries, q.size(), nil)
	}
}

// leaveUnstored writes messages that no queue has stored to the log, if the bin can afford that, and passes them on.
func (t *batch) leaveUnstored(history *bin.Record, fate bin.Fate, msgs ...*batchMessage) {
	size := bin.Size{Messages: int64(len(msgs))}
	for _, m := range msgs {
		size.Bodies += int64(len(m.env) + len(m.header) + len(m.body))
	}
	if history == nil || len(msgs) == 0 || !t.b.bin.Affords(history, size) {
		return
	}
	t.unlock()
	entries := make([]store.Entry, len(msgs))
	for i, m := range msgs {
		entries[i] = store.Entry{Pos: t.log.PutDurable(m.env, m.forQueue(), m.body), Size: uint32(len(m.body)), Priority: uint8(fate)}
		if m.isFlagged() {
			entries[i].Flags = store.FlagRedelivered
		}
		t.released = append(t.released, entries[i].Pos)
	}
	t.leave(history, entries, bin.Size{}, nil)
	t.writtenForBin += int(size.Bodies)
}

// awaitTurnForBin makes a client wait for its turn at the disk, if its messages were written only for the bin. So a flood of
// unroutable messages delays the confirms of others no more than any other flood does. No queue may be locked.
func (t *batch) awaitTurnForBin() {
	if t.owner != nil {
		t.b.store.Admit(t.owner, t.writtenForBin)
		t.b.store.Appended(t.owner, t.writtenForBin, true)
	}
	t.writtenForBin = 0
}

// leaveDuplicate passes on a message that the queue has dropped because it knew the key. A message from the bin stays there. REQUIRES mu.
func (q *localQueue) leaveDuplicate(t *batch, m *batchMessage) {
	staysInBin := m.awaitsRoom() && t.receiver == nil
	if (m.persistent || q.persists(m)) && !staysInBin {
		t.leaveUnstored(q.history(), bin.Duplicate, m)
	}
}

// leaveUnroutable passes on those of a client's messages that have reached no queue, and that the client does not get back.
func (c *conn) leaveUnroutable(t *batch, msgs []batchMessage) {
	var run []*batchMessage // for one exchange
	var name []byte
	flush := func() {
		if len(run) > 0 && c.expectsSubscribers(string(name), t.now) {
			t.leaveUnstored(c.vhost.historyOfExchange(string(name)), bin.FateNamed(undelivered.NoRoute.String()), run...)
		}
		run = run[:0]
	}
	for i := range msgs {
		m := &msgs[i]
		isReturned := m.mandatory && !c.speaks("mqtt") // MQTT 5 only mentions the lack of subscribers in its acknowledgement
		if !m.persistent || isReturned || m.refused || !m.unroutable() {
			continue
		}
		if exchange, _, _ := amqp.SplitEnvelope(m.env); !bytes.Equal(exchange, name) {
			flush()
			name = exchange
		}
		run = append(run, m)
	}
	flush()
}

func (c *conn) speaks(protocol string) bool { return strings.Contains(c.protocol, protocol) }

// expectsSubscribers reports whether the client's messages to an exchange are meant to reach a queue. A topic of MQTT or STOMP often
// has no subscriber. That is a loss only if the exchange has lost its binding to an ordinary queue lately.
func (c *conn) expectsSubscribers(exchange string, now int64) bool {
	if !c.speaks("mqtt") && (!c.speaks("stomp") || exchange != "amq.topic") {
		return true
	}
	x := c.vhost.exchanges.Find(exchange)
	return x != nil && x.RouteLost.Load() > now-c.b.BinTime().Milliseconds()
}

// leaveMissed passes on a client's message that is confirmed although it has missed a queue on another node. It may have reached
// other queues, so it is flagged. Any goroutine may call it, also with a forwarder's mu.
func (c *conn) leaveMissed(payload []byte) {
	m := batchMessage{redelivered: true}
	m.take(bytes.Clone(payload))
	m.takeTraits()
	name, _, _ := amqp.SplitEnvelope(m.env)
	if !m.persistent || !c.expectsSubscribers(string(name), c.b.clock()) {
		return
	}
	c.b.workers.removals.Add(func(t *batch) {
		t.leaveUnstored(c.vhost.historyOfExchange(string(name)), bin.FateNamed(undelivered.MissedQueue.String()), &m)
	})
}
