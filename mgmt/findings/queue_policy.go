package findings

import (
	"slices"
	"strings"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// The keys that bound a redelivery loop.
const (
	retryKey         = "delayed-retry-min"
	deliveryLimitKey = "delivery-limit"
)

// AsksForReplicas reports whether a policy's definition gives a classic queue more than one replica.
func AsksForReplicas(d policy.Definition) bool {
	s, _ := policy.Resolve(policy.Classic, nil, &policy.Policy{Definition: d}, nil)
	copies, _ := s.HAParams.(int64)
	names, _ := s.HAParams.([]string)
	return s.HAMode == "all" || copies > 1 || len(names) > 1
}

// notMirrored finds a durable queue that has one replica although a mirroring policy matches it. A queue whose own policy
// has ha-mode has got what that policy asks for, even if that is one replica.
func notMirrored(q *Queue) *Finding {
	_, hasMode := q.EffectivePolicy["ha-mode"]
	if hasMode || q.MirroredByDefault || q.Kind != "classic" || !q.Durable || q.Exclusive {
		return nil
	}
	mirror := q.MirroringPolicy(q.Vhost, q.Name)
	if _, replicated := q.Arguments.Get(meta.ReplicatedArgument); mirror == nil || replicated {
		return nil
	}
	var cause, advice string
	switch ignored := mirror.PassedOver(q.Generation, policy.Classic); {
	case len(ignored) > 0:
		cause = "it ignores the policy " + quoted(mirror.Name) + ", which has " + listed(ignored)
		advice = "A classic queue ignores a whole policy if it does not support one of its keys. Remove " + listed(ignored) + " from " + quoted(mirror.Name)
		if slices.Equal(ignored, []string{deliveryLimitKey}) && q.classicTakes(retryKey, deliveryLimitKey) {
			advice += ", or add " + retryKey + " to it"
		}
		advice += "."
	case q.Policy != "" && q.Policy != mirror.Name:
		cause = "the policy " + quoted(q.Policy) + " applies to it instead of " + quoted(mirror.Name)
		advice = "Only one policy applies to a queue. Copy " + listed(mirroringKeys(mirror)) + " from " + quoted(mirror.Name) + " into " + quoted(q.Policy) +
			". If one replica is intended, set ha-mode to exactly and ha-params to 1 there."
	default: // the policy has just been set, and is about to apply
		return nil
	}
	if q.WasMirrored(q.ID) {
		return kindUnmirrored.found(Warning, "The queue has lost its replicas, because "+cause, advice)
	}
	return kindUnmirrored.found(Info, "The queue is not mirrored, because "+cause, advice)
}

// mirroringKeys lists a policy's keys that are about replicas.
func mirroringKeys(p *policy.Policy) (keys []string) {
	for key := range p.Definition {
		if strings.HasPrefix(key, "ha-") {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// classicTakes reports whether classic queues obey a policy that has these keys, whose values are numbers.
func (q *Queue) classicTakes(keys ...string) bool {
	probe := policy.Policy{Definition: policy.Definition{}}
	for _, key := range keys {
		probe.Definition[key] = int64(1)
	}
	return len(probe.PassedOver(q.Generation, policy.Classic)) == 0
}

// loopRemedy says which settings bound a redelivery loop. Even for a quorum queue the advice names only policy keys that
// classic queues accept too. A classic queue may share the policy, and would lose its replicas by ignoring that policy.
func (q *Queue) loopRemedy() string {
	switch {
	case q.classicTakes(retryKey, deliveryLimitKey):
		return "The policy key " + retryKey + " would make the message wait, and " + deliveryLimitKey + " would remove it. " +
			"Never set " + deliveryLimitKey + " alone, because classic queues then ignore the whole policy. " + q.whereToSetKeys()
	case q.Kind == "quorum":
		return "The argument x-delivery-limit would remove the message."
	}
	return "The argument x-" + retryKey + " would make the message wait."
}

// whereToSetKeys follows any advice to set a policy key. A new policy takes the place of a queue's present one, and so
// ends the mirroring that the present one gives.
func (q *Queue) whereToSetKeys() string {
	if q.Policy == "" {
		return "If you add a policy for that, let it match only this queue."
	}
	_, mirrors := q.EffectivePolicy["ha-mode"]
	return "Add policy keys to " + quoted(q.Policy) + ", which applies to this queue now. A separate policy would replace it" +
		either(mirrors, " and end the mirroring.", ".")
}
