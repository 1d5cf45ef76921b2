package main

// A new leader flags all entries below the horizon, although its predecessor may have delivered only a
// few of them. A predecessor that is still running reports how far it really got (-terms).

// endTerm enters a new epoch on n, which has led the given one. The node remembers how far it has
// delivered, and which mirrors were complete.
func (s *state) endTerm(n, epoch uint8) {
	d := &s.nodes[n]
	complete := d.complete
	if !without.termInherited {
		d.taken = max(d.taken, d.flagged)
	}
	if s.enter(n); !s.leads(n) {
		d.term, d.complete = epoch, complete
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
		if !has(s.nodes[m].complete, l) && !without.termCaughtUp {
			continue
		}
		if t := *s; term != 0 && (term+1 == epoch || without.termPrevious && term < epoch) && taken < s.nodes[l].flagged {
			t.nodes[l].flagged = taken
			emit(&t, step{inherit, l, taken, m})
		}
	}
}
