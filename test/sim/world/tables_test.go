package world

import (
	"slices"
	"testing"

	"amqpd/internal/api/statekinds"
)

// A new kind of state needs a flow, unless it ends with its node anyway.
func TestFlows_CoverAllHoldings(t *testing.T) {
	for _, kind := range statekinds.Kinds {
		covered := slices.ContainsFunc(flows, func(f flow) bool { return slices.Contains(f.holds, kind.Name) })
		if !covered && kind.Holder.HandOver != statekinds.Never {
			t.Errorf("no flow holds %s", kind.Name)
		}
	}
}

func TestPlans_UseEveryFlowAndFault(t *testing.T) {
	used := map[any]bool{}
	for seed := range uint64(50) {
		p, err := NewPlan(Options{Seed: seed + 1})
		if err != nil {
			t.Fatal(err)
		}
		used[p.nodes] = true
		for _, f := range p.flows {
			used[f.name] = true
		}
		for _, r := range p.rounds {
			for _, s := range r.steps {
				used[s.fault] = true
			}
		}
	}
	const sizes = 4 // one, two, three and five nodes
	if want := len(flows) + len(faults) + sizes; len(used) != want {
		t.Errorf("the plans use %d of %d flows, faults and sizes", len(used), want)
	}
}
