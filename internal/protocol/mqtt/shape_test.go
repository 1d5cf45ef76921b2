package mqtt

import (
	"slices"
	"testing"
)

// names returns all strings of one to three of the given levels, sorted.
func names(levels ...string) (all []string) {
	for _, a := range levels {
		for _, b := range levels {
			for _, c := range levels {
				all = append(all, a, a+"/"+b, a+"/"+b+"/"+c)
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

var (
	someTopics  = names("", "a", "a!", "a0", "b", "$c")[1:]
	someFilters = slices.DeleteFunc(names("", "a", "b", "+", "#"), func(f string) bool { return !validFilter(f) })
)

func TestMatchingFindsEachFilterOnce(t *testing.T) {
	var c conn
	for _, f := range someFilters {
		c.list(f, &subscription{name: f, filter: f})
	}
	for _, topic := range someTopics {
		var got []string
		for _, s := range c.subs.matching(nil, []byte(topic)) {
			got = append(got, s.filter)
		}
		slices.Sort(got)
		if want := slices.DeleteFunc(slices.Clone(someFilters), func(f string) bool { return !matches(f, topic) }); !slices.Equal(got, want) {
			t.Fatalf("%q: got %q, want %q", topic, got, want)
		}
	}
	for _, f := range someFilters {
		c.list(f, nil)
	}
	if len(c.subs.shapes) > 0 {
		t.Errorf("shapes are left: %v", c.subs.shapes)
	}
}

func TestNextCandidate(t *testing.T) {
	for topic, want := range map[string]string{"site/s1/d1/state": "site/s1/d5/state", "site/s1/d6/state": "site/s10"} {
		if got := nextCandidate("site/+/d5/state", topic); got != want {
			t.Errorf("%q: got %q, want %q", topic, got, want)
		}
	}
	for _, f := range someFilters {
		for i, topic := range someTopics {
			next := nextCandidate(f, topic)
			for _, skipped := range someTopics[i+1:] {
				if skipped < next && matches(f, skipped) {
					t.Fatalf("%q: the step from %q to %q misses %q", f, topic, next, skipped)
				}
			}
		}
	}
}
