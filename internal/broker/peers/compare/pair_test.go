package compare

import (
	"testing"

	"amqpd/internal/policy"
	"amqpd/queue"
	"amqpd/store"
)

// pageOf reads up to size items of a side that has one character for each number from 1. A letter is a content, and of
// a later epoch in upper case. A space is no item, '!' is a damaged one, and '-' is one that retention has removed.
func pageOf(side string, from, to uint64, size int) page {
	p := page{From: from, To: to, End: uint64(len(side)) + 1}
	for n := from; n < min(p.To, p.End); n++ {
		switch c := side[n-1]; {
		case c == '-':
			p.From = n + 1
		case c == ' ':
		case len(p.Items) == size:
			p.To = n
		default:
			p.Items = append(p.Items, item{Number: n, Epoch: uint64(c / 'a'), Sum: uint64(c), Messages: 1, Offset: n, Damaged: c == '!'})
		}
	}
	return p
}

func TestPair(t *testing.T) {
	for name, c := range map[string]struct {
		now, later [2]string // the leader and the replica, before and after a wait that follows a read
		behind     error
		want       Result
	}{
		"equal":                  {now: [2]string{"ab cd", "ab cd"}},
		"other contents":         {now: [2]string{"abcd", "axcy"}, want: Result{Differs: true, OnLeader: 2, OnReplica: 2, Offset: 2}},
		"only on the leader":     {now: [2]string{"abcde", "a c"}, want: Result{Differs: true, OnLeader: 3, Offset: 2}},
		"only on the replica":    {now: [2]string{" b", "abcde"}, want: Result{Differs: true, OnReplica: 4, Offset: 1}},
		"empty leader":           {now: [2]string{"", "ab"}, want: Result{Differs: true, OnReplica: 2, Offset: 1}},
		"other epochs":           {now: [2]string{"aB", "ab"}, want: Result{Differs: true, OnLeader: 1, OnReplica: 1, Offset: 2}},
		"publishes on their way": {now: [2]string{"abc", "a"}, later: [2]string{"abcde", "abcd"}},
		"acks on their way":      {now: [2]string{"  cd", "abcd"}, later: [2]string{"   d", "   d"}},
		"retention, leader":      {now: [2]string{"---d", "-bcd"}},
		"retention, replica":     {now: [2]string{"-bcd", "---d"}},
		"damage":                 {now: [2]string{"abc", "a!c"}, want: Result{Incomplete: errDamaged}},
		"behind, but the same":   {now: [2]string{"ab", "ab"}, behind: errBehind, want: Result{Incomplete: errBehind}},
		"behind, with old items": {now: [2]string{" bCD", "abc"}, behind: errBehind, want: Result{Incomplete: errBehind}},
		"behind and different": {
			now: [2]string{"abc", "ax"}, behind: errBehind, want: Result{Differs: true, OnLeader: 1, OnReplica: 1, Offset: 2, Incomplete: errBehind},
		},
	} {
		for _, size := range []int{1, 2, 100} {
			sides, waits := c.now, 0
			p := pair{
				leader:  func(from, to uint64) (page, error) { return pageOf(sides[0], from, to, size), nil },
				replica: func(from, to uint64) (page, error) { return pageOf(sides[1], from, to, size), nil },
				await: func() (page, error) {
					waits++
					if waits > 1 && c.later[0] != "" {
						sides = c.later
					}
					return page{}, c.behind
				},
			}
			p.run()
			p.Compared = 0
			if p.Result != c.want {
				t.Errorf("%s, pages of %d: got %+v, want %+v", name, size, p.Result, c.want)
			}
		}
	}
}

func TestPagesAreBounded(t *testing.T) {
	const count = 2*pageEntries + 1
	for size, most := range map[uint32]int{1: pageEntries, pageBytes / 10: 11, 2 * pageBytes: 1} {
		core := queue.New(1, true, policy.NewSettings(policy.Classic))
		for i := range uint64(count) {
			core.Restore([]store.Entry{{Seq: 1<<40 + 3*i, Pos: store.Pos(i + 1), Size: size}}, 0)
		}
		listed := 0
		for from := uint64(1); from < core.NextSeq(); {
			p := page{From: from, To: core.NextSeq()}
			n := len(p.listMessages(core))
			if n != min(most, count-listed) {
				t.Fatalf("after %d messages of %d bytes, a page has %d", listed, size, n)
			}
			listed += n
			from = p.To
		}
		if listed != count {
			t.Errorf("the pages have %d of %d messages", listed, count)
		}
	}
}
