package world

import (
	"math/rand/v2"
	"slices"
	"time"
)

// aftermath is how long a round's faults, or a consumer's end, may still have effects.
const aftermath = 2 * time.Second

// calm reports whether no node, disk or link had a fault between two times. The broker has no excuse then.
func (w *World) calm(from, to time.Duration) bool {
	return !slices.ContainsFunc(w.plan.rounds, func(r *round) bool {
		return r.began != 0 && r.began <= to && (r.ended == 0 || r.ended+aftermath >= from)
	})
}

func (w *World) calmSince(from time.Duration) bool { return w.calm(from, w.now()) }

// interrupt notes that a consumer ends. That may lose its last acknowledgements, and returns what was on its way.
func (t *traffic) interrupt() { t.interruptions = append(t.interruptions, t.w.now()) }

// undisturbed is calm for a flow, whose consumers must not have been interrupted either.
func (t *traffic) undisturbed(from, to time.Duration) bool {
	return t.w.calm(from, to) && !t.temporary &&
		!slices.ContainsFunc(t.interruptions, func(at time.Duration) bool { return at <= to && at+aftermath >= from })
}

// deliver checks a delivery, and returns its message when the consumer has worked on it.
func (t *traffic) deliver(data []byte, redelivered bool) *message {
	w, m := t.w, t.inspect(data, redelivered)
	if !w.ending && rand.N(4) == 0 {
		time.Sleep(rand.N(100 * time.Millisecond))
	}
	for w.stalls > 0 {
		time.Sleep(pollInterval)
	}
	m.delivered = w.now()
	return m
}

// inspect is deliver for a consumer that takes no time.
func (t *traffic) inspect(data []byte, redelivered bool) *message {
	w := t.w
	m := w.identify(data)
	t.tracef(m, "is delivered, flagged: %t", redelivered)
	switch {
	case m.Queue != t.name:
		w.violate("messages arrive as they were sent", "%v arrives in %s", m, t.name)
	case m.withdrawn && w.remembers(m.sent):
		w.violate("a withdrawn message stays so", "%v", m)
	case t.seamless && w.round.has(handsOver) && m.sent > w.roundBegan && t.ledger.Arrived(m.Message):
		w.violate("a handover repeats no delivery", "%v", m)
	case m.arrived && !t.rereading && !t.mayRepeat(m):
		w.violate("a message returns only near a fault", "%v was last delivered at %.3f s", m, m.delivered.Seconds())
	case w.early(m, m.delay):
		w.violate("no message is early", "%v", m)
	}
	if !m.seen {
		t.checkFirst(m)
	}
	m.seen = true
	if w.remembers(m.sent) && !t.rereading {
		t.ledger.Delivered(m.Message, redelivered || m.resent)
	}
	return m
}

// checkFirst checks the first delivery of a message.
func (t *traffic) checkFirst(m *message) {
	w := t.w
	if t.kind == "stream" || t.arguments["x-message-deduplication"] != nil { // these deliver only what they could confirm
		t.checkSynced(m)
	}
	for _, other := range m.transaction {
		if w.plan.alone() && t.late && !t.moves && other.confirmed == 0 { // a commit in doubt has left all, or nothing
			other.confirmed = w.now()
		}
	}
	for _, other := range t.messages {
		if other != m && (t.fifo && !other.seen && t.precedes(other, m) || !other.arrived && t.holdsBack(other, m)) {
			w.violate("no message overtakes another", "%v comes before %v", m, other)
		}
	}
}

// precedes reports whether the only consumer of a queue must get a before b, even if they are flagged.
func (t *traffic) precedes(a, b *message) bool {
	w, since := t.w, a.sent
	if t.late && !t.moves { // no consumer has had anything during the faults
		since = max(since, t.opened)
	}
	switch {
	case a.confirmed == 0, a.mayBeLost, !t.undisturbed(since, w.now()), w.cameAfter(losesDisk, a.sent):
		return false
	case t.mayRemove != nil && t.mayRemove(a), t.keyed && fairKey(a) != fairKey(b):
		return false
	case t.priority(a) != t.priority(b):
		return t.priority(a) > t.priority(b) && a.confirmed < max(b.sent, t.opened)
	}
	return a.confirmed < b.sent || a.Publisher == b.Publisher && a.Number < b.Number && (w.plan.alone() || w.calm(a.sent, a.confirmed))
}

// holdsBack reports whether a is ahead of b in their message group.
func (t *traffic) holdsBack(a, b *message) bool {
	return t.groups != 0 && a.Number%t.groups == b.Number%t.groups && a.confirmed != 0 && a.confirmed < b.sent && !t.w.cameAfter(losesDisk, a.sent)
}

// accept is called just before a consumer acknowledges m.
func (t *traffic) accept(m *message) { m.arrived, m.delivered = true, t.w.now() }

// early reports whether less than delay has passed since m was sent.
func (w *World) early(m *message, delay time.Duration) bool {
	return w.now() < m.sent+delay-w.clockError-time.Millisecond // the broker counts whole milliseconds
}

// mayRepeat reports whether a message that a consumer has processed may come again. A fault can undo a recent
// acknowledgement, and the repeat may arrive in the next round. A lost disk can undo any.
func (t *traffic) mayRepeat(m *message) bool {
	const recent = 15 * time.Second
	w := t.w
	switch {
	case w.cameAfter(losesDisk, m.sent):
		return true
	case t.late && w.plan.alone() && (t.atomic || !t.moves) && !t.forks && !m.resent: // nothing has failed since the consumers began
		return false
	case m.committed && w.plan.alone() && !t.moves && !m.resent:
		return false
	case !m.resent && t.undisturbed(m.sent, m.delivered+aftermath):
		return false
	}
	return m.delivered > w.previousBegan-recent
}
