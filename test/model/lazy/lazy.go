// Package lazy models the settlements that a mirror does not sync at once (docs/internals/replication.md §5).
//
// The main model lets a mirror sync at any time or never, so its invariants do not depend on these rules. This one has no
// timer that syncs, and checks that no waiter needs one, and that nothing is synced without a waiter.
package lazy

import "amqpd/test/model/explore"

// without names a rule that is switched off.
type without string

const (
	markLazy     without = "a part that nobody awaits is lazy"
	markAwaited  without = "a part that somebody awaits is not lazy"
	emptyBatch   without = "a hurried sender follows a lazy batch with another, even an empty one"
	hurryAtBegin without = "a batch answers only the hurry from before it began"
)

const settlements = 3

type batch struct {
	on, lazy bool
	changes  uint8 // 0 without a part
}

type state struct {
	changes, sent, awaited uint8 // the leader's counts of settlements

	hurried, lastLazy bool
	packing, pressing bool // the sender has begun a batch, which must make the mirror sync
	packed, inTransit batch

	logged, synced uint8 // the mirror's counts
	kicked         bool
}

func (s *state) next(rule without, visit func(*state, string)) {
	step := func(name string, enabled bool, change func(t *state)) {
		if enabled {
			t := *s
			change(&t)
			visit(&t, name)
		}
	}
	step("settle", s.changes < settlements, func(t *state) { t.changes++ })
	step("await", s.awaited < s.changes, func(t *state) { t.awaited, t.hurried = s.changes, true })
	step("begin", !s.packing && (s.hurried || s.sent < s.changes), func(t *state) {
		t.packing, t.pressing, t.hurried = true, s.hurried && s.lastLazy && rule != emptyBatch, false
	})
	step("add a part", s.packing && !s.packed.on && s.sent < s.changes, func(t *state) {
		lazy := s.awaited <= s.synced && rule != markLazy || rule == markAwaited
		t.packed, t.sent = batch{true, lazy && !s.pressing, s.changes}, s.changes
	})
	step("send", s.packing && !s.inTransit.on, func(t *state) {
		if s.packed.on || s.pressing {
			t.inTransit, t.lastLazy = batch{true, s.packed.lazy, s.packed.changes}, s.packed.lazy
		}
		t.packing, t.packed, t.hurried = false, batch{}, s.hurried && rule != hurryAtBegin
	})
	step("arrive", s.inTransit.on, func(t *state) {
		t.logged, t.kicked, t.inTransit = max(s.logged, s.inTransit.changes), s.kicked || !s.inTransit.lazy, batch{}
	})
	step("sync", s.kicked, func(t *state) { t.synced, t.kicked = s.logged, false })
}

const (
	stuck    = "a waiter is left to the mirror's timer"
	needless = "the mirror syncs although nobody has waited"
)

func (s *state) violation() string {
	atRest := s.sent == s.changes && !s.hurried && !s.packing && !s.inTransit.on && !s.kicked
	switch {
	case atRest && s.synced < s.awaited:
		return stuck
	case s.kicked && s.awaited == 0:
		return needless
	}
	return ""
}

func search(rule without) explore.Result[string] {
	return explore.Search(state{}, func(s *state, visit func(*state, string)) { s.next(rule, visit) }, (*state).violation)
}
