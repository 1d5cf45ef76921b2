package findings

import (
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/internal/rabbitmq/generation"
)

func governedBy(name string, d policy.Definition) change {
	return func(q *Queue) { q.Policy, q.EffectivePolicy = name, d }
}

func TestQueue_WithoutTheReplicasOfItsMirroringPolicy(t *testing.T) {
	matchedBy := func(d policy.Definition) change {
		return func(q *Queue) {
			q.MirroringPolicy = func(_, _ string) *policy.Policy { return &policy.Policy{Name: "ha", Definition: d} }
		}
	}
	had := func(replicas bool) change {
		return func(q *Queue) { q.WasMirrored = func(uint64) bool { return replicas } }
	}
	ttl := governedBy("ttl", policy.Definition{"message-ttl": int64(9)})
	limited := matchedBy(policy.Definition{"ha-mode": "all", "delivery-limit": int64(5)})
	for name, c := range map[string]struct {
		changes []change
		want    string
	}{
		"another policy":   {[]change{ttl}, "^warning not_mirrored: .*lost its replicas.*Copy ha-mode, ha-params from “ha” into “ttl”"},
		"ignored":          {[]change{limited}, "^warning not_mirrored: .*ignores the policy “ha”.*or add delayed-retry-min"},
		"ignored in 4.3":   {[]change{limited, func(q *Queue) { q.Generation = generation.V43 }}, `Remove delivery-limit from “ha”\. \[`},
		"never mirrored":   {[]change{ttl, had(false)}, "^info not_mirrored"},
		"one is asked for": {[]change{governedBy("one", policy.Definition{"ha-mode": "exactly", "ha-params": int64(1)})}, ""},
		"transient":        {[]change{ttl, func(q *Queue) { q.Durable = false }}, ""},
		"exclusive":        {[]change{ttl, func(q *Queue) { q.Exclusive = true }}, ""},
		"quorum":           {[]change{ttl, func(q *Queue) { q.Kind = "quorum" }}, ""},
		"by an argument":   {[]change{ttl, argument(meta.ReplicatedArgument, amqp.Bool(true))}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			q := queueWith(append([]change{matchedBy(policy.Definition{"ha-mode": "exactly", "ha-params": int64(3)}), had(true)}, c.changes...)...)
			wantFindings(t, q.Findings(), either(c.want == "", nil, []string{c.want})...)
		})
	}
}

// Only one policy applies to a queue, so a new policy for a mirrored queue takes its replicas away.
func TestQueue_NoAdviceEndsMirroring(t *testing.T) {
	advised := 0
	for name, c := range queueCases {
		q := *c.queue
		q.QueueView, q.isResolved = new(*q.QueueView), false
		governedBy("ha", policy.Definition{"ha-mode": "all"})(&q)
		for _, f := range q.Findings() {
			if !strings.Contains(f.Advice, "policy") && !strings.Contains(f.Advice, "set health") {
				continue
			}
			advised++
			alone := strings.Contains(f.Advice, deliveryLimitKey) && !strings.Contains(f.Advice, retryKey)
			if alone || !strings.Contains(f.Advice, "Add policy keys to “ha”") {
				t.Errorf("%s: %s", name, f.Advice)
			}
		}
	}
	if advised == 0 {
		t.Error("no advice is about a policy")
	}
}
