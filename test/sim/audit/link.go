package audit

import (
	"errors"

	"amqpd/internal/stream"
	"amqpd/mirror"
)

// This file checks the messages between two nodes (replication.md §4).

// pair is a process that leads queues, and the number of a node that mirrors them.
type pair struct {
	leader int
	mirror uint8
}

// link is a pair with the mirror's meta.Node.Process.
type link struct {
	pair
	process uint64
}

func wantOf(c *mirror.Copy) (epoch, join uint32) {
	return any(c).(interface{ SimWant() (epoch, join uint32) }).SimWant()
}

// Serves is called when a leader's node begins to serve a connection, and the result when it has finished.
func (a *Auditor) Serves(node uint8, process uint64) (ended func()) {
	l := link{pair{a.process(), node}, process}
	a.links[l]++
	if a.links[l] > 1 {
		a.violate("two nodes replicate over one connection", "node %d serves node %d twice", a.self().Number, node)
	}
	return func() { a.links[l]-- }
}

// Took is called when a mirror has applied or refused a part.
func (a *Auditor) Took(c *mirror.Copy, p *mirror.Part, taken bool, err error) {
	const invariant = "a part continues its replica"
	q := a.queues[c.Queue]
	epoch, join := wantOf(c)
	switch {
	case q == nil:
	case errors.Is(err, mirror.ErrOrder), errors.Is(err, stream.ErrCommitted):
		q.failf(invariant, "node %d: %v", a.self().Number, err)
	case taken && (p.Epoch != epoch || p.Join != join):
		q.failf(invariant, "node %d takes one for Want %d after Want %d", a.self().Number, p.Join, join)
	}
}

// checkPlace checks the place that the leader has recorded for a replica, if both have the same Want in mind.
func (t *term) checkPlace(r *replica) {
	process, answering := t.leader.SimFollower(r.node)
	epoch, join := wantOf(r.Copy)
	at := t.leader.SimHas(r.node)
	if process != r.process || answering != join || epoch != t.placement.Epoch || at == (mirror.Place{}) {
		return
	}
	if !r.answered {
		t.failf(acknowledgedHeld, "%v has taken nothing since its Want, and counts as being at %+v", r, at)
	}
	if at.Changes < t.leader.SimChanges() {
		return
	}
	for seq := range numbers(r.Core, notIn(t.core)) {
		t.failf(acknowledgedHeld, "%v lacks the settlement of %#x", r, seq)
	}
}
