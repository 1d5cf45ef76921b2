package crash

import "testing"

// A crash rarely leaves a duplicate, so TestCrash_Ledger seldom reaches the rules for duplicates. This test plays them.
func TestAudit_OnlyACrashAddsDuplicates(t *testing.T) {
	type stop struct {
		clean  bool
		copies int  // that the audit then finds
		take   bool // the audit acknowledges them
	}
	for _, c := range []struct {
		name    string
		queue   string
		stops   []stop
		allowed bool // the copies after the last stop
	}{
		{"a crash adds one", graves, []stop{{copies: 2}}, true},
		{"it stays through clean stops", graves, []stop{{copies: 2}, {clean: true, copies: 2}, {clean: true, copies: 2}}, true},
		{"it first appears after a clean stop", graves, []stop{{copies: 1}, {clean: true, copies: 2}}, false},
		{"a clean stop adds a third copy", late, []stop{{copies: 2}, {clean: true, copies: 3}}, false},
		{"it was taken", graves, []stop{{copies: 2, take: true}, {clean: true, copies: 2}}, false},
		{"in an ordinary queue", plain[0], []stop{{copies: 2}}, false},
	} {
		w := &harness{t: t, ledger: newLedger(t)}
		e, allowed := w.ledger.sent("publisher", c.queue, 1, nil), true
		for _, s := range c.stops {
			if !allowed {
				t.Errorf("%s: refused before the last stop", c.name)
			}
			a := w.newAudit(s.clean)
			for range s.copies {
				allowed = a.countCopy(e, c.queue) && allowed
			}
			a.leaveCopies(s.take)
		}
		if allowed != c.allowed {
			t.Errorf("%s: allowed is %t", c.name, allowed)
		}
	}
}
