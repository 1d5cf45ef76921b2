package main

// A new leader flags all entries below the horizon, although its predecessor may have delivered only a
// few of them. A predecessor that is still running reports how far it really got, and which entries
// before that point it has passed over (-terms).

// doubted returns the entries that a leader flags because an earlier leader may have delivered them.
func (d *node) doubted() uint16 { return (1<<d.flagged - 1) &^ d.spared }

// endTerm enters a new epoch on n, which has led the given one. The node remembers how far it has
// delivered, and which mirrors were complete.
func (s *state) endTerm(n, epoch uint8) {
	d := &s.nodes[n]
	complete := d.complete
	if !without.termInherited {
		d.taken = max(d.taken, d.flagged)
	}
	spared := d.live &^ d.gave &^ d.doubted() & (1<<d.taken - 1)
	if s.enter(n); !s.leads(n) {
		d.term, d.complete, d.spared = epoch, complete, spared
	}
}

// inherit emits the steps in which leader l lowers its flags to what another node reports.
func (s *state) inherit(l uint8, emit func(*state, step)) {
	for m := range uint8(nodes) {
		term, taken := s.nodes[m].term, s.nodes[m].taken
		if bounds.terms && without.termEnded && s.leads(m) {
			term, taken = s.view(m).epoch, max(taken, s.nodes[m].flagged)
		}
		epoch := s.view(l).epoch
		follows := term != 0 && (term+1 == epoch || without.termPrevious && term < epoch)
		t := *s
		if has(s.nodes[m].complete, l) || without.termCaughtUp {
			t.nodes[l].flagged = min(taken, s.nodes[l].flagged)
		}
		t.nodes[l].spared |= s.nodes[m].spared
		if follows && t.nodes[l].doubted() != s.nodes[l].doubted() {
			emit(&t, step{inherit, l, taken, m})
		}
	}
}
