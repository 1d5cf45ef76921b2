package browse

import (
	"testing"

	"amqpd/amqp"
	"amqpd/mirror"
)

func TestNumbering(t *testing.T) {
	n, last := NewNumbering("c", 7, "run"), uint64(0)
	for _, seq := range []uint64{1, 2, 1 << 39, mirror.FirstNumber(1), mirror.FirstNumber(7000)} {
		p := n.Position(seq)
		if n.Seq(p) != seq || p <= last || p >= 1<<53 {
			t.Errorf("%d has the position %d, which stands for %d", seq, p, n.Seq(p))
		}
		last = p
		if NewNumbering("c", 8, "run").Seq(p) == seq || NewNumbering("d", 7, "run").Seq(p) == seq {
			t.Errorf("%d has the same position in another queue", seq)
		}
		if lasts := NewNumbering("c", 7, "next").Seq(p) == seq; lasts != (seq >= mirror.FirstNumber(1)) {
			t.Errorf("the position of %d outlasts its leader: %t", seq, lasts)
		}
	}
	if seq := n.Seq(4); seq != 0 {
		t.Errorf("a count from the head stands for %d", seq)
	}
}

func TestFilter_NeedsAllConditions(t *testing.T) {
	env := []byte("\x01x\x03a.b")
	header := amqp.AppendHeaderPayload(nil, 4, &amqp.PropertyList{Headers: amqp.Table{}.With("n", amqp.Long(5))})
	for value, want := range map[string]bool{"5": true, "6": false} {
		f := Filter{Pattern: Pattern("a.*"), Headers: []Header{{"n", value, true}}, Body: []byte("od")}
		if got := f.Matches(env, header, []byte("body")); got != want || f.Empty() {
			t.Errorf("n=%s matches: %t", value, got)
		}
	}
}
