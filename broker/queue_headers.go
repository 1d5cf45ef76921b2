package broker

import (
	"cmp"
	"context"
	"crypto/sha256"
	"hash/fnv"
	"log/slog"
	"strconv"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/spent"
	"amqpd/message"
	"amqpd/policy"
	"amqpd/queue"
	"amqpd/store"
)

// A queue's leader reads a message's delay, group, key and role from its headers, once, on arrival.
// Package queue gets numbers and hashes, which go into the log and to the replicas. So the hashes are part
// of the storage format and must never change.

// maxKey is the largest deduplication key or ID of a prepared message, in bytes.
const maxKey = 1024

// The names of headers, and the words of arguments that stand for something other than a header.
const (
	defaultKeyHeader = "x-deduplication-header"
	prepareHeader    = "x-prepare"

	byMessageID     = "message_id"
	byRoutingKey    = "routing_key"
	byCorrelationID = "correlation_id"
)

// handling is what a queue is told about a message; see queue.Message.
type handling struct {
	due   int64
	group uint64
	key   store.Key
	role  queue.Role

	remembered bool // it is no message, but a key from a backup
	rolledBack bool // it has left another queue undecided, and must not be delivered as if it were committed
}

// headerRules says which headers a queue reads. It is immutable.
type headerRules struct {
	delays   bool
	prepared bool
	keyBy    string // "" without deduplication
	groupBy  string // "" without groups
	check    checkTarget
}

// noHeaderRules reads no header.
var noHeaderRules headerRules

// newHeaderRules returns nil for a queue that reads no header.
func newHeaderRules(s *policy.Settings) *headerRules {
	if !s.DelayedDelivery && !s.Prepared && !s.Deduplicate && s.GroupBy == "" {
		return nil
	}
	r := &headerRules{delays: s.DelayedDelivery, prepared: s.Prepared, groupBy: s.GroupBy, check: newCheckTarget(s)}
	if s.Deduplicate {
		r.keyBy = cmp.Or(s.DeduplicateBy, defaultKeyHeader)
	}
	return r
}

// read sets h for a message that arrives at now. fault says why the message must be refused, or is "".
func (r *headerRules) read(h *handling, m *batchMessage, now int64) (fault string) {
	if m.saved != nil {
		if *h = *m.saved; h.remembered {
			return ""
		}
	}
	p := m.properties()
	if h.group = 0; r.groupBy != "" {
		h.group = r.groupOf(m.env, &p)
	}
	if m.verbatim {
		return ""
	}
	done := spent.In(p.Headers)
	h.rolledBack = r.prepared && done&spent.RolledBack != 0
	if r.delays && done&spent.Delay == 0 {
		h.due = exchange.Due(p.Headers, now)
	}
	var key []byte
	var digits [20]byte
	if r.prepared && done&spent.Decided == 0 {
		if h.role, key, fault = roleOf(p.Headers); fault != "" {
			return fault
		}
	}
	switch {
	case h.role != queue.Plain, r.keyBy == "", done&spent.Key != 0:
	case r.keyBy == byMessageID:
		key = p.MessageID
	default:
		v, _ := amqp.Lookup(p.Headers, r.keyBy)
		if key = textOf(v, digits[:0]); len(key) > maxKey {
			return "its deduplication key is longer than " + strconv.Itoa(maxKey) + " bytes"
		}
	}
	if len(key) > 0 {
		sum := sha256.Sum256(key)
		h.key = store.Key(sum[:len(h.key)])
	}
	return ""
}

// spend returns the content header of a message that leaves a queue with these rules for another, marked with what
// they have done to it. r may be nil.
func (r *headerRules) spend(header []byte, undecided bool) []byte {
	if r == nil {
		return header
	}
	var h handling
	r.read(&h, &batchMessage{header: header}, 0)
	var s spent.Set
	if h.due != 0 {
		s |= spent.Delay
	}
	if h.key != (store.Key{}) {
		s |= spent.Key
	}
	if undecided {
		s |= spent.RolledBack
	} else if h.role != queue.Plain {
		s |= spent.Committed
	}
	return spent.Add(header, s)
}

