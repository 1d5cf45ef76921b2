package policy

import (
	"cmp"
	"slices"
)

// BinKeepsKey is the policy key that says which messages of a queue or an exchange the bin keeps.
//
// Only one policy applies to an object. If this key followed that rule, a policy for it would hide a dead-letter exchange, or be
// hidden by one. So the highest matching policy that has the key decides it, and a policy with no other key hides no other policy.
const BinKeepsKey = "bin-keeps"

// The values of BinKeepsKey.
const (
	KeepsDropped = "dropped"
	KeepsAll     = "all"
	KeepsNothing = "nothing"
)

var binKeepsRow = Row{
	Key: BinKeepsKey, On: OnPolicy,
	Doc: "With all, the bin also keeps the messages that consumers have acknowledged. With nothing, it keeps no message of the queue or exchange. The default is dropped. " +
		"The highest matching policy that has this key decides it, and a policy with no other key hides no other policy.",
	Arg:     Check{Form: FormNone},
	Policy:  word("invalid", KeepsDropped, KeepsAll, KeepsNothing),
	Invalid: `bin-keeps must be "dropped", "all" or "nothing", got {v}`, Group: GroupPlain, Operator: PolicyWins,
	Kinds: [kinds]Use{Classic: {Policy: PolicyWins}, Quorum: {Policy: PolicyWins}, Stream: {Policy: PolicyWins}},
	Set:   text(func(s *Settings, v string) { s.BinKeeps = v }),
}

func (p *Policy) binKeeps() string {
	value, _ := p.Definition[BinKeepsKey].(string)
	return value
}

// IsOnlyForBin reports whether BinKeepsKey is the policy's only key.
func (p *Policy) IsOnlyForBin() bool { return len(p.Definition) == 1 && p.binKeeps() != "" }

// listKeeping lists the candidates that have BinKeepsKey, once all have been added.
func (m *Matcher) listKeeping() {
	for _, c := range m.candidates {
		if c.policy.binKeeps() != "" {
			m.keeping = append(m.keeping, c)
		}
	}
	slices.SortFunc(m.keeping, func(a, b candidate) int { return byPriority(&a.policy, &b.policy) })
}

// HasBinKeeps reports whether any policy of m has BinKeepsKey.
func (m *Matcher) HasBinKeeps() bool { return m != nil && len(m.keeping) > 0 }

// BinKeeps returns the value of BinKeepsKey for a queue or exchange, or "" if no policy of m sets it.
func (m *Matcher) BinKeeps(name string, target Target) string {
	if !m.HasBinKeeps() {
		return ""
	}
	return cmp.Or(firstMatch(m.keeping, name, target), &Policy{}).binKeeps()
}
