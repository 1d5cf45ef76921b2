package broker

import (
	"cmp"
	"context"
	"log/slog"

	"amqpd/internal/broker/queues/handling"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/queue"
	"amqpd/store"
)

// noHeaderRules reads no header.
var noHeaderRules handling.Rules

// warnOfRollback counts and logs that a queue with prepared messages does not take one that is rolled back.
func (r *queueRef) warnOfRollback() {
	r.vhost.b.stats.drops.Add(undelivered.RolledBack, 1)
	r.warn("dropped a message", "it expired undecided before it was moved here, which counts as a rollback")
}

// publishByHeaders is publishOne for a queue that reads headers, or a message with m.saved. It returns false,
// without doing anything, if they ask for nothing. REQUIRES mu.
func (q *localQueue) publishByHeaders(t *batch, m *batchMessage) bool {
	var h handling.Message
	if m.saved != nil {
		h = *m.saved
	}
	if fault := cmp.Or(q.headers, &noHeaderRules).Read(&h, m.env, m.header, m.verbatim, t.now); fault != "" {
		m.refused = true
		q.core.CountRefusal()
		if t.fx.Trace {
			q.traceOffer(m, queue.Plain, queue.Refused)
		}
		q.warn("refused a message", fault)
		return true
	}
	if h == (handling.Message{}) {
		return false
	}
	if h.RolledBack {
		q.warnOfRollback()
		return true
	}
	offered := queue.Message{Due: h.Due, Group: h.Group, Key: h.Key, Role: h.Role}
	keyed := h.Key != store.Key{}
	if keyed && q.durable && !m.durable {
		if m.pos != 0 { // an earlier queue has stored it in memory
			q.publishLate(t, m)
			return true
		}
		m.durable = true
	}
	t.unlock()
	if !h.Remembered && (m.restored || !keyed || !handling.Decides(h.Role) && !q.core.Knows(t.now, h.Key)) {
		t.store(m)
	}
	q.offer(t, m, &offered)
	return true
}

// warn logs a problem with one of the queue's messages, unless it has just been logged.
func (r *queueRef) warn(text, why string) {
	if b := r.vhost.b; b.node.MayWarn(r.id, why) {
		b.log.LogAttrs(context.Background(), slog.LevelWarn, text,
			slog.String("vhost", r.vhost.name), slog.String("queue", r.name), slog.String("why", why))
	}
}
