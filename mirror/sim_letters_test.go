package mirror

import (
	"amqpd/queue"
	"amqpd/store"
)

// The simulator runs each seed on plain queues, and on queues in the mode that package broker uses. In that mode a
// rejected message first gets a note, which is replicated, and is sent to the dead-letter exchange at some later time. So
// a failover can come between the two, and the next leader must then send the dead letter.

// newCore returns an empty queue in the mode of this run.
func (s *sim) newCore(id, number uint64) *queue.Queue {
	core := queue.New(number, true, s.settings(id))
	if s.likeBroker {
		core.DeferLimits()
		core.LimitSteps()
		core.KeepLetters()
	}
	return core
}

// endStep makes the calls that the broker makes before it logs the effects of a step.
func (r *replica) endStep() {
	r.core.EnforceLimits(r.n.s.now, &r.fx)
	if r.fx.Died.All > 0 {
		r.core.NoteLetters(r.n.s.now, &r.fx)
	}
}

// rejected records that the consumer has rejected deliveries.
func (s *sim) rejected(r *replica, deliveries []queue.Delivery) {
	for _, d := range deliveries {
		s.messages[s.named[[2]uint64{r.id, d.Seq}]].rejecter = r.leader
	}
}

// verifyDeadLetter checks that a consumer has rejected the message, since these queues have no TTL and no limits.
func (s *sim) verifyDeadLetter(r *replica, d queue.Dead) {
	value := r.n.disk.live.bodies[d.Pos]
	rejecter := s.messages[value].rejecter
	s.tell("%s sends message %d of queue %d as a dead letter", r.n, value, r.id)
	s.check(rejecter != nil && d.Reason == queue.Rejected, "message %d is dead-lettered as %v, but nobody has rejected it", value, d.Reason)
	if rejecter != r.leader {
		s.seen["inherited letters"]++
	}
}

// drainLetters checks that no dead letter is stuck at the end of a run. The replicas take no part in that.
func (s *sim) drainLetters(r *replica) {
	var fx queue.Effects
	r.core.SendOwed(nil, &fx)
	for _, d := range fx.DeadLetter {
		s.verifyDeadLetter(r, d)
		r.letters = append(r.letters, store.Range{From: d.Seq, To: d.Seq})
	}
	r.core.EndLetters(r.letters, &fx)
	r.letters = nil
	s.check(r.core.Letters() == 0, "queue %d is left with %d dead letters", r.id, r.core.Letters())
}
