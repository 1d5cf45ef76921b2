package api

import (
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	closed := Closure{Closed: true, Reason: "a \"test\"\n", User: "ann", Since: time.Date(2027, 1, 4, 21, 0, 0, 0, time.UTC)}
	for name, c := range map[string]struct {
		record []byte
		want   Closure
	}{
		"no record":         {nil, Closure{}},
		"a record":          {closed.Record(), closed},
		"an unknown record": {[]byte("true"), Closure{Closed: true}},
	} {
		if got := ParseClosure(c.record); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// The reason is an operator's own text, and must not reach a terminal with its control characters.
func TestOrigin_QuotesTheReason(t *testing.T) {
	s := Closure{Closed: true, Reason: "move\x1b[2J", User: "ann", Since: time.Date(2027, 1, 4, 21, 0, 0, 0, time.UTC)}
	want := `by "ann" since 2027-01-04T21:00:00Z, with the reason "move\x1b[2J"`
	if got := s.Origin(); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
