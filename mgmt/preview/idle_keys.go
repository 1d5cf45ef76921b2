package preview

import (
	"fmt"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// IdleKey is the reason of a note about a key that has no effect, although its policy applies.
const IdleKey = "idle_key"

// idleKey is a key of the policy that is being set, and the reason why that key does nothing for a queue.
type idleKey struct{ policy, key, cause string }

// findIdleKeys notes the keys for turns that the policy being set gives to a queue in vain.
func (p *Preview) findIdleKeys(o *object, after *broker.QueueOutcome) {
	put, setsPolicy := p.change.Command.(meta.PutPolicy)
	applied := after.Policy
	if put.Operator {
		applied = after.OperatorPolicy
	}
	if !setsPolicy || nameOf(applied) != put.Policy.Name || after.Settings.Fair.By != "" {
		return
	}
	if conflict := after.Settings.FairConflict(); conflict != "" && applied.Definition[policy.FairByKey] != nil {
		p.idle.add(idleKey{applied.Name, policy.FairByKey, "It cannot be combined with " + conflict + ", since both decide which message goes next."}, o)
		return
	}
	if put.Operator { // an operator may limit the keys of whichever queues their owners make fair
		return
	}
	for _, key := range []string{policy.FairMaxUnackedKey, policy.FairMaxRateKey} {
		if applied.Definition[key] != nil {
			p.idle.add(idleKey{applied.Name, key, "It needs " + policy.FairByKey + "."}, o)
		}
	}
}

func (p *Preview) idleKeyNotes() (notes []Note) {
	for _, k := range p.idle.keys {
		queues := p.idle.groups[k]
		text := fmt.Sprintf("%s will have no effect on %s. %s", k.key, queues, k.cause)
		notes = append(notes, Note{Reason: IdleKey, Policy: k.policy, Keys: []string{k.key}, Count: queues.size(), Text: text})
	}
	return notes
}