// withSpentDelayNegated keeps a delayed exchange, also one of RabbitMQ, from delaying a message a second time.
func withSpentDelayNegated(header []byte) []byte {
	if spent.In(message.Properties(header).Headers)&spent.Delay == 0 {
		return header
	}
	return negateDelay(header)
}

// isRolledBack reports whether the message with a content header has left a queue undecided.
func isRolledBack(header []byte) bool {
	return spent.In(message.Properties(header).Headers)&spent.RolledBack != 0
}

// warnOfRollback logs that a queue with prepared messages does not take one that isRolledBack.
func (r *queueRef) warnOfRollback() {
	r.warn("dropped a message", "it expired undecided before it was moved here, which counts as a rollback")
}

// groupOf returns the hash of a message's group, or 0 if it is in none.
func (r *headerRules) groupOf(env []byte, p *amqp.Properties) uint64 {
	var name []byte
	var digits [20]byte
	switch r.groupBy {
	case byRoutingKey:
		_, name, _ = amqp.SplitEnvelope(env)
	case byCorrelationID:
		name = p.CorrelationID
	default:
		v, _ := amqp.Lookup(p.Headers, r.groupBy)
		if name = textOf(v, digits[:0]); name == nil {
			name = v.Data
		}
	}
	if len(name) == 0 {
		return 0
	}
	h := fnv.New64a()
	_, _ = h.Write(name)
	return max(h.Sum64(), 1)
}

// textOf returns a string, or the digits of an integer appended to buf. It returns nil for other values.
func textOf(v amqp.RawValue, buf []byte) []byte {
	if n, ok := v.Int(); ok {
		return strconv.AppendInt(buf, n, 10)
	}
	text, _ := v.Str()
	return text
}

// roleOf returns the role that a message's headers give it in a queue with prepared messages, and its ID.
// fault says why the message must be refused, or is "".
func roleOf(headers []byte) (role queue.Role, id []byte, fault string) {
	for name, v := range amqp.Fields(headers) {
		var named queue.Role
		switch string(name) {
		case prepareHeader:
			named = queue.Prepare
		case "x-cancellable":
			named = queue.Cancellable
		case "x-commit":
			named = queue.Commit
		case "x-rollback":
			named = queue.Rollback
		default:
			continue
		}
		if role != queue.Plain {
			return role, nil, "it has more than one of x-prepare, x-cancellable, x-commit and x-rollback"
		}
		role = named
		id, _ = v.Str()
	}
	if role != queue.Plain && (len(id) == 0 || len(id) > maxKey) {
		return role, nil, "its ID is not a string of 1 to " + strconv.Itoa(maxKey) + " bytes"
	}
	return role, id, ""
}

// decides reports whether a message with this role is a decision, which is never queued.
func decides(role queue.Role) bool { return role == queue.Commit || role == queue.Rollback }

// publishByHeaders is publishOne for a queue that reads headers, or a message with m.saved. It returns false,
// without doing anything, if they ask for nothing. REQUIRES mu.
func (q *localQueue) publishByHeaders(t *batch, m *batchMessage) bool {
	var h handling
	if fault := cmp.Or(q.headers, &noHeaderRules).read(&h, m, t.now); fault != "" {
		m.refused = true
		q.warn("refused a message", fault)
		return true
	}
	if h == (handling{}) {
		return false
	}
	if h.rolledBack {
		q.warnOfRollback()
		return true
	}
	offered := queue.Message{Due: h.due, Group: h.group, Key: h.key, Role: h.role}
	keyed := h.key != store.Key{}
	if keyed && q.durable && !m.durable {
		if m.pos != 0 { // an earlier queue has stored it in memory
			q.publishLate(t, m)
			return true
		}
		m.durable = true
	}
	t.unlock()
	if !h.remembered && (m.restored || !keyed || !decides(h.role) && !q.core.Knows(t.now, h.key)) {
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
