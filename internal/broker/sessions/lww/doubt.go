package lww

import "slices"

// doubt is the state of a table that may have missed deletions whose tombstones are gone.
type doubt struct {
	before  int64    // values with a lower stamp are in doubt
	trusted []string // the peers that can settle it; empty if there is no doubt
}

func (d *doubt) covers(e *entry) bool { return len(d.trusted) > 0 && e.size > 0 && e.stamp < d.before }

// Doubt says that the values from before a time may have been deleted since, and that the trusted peers have had
// them all. They are sent to no one until a round with one of those peers, which drops the ones that it lacks. They
// are kept if all those peers are in doubt themselves, or are no members. Call it before SetMembers.
func (t *Table) Doubt(before int64, trusted []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.doubt = doubt{before, slices.Clone(trusted)}
}

// InDoubt reports whether Doubt is still in effect.
func (t *Table) InDoubt() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.doubt.trusted) > 0
}

// distrust removes trusted peers. Without the last, the doubt ends and the others get what was withheld. REQUIRES mu.
func (t *Table) distrust(removes func(id string) bool) {
	if len(t.doubt.trusted) == 0 {
		return
	}
	t.doubt.trusted = slices.DeleteFunc(t.doubt.trusted, removes)
	if len(t.doubt.trusted) == 0 {
		for _, p := range t.peers {
			p.askRound()
		}
	}
}

// settleDoubt takes the result of a round's comparison: the keys whose versions a peer lacks.
func (t *Table) settleDoubt(peer string, peerInDoubt bool, lacking []Key) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if peerInDoubt || !slices.Contains(t.doubt.trusted, peer) {
		t.distrust(func(id string) bool { return id == peer })
		return
	}
	for _, k := range lacking {
		if e := t.find(k); e != nil && t.doubt.covers(e) {
			t.drop(k.Scope, e)
			t.o.Changed(k)
		}
	}
	t.distrust(func(string) bool { return true })
}
