package queue

import (
	"slices"
	"strconv"

	"pgregory.net/rapid"

	"amqpd/store"
)

// mirror gives half of the queues in TestAgainstModel a follower, which receives everything that the
// queue logs. Leader and follower sometimes swap roles.

func (p *pair) mirror() {
	p.follower = p.newQueue(p.q.Durable())
	p.m.logAll, p.m.keepsLetters = true, true
	p.failoverTo(p.q, 0)
}

// failoverTo makes q the leader.
func (p *pair) failoverTo(q *Queue, seen uint64) {
	p.epoch++
	q.Lead(p.epoch<<40|1, seen)
	q.LogAll(true)
	p.q, p.m.seen, p.m.next, p.m.firstLed = q, seen, q.NextSeq(), q.NextSeq()
}

// follow applies the pending effects to the follower.
func (p *pair) follow(t *rapid.T) {
	var fx Effects
	p.follower.Restore(p.fx.Persist, 0)
	p.follower.Drop(p.fx.Settled, &fx)
	if err := p.follower.Verify(); err != nil {
		t.Fatalf("the copy: %v", err)
	}
}

// moveCeiling sets the ceiling to a random entry, or removes it.
func (p *pair) moveCeiling(t *rapid.T) {
	if p.follower == nil {
		return
	}
	ceiling := NoCeiling
	if numbers := slices.Collect(p.q.Entries()); rapid.Bool().Draw(t, "limited") {
		ceiling = p.q.NextSeq() + rapid.Uint64Range(0, 50).Draw(t, "ahead")
		if len(numbers) > 0 && rapid.Bool().Draw(t, "among") {
			ceiling = rapid.SampledFrom(numbers).Draw(t, "entry").Seq
		}
		p.upTo = max(p.upTo, ceiling) // logged in advance
	}
	p.m.begin()
	p.q.SetCeiling(p.now, ceiling, &p.fx)
	p.m.ceiling = ceiling
	p.m.dispatch(p.now)
	p.m.enforce(p.now)
	p.effects(t)
}

// endLetters completes some of the pending dead-lettered messages.
func (p *pair) endLetters(t *rapid.T) {
	if len(p.letters) == 0 {
		return
	}
	n := rapid.IntRange(1, len(p.letters)).Draw(t, "n")
	var rs Effects
	p.m.begin()
	for _, d := range p.letters[:n] {
		rs.settle(d.Seq)
		p.m.letters = slices.DeleteFunc(p.m.letters, func(x *modelMessage) bool { return x.Pos == d.Pos })
		p.m.released = append(p.m.released, d.Pos)
	}
	p.letters = p.letters[n:]
	p.q.EndLetters(rs.Settled, &p.fx)
	p.effects(t)
}

// failover swaps the roles of leader and follower.
func (p *pair) failover(t *rapid.T) {
	if p.follower == nil || rapid.IntRange(0, 2).Draw(t, "really") > 0 {
		return
	}
	var fx Effects
	p.q.Follow(&fx)
	if len(fx.Cancelled) != len(p.m.all) || len(fx.Release)+len(fx.Settled) > 0 {
		t.Fatalf("the old leader released %+v", fx)
	}
	old := p.q
	p.upTo = max(p.upTo, old.Delivered())
	p.failoverTo(p.follower, p.upTo)
	p.follower = old
	p.m.reached, p.followerReached = p.followerReached, p.m.reached
	p.m.passed, p.followerPassed = p.followerPassed, p.m.passed
	var has, had []uint64
	deliveries := map[uint64]uint16{} // a classic queue counts only this replica's deliveries
	for e := range p.q.Entries() {
		has = append(has, e.Seq)
		deliveries[e.Seq] = e.Deliveries
	}
	for num, set := range old.Live(0) {
		if set != old.LiveAt(num) {
			t.Fatalf("%x and %x are there from %d on", set, old.LiveAt(num), num<<slotBits)
		}
		for _, e := range old.AppendEntries(nil, num, set) {
			if !e.Note() {
				had = append(had, e.Seq)
			}
		}
	}
	if !slices.Equal(has, had) {
		i := 0
		for i < min(len(has), len(had)) && has[i] == had[i] {
			i++
		}
		t.Fatalf("the follower has %d entries, the queue had %d; the first difference is at %d: %x and %x", len(has), len(had), i, has[i:], had[i:])
	}
	entries, _ := p.recovered()
	for i := range entries { // entries that may have been delivered are below seen
		entries[i].Deliveries = deliveries[entries[i].Seq]
		if e := p.log[entries[i].Seq]; e.Flags&store.FlagRedelivered == 0 {
			entries[i].Flags = 0
		}
	}
	p.out, p.letters = map[*Consumer][]store.Pos{}, nil
	p.restarted(t, entries)
	p.m.ceiling = p.q.Ceiling()
	p.q.Touch(p.now)
	p.q.Configure(p.now, p.settings, &p.fx)
	p.m.expire(p.now)
	if p.m.dropHead() {
		p.m.expire(p.now)
	}
	p.effects(t)
}

// The operations for testdata/mirrored.txt follow; see scriptOps.

func opMirrored(s *script, o options) []string {
	s.q.Lead(uint64(o.num("lead", 1))<<40|1, uint64(o.num("seen", 0)))
	s.q.LogAll(true)
	return output("next is %d", s.q.NextSeq())
}

func opCeiling(s *script, o options) []string {
	ceiling, err := strconv.ParseUint(o.names[0], 10, 64)
	if err != nil {
		ceiling = NoCeiling
	}
	s.q.SetCeiling(s.now, ceiling, &s.fx)
	return output("held: %t", s.q.Held())
}

// numbers parses NAME... into ranges of entries.
func (s *script) numbers(o options) []store.Range {
	var f Effects
	for e := range s.q.Entries() {
		if slices.Contains(o.names, s.names[e.Pos]) {
			f.settle(e.Seq)
		}
	}
	return f.Settled
}

func opEndLetters(s *script, o options) []string {
	s.q.EndLetters(s.numbers(o), &s.fx)
	return output("%d left", s.q.Letters())
}

func opRestored(s *script, o options) []string {
	for _, name := range o.names {
		e := store.Entry{Seq: s.q.NextSeq() + 1, Pos: s.message(name), Size: 10}
		s.log[e.Seq], s.logged = e, e.Seq
		s.q.Restore([]store.Entry{e}, 0)
	}
	return nil
}

func opDrop(s *script, o options) []string {
	s.q.Drop(s.numbers(o), &s.fx)
	return nil
}
