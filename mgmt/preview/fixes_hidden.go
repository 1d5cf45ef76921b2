package preview

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"amqpd/internal/policy"
)

// This file has the fixes for a policy that would take settings away, because only one policy applies to an object.

// copyKeys copies into a draft the keys of the policy that the draft would hide. If the draft does not outrank that policy yet,
// it also gets the priority for that. Of several hidden policies, it takes the one of the object that is worst off.
func (p *Preview) copyKeys(draft policy.Policy) *Fix {
	tried := map[*policy.Policy]bool{}
	for i := range p.objects {
		o := &p.objects[i]
		source := o.replacedPolicy(draft.Name)
		if p.needsPriority(o.obstacle) {
			source = o.obstacle.winner
		}
		if source == nil || tried[source] {
			continue
		}
		tried[source] = true
		keys := hiddenKeys(&draft, source)
		if !slices.ContainsFunc(keys, func(key string) bool { return !policy.IsMirroring(key) }) {
			continue // keepMirroring offers the mirroring keys alone
		}
		text := fmt.Sprintf("Only one policy applies, so this one would hide %s. To keep those settings, copy them into this policy (%s).",
			quoted(source.Name), copyInto(draft.Definition, source.Definition, keys))
		if source == o.obstacle.winner {
			draft.Priority = source.Priority + 1
			text += fmt.Sprintf(" It then needs the priority %d.", draft.Priority)
		}
		return &Fix{Kind: CopyKeys, Action: "Copy the keys of " + quoted(source.Name), Text: text, Policy: draft, source: source.Name}
	}
	return nil
}

// replacedPolicy returns the policy whose place the named one takes for the object, or nil.
func (o *object) replacedPolicy(name string) *policy.Policy {
	if !o.effects.has(Changes) || o.effects.has(NotGoverned) || nameOf(o.had) == name {
		return nil
	}
	return o.had
}

// hiddenKeys lists the keys of source that would no longer apply under draft. A draft with a mirroring mode has chosen
// its own mirroring.
func hiddenKeys(draft, source *policy.Policy) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(source.Definition)), func(key string) bool {
		_, chosen := draft.Definition[key]
		return chosen || key == policy.BinKeepsKey || (policy.IsMirroring(key) && draft.Definition["ha-mode"] != nil)
	})
}

// copyInto copies some keys from one definition to another, and lists them with their values.
func copyInto(to, from policy.Definition, keys []string) string {
	var copied []string
	for _, key := range keys {
		to[key] = from[key]
		copied = append(copied, fmt.Sprint(key, ": ", from[key]))
	}
	return strings.Join(copied, ", ")
}

// spreadOfKeys warns that copied keys also reach the objects that have not had the source policy. p is the preview of the fix.
func (p *Preview) spreadOfKeys(source string) string {
	others := p.governed()
	for i := range p.objects {
		if o := &p.objects[i]; nameOf(o.had) == source && !o.effects.has(NotGoverned) {
			others--
		}
	}
	if others <= 0 {
		return ""
	}
	return fmt.Sprintf(" %s will get these keys too.", Plural(others, "other object"))
}

// secondPolicy is for mirroring that is added to a policy which also governs quorum queues or streams. Those would ignore the
// whole policy, so it stays as it is, and a copy with the mirroring outranks it for the classic queues.
func (p *Preview) secondPolicy(draft policy.Policy) *Fix {
	var left group
	var present *policy.Policy
	for i := range p.objects {
		o := &p.objects[i]
		if o.effects.has(LeavesPolicy) && o.obstacle.reason == UnsupportedKeys && o.obstacle.kind != policy.Classic {
			left.add(o)
			present = cmp.Or(present, o.had)
		}
	}
	if present == nil || draft.Definition["ha-mode"] == nil || present.Priority == math.MaxInt {
		return nil
	}
	draft.Name += "-mirrored"
	if _, taken := p.change.Before.Policy(draft.Vhost, draft.Name); taken {
		return nil
	}
	draft.Priority = max(draft.Priority, present.Priority+1)
	text := fmt.Sprintf("To keep the settings of %s, leave %s as it is. Copy its keys, with the mirroring, into the new policy %s, "+
		"which has the same pattern and the priority %d, and applies to the classic queues.", &left, quoted(present.Name), quoted(draft.Name), draft.Priority)
	return &Fix{Kind: SecondPolicy, Action: "Copy the keys into " + quoted(draft.Name), Text: text, Policy: draft}
}
