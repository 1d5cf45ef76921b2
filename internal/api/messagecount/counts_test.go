package messagecount

import (
	"strconv"
	"strings"
	"testing"
)

// However many distinct values there are, a group stays small, its counts are exact, and no message is lost from the sum.
func TestGroup_IsBoundedAndExact(t *testing.T) {
	for _, prefix := range []string{"", strings.Repeat("x", 1000)} {
		counts, err := New([]string{"header:id"})
		if err != nil {
			t.Fatal(err)
		}
		const distinct = 5 * maxValues
		g := counts.Groups[0]
		g.Add(Key{Value: "\xff"})
		for i := range distinct {
			g.Add(Key{Value: "common"})
			g.Add(Key{Value: prefix + strconv.Itoa(i)})
		}
		if len(g.values) > maxValues || g.bytes > maxBytes {
			t.Errorf("the group holds %d values of %d bytes", len(g.values), g.bytes)
		}
		r := counts.Report().Groups[0]
		sum := r.Rarer + r.Uncounted
		for _, row := range r.Values {
			sum += row.Messages
		}
		if len(r.Values) != maxReported || r.Values[0] != (Row{Key{Value: "common"}, distinct}) || sum != 2*distinct+1 {
			t.Errorf("%d rows, the first %v, and %d messages in all", len(r.Values), r.Values[0], sum)
		}
	}
}
