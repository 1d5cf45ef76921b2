package exchange

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// Taps match as bindings do, each tap once, and leave nothing behind.
func TestTaps_AgainstPatterns(t *testing.T) {
	words := func(from ...string) *rapid.Generator[string] {
		return rapid.Map(rapid.SliceOfN(rapid.SampledFrom(from), 0, 3), func(w []string) string { return strings.Join(w, ".") })
	}
	type added struct {
		owner int
		TapKey
	}
	rapid.Check(t, func(t *rapid.T) {
		var s Taps
		var res TapResult
		taps, have := []Tap{{Owner: 0}, {Owner: 1}, {Owner: 2}}, map[added]bool{}
		names := rapid.SampledFrom([]string{"x", "y", "z"})
		for range 30 {
			a := added{rapid.IntRange(0, 2).Draw(t, "owner"), TapKey{names.Draw(t, "vhost"), names.Draw(t, "exchange"), words("a", "*", "#").Draw(t, "pattern")}}
			if have[a] {
				s.Remove(&taps[a.owner], a.TapKey)
				delete(have, a)
			} else {
				s.Add(&taps[a.owner], a.TapKey)
				have[a] = true
			}
			keys := [][]byte{[]byte(words("a", "b", "").Draw(t, "key")), []byte(words("a", "b").Draw(t, "cc"))}
			var got, want []int
			for a := range have {
				if a.Vhost == "x" && a.Exchange != "z" && slices.ContainsFunc(keys, NewTopicPattern(a.Key).Matches) {
					want = append(want, a.owner)
				}
			}
			s.Match("x", []string{"x", "y"}, keys, &res)
			for _, owner := range res.Owners {
				got = append(got, owner.(int))
			}
			slices.Sort(got)
			if slices.Sort(want); !slices.Equal(got, slices.Compact(want)) {
				t.Fatalf("%q matches %v, want %v", keys, got, want)
			}
		}
		for a := range have {
			s.Remove(&taps[a.owner], a.TapKey)
		}
		if len(s.tries)+len(s.counts) > 0 || len(s.ids.free) != len(s.byID) {
			t.Fatalf("left are %d tries and %d taps", len(s.tries), len(s.byID)-len(s.ids.free))
		}
	})
}

func TestRouter_MarkTapped(t *testing.T) {
	r, res := NewRouter(), new(Result)
	r.UseTaps(new(Taps), "/")
	r.Put(Exchange{Name: "topic", Type: Topic})
	r.Put(Exchange{Name: "fan", Type: Fanout})
	mustBind(t, r, Binding{Source: "fan", Destination: "topic", To: ToExchange})
	before := r.Generation()
	for _, name := range []string{"topic", "topic", "fan", "none"} {
		r.MarkTapped(name)
	}
	if err := r.Route("fan", key("k"), res); err != nil || !res.Cacheable || !slices.Equal(res.Tapped, []string{"topic"}) {
		t.Errorf("the route is %+v, %v", res, err)
	}
	if changes := r.Generation() - before; changes != 1 {
		t.Errorf("the generation has changed %d times", changes)
	}
}
