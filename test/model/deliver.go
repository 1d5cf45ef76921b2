package main

// deliver delivers entry n to a consumer, if every awaited node has a horizon above it.
func (s *state) deliver(l, n uint8, emit func(*state, step)) {
	d, await := &s.nodes[l], s.awaited(l)
	known := d.horizonDisk
	for m := range uint8(nodes) {
		if m != l && has(await, m) {
			known = min(known, d.horizons[m])
		}
	}
	if n >= known && !without.horizonFirst {
		return
	}
	if t := *s; t.spend(deliveries) {
		t.give(l, n)
		emit(&t, step{deliver, l, n, 0})
	}
}

// handOver delivers the message that l has just added, in the same step. It need not wait, because no
// other node has the entry yet, and none receives it without the horizon.
func (s *state) handOver(l uint8, emit func(*state, step)) {
	if t := *s; t.spend(deliveries) {
		d := &t.nodes[l]
		n := start(t.view(l).epoch) + d.given - 1
		d.horizon = max(d.horizon, n+1)
		t.give(l, n)
		emit(&t, step{handOver, l, t.content[n], n})
	}
}

// give records a delivery. It has the redelivered flag if it may be a duplicate: if it is below the
// inherited horizon, if this leader has delivered it before, or (-strict) if the leader has no lease.
func (s *state) give(l, n uint8) {
	d, v := &s.nodes[l], s.content[n]
	for m := range uint8(nodes) {
		if n >= d.horizons[m] {
			d.answered(^(1 << m))
		}
	}
	deposed := bounds.strict && !without.lease && !s.leased(l)
	first := bounds.strict && (d.refused == 0 || bounds.alwaysFirst) // the new leader may have been faster
	if marked := (d.doubted()|s.marked|d.gave)>>n&1 != 0 || deposed; !marked {
		if has(s.fresh, v) || first && has(s.delivered, v) {
			s.again = 1
		}
		s.fresh |= 1 << v
	}
	s.delivered |= 1 << v
	d.gave |= 1 << n
	if bounds.terms {
		d.taken = max(d.taken, n+1)
	}
}
