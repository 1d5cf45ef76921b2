package mgmt

import (
	"cmp"
	"slices"
	"strings"

	"amqpd/broker/auth"
	"amqpd/cluster/meta"
	"amqpd/policy"
)

// policyShape is the JSON form of a policy or operator policy (management-api §6.3).
var policyShape = shape[policy.Policy]{
	{"vhost", func(p policy.Policy) value { return str(p.Vhost) }},
	{"name", func(p policy.Policy) value { return str(p.Name) }},
	{"pattern", func(p policy.Policy) value { return str(p.Pattern) }},
	{"apply-to", func(p policy.Policy) value { return str(applyTo(p)) }},
	{"definition", func(p policy.Policy) value { return of(anyComposite(map[string]any(p.Definition))) }},
	{"priority", func(p policy.Policy) value { return integer(p.Priority) }},
	{"without_effect", func(p policy.Policy) value { return policyWithoutEffect(p) }},
	{"passed_over_by", func(p policy.Policy) value {
		by := object{}
		for _, k := range supportedKinds {
			if keys := p.PassedOver(k); keys != nil {
				by = append(by, m(k.String(), strs(keys)))
			}
		}
		if len(by) == 0 {
			return missing
		}
		return of(by)
	}},
}

// supportedKinds lists the queue types that amqpd supports.
var supportedKinds = []policy.Kind{policy.Classic, policy.Quorum}

// policyWithoutEffect explains which parts of a policy have no effect in amqpd. It returns missing if
// all of it applies.
func policyWithoutEffect(p policy.Policy) value {
	if keys := p.Definition.Unknown(); len(keys) > 0 {
		return str("amqpd does not have " + strings.Join(keys, ", "))
	}
	return withoutEffect(p.Pattern)
}

func applyTo(p policy.Policy) string {
	if p.ApplyTo == "" {
		return "all"
	}
	return p.ApplyTo
}

// policyKind holds the differences between user policies and operator policies.
type policyKind struct {
	operator bool
	all      func(v *meta.View, vhost string) []policy.Policy
	one      func(v *meta.View, vhost, name string) (*policy.Policy, bool)
}

var (
	userPolicies     = policyKind{false, (*meta.View).Policies, (*meta.View).Policy}
	operatorPolicies = policyKind{true, (*meta.View).OperatorPolicies, (*meta.View).OperatorPolicy}
)

// list responds with all policies, or those of one virtual host, in order of increasing priority.
func (s policyKind) list(c *call) error {
	vhosts, err := c.visibleVhosts()
	if err != nil {
		return err
	}
	rows := []policy.Policy{}
	for _, v := range vhosts {
		rows = append(rows, s.all(c.view(), v.Name)...)
	}
	slices.SortStableFunc(rows, func(a, b policy.Policy) int {
		return cmp.Or(cmp.Compare(a.Priority, b.Priority), cmp.Compare(a.Vhost, b.Vhost), cmp.Compare(a.Name, b.Name))
	})
	return items(c, policyShape, rows)
}

// get responds with a single policy.
func (s policyKind) get(c *call) error {
	p, exists := s.one(c.view(), c.path("vhost"), c.path("name"))
	if !exists {
		return notFound()
	}
	return single(c, policyShape, *p)
}

// put creates or replaces a policy. The policy is in effect when the response is sent.
func (s policyKind) put(c *call) error {
	b, err := c.body()
	if err != nil {
		return err
	}
	vhost, name := c.path("vhost"), c.path("name")
	if _, exists := c.view().Vhost(vhost); !exists {
		return noVhost()
	}
	if err := b.require("pattern", "definition"); err != nil {
		return err
	}
	raw, err := b.decoded()
	if err != nil {
		return err
	}
	p, err := policy.DecodePolicy(vhost, name, raw, s.operator)
	if err != nil {
		if s.operator { // these errors are not HTML-escaped (management-api §14.2)
			err = unescaped(err)
		}
		return err
	}
	if err := c.checkPatternCost(vhost, p.Pattern); err != nil {
		return err
	}
	_, exists := s.one(c.view(), vhost, name)
	if err := c.apply(meta.PutPolicy{Policy: p, Operator: s.operator}); err != nil {
		return err
	}
	return c.created(!exists)
}

// withoutEffect explains why stored patterns match nothing. It returns missing if they are valid.
func withoutEffect(patterns ...string) value {
	if err := auth.CheckPatterns(patterns...); err != nil {
		return str(err.Error())
	}
	return missing
}

// checkPatternCost rejects a pattern that is too expensive. A policy's pattern is kept compiled and is
// matched against the name of every queue and exchange.
func (c *call) checkPatternCost(vhost, pattern string) error {
	p, err := policy.CompilePattern(pattern)
	if err != nil {
		return err
	}
	if c.s.broker.PolicyPatterns(vhost)+p.Size() > policy.MaxPatterns {
		return badRequest("the combined size of the policy patterns in vhost '%s' is too large", vhost)
	}
	var names []string
	for q := range c.view().Queues(vhost) {
		names = append(names, q.Name)
	}
	for x := range c.view().Exchanges(vhost) {
		names = append(names, x.Name)
	}
	_, err = filtered(names, p.MatchString)
	return err
}

// delete deletes a policy.
func (s policyKind) delete(c *call) error {
	return c.done(c.apply(meta.DeletePolicy{Vhost: c.path("vhost"), Name: c.path("name"), Operator: s.operator}))
}
