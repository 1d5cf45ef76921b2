package preview

import (
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// Fix is a policy to set instead of the one that was previewed, or for AddMirroring beside it.
type Fix struct {
	Kind   string        `json:"kind"`
	Action string        `json:"action"` // a few words, as for a button
	Text   string        `json:"text"`   // what it changes, and what follows from that
	Policy policy.Policy `json:"policy"`
	// Priority is what the previewed policy must get for AddMirroring, if it would otherwise outrank Policy.
	Priority *int `json:"priority,omitempty"`

	source string // for CopyKeys, the policy that has the keys
}

// The kinds of fixes.
const (
	KeepMirroring = "keep_mirroring" // copy the mirroring keys of the policy that the queues have now
	AddMirroring  = "add_mirroring"  // copy the mirroring keys into a policy that competes for the queues
	CopyKeys      = "copy_keys"      // copy the keys of the policy that would be hidden
	SecondPolicy  = "second_policy"  // put the mirroring into a copy of the policy, under another name
	AddKey        = "add_key"        // add the key without which classic queues ignore the policy
	RemoveKeys    = "remove_keys"    // remove the keys for which a queue type ignores the policy
	RaisePriority = "raise_priority" // outrank the policies that apply instead
)

// companionValue is proposed for the key that AddKey adds. That key is the wait before a retry, in milliseconds.
const companionValue = 1000

// Try applies a command to a scratch copy of the definitions.
type Try func(meta.Command) (*broker.Trial, error)

// Fixes returns the ways out, if the change sets a policy that removes replicas, hides the keys of another policy,
// or does not apply where it is meant to. Each has been tried, and has helped.
func (p *Preview) Fixes(try Try) []Fix {
	fixes := []Fix{}
	put, setsPolicy := p.change.Command.(meta.PutPolicy)
	if !setsPolicy {
		return fixes
	}
	proposals := []func(policy.Policy) *Fix{p.keepMirroring, p.supportKeys, p.raisePriority}
	if !put.Operator {
		proposals = slices.Insert(proposals, 0, p.secondPolicy, p.copyKeys)
		fixes = append(fixes, p.addMirroring(&put.Policy, try)...)
	}
	for _, propose := range proposals {
		draft := put.Policy
		draft.Definition = maps.Clone(draft.Definition)
		fix := propose(draft)
		if fix == nil || reflect.DeepEqual(fix.Policy, put.Policy) || policy.ValidatePolicy(fix.Policy, put.Operator) != nil {
			continue
		}
		command := meta.PutPolicy{Policy: fix.Policy, Operator: put.Operator}
		trial, err := try(command)
		if err != nil {
			continue // a fix that would be refused is no way out
		}
		fixed := Of(Change{Trial: trial, Vhosts: p.change.Vhosts, Command: command})
		if p.isImprovedBy(fixed, fix.Kind) {
			fix.Text += p.sideEffects(fixed, fix)
			fixes = append(fixes, *fix)
		}
	}
	return fixes
}

func (p *Preview) governed() int { return p.Queues.Governed + p.Exchanges.Governed }

func (p *Preview) isImprovedBy(fixed *Preview, kind string) bool {
	switch kind {
	case KeepMirroring:
		return fixed.Queues.ByEffect[LosesReplicas] < p.Queues.ByEffect[LosesReplicas]
	case CopyKeys:
		return fixed.governed() >= max(p.governed(), 1)
	case SecondPolicy:
		return fixed.Queues.Governed > 0
	}
	return fixed.governed() > p.governed()
}

// sideEffects describes what a fix does besides its purpose.
func (p *Preview) sideEffects(fixed *Preview, fix *Fix) (text string) {
	if fix.Kind == CopyKeys {
		text = fixed.spreadOfKeys(fix.source)
	}
	was, is := &p.Queues.ByEffect, &fixed.Queues.ByEffect
	if more := is[GainsReplicas] - was[GainsReplicas]; more > 0 && fix.Kind == KeepMirroring {
		text += fmt.Sprintf(" %s will get more replicas too.", Plural(more, "other queue"))
	}
	if more := is[NotGoverned] - was[NotGoverned]; more > 0 {
		text += fmt.Sprintf(" %s of another type will then ignore the whole policy.", Plural(more, "queue"))
	}
	if is[LosesReplicas] > 0 {
		text += fmt.Sprintf(" %s will %slose replicas.", Plural(is[LosesReplicas], "queue"), either(was[LosesReplicas] > 0, "still ", "then "))
	}
	return text
}

// keepMirroring copies the mirroring keys of the policy under which the queues that lose replicas have the most.
func (p *Preview) keepMirroring(draft policy.Policy) *Fix {
	var source *policy.Policy
	most := 0
	for i := range p.objects {
		o := &p.objects[i]
		if o.effects.has(LosesReplicas) && !o.effects.has(LeavesPolicy) && o.had != nil && o.losses[0].from > most {
			source, most = o.had, o.losses[0].from
		}
	}
	if source == nil || source.Definition["ha-mode"] == nil {
		return nil
	}
	delete(draft.Definition, "ha-mode")
	delete(draft.Definition, "ha-params")
	keys := copyMirroring(draft.Definition, source.Definition)
	text := fmt.Sprintf("Only one policy applies to a queue. To keep the replicas, copy the mirroring keys of %s into this policy (%s).", quoted(source.Name), keys)
	if source.Name == draft.Name {
		text = fmt.Sprintf("To keep the replicas, leave the mirroring keys of this policy as they were (%s).", keys)
	}
	return &Fix{Kind: KeepMirroring, Action: "Keep mirroring", Text: text, Policy: draft}
}

// mostRivals limits the fixes of the kind AddMirroring, each of which costs a trial.
const mostRivals = 3

// addMirroring proposes to copy the mirroring keys of a draft into each policy that competes with the draft and does not mirror.
// A draft that outranks that policy would mirror the queues too, but would take the other policy's settings from them.
func (p *Preview) addMirroring(draft *policy.Policy, try Try) (fixes []Fix) {
	if draft.Definition["ha-mode"] == nil || fmt.Sprint(draft.Definition["ha-params"]) == "1" { // one replica is the queue itself
		return nil
	}
	var rivals []*policy.Policy
	wanted := map[string]int{} // the queues that each rival competes for
	for i := range p.objects {
		rival := p.objects[i].rivalOf(draft)
		if rival == nil || rival.Definition["ha-mode"] != nil {
			continue
		}
		if wanted[rival.Name] == 0 {
			rivals = append(rivals, rival)
		}
		wanted[rival.Name]++
	}
	for _, rival := range rivals[:min(len(rivals), mostRivals)] {
		merged := *rival
		merged.Definition = maps.Clone(rival.Definition)
		keys := copyMirroring(merged.Definition, draft.Definition)
		command := meta.PutPolicy{Policy: merged}
		trial, err := try(command)
		if err != nil || policy.ValidatePolicy(merged, false) != nil {
			continue
		}
		fixed := Of(Change{Trial: trial, Vhosts: p.change.Vhosts, Command: command})
		if fixed.Queues.ByEffect[LeavesPolicy] > 0 { // their type ignores a policy that mirrors
			continue
		}
		text := fmt.Sprintf("Only one policy applies to a queue. To mirror %s and keep the settings of %s, add the mirroring to that policy (%s).",
			Plural(wanted[rival.Name], "queue"), quoted(rival.Name), keys)
		if others := fixed.Queues.Governed - wanted[rival.Name]; others > 0 {
			text += fmt.Sprintf(" It also applies to %s.", Plural(others, "other queue"))
		}
		fix := Fix{Kind: AddMirroring, Action: "Add mirroring to " + quoted(rival.Name), Text: text, Policy: merged}
		if draft.Outranks(rival) {
			fix.Priority = new(rival.Priority - 1)
			fix.Text += fmt.Sprintf(" %s then needs the priority %d, so that only %s applies there.", quoted(draft.Name), *fix.Priority, quoted(rival.Name))
		}
		fixes = append(fixes, fix)
	}
	return fixes
}

// rivalOf returns the policy that keeps a draft from a queue, or that the draft replaces at a loss. It returns nil if there is none.
func (o *object) rivalOf(draft *policy.Policy) *policy.Policy {
	switch {
	case o.queue == nil:
		return nil
	case o.obstacle.reason == Tie || o.obstacle.reason == LowerPriority:
		return o.obstacle.winner
	case len(o.losses) > 0 && o.had != nil && o.had.Name != draft.Name && o.had.Priority > math.MinInt:
		return o.had
	}
	return nil
}

// copyMirroring copies the mirroring keys that a definition lacks, and lists them with their values.
func copyMirroring(to, from policy.Definition) string {
	return copyInto(to, from, slices.DeleteFunc(slices.Sorted(maps.Keys(from)), func(key string) bool {
		_, chosen := to[key]
		return chosen || !policy.IsMirroring(key)
	}))
}

// supportKeys makes the policy acceptable to a queue type that ignores it. A key is removed only if the policy has no use
// with it, or if queues that have the policy now would lose it. Mirroring keys are never removed.
func (p *Preview) supportKeys(draft policy.Policy) *Fix {
	var removal *Fix
	var tried [3]bool // by policy.Kind
	for i := range p.objects {
		o := &p.objects[i]
		kind := o.obstacle.kind
		if o.obstacle.reason != UnsupportedKeys || tried[kind] {
			continue
		}
		tried[kind] = true // the queues that are worst off come first
		if key, needed := missingCompanion(&draft, kind, p.change.Generation); needed != "" {
			text := fmt.Sprintf("Classic queues need %s with %s. With the value %d, a requeued message waits for a second before it is delivered again.",
				needed, key, companionValue)
			return &Fix{Kind: AddKey, Action: "Add " + needed, Text: text, Policy: with(&draft, needed, int64(companionValue))}
		}
		keys := draft.PassedOver(p.change.Generation, kind)
		if removal == nil && (p.Queues.Governed == 0 || o.effects.has(LeavesPolicy)) && !slices.ContainsFunc(keys, policy.IsMirroring) {
			without := draft
			without.Definition = maps.Clone(draft.Definition)
			maps.DeleteFunc(without.Definition, func(key string, _ any) bool { return slices.Contains(keys, key) })
			text := fmt.Sprintf("Without %s, the policy applies to queues of the type %s.", listed(keys), kind)
			removal = &Fix{Kind: RemoveKeys, Action: "Remove " + strings.Join(keys, ", "), Text: text, Policy: without}
		}
	}
	return removal
}

// missingCompanion returns a key of p, and the key that p must also have for queues of that kind to accept p. Both are "" if
// no such key helps.
func missingCompanion(p *policy.Policy, kind policy.Kind, generation int) (key, needed string) {
	for _, key := range p.PassedOver(generation, kind) {
		needed := policy.Companion(key)
		if needed == "" {
			continue
		}
		if completed := with(p, needed, int64(companionValue)); completed.PassedOver(generation, kind) == nil {
			return key, needed
		}
	}
	return "", ""
}

// with returns a copy of p that has one more key.
func with(p *policy.Policy, key string, value any) policy.Policy {
	changed := *p
	changed.Definition = maps.Clone(p.Definition)
	changed.Definition[key] = value
	return changed
}

// needsPriority reports whether a fix should outrank the winner of an obstacle. That is so for a tie. For a winner with a higher
// priority it is so only if the policy would apply to nothing, because a broad policy below narrow ones is usually intended.
func (p *Preview) needsPriority(o obstacle) bool {
	return (o.reason == Tie || (o.reason == LowerPriority && p.governed() == 0)) && o.winner.Priority < math.MaxInt
}

// raisePriority outranks the policies that keep a draft from its objects.
func (p *Preview) raisePriority(draft policy.Policy) *Fix {
	var rivals []string
	for _, o := range p.obstacles().keys {
		if p.needsPriority(o) {
			draft.Priority = max(draft.Priority, o.winner.Priority+1)
			rivals = append(rivals, quoted(o.winner.Name))
		}
	}
	if rivals == nil {
		return nil
	}
	text := fmt.Sprintf("With the priority %d, this policy applies instead of %s. Repeat here the keys that must stay.",
		draft.Priority, &group{names: rivals[:min(len(rivals), maxNames)], queues: len(rivals)})
	return &Fix{Kind: RaisePriority, Action: fmt.Sprint("Use priority ", draft.Priority), Text: text, Policy: draft}
}
