package mirror

import (
	"encoding/binary"
	"math"
	"slices"

	"amqpd/internal/policy"
	"amqpd/queue"
	"amqpd/store"
)

// In some runs, messages have keys, delays and groups, are prepared, and wait for retries. Clients repeat
// and decide the latest messages at random. The invariants are those of test/model/notes.

// simKeyed is the part of a simMessage that concerns those runs.
type simKeyed struct {
	of    int // the message that this publish repeats or decides, or its own value
	role  queue.Role
	keyed bool
	due   int64
	group uint64

	committed, rolledBack  bool   // the decision is confirmed
	mayCommit, mayRollBack bool   // some leader has accepted the decision, or needs none
	deliveredAs            uint64 // its sequence number when it was delivered
	expires                int64  // the earliest time at which a leader may forget the key
}

// withDetails adds the features to the settings of a queue.
func withDetails(s *policy.Settings) {
	s.Deduplicate, s.Prepared, s.DelayedDelivery, s.CacheTTL = true, true, true, 8000
	if s.Retry = (policy.Retry{On: true, Min: 40, Type: policy.RetryReturned}); s.Kind == policy.Classic {
		s.GroupBy = "group"
	}
}

// newKeyed chooses what the publish with the given value is.
func (s *sim) newKeyed(id uint64, value int) simKeyed {
	k := simKeyed{of: value, expires: math.MaxInt64}
	if !s.detailed {
		return k
	}
	if of := value - 1 - s.rnd.IntN(12); of >= 0 && s.rnd.IntN(4) > 0 {
		if m := s.messages[s.messages[of].of]; m.queue == id && m.keyed && s.now < m.expires {
			if k = m.simKeyed; m.role != queue.Plain {
				k.role = []queue.Role{m.role, queue.Commit, queue.Commit, queue.Rollback}[s.rnd.IntN(4)]
			}
			return k
		}
	}
	k.role = []queue.Role{queue.Plain, queue.Plain, queue.Prepare, queue.Prepare, queue.Cancellable}[s.rnd.IntN(5)]
	k.keyed, k.mayCommit = k.role != queue.Plain || s.rnd.IntN(3) > 0, k.role != queue.Prepare
	if k.role == queue.Cancellable || s.rnd.IntN(5) == 0 {
		k.due = s.now + s.rnd.Int64N(300)
	}
	if s.settings(id).GroupBy != "" {
		k.group = s.rnd.Uint64N(8)
	}
	return k
}

func (k *simKeyed) key() (key store.Key) {
	if k.keyed {
		binary.LittleEndian.PutUint64(key[:], uint64(k.of)+1)
	}
	return key
}

func valueOfKey(key store.Key) int { return int(binary.LittleEndian.Uint64(key[:])) - 1 }

// absorbed records that a leader has accepted a publish without enqueuing it.
func (s *sim) absorbed(k *simKeyed) {
	m := s.messages[k.of]
	m.mayCommit, m.mayRollBack = m.mayCommit || k.role == queue.Commit, m.mayRollBack || k.role == queue.Rollback
	s.seen["absorbed"]++
}

// confirm records the confirm of a publish.
func (s *sim) confirm(k *simKeyed) {
	switch m := s.messages[k.of]; k.role {
	case queue.Commit:
		m.committed = true
		s.seen["commits"]++
	case queue.Rollback:
		m.rolledBack = true
		s.seen["rollbacks"]++
		s.check(m.delivered == 0 || s.now >= m.expires, "message %d was delivered and then rolled back", k.of)
	default:
		m.confirmed = true
	}
}

// mayBeGone reports whether a client has done anything that removes the message.
func (s *sim) mayBeGone(m *simMessage) bool {
	return m.settled || m.mayRollBack && (!m.committed || s.now >= m.expires)
}

// noteLogged records when a note allows its key to be forgotten.
func (s *sim) noteLogged(e *store.Entry) {
	if s.seen["notes"]++; e.Expiry != 0 {
		m := s.messages[valueOfKey(e.Key)]
		m.expires = min(m.expires, e.Expiry)
	}
}

