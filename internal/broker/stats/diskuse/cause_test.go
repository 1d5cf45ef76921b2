package diskuse

import (
	"testing"

	"amqpd/internal/cluster/meta"
)

func TestCause_BlamesOnlyWhatExplainsTheAlarm(t *testing.T) {
	const mb = 1 << 20
	for name, c := range map[string]struct {
		messages, other, outside int64
		holders                  []int64
		leader                   string
		blamed                   bool
	}{
		"one queue":                 {900, 0, 50, []int64{800, 10}, "a", true},
		"large, but a small share":  {300, 0, 9000, []int64{290}, "a", false},
		"a backup in the directory": {100, 520, 0, []int64{40}, "a", false},
		"a backup elsewhere":        {64, 0, 900, []int64{10}, "a", false},
		"many queues":               {900, 0, 0, []int64{300, 300, 300}, "a", false},
		"yet to be compacted":       {900, 0, 0, []int64{50}, "a", false},
		"on another node":           {64, 0, 900, []int64{800}, "b", false},
	} {
		r := Report{
			Files:   map[string]map[string]int64{"a": {"messages": c.messages * mb, "other": c.other * mb}},
			Volumes: map[string]Volume{"a": {Used: (c.messages + c.other + c.outside) * mb, Free: 30 * mb, Limit: 50 * mb}},
		}
		for _, size := range c.holders {
			r.Largest = append(r.Largest, Holder{Kind: "classic", Node: c.leader, Bytes: size * mb})
		}
		if got := r.Cause(meta.New().View(), "a"); (got.Holder != nil) != c.blamed || got.Outside != c.outside*mb {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
