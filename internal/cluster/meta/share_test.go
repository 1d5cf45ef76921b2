package meta

import (
	"testing"

	"amqpd/internal/policy"
)

func TestShares(t *testing.T) {
	s := clustered(t, "abc")
	apply(t, s, mirror("^m", policy.Definition{"ha-mode": "exactly", "ha-params": int64(2), "ha-min-in-sync": int64(1)}))
	declare(t, s, "one", "at=a")
	declare(t, s, "two", "at=a")
	declare(t, s, "mirrored", "at=a")
	share := func(node string) Share {
		t.Helper()
		n, _ := s.View().NodeNamed(node)
		return s.View().Shares()[n.Number]
	}
	want := func(when string, nodes map[string]Share) {
		t.Helper()
		for node, w := range nodes {
			if got := share(node); got != w {
				t.Errorf("%s: %s has %+v, want %+v", when, node, got, w)
			}
		}
	}
	want("all there", map[string]Share{
		"a": {Leads: 3, InSync: 3, Alone: 2}, "b": {InSync: 1}, "c": {},
	})
	apply(t, s, fence("b", 1))
	want("the mirror away", map[string]Share{"a": {Leads: 3, InSync: 3, Alone: 3}, "b": {Behind: 1}})
	apply(t, s, fence("a", 1))
	if n := s.View().Waiting(); n != 3 {
		t.Errorf("%d queues wait", n)
	}
	want("all copies away", map[string]Share{"a": {InSync: 3, Alone: 3}, "b": {Behind: 1}, "c": {}})
	if n := len(New().View().Shares()); n != 0 {
		t.Errorf("a standalone node has %d shares", n)
	}
}