// verifyKeyedDelivery checks a delivery of message m.
func (s *sim) verifyKeyedDelivery(r *replica, m *simMessage, d queue.Delivery) {
	s.check(s.now >= m.due, "message %d is delivered early", m.of)
	s.check(m.mayCommit || !s.detailed, "message %d is delivered without a commit", m.of)
	s.check(m.group == 0 || !slices.ContainsFunc(r.out, func(o queue.Delivery) bool {
		return s.messages[s.named[[2]uint64{r.id, o.Seq}]].group == m.group
	}), "two messages of group %d are held at once", m.group)
	if m.loose = m.loose || s.now >= m.expires; m.keyed && s.now < m.expires {
		s.check(!m.rolledBack, "message %d was rolled back and then delivered", m.of)
		s.check(m.deliveredAs == 0 || m.deliveredAs == d.Seq, "message %d is in the queue as %x and as %x", m.of, m.deliveredAs, d.Seq)
		// A delivery promises as much as a confirm.
		m.deliveredAs, m.confirmed, m.committed, s.moved = d.Seq, true, m.role != queue.Plain, true
	}
}

// verifyKeys checks that an in-sync node would keep every confirmed key and decision if it led from state.
func (s *sim) verifyKeys(n *simNode, id uint64, state *simState) {
	if !s.detailed {
		return
	}
	newest := make([]store.Entry, len(s.messages))
	if q := state.queues[state.number(id)]; q != nil {
		for _, e := range q.entries {
			if value := valueOfKey(e.Key); value >= 0 && e.Seq > newest[value].Seq {
				newest[value] = e
			}
		}
	}
	for value, m := range s.messages {
		if m.queue != id || m.of != value || !m.keyed || s.now >= m.expires || !m.confirmed && !m.committed && !m.rolledBack {
			continue
		}
		e := &newest[value]
		commits := queue.RoleOf(e) == queue.Commit
		s.check(e.Seq != 0, "the key of message %d was confirmed and is unknown to %s, which is in sync", value, n)
		s.check(!m.committed || commits, "%s is in sync and would undo the commit of message %d", n, value)
		s.check(!m.rolledBack || e.Note() && !commits, "%s is in sync and would undo the rollback of message %d", n, value)
	}
}

// tickQueue runs the timers of a queue that n leads.
func (s *sim) tickQueue(r *replica) {
	if due := r.core.Deadline(); s.detailed && due != 0 && due <= s.now && !r.leader.Closed() {
		r.core.Tick(s.now, &r.fx)
		s.each(r)
	}
}

// setDurable tells the queues that n leads that its disk has everything.
func (n *simNode) setDurable() {
	for _, id := range n.s.ids {
		if r := n.queues[id]; r != nil && r.leader != nil && r.core.AwaitsDurable() {
			r.core.SetDurable(n.s.now, r.core.NextSeq(), &r.fx)
			n.s.each(r)
		}
	}
}

// numbersOf returns the numbers of a queue's messages and notes.
func numbersOf(core *queue.Queue) (numbers []uint64) {
	for word, set := range core.Live(0) {
		for _, e := range core.AppendEntries(nil, word, set) {
			numbers = append(numbers, e.Seq)
		}
	}
	return numbers
}

// drain checks that no message is stuck in the queue at the end of a run: with the undecided ones rolled back,
// all others can be consumed. The replicas take no part in it.
func (s *sim) drain(r *replica) {
	core, fx := r.core, &r.fx
	core.Resume(s.now, fx)
	core.SetCeiling(s.now, queue.NoCeiling, fx)
	if r.consumer != nil {
		r.out = append(r.out, fx.Deliver...)
		core.Leave(s.now, queue.Leaving{Consumers: []*queue.Consumer{r.consumer}, Held: ranges(r.out)}, fx)
	}
	core.EndLetters(r.letters, fx)
	for _, m := range s.messages {
		if m.queue == r.id && m.role == queue.Prepare {
			core.Publish(s.now, queue.Message{Role: queue.Rollback, Key: m.key()}, fx)
		}
	}
	for range 3 {
		s.now += 1000
		for ok := true; ok; {
			core.Tick(s.now, fx)
			core.SetDurable(s.now, core.NextSeq(), fx)
			core.SetReplicated(s.now, core.NextSeq(), fx)
			var d queue.Delivery
			if d, ok = core.Get(s.now, false, fx); ok {
				core.Settle(s.now, nil, ranges([]queue.Delivery{d}), queue.Ack, fx)
			}
		}
	}
	s.check(core.Ready()+core.Waiting() == 0, "queue %d is left with %d ready and %d waiting messages", r.id, core.Ready(), core.Waiting())
}
