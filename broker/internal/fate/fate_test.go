package fate

import (
	"fmt"
	"testing"
)

func TestLossPercent(t *testing.T) {
	for name, c := range map[string]struct {
		all, sent   Counts
		consumers   bool
		after, want int64
	}{
		"a TTL":          {all: Counts{Expired: 75}, want: 75},
		"limits":         {all: Counts{MaxLen: 20, Refused: 5}, want: 50},
		"long ago":       {all: Counts{Expired: 75}, after: 5 * halfLife.Milliseconds()},
		"a few":          {all: Counts{Expired: 4}},
		"on purpose":     {all: Counts{Rejected: 75, Duplicate: 75}},
		"a delay queue":  {all: Counts{Expired: 75}, sent: Counts{Expired: 75}},
		"slow consumers": {all: Counts{Expired: 75}, sent: Counts{Expired: 75}, consumers: true, want: 75},
	} {
		var d Discards
		d.Advance(0, c.all, c.sent, 25, c.consumers)
		if got := d.LossPercent(c.after); got != c.want {
			t.Errorf("%s: %d %%, want %d", name, got, c.want)
		}
	}
}

func TestKeys_KeepTheLatest(t *testing.T) {
	var k Keys
	for i := range int64(100) {
		k.Note(i, []byte("often"), &Client{User: "a"}, 2, false)
		k.Note(i, fmt.Append(nil, i), &Client{User: "b"}, 1, true)
	}
	list := k.AppendTo(nil, "/", "x")
	if len(list) != keptKeys || string(list[0].Key) != "99" || list[0].Count != 1 || list[1].Count != 200 || list[1].Client.User != "a" {
		t.Errorf("%+v", list)
	}
}
