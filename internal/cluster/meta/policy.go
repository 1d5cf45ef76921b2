package meta

import (
	"cmp"
	"slices"
)

// PutPolicy sets a policy, or an operator policy if Operator is set. It fails with ErrNotFound if the
// virtual host is missing. The proposer must first validate the pattern and definition with package
// policy.
type PutPolicy struct {
	Policy   Policy
	Operator bool
}

// DeletePolicy clears a policy, or an operator policy if Operator is set. It fails with ErrNotFound if
// there is none.
type DeletePolicy struct {
	Vhost, Name string
	Operator    bool
}

func (c PutPolicy) code(k *coder) Command {
	policyRecord{&c.Policy}.code(k)
	k.boolean(&c.Operator)
	return c
}

func (c DeletePolicy) code(k *coder) Command {
	k.str(&c.Vhost)
	k.str(&c.Name)
	k.boolean(&c.Operator)
	return c
}

// policyRecord adds the record encoding to a Policy.
type policyRecord struct{ *Policy }

func (p policyRecord) code(c *coder) {
	c.str(&p.Vhost)
	c.str(&p.Name)
	c.str(&p.Pattern)
	c.str(&p.ApplyTo)
	c.int(&p.Priority)
	c.definition(&p.Definition)
}

// comparePolicies sorts the winning policy first: by descending priority, then by descending name
// (amqp-behaviour §9.1).
func comparePolicies(a, b Policy) int {
	if byPriority := cmp.Compare(b.Priority, a.Priority); byPriority != 0 {
		return byPriority
	}
	return cmp.Compare(b.Name, a.Name)
}

// withPolicy returns a sorted copy of list that includes p, replacing any policy with the same name.
func withPolicy(list []Policy, p Policy) (with []Policy, replaced bool) {
	with = withoutPolicy(list, p.Name)
	at, _ := slices.BinarySearchFunc(with, p, comparePolicies)
	return slices.Insert(with, at, p), len(with) < len(list)
}

// withoutPolicy returns a copy of list without the named policy, with capacity for one more.
func withoutPolicy(list []Policy, name string) []Policy {
	without := make([]Policy, 0, len(list)+1)
	for i := range list {
		if list[i].Name != name {
			without = append(without, list[i])
		}
	}
	return without
}

func findPolicy(list []Policy, name string) (*Policy, bool) {
	for i := range list {
		if list[i].Name == name {
			return &list[i], true
		}
	}
	return nil, false
}

// policyList returns the list of policies or of operator policies.
func (v *vhostState) policyList(operator bool) *[]Policy {
	if operator {
		return &v.operatorPolicies
	}
	return &v.policies
}

func (c PutPolicy) apply(t *txn) error {
	p := c.Policy
	v, ok := t.vhost(p.Vhost)
	if !ok {
		return noVhost(p.Vhost)
	}
	list := v.policyList(c.Operator)
	old, exists := findPolicy(*list, p.Name)
	if err := policyFits(&p, old); err != nil {
		return err
	}
	had := 0
	if exists {
		had = policySize(old)
	} else if err := nameFits("policy", p.Vhost, p.Name); err != nil {
		return err
	}
	if err := rulesFit(&v.ruleBytes, "policy", p.Vhost, p.Name, had, policySize(&p)); err != nil {
		return err
	}
	if exists {
		v.policiesSum -= policySum(old, c.Operator)
	}
	with, replaced := withPolicy(*list, p)
	*list = with
	v.policiesSum += policySum(&p, c.Operator)
	t.result.Created = !replaced
	t.policiesChanged(p.Vhost)
	t.store(policyKey(&p, c.Operator), policyRecord{&p})
	t.set(policyKinds[c.Operator], p.Vhost, p.Name)
	return nil
}

func (c DeletePolicy) apply(t *txn) error {
	v, ok := t.vhost(c.Vhost)
	if !ok {
		return noVhost(c.Vhost)
	}
	list := v.policyList(c.Operator)
	p, ok := findPolicy(*list, c.Name)
	if !ok {
		kind := "policy"
		if c.Operator {
			kind = "operator policy"
		}
		return &Error{Err: ErrNotFound, Kind: kind, Vhost: c.Vhost, Name: c.Name}
	}
	v.policiesSum -= policySum(p, c.Operator)
	v.ruleBytes -= policySize(p)
	*list = withoutPolicy(*list, c.Name)
	t.policiesChanged(c.Vhost)
	t.forget(policyKey(p, c.Operator))
	t.cleared(policyKinds[c.Operator], p.Vhost, p.Name)
	return nil
}

func (t *txn) policiesChanged(vhost string) {
	if !slices.Contains(t.result.Policies, vhost) {
		t.result.Policies = append(t.result.Policies, vhost)
	}
}
