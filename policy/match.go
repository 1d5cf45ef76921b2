package policy

import (
	"cmp"
	"slices"
	"strings"
)

// Target is what a policy may be applied to: a kind of queue, or exchanges.
type Target uint8

// The targets. Those of queues have the numbers of their kinds.
const (
	TargetClassic  = Target(Classic)
	TargetQuorum   = Target(Quorum)
	TargetStream   = Target(Stream)
	TargetExchange = Target(kinds)
)

// Target returns the target that queues of kind k are.
func (k Kind) Target() Target { return Target(k) }

// targetSet is a set of targets, a bit each.
type targetSet uint8

func targetsOf(targets ...Target) (set targetSet) {
	for _, t := range targets {
		set |= 1 << t
	}
	return set
}

func (s targetSet) has(t Target) bool { return s>>t&1 != 0 }

// Matcher finds the policy that applies to a name. It is built from all
// policies, or all operator policies, of one virtual host and never changes,
// so that any number of goroutines may use it.
type Matcher struct {
	candidates []candidate // the one that wins first
	size       int         // of all patterns
	idle       int         // policies for which there was no room
}

// Size is about how many instructions the patterns compiled to.
func (m *Matcher) Size() int { return m.size }

// Idle is how many policies match nothing because the patterns of those that win over them
// have MaxPatterns.
func (m *Matcher) Idle() int { return m.idle }

type candidate struct {
	policy  Policy
	pattern *Pattern
	targets targetSet
}

// NewMatcher compiles policies. The order in which they are given does not
// count: higher priority wins, then the later name in byte order. Policies
// whose pattern or apply-to is invalid match nothing (amqp-behaviour §9.1), nor do the last
// ones past MaxPatterns.
func NewMatcher(policies []Policy) *Matcher { return (*Matcher)(nil).Renewed(policies) }

// Renewed is NewMatcher where most of the policies are those of m, whose patterns
// are compiled.
func (m *Matcher) Renewed(policies []Policy) *Matcher {
	compiled := map[string]*Pattern{}
	if m != nil {
		for _, c := range m.candidates {
			compiled[c.pattern.source] = c.pattern
		}
	}
	policies = slices.SortedFunc(slices.Values(policies), func(a, b Policy) int {
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), strings.Compare(b.Name, a.Name))
	})
	m = &Matcher{candidates: make([]candidate, 0, len(policies))}
	for _, p := range policies {
		room := min(MaxPatterns-m.size, MaxPattern)
		pattern := compiled[p.Pattern]
		if pattern == nil || pattern.size > room {
			var err error
			if pattern, err = compileWithin(p.Pattern, room); err != nil {
				if room < MaxPattern && TooLarge(err) {
					m.idle++
				}
				continue
			}
		}
		m.candidates = append(m.candidates, candidate{p, pattern, p.targets()})
		m.size += pattern.Size()
	}
	return m
}

// targets is what the policy reaches by apply-to, less the kinds of queue that
// do not know one of its keys: those pass over the whole policy.
func (p *Policy) targets() targetSet {
	set := applyTargets[p.ApplyTo]
	for key := range p.Definition {
		row := index.byKey[key]
		if row == nil {
			continue
		}
		for k, use := range row.Kinds {
			if use.Policy == Refused {
				set &^= targetsOf(Target(k))
			}
		}
	}
	return set
}

// PassedOver lists the keys for which queues of a kind pass over the whole policy, in
// alphabetical order; none where they take it, or it is not for them.
func (p *Policy) PassedOver(k Kind) (keys []string) {
	if !applyTargets[p.ApplyTo].has(k.Target()) {
		return nil
	}
	for _, key := range sortedKeys(p.Definition) {
		if row := index.byKey[key]; row != nil && row.Kinds[k].Policy == Refused {
			keys = append(keys, key)
		}
	}
	return keys
}

// Named gives the policy of a name, nil if there is none whose pattern can be tried.
func (m *Matcher) Named(name string) *Policy {
	if m != nil {
		for i := range m.candidates {
			if p := &m.candidates[i].policy; p.Name == name {
				return p
			}
		}
	}
	return nil
}

// Match returns the policy that applies to a queue or exchange, nil if none
// does. The policy belongs to m and is read only. A nil Matcher has no
// policies. All patterns together have maxSteps, so that a queue takes no longer
// where many policies are slow.
func (m *Matcher) Match(name string, target Target) *Policy {
	if m == nil {
		return nil
	}
	steps := maxSteps
	for i := range m.candidates {
		c := &m.candidates[i]
		if c.targets.has(target) && c.pattern.match(name, &steps) {
			return &c.policy
		}
	}
	return nil
}
