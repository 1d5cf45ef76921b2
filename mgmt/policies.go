package mgmt

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"amqpd/internal/auth"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/mgmt/jsonshape"
)

// policyShape is the JSON form of a policy or operator policy (management-api §6.3).
func (c *call) policyShape() jsonshape.Of[policy.Policy] {
	return slices.Concat(policyFields, jsonshape.Of[policy.Policy]{{"passed_over_by", c.passedOverBy}, {"without_effect", c.policyWithoutEffect}})
}

var policyFields = jsonshape.Of[policy.Policy]{
	{"vhost", func(p policy.Policy) value { return str(p.Vhost) }},
	{"name", func(p policy.Policy) value { return str(p.Name) }},
	{"pattern", func(p policy.Policy) value { return str(p.Pattern) }},
	{"apply-to", func(p policy.Policy) value { return str(applyTo(p)) }},
	{"definition", func(p policy.Policy) value { return jsonshape.FromAny(map[string]any(p.Definition)) }},
	{"priority", func(p policy.Policy) value { return integer(p.Priority) }},
}

// passedOverBy lists, by queue type, the keys that keep a policy off that type. Streams refuse most keys
// of queues, so they are listed only for a policy that is meant for them.
func (c *call) passedOverBy(p policy.Policy) value {
	by := object{}
	for _, k := range supportedKinds {
		if keys := p.PassedOver(c.s.broker.Generation(), k); keys != nil && (k != policy.Stream || meantForStreams(&p)) {
			by = append(by, m(k.String(), strs(keys)))
		}
	}
	if len(by) == 0 {
		return missing
	}
	return of(by)
}

// meantForStreams reports whether a policy applies only to streams, or has a key of their retention.
func meantForStreams(p *policy.Policy) bool {
	return p.ApplyTo == "streams" || p.Definition["max-age"] != nil || p.Definition["stream-max-segment-size-bytes"] != nil
}

// supportedKinds lists the queue types that amqpd supports.
var supportedKinds = []policy.Kind{policy.Classic, policy.Quorum, policy.Stream}

// policyWithoutEffect explains which parts of a policy have no effect in amqpd. It returns missing if
// all of it applies.
func (c *call) policyWithoutEffect(p policy.Policy) value {
	skipped := c.s.broker.WhySkipped(&p)
	if skipped != "" {
		return str(skipped)
	}
	if keys := p.Definition.Unknown(); len(keys) > 0 {
		return str("amqpd does not have " + strings.Join(keys, ", "))
	}
	switch named, unknown := c.namedNodes(p); {
	case len(unknown) == 0:
		return withoutEffect(p.Pattern)
	case len(unknown) == len(named):
		return str("the cluster has no node named " + strings.Join(unknown, " or ") + ", so the queues are not replicated")
	default:
		return str("the cluster has no node named " + strings.Join(unknown, " or ") + ", so only the other nodes get replicas")
	}
}

// namedNodes returns the nodes on which a policy with ha-mode nodes places replicas, and those of them
// that are not in the cluster.
func (c *call) namedNodes(p policy.Policy) (named, unknown []string) {
	s, _ := policy.Resolve(policy.Classic, nil, &p, nil)
	named, _ = s.HAParams.([]string)
	for _, name := range named {
		if _, member := c.view().NodeNamed(name); !member && name != c.s.broker.NodeName() {
			unknown = append(unknown, name)
		}
	}
	return named, unknown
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
	if c.query("reach") == "true" {
		return items(c, slices.Concat(c.policyShape(), s.reachFields(c)), rows)
	}
	return items(c, c.policyShape(), rows)
}

// get responds with a single policy.
func (s policyKind) get(c *call) error {
	p, exists := s.one(c.view(), c.path("vhost"), c.path("name"))
	if !exists {
		return notFound()
	}
	return single(c, c.policyShape(), *p)
}

// put creates or replaces a policy. The policy is in effect when the response is sent.
func (s policyKind) put(c *call) error {
	command, err := s.putCommand(c)
	if err != nil {
		return err
	}
	_, exists := s.one(c.view(), c.path("vhost"), c.path("name"))
	if err := c.apply(command); err != nil {
		return err
	}
	return c.created(!exists)
}

