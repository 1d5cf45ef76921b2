package ledger

import (
	"fmt"
	"strings"
	"testing"
)

// The messages 1 to 3 are sent. An event is a letter and a number: a confirm, a nack, a delivery, a redelivery, a
// delivery without rules, or one from another queue.
func TestLedger(t *testing.T) {
	const all = InOrder | FlaggedInOrder | RepeatsFlagged
	for _, c := range []struct {
		rules            Rules
		events, want     string
		missing, doubled int
	}{
		{all, "c1 d1 d2 c2 n3", "", 0, 0},
		{0, "c1 c2 c3 d1 d3", "lost: p/2 of q;", 1, 0},
		{0, "c1 c2 d1 d1", "lost: p/2 of q;", 1, 1},
		{0, "c1 o1", "invented: p/1 of other;lost: p/1 of q;", 1, 0},
		{0, "d0 s4 dx", "invented: p/0 of q;invented: p/4 of q;invented: p/x/-1 of q;", 0, 0},
		{all, "d1 d2 r1", "", 0, 1},
		{all, "d1 d1", "twice without the redelivered flag: p/1 of q;", 0, 1},
		{InOrder, "d1 d2 d1", "", 0, 1},
		{0, "d2 d1", "", 0, 0},
		{InOrder, "d2 d1", "out of order: p/1 of q after number 2; redelivered earlier: false;", 0, 0},
		{InOrder, "r2 d1", "", 0, 0},
		{all, "r2 d1", "out of order: p/1 of q after number 2; redelivered earlier: false;", 0, 0},
		{all, "c1 c2 s2 s1", "", 0, 0},
	} {
		got := ""
		l := New(func(format string, args ...any) { got += fmt.Sprintf(format+";", args...) }, c.rules)
		for i := range 3 {
			l.Sent(Message{"q", "p", i + 1})
		}
		for event := range strings.FieldsSeq(c.events) {
			switch kind, m := event[0], Parse("q", "p/"+event[1:]); kind {
			case 'c', 'n':
				l.Answered(m, kind == 'c')
			case 'd', 'r':
				l.Delivered(m, kind == 'r')
			case 's':
				l.Settled(m)
			case 'o':
				l.Settled(Message{"other", "p", m.Number})
			}
		}
		l.ReportLost()
		if got != c.want || l.Missing("q") != c.missing || l.Totals().Doubled != c.doubled {
			t.Errorf("%+v: reported %q, %d missing, %v", c, got, l.Missing("q"), l)
		}
	}
}
