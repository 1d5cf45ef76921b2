package preview

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"strings"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// proposedReplicas is the smallest number of replicas that keeps a majority when one node fails.
const proposedReplicas = 3

// Proposal is a policy that mirrors one queue.
type Proposal struct {
	Action string // "create" or "change"
	Text   string
	Policy policy.Policy
}

// Mirror proposes a policy that gives a queue three replicas, keeps its other settings, and affects nothing else. now is a
// trial that changes nothing. The error says why the queue cannot be mirrored.
func Mirror(now *broker.Trial, q *meta.Queue) (Proposal, error) {
	_, outcome := now.Queue(q)
	switch {
	case outcome.Settings.Kind != policy.Classic:
		return Proposal{}, fmt.Errorf("only classic queues are mirrored by a policy, and a queue of the type %s has replicas of its own", q.Kind)
	case q.Exclusive:
		return Proposal{}, errors.New("an exclusive queue ends with its connection, so it cannot be mirrored")
	}
	p := policy.Policy{
		Vhost: q.Vhost, Name: freeName(now.After, q), Pattern: "^" + regexp.QuoteMeta(q.DeclaredName()) + "$", ApplyTo: "queues",
		Definition: policy.Definition{},
	}
	action, text := "create", fmt.Sprintf("This creates the policy %s, which matches only this queue.", quoted(p.Name))
	if old := outcome.Policy; old != nil {
		maps.Copy(p.Definition, old.Definition)
		for _, key := range old.Definition.Unknown() { // they have no effect, and only an import accepts them
			delete(p.Definition, key)
		}
		switch {
		case old.Pattern == p.Pattern:
			p.Name, p.ApplyTo, p.Priority = old.Name, old.ApplyTo, old.Priority
			action, text = "change", fmt.Sprintf("This changes the policy %s, which matches only this name. Its other settings stay.", quoted(p.Name))
		case old.Priority == math.MaxInt:
			return Proposal{}, fmt.Errorf("no policy can outrank %s: lower its priority first", quoted(old.Name))
		default:
			p.Priority = old.Priority + 1
			text += fmt.Sprintf(" Only one policy applies, so it gets the priority %d and a copy of the settings of %s. Later changes of %[2]s will not reach this queue.",
				p.Priority, quoted(old.Name))
		}
	}
	p.Definition["ha-mode"], p.Definition["ha-params"] = "exactly", int64(proposedReplicas)
	return Proposal{action, text, p}, nil
}

// freeName returns a name for the policy of one queue that no policy has yet.
func freeName(view *meta.View, q *meta.Queue) string {
	const room = policy.MaxName - 20 // for a number
	base := "mirror-" + q.Name
	base = strings.ToValidUTF8(base[:min(len(base), room)], "")
	name := base
	for n := 2; ; n++ {
		if _, taken := view.Policy(q.Vhost, name); !taken {
			return name
		}
		name = fmt.Sprint(base, "-", n)
	}
}
