package policy

import (
	"slices"
	"testing"
)

func TestDeliveryLimit(t *testing.T) {
	limit := func(n any) *Policy {
		if n == nil {
			return nil
		}
		return policyOf(Definition{"delivery-limit": Normalise(n)})
	}
	for _, c := range []struct {
		argument, policy, operator any
		in3, in4                   int64
	}{
		{nil, nil, nil, -1, 20},
		{"many", nil, nil, -1, 20},
		{-1, nil, nil, -1, -1},
		{nil, -1, nil, -1, -1},
		{nil, nil, -5, -1, -1},
		{-1, 50, nil, 50, 50},
		{50, -1, nil, 50, 50},
		{nil, -1, 0, 0, 0},
		{nil, 7, -1, 7, 7},
		{-1, -1, -1, -1, -1},
	} {
		table := args("x-queue-type", "quorum")
		if c.argument != nil {
			table = args("x-delivery-limit", c.argument)
		}
		s, _ := Resolve(Quorum, table, limit(c.policy), limit(c.operator))
		if in3, in4 := s.InGeneration(3).DeliveryLimit, s.InGeneration(4).DeliveryLimit; in3 != c.in3 || in4 != c.in4 {
			t.Errorf("%+v: got %d and %d", c, in3, in4)
		}
	}
}

func TestLeaderLocatorPolicyOnClassicQueues(t *testing.T) {
	p := Policy{Name: "p", Definition: Definition{"queue-leader-locator": "balanced"}}
	for generation, applies := range map[int]bool{0: false, 3: false, 4: true} {
		m := (&Matcher{Generation: generation}).Renewed(nil).Renewed([]Policy{p})
		passedOver := slices.Contains(p.PassedOver(generation, Classic), "queue-leader-locator")
		if (m.Match("q", TargetClassic) != nil) != applies || passedOver == applies || m.Match("q", TargetQuorum) == nil {
			t.Errorf("generation %d: want that it applies: %t", generation, applies)
		}
	}
}

func TestExpiryOfAQuorumQueue(t *testing.T) {
	for generation, want := range map[int]int64{3: 9000, 4: 1000} {
		s, _ := ResolveIn(generation, Quorum, args("x-expires", 1000), policyOf(Definition{"expires": int64(9000)}), nil)
		if s.Expires != want {
			t.Errorf("generation %d: %d ms, want %d", generation, s.Expires, want)
		}
	}
}

func TestRetryPolicy(t *testing.T) {
	p := policyOf(Definition{"delayed-retry-type": "failed", "delayed-retry-min": int64(5), "delayed-retry-max": int64(90), "delivery-limit": int64(3)})
	own := args("x-delayed-retry-type", "all", "x-delayed-retry-min", 7, "x-delayed-retry-max", 70)
	for generation, want := range map[int]Retry{4: {On: true, Min: 7, Max: 70}, 43: {On: true, Min: 5, Max: 70, Type: RetryFailed}} {
		s, _ := ResolveIn(generation, Quorum, own, p, nil)
		onClassic := (&Matcher{Generation: generation}).Renewed([]Policy{*p}).Match("q", TargetClassic) != nil
		if s.Retry != want || onClassic != (generation == 4) {
			t.Errorf("generation %d: %+v; on a classic queue: %t", generation, s.Retry, onClassic)
		}
	}
}
