package policy

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestMatch_BehindManyPolicies(t *testing.T) {
	policies := []Policy{{Name: "all", Pattern: ".*", Priority: -1}}
	for i := range 3000 {
		policies = append(policies, Policy{Name: fmt.Sprint(i), Pattern: fmt.Sprintf(".*-team%d$", i)})
	}
	p := NewMatcher(policies).Match(strings.Repeat("q", MaxName), TargetClassic)
	if p == nil || p.Name != "all" {
		t.Errorf("got the policy %v", p)
	}
}

func TestRematch_EqualsMatch(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	oneOf := func(texts ...string) string { return texts[r.IntN(len(texts))] }
	policies, found := map[string]Policy{}, map[string]*Policy{}
	var m *Matcher
	for step := range 3000 {
		delete(policies, fmt.Sprint(r.IntN(16)))
		for range r.IntN(3) {
			name := fmt.Sprint(r.IntN(8))
			policies[name] = Policy{Name: name, Pattern: oneOf("^a", "b$", "c", "", "("), Priority: r.IntN(3), ApplyTo: oneOf("queues", "exchanges")}
		}
		m = m.Renewed(slices.Collect(maps.Values(policies)))
		for _, name := range []string{"a", "ab", "cb", "d"} {
			found[name] = m.Rematch(name, TargetClassic, found[name])
			if found[name] != m.Match(name, TargetClassic) {
				t.Fatalf("step %d: %s gets %v of %v", step, name, found[name], policies)
			}
		}
	}
}
