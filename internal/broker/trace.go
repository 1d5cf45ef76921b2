package broker

import (
	"encoding/json"

	"amqpd/internal/broker/queues/browse"
	"amqpd/internal/broker/queues/handling"
	"amqpd/internal/broker/queues/streamread"
	"amqpd/internal/broker/stats/trace"
	"amqpd/internal/message"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/stream"
	"amqpd/queue"
	"amqpd/store"
)

// This file reports the steps of messages to package trace. Callers first check Set.On, or its copy in Effects.Trace.

// traceHost implements trace.Host.
type traceHost struct{ b *Broker }

// Compile implements trace.Host. The conditions are a MessageFilter as JSON.
func (traceHost) Compile(conditions []byte) func(trace.Message) bool {
	var f MessageFilter
	err := json.Unmarshal(conditions, &f)
	anyQueue := func(string) bool { return true } // a trace runs under the lock of a queue, and so cannot ask another
	match, invalid := f.compile(browse.Numbering{}, anyQueue, 0)
	return func(m trace.Message) bool {
		return err == nil && invalid == nil && match.content.Matches(m.Envelope, m.Header, m.Body)
	}
}

// Retain implements trace.Host.
func (h traceHost) Retain(pos store.Pos) { h.b.store.Retain(pos, 1) }

// Release implements trace.Host.
func (h traceHost) Release(pos store.Pos) {
	h.b.coldReads.RLock()
	defer h.b.coldReads.RUnlock()
	if !h.b.coldReads.stopped {
		h.b.store.Release(pos)
	}
}

// Read implements trace.Host.
func (h traceHost) Read(pos store.Pos, use func(trace.Message)) bool {
	h.b.coldReads.RLock()
	defer h.b.coldReads.RUnlock()
	if h.b.coldReads.stopped {
		return false
	}
	r := h.b.store.NewReader()
	defer r.Done()
	payload, err := r.Read(pos)
	if err == nil {
		use(traced(message.Split(payload)))
	}
	return err == nil
}

func traced(env, header, body []byte) trace.Message {
	return trace.Message{Envelope: env, Header: header, Body: body}
}

// trace records an event of m.
func (v *vhost) trace(e trace.Event, m *batchMessage) {
	v.b.traces.Record(v.name, e, traced(m.env, m.header, m.body))
}

// traceEvent returns an event of the queue. Delay queues are hidden, so theirs belong to the exchange.
func (r *queueRef) traceEvent(kind string) trace.Event {
	if r.delays != nil {
		return trace.Event{Kind: kind}
	}
	return trace.Event{Kind: kind, Queue: r.name, Exclusive: r.def.Load().Exclusive}
}

// tracePublish records a client's publish.
func (c *conn) tracePublish(m *batchMessage, queues []*queueRef) {
	if !c.b.traces.Wants(c.vhost.name, "") {
		return
	}
	e := trace.Event{Kind: "published", Client: c.asClient(), Exclusive: m.routed || m.requester != 0} // only a direct reply is routed by now
	for _, q := range queues {
		if q.delays != nil {
			e.Reason = "delayed"
			continue
		}
		e.Queues, e.Exclusive = append(e.Queues, q.name), e.Exclusive || q.def.Load().Exclusive
	}
	c.vhost.trace(e, m)
}

// traceOffer records the queue's answer to a publish. REQUIRES mu.
func (q *localQueue) traceOffer(m *batchMessage, role queue.Role, outcome queue.Outcome) {
	e := q.traceEvent("discarded")
	switch {
	case outcome == queue.Accepted:
		e.Kind = "enqueued"
	case outcome != queue.Absorbed:
		e.Reason, e.DeadLettered = "refused", outcome == queue.RefusedDead && q.hasDeadLetterExchange()
	case handling.Decides(role):
		e.Kind = "decided"
	default:
		e.Reason = "duplicate"
	}
	q.vhost.trace(e, m)
}

// traceDelivery records a delivery to c.
func (r *queueRef) traceDelivery(c *conn, redelivered, noAck bool, m trace.Message) {
	e := r.traceEvent("delivered")
	e.Client, e.Redelivered, e.AutoAck = c.asClient(), redelivered, noAck
	c.b.traces.Record(r.vhost.name, e, m)
}

// isTraced reports whether a trace covers the reader's stream, and so needs its chunks in memory.
func (k *streamReader) isTraced() bool { return k.c.b.traces.Wants(k.ref.vhost.name, k.ref.name) }

// traceChunk records the delivery of a whole chunk's messages from an offset on.
func (k *streamReader) traceChunk(chunk stream.Record, from uint64) {
	var d amqp10.Decoder
	for m := range (streamread.Form{Stream: k.ref.name}).Messages(chunk, from, &d) {
		k.ref.traceDelivery(k.c, false, true, traced(m.Envelope, m.Header, m.Body))
		from = m.Offset + 1
	}
	if d.Postponed() {
		k.c.b.traces.Skip(k.ref.vhost.name, k.ref.name, int(chunk.Next()-max(from, chunk.First())))
	}
}

// traceCycle records that a dead letter does not return to the queue, because it would circle for ever.
func (r *queueRef) traceCycle(m *batchMessage) {
	e := r.traceEvent("discarded")
	e.Reason = "cycle"
	r.vhost.trace(e, m)
}

// traceTap records what became of messages for a subscriber without a queue.
func (c *conn) traceTap(run []batchMessage, dropped bool) {
	e := trace.Event{Kind: "delivered", AutoAck: true, Client: c.asClient()}
	if dropped {
		e.Kind, e.Reason, e.AutoAck = "discarded", "slow_subscriber", false
	}
	for i := range run {
		c.vhost.trace(e, &run[i])
	}
}

// traceSteps records and removes the steps in the effects. It reads only messages that are in memory. REQUIRES q.mu.
func (t *batch) traceSteps(q *localQueue) {
	defer t.fx.ResetSteps()
	traces, vhost := &t.b.traces, q.vhost.name
	if q.delays != nil || !traces.Wants(vhost, q.name) {
		return
	}
	t.unlock()
	traces.Skip(vhost, q.name, t.fx.StepsSkipped)
	deadLetters := t.fx.Died.All > 0 && q.hasDeadLetterExchange()
	for _, s := range t.fx.Steps {
		e := q.traceEvent(s.What)
		if s.Discard {
			e.Kind, e.Reason, e.DeadLettered = "discarded", s.What, deadLetters
		}
		if s.Consumer != nil {
			e.Client = s.Consumer.Owner.(*consumer).ch.c.asClient()
		}
		if !t.b.store.Resident(s.Pos) {
			traces.RecordUnread(vhost, e, s.Pos)
		} else if payload, err := t.reader.Read(s.Pos); err == nil {
			traces.Record(vhost, e, traced(message.Split(payload)))
		} else {
			traces.Skip(vhost, q.name, 1)
		}
	}
}

// traceAppend records what the stream did with a message or a whole list. REQUIRES mu.
func (q *localQueue) traceAppend(m *batchMessage, added int, ok bool) {
	switch {
	case !ok:
		q.traceOffer(m, queue.Plain, queue.Refused)
	case added == 0:
		q.traceOffer(m, queue.Plain, queue.Absorbed)
	default:
		q.traceOffer(m, queue.Plain, queue.Accepted)
	}
}
