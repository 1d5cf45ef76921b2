// Package claims is a model of how consumers reattach after a queue's leader has changed
// (docs/internals/replication.md §8). It takes from the model of replication only that a new leader has every
// entry that was not settled, and perhaps some that were.
//
// Two consumers with a prefetch of one share three messages, through two changes of leader. A former
// leader may crash, or keep delivering. The invariants are:
//
//   - No message is delivered while a consumer holds it or after one has acknowledged it, and no
//     consumer exceeds its prefetch. A takeover that times out, or is overtaken by the next, is exempt.
//   - A message leaves the queue only if a consumer has acknowledged that very message.
package claims

import "math/bits"

const (
	consumers = 2
	entries   = 3
	epochs    = 3
)

// without names the rule that is disabled, or is "".
type without string

// The rules.
const (
	takeoverWaits without = "a new leader delivers nothing until all consumers have reattached"
	detachFirst   without = "a consumer detaches from a former leader that is alive before it claims"
	detachKeeps   without = "a former leader does not requeue the deliveries of a consumer that detaches"
	claimHeld     without = "a claim lists the deliveries that the consumer holds"
	repeatAcks    without = "a claim repeats the consumer's recent acknowledgements"
	voidNumbers   without = "a queue that may have reused sequence numbers ignores those in a claim"
)

// set is a bit set of sequence numbers.
type set uint8

// leader is the queue in one epoch.
type leader struct {
	alive, suspended bool
	reused           bool // entry 0 is a new message: the queue has no replicas, and was restarted
	ready            set
	subscribed       [consumers]bool
	held             [consumers]set
	deliveries, acks [consumers]set // in transit
}

type consumer struct {
	epoch      int  // of the leader that it is attached to
	reused     bool // its sequence numbers are from a leader with reused set
	held, lost set  // lost deliveries were not given back, so their acknowledgements go nowhere
	acked      set
}

type state struct {
	leaders   [epochs]leader
	epoch     int
	replica   set // the entries that the next leader will have
	consumers [consumers]consumer
	taken     uint8 // messages that a consumer has received; see message
	done      uint8 // messages that a consumer has acknowledged
	exempt    bool
	broken    string
}

func first() state {
	const all = 1<<entries - 1
	return state{replica: all, leaders: [epochs]leader{{alive: true, ready: all, subscribed: [consumers]bool{true, true}}}}
}

// message returns the bit of the message that entry n stands for.
func message(n set, reused bool) uint8 {
	if reused && n == 1 {
		return 1 << entries
	}
	return uint8(n)
}

// each calls f for each member of s.
func (s set) each(f func(n set)) {
	for ; s != 0; s &= s - 1 {
		f(s & -s)
	}
}

// next emits the successors of s.
func (s state) next(off without, emit func(state)) {
	step := func(change func(t *state)) {
		t := s
		change(&t)
		emit(t)
	}
	for c, k := range s.consumers {
		for e, l := range s.leaders {
			if l.alive && !l.suspended && l.subscribed[c] && l.held[c] == 0 && l.ready != 0 {
				step(func(t *state) { t.deliver(e, c) })
			}
			l.deliveries[c].each(func(n set) { step(func(t *state) { t.receive(e, c, n) }) })
			l.acks[c].each(func(n set) { step(func(t *state) { t.settle(e, c, n) }) })
		}
		k.held.each(func(n set) { step(func(t *state) { t.ack(c, n) }) })
		k.lost.each(func(n set) { step(func(t *state) { t.consumers[c].lost &^= n }) })
		if k.epoch < s.epoch && (s.leaders[k.epoch].deliveries[c] == 0 || off == detachFirst) {
			step(func(t *state) { t.reattach(c, off) })
		}
	}
	now := &s.leaders[s.epoch]
	step(func(t *state) { t.replica &= now.ready | now.held[0] | now.held[1] })
	if now.suspended {
		step(func(t *state) { // if a consumer is missing, this is the timeout
			t.leaders[t.epoch].suspended = false
			t.exempt = t.exempt || now.subscribed != [consumers]bool{true, true} && off != takeoverWaits
		})
	}
	if s.epoch+1 < epochs {
		step(func(t *state) { t.changeLeader(true, false) })
		step(func(t *state) { t.changeLeader(false, false) })
		if !now.reused {
			step(func(t *state) { t.changeLeader(false, true) })
		}
	}
}

func (s *state) deliver(e, c int) {
	l := &s.leaders[e]
	n := l.ready & -l.ready
	l.ready &^= n
	l.held[c] |= n
	l.deliveries[c] |= n
}

func (s *state) receive(e, c int, n set) {
	k, m := &s.consumers[c], message(n, s.leaders[e].reused)
	s.leaders[e].deliveries[c] &^= n
	k.held |= n
	switch {
	case s.exempt:
	case s.taken&m != 0:
		s.broken = "a message is delivered again"
	case bits.OnesCount8(uint8(k.held|k.lost)) > 1:
		s.broken = "a consumer exceeds its prefetch"
	}
	s.taken |= m
}

func (s *state) ack(c int, n set) {
	k := &s.consumers[c]
	k.held &^= n
	k.acked |= n
	s.done |= message(n, k.reused)
	if l := &s.leaders[k.epoch]; l.alive {
		l.acks[c] |= n
	}
}

func (s *state) settle(e, c int, n set) {
	l := &s.leaders[e]
	if l.acks[c] &^= n; l.held[c]&n != 0 {
		l.held[c] &^= n
		s.removed(l, n)
	}
}

func (s *state) removed(l *leader, n set) {
	if s.done&message(n, l.reused) == 0 {
		s.broken = "a message is removed that no consumer has acknowledged"
	}
}

// changeLeader begins the next epoch. With restart the queue has no replicas, so nothing is promised
// about duplicates, and a new message takes the number of an old one.
func (s *state) changeLeader(survives, restart bool) {
	old := &s.leaders[s.epoch]
	next := leader{alive: true, suspended: true, ready: s.replica, reused: old.reused || restart}
	s.exempt = s.exempt || restart || survives && old.suspended
	if restart {
		next.ready |= 1
		s.replica |= 1
	}
	if !survives {
		*old = leader{}
	}
	s.epoch++
	s.leaders[s.epoch] = next
}

func (s *state) reattach(c int, off without) {
	k, l := &s.consumers[c], &s.leaders[s.epoch]
	if old := &s.leaders[k.epoch]; off != detachFirst {
		if off == detachKeeps {
			old.ready |= old.held[c]
		}
		old.subscribed[c], old.held[c], old.acks[c] = false, 0, 0
	}
	if k.reused != l.reused && off != voidNumbers {
		k.held, k.lost, k.acked = 0, k.lost|k.held, 0
	}
	if off != repeatAcks {
		(k.acked & l.ready).each(func(n set) { s.removed(l, n) })
		l.ready &^= k.acked
	}
	if off != claimHeld {
		l.held[c] = k.held & l.ready
		l.ready &^= k.held
	}
	k.held, k.lost = l.held[c], k.lost|k.held&^l.held[c]
	k.epoch, k.reused, l.subscribed[c] = s.epoch, l.reused, true
}

// search visits all states, and returns their number and the first violation, or "".
func search(off without) (states int, broken string) {
	seen := map[state]bool{first(): true}
	for open := []state{first()}; len(open) > 0 && broken == ""; open = open[1:] {
		open[0].next(off, func(t state) {
			if t.broken != "" {
				broken = t.broken
			} else if !seen[t] {
				seen[t], open = true, append(open, t)
			}
		})
	}
	return len(seen), broken
}
