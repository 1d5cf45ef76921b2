package meta

import (
	"slices"

	"amqpd/internal/policy"
)

// A cluster can mirror its durable classic queues by default. That default is not a policy, because only one policy applies
// to a queue: a user's own policy for a TTL would replace it, and so end the mirroring. Instead the number of replicas is kept
// in Placement.Copies, and counts whenever no policy with a ha-mode applies.
//
// A new queue gets the number from its PutQueue; see WithDefaultReplicas. MirrorQueues gives it to the queues that exist already.

// MirrorQueues raises the default number of replicas of durable classic queues. A later AimQueues places the replicas. The
// command never lowers the number, so nodes whose settings differ cannot take turns at removing and adding replicas.
type MirrorQueues struct {
	Copies uint8
	Queues []uint64 // queue IDs; deleted queues are skipped
}

func (c MirrorQueues) code(k *coder) Command {
	k.uint8(&c.Copies)
	listLength(k, &c.Queues)
	for i := range c.Queues {
		k.uint64(&c.Queues[i])
	}
	return c
}

func (c MirrorQueues) apply(t *txn) error {
	for _, id := range c.Queues {
		q, exists := t.next.QueueByID(id)
		if !exists || !t.next.LacksDefaultReplicas(q, int(c.Copies)) {
			continue
		}
		old, _ := t.next.Placement(id)
		t.change(old, func(p *Placement) bool {
			p.Copies = min(c.Copies, MaxNodes)
			return true
		})
	}
	return nil
}

// takesClassicDefault reports whether the default number of replicas of classic queues is meant for q.
func (q *Queue) takesClassicDefault() bool {
	return q.Kind == policy.Classic.String() && q.Durable && !q.Exclusive && q.DelaysFor == ""
}

// LacksDefaultReplicas reports whether MirrorQueues with that number of replicas would change q.
func (v *View) LacksDefaultReplicas(q *Queue, replicas int) bool {
	p, placed := v.Placement(q.ID)
	return placed && q.takesClassicDefault() && int(max(p.Copies, 1)) < min(replicas, MaxNodes)
}

// MirroredByDefault reports whether q has several replicas as long as no policy with a ha-mode applies to it.
func (v *View) MirroredByDefault(q *Queue) bool {
	p, placed := v.Placement(q.ID)
	return placed && q.takesClassicDefault() && p.Copies > 1
}

// Mirrorings returns the commands that give the queues of a virtual host a default number of replicas. Each covers up to most
// queues.
func (v *View) Mirrorings(vhost string, replicas, most int) (commands []MirrorQueues) {
	if replicas <= 1 {
		return nil
	}
	var lacking []uint64
	for q := range v.AllQueues(vhost) {
		if v.LacksDefaultReplicas(q, replicas) {
			lacking = append(lacking, q.ID)
		}
	}
	for queues := range slices.Chunk(lacking, most) {
		commands = append(commands, MirrorQueues{Copies: uint8(min(replicas, MaxNodes)), Queues: queues})
	}
	return commands
}

// wishFor is wishOf for a queue that has a placement, and so may have a default number of replicas.
func (p *Placement) wishFor(s *policy.Settings) Wish {
	w := wishOf(s)
	if s.Kind == policy.Classic && s.HAMode == "" {
		w.Copies = max(p.Copies, 1)
	}
	return w
}
