package exchange

import (
	"fmt"
	"testing"
)

func TestTrieShrinksWhilePatternsStay(t *testing.T) {
	p, d := NewTopicPattern("a.*.#.z"), &destination{id: 1}
	for _, change := range []func(string, *destination){p.patterns.add, p.patterns.remove} {
		for i := range 5000 {
			change(fmt.Sprint("a.", i, ".*.z"), d)
		}
	}
	if n := len(p.patterns.nodes); n > 2*minSpare {
		t.Errorf("%d nodes are left", n)
	}
	if err := p.patterns.verify(); err != nil {
		t.Error(err)
	}
	if !p.Matches([]byte("a.b.z")) || p.Matches([]byte("a.z")) {
		t.Error("the remaining pattern has changed")
	}
}