// putCommand validates the policy in the request, and returns the command that sets it.
func (s policyKind) putCommand(c *call) (meta.Command, error) {
	b, err := c.body()
	if err != nil {
		return nil, err
	}
	vhost, name := c.path("vhost"), c.path("name")
	if _, exists := c.view().Vhost(vhost); !exists {
		return nil, noVhost()
	}
	if err := b.require("pattern", "definition"); err != nil {
		return nil, err
	}
	raw, err := b.decoded()
	if err != nil {
		return nil, err
	}
	p, err := policy.DecodePolicy(vhost, name, raw, s.operator)
	if err != nil {
		if s.operator { // these errors are not HTML-escaped (management-api §14.2)
			err = unescaped(err)
		}
		return nil, err
	}
	return meta.PutPolicy{Policy: p, Operator: s.operator}, c.checkPatternCost(vhost, p.Pattern)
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
	added := p.Size()
	if c.batch != nil {
		c.batch.patterns[vhost] += added
		added = c.batch.patterns[vhost]
	}
	if c.s.broker.PolicyPatterns(vhost)+added > policy.MaxPatterns {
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
func (s policyKind) delete(c *call) error { return c.done(c.apply(s.deleteCommand(c))) }

func (s policyKind) deleteCommand(c *call) meta.Command {
	return meta.DeletePolicy{Vhost: c.path("vhost"), Name: c.path("name"), Operator: s.operator}
}

// policyKeyShape describes a queue argument or policy key for the console's forms. It is an amqpd
// extension; RabbitMQ's console hard-codes this information.
var policyKeyShape = jsonshape.Of[*policy.Row]{
	{"key", func(r *policy.Row) value { return jsonshape.StringOrMissing(r.Key) }},
	{"argument", func(r *policy.Row) value { return jsonshape.StringOrMissing(r.Argument) }},
	{"type", func(r *policy.Row) value { return str(formNames[keyCheck(r).Form]) }},
	{"choices", func(r *policy.Row) value {
		if c := keyCheck(r); c.Words != nil {
			return strs(c.Words)
		}
		return missing
	}},
	{"minimum", func(r *policy.Row) value {
		if c := keyCheck(r); bounded(c) && c.Min != math.MinInt64 || c.Form == policy.FormNumber {
			return integer(c.Min)
		}
		return missing
	}},
	{"maximum", func(r *policy.Row) value {
		if c := keyCheck(r); bounded(c) && c.Max != math.MaxInt64 {
			return integer(c.Max)
		}
		return missing
	}},
	{"argument_kinds", func(r *policy.Row) value {
		return keyKinds(r, r.Argument != "", func(u policy.Use) bool { return u.Position > 0 })
	}},
	{"policy_kinds", func(r *policy.Row) value {
		return keyKinds(r, r.Key != "", func(u policy.Use) bool { return u.Policy > policy.Ignored })
	}},
	{"operator", func(r *policy.Row) value { return boolean(r.Operator != policy.Refused) }},
	{"changeable", func(r *policy.Row) value { return onlyTrue(r.Running) }},
	{"without_effect", func(r *policy.Row) value {
		return onlyTrue(strings.HasPrefix(r.Doc, "Accepted") && strings.Contains(r.Doc, noEffect))
	}},
	{"description", func(r *policy.Row) value { return str(r.Doc) }},
	{"classic_with", func(r *policy.Row) value { return jsonshape.StringOrMissing(r.ClassicWith) }}, // classic queues take the row beside that key
	{"passed_over_by", func(r *policy.Row) value { // queue types that ignore a policy with this key
		kinds := []string{}
		for _, k := range supportedKinds {
			if r.Key != "" && r.Kinds[k].Policy == policy.Refused {
				kinds = append(kinds, k.String())
			}
		}
		return strs(kinds)
	}},
}

// noEffect is in the description of a key that is accepted only for compatibility.
const noEffect = "but has no effect"

// formNames maps each value form to the input type that the console shows.
var formNames = [...]string{
	policy.FormAny: "any", policy.FormInteger: "integer", policy.FormText: "text", policy.FormName: "text", policy.FormWord: "choice",
	policy.FormFlag: "boolean", policy.FormAge: "age", policy.FormNodes: "nodes", policy.FormCount: "integer or choice",
	policy.FormOffset: "offset", policy.FormCredit: "table", policy.FormNumber: "number", policy.FormRate: "rate",
}

// keyCheck returns the validation rule of the policy key or, if the row has none, of the argument.
func keyCheck(r *policy.Row) *policy.Check {
	if r.Key != "" {
		return &r.Policy
	}
	return &r.Arg
}

func bounded(c *policy.Check) bool {
	return c.Form == policy.FormInteger || c.Form == policy.FormCount
}

// keyKinds lists what a row applies to: queue types, or exchanges.
func keyKinds(r *policy.Row, has bool, uses func(policy.Use) bool) value {
	var all []value
	switch {
	case !has:
	case r.On == policy.OnExchange:
		all = append(all, str("exchange"))
	default:
		for k, use := range r.Kinds {
			if uses(use) {
				all = append(all, str(policy.Kind(k).String()))
			}
		}
	}
	return list(all...)
}

// getPolicyKeys handles GET /api/policy-keys.
func getPolicyKeys(c *call) error {
	var rows []*policy.Row
	for _, r := range policy.Table {
		if c.s.broker.Generation() < r.ClassicSince {
			r.Kinds[policy.Classic].Policy = policy.Refused
		}
		if r.On != policy.OnConsumer {
			rows = append(rows, &r)
		}
	}
	return items(c, policyKeyShape, rows)
}
