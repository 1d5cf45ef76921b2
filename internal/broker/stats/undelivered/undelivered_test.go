package undelivered

import (
	"fmt"
	"testing"
)

func TestLoss(t *testing.T) {
	for name, c := range map[string]struct {
		all, sent Counts
		unrouted  uint64
		consumers bool
		after     int64
		want      string
	}{
		"a TTL":              {all: Counts{Expired: 75}, want: "75 expired"},
		"limits":             {all: Counts{MaxLen: 20, Refused: 5}, want: "50 maxlen"},
		"long ago":           {all: Counts{Expired: 75}, after: 5 * halfLife.Milliseconds(), want: "0 "},
		"a few":              {all: Counts{Expired: 4}, want: "0 "},
		"rejected":           {all: Counts{Rejected: 75}, consumers: true, want: "75 rejected"},
		"returned too often": {all: Counts{DeliveryLimit: 75}, consumers: true, want: "75 delivery_limit"},
		"retries":            {all: Counts{Rejected: 75}, sent: Counts{Rejected: 75}, consumers: true, want: "0 "},
		"no binding":         {all: Counts{Rejected: 75}, sent: Counts{Rejected: 75}, unrouted: 75, want: "75 unroutable"},
		"lost twice":         {all: Counts{Expired: 75}, sent: Counts{Expired: 75}, unrouted: 75, consumers: true, want: "75 unroutable"},
		"resends":            {all: Counts{Duplicate: 200}, want: "0 "},
		"one key for all":    {all: Counts{Duplicate: 1900}, want: "95 duplicate"},
		"a delay queue":      {all: Counts{Expired: 75}, sent: Counts{Expired: 75}, want: "0 "},
		"slow consumers":     {all: Counts{Expired: 75}, sent: Counts{Expired: 75}, consumers: true, want: "75 expired"},
	} {
		var a Account
		new(Ledger).Update(&a, 0, c.all, c.sent, Traffic{100, 25, c.unrouted}, c.consumers)
		if percent, reason := a.Loss(c.after); fmt.Sprint(percent, " ", reason) != c.want {
			t.Errorf("%s: %d %s, want %s", name, percent, reason, c.want)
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
