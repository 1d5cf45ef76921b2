package mgmt

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"amqpd/internal/amqpclient"
	"amqpd/internal/api/standbyreport"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/links/federation"
	"amqpd/internal/links/shovel"
	"amqpd/internal/policy"
	"amqpd/mgmt/jsonshape"
)

var parameterShape = jsonshape.Of[*meta.Parameter]{
	{"value", func(p *meta.Parameter) value { return jsonshape.RawJSON(p.Value) }},
	{"vhost", func(p *meta.Parameter) value { return str(p.Vhost) }},
	{"component", func(p *meta.Parameter) value { return str(p.Component) }},
	{"name", func(p *meta.Parameter) value { return str(p.Name) }},
	{"without_effect", func(p *meta.Parameter) value {
		if !slices.Contains(effectiveComponents, p.Component) {
			return str("amqpd does not have " + p.Component)
		}
		return missing
	}},
}

// effectiveComponents lists the components whose parameters have an effect in amqpd.
var effectiveComponents = []string{
	meta.ComponentPolicy, meta.ComponentOperatorPolicy, meta.ComponentVhostLimits, shovel.Kind,
	federation.ComponentUpstream, federation.ComponentSet,
}

// parameters handles GET /api/parameters, optionally followed by a component and a virtual host.
// Policies appear only when their component is requested.
func parameters(c *call) error {
	vhosts, err := c.visibleVhosts()
	if err != nil {
		return err
	}
	rows := []*meta.Parameter{}
	for _, v := range vhosts {
		if c.hasComponent(meta.ComponentPolicy) {
			rows = append(rows, policiesAsParameters(c.view(), v.Name)...)
			continue
		}
		for p := range c.view().RuntimeParameters(v.Name) {
			if !c.has("component") || p.Component == c.path("component") {
				rows = append(rows, p)
			}
		}
	}
	return items(c, parameterShape, rows)
}

// policiesAsParameters returns a virtual host's policies as parameters, which is how RabbitMQ stores
// them.
func policiesAsParameters(view *meta.View, vhost string) []*meta.Parameter {
	var rows []*meta.Parameter
	for _, p := range view.Policies(vhost) {
		value := obj(m("pattern", str(p.Pattern)), m("definition", jsonshape.FromAny(map[string]any(p.Definition))),
			m("priority", integer(p.Priority)), m("apply-to", str(applyTo(p))))
		rows = append(rows, &meta.Parameter{Vhost: vhost, Component: meta.ComponentPolicy, Name: p.Name, Value: json.RawMessage(of(value).JSON())})
	}
	slices.SortFunc(rows, func(a, b *meta.Parameter) int { return strings.Compare(a.Name, b.Name) })
	return rows
}

func (c *call) hasComponent(name string) bool {
	return c.has("component") && c.path("component") == name
}

// changesReservedParameter reports whether the call would change, as a parameter, what only an administrator may: the
// caps on a tenant, or the cluster's identity and records.
func (c *call) changesReservedParameter() bool {
	switch {
	case c.route.method == http.MethodGet:
		return false
	case c.route.path == "/api/global-parameters/{name}":
		name := c.path("name")
		return name == meta.ClusterName || name == meta.InternalClusterID || meta.IsOwnRecord(name)
	}
	return c.hasComponent(meta.ComponentVhostLimits) || c.hasComponent(meta.ComponentOperatorPolicy)
}

// findParameter returns the parameter named in the path.
func (c *call) findParameter() (*meta.Parameter, bool) {
	for p := range c.view().RuntimeParameters(c.path("vhost")) {
		if p.Component == c.path("component") && p.Name == c.path("name") {
			return p, true
		}
	}
	return nil, false
}

// parameter handles GET /api/parameters/{component}/{vhost}/{name}.
func parameter(c *call) error {
	p, exists := c.findParameter()
	if !exists {
		return notFound()
	}
	return single(c, parameterShape, p)
}

// component describes how a component's parameters are set and cleared.
type component struct {
	check func(c *call, value map[string]any) ([]meta.Command, error) // validates an object value
	list  func(c *call, value any) ([]meta.Command, error)            // validates any value; if nil, the value must be an object
	clear func(c *call) meta.Command                                  // nil means meta.DeleteParameter
}

var components = map[string]component{
	meta.ComponentOperatorPolicy: {check: operatorPolicyParameter, clear: func(c *call) meta.Command {
		return meta.DeletePolicy{Vhost: c.path("vhost"), Name: c.path("name"), Operator: true}
	}},
	meta.ComponentVhostLimits: {check: limitsParameter, clear: func(c *call) meta.Command {
		return meta.DeleteVhostLimit{Vhost: c.path("vhost")}
	}},
	federation.ComponentUpstream: {check: upstreamParameter},
	federation.ComponentSet:      {list: upstreamSetParameter},
	shovel.Kind:                  {check: shovelParameter},
}

// storeCommand returns the command that stores a parameter's value.
func (c *call) storeCommand(value any) meta.Command {
	return meta.PutParameter{Parameter: c.parameterWith(c.path("component"), value)}
}

// parameterWith returns the parameter of a link, with the virtual host and the name in the path.
func (c *call) parameterWith(component string, value any) meta.Parameter {
	return meta.Parameter{
		Vhost: c.path("vhost"), Component: component, Name: c.path("name"),
		Value: []byte(jsonshape.FromAny(policy.Normalise(value)).JSON()),
	}.InOwnVhost()
}

// invalid returns a validation error with a single message.
func invalid(fault string) error { return &policy.InvalidError{Faults: []string{fault}} }

// putParameter handles PUT /api/parameters/{component}/{vhost}/{name}.
func putParameter(c *call) error {
	b, err := c.bodyWith("value")
	if err != nil {
		return err
	}
	if _, exists := c.view().Vhost(c.path("vhost")); !exists {
		return noVhost()
	}
	name := c.path("component")
	if name == meta.ComponentPolicy {
		return badRequest("policies may not be set using this method")
	}
	component, known := components[name]
	if !known {
		return invalid("component " + name + " not found")
	}
	v, err := decodeAny(b["value"])
	if err != nil {
		return err
	}
	commands, err := component.commands(c, v)
	if err != nil {
		return err
	}
	old, exists := c.findParameter()
	for _, command := range commands {
		if err := c.applyParameter(command); err != nil {
			return err
		}
	}
	if now, set := c.findParameter(); name == shovel.Kind && exists && set && bytes.Equal(old.Value, now.Value) {
		c.retryShovel()
	}
	return c.created(!exists)
}

// applyParameter is like apply, and checks the virtual hosts that a link enters.
func (c *call) applyParameter(command meta.Command) error {
	put, is := command.(meta.PutParameter)
	if !is {
		return c.apply(command)
	}
	if err := c.checkLocalVhosts(&put.Parameter); err != nil {
		return err
	}
	return c.s.broker.PutCheckedParameter(c.requester(), put.Parameter)
}

// checkLocalVhosts requires that the caller has access to every virtual host that a link enters without a password.
func (c *call) checkLocalVhosts(p *meta.Parameter) error {
	for _, vhost := range broker.LocalVhosts(p) {
		if !c.mayEnter(vhost) {
			return invalid(`user "` + c.user.Name + `" may not connect to vhost "` + vhost + `"`)
		}
	}
	return nil
}

// commands validates a value and returns the commands that set it.
func (k component) commands(c *call, v any) ([]meta.Command, error) {
	if k.list != nil {
		return k.list(c, v)
	}
	object, isObject := v.(map[string]any)
	if !isObject {
		return nil, invalid(c.path("name") + " not a list " + amqpclient.Term(v))
	}
	return k.check(c, object)
}

// operatorPolicyParameter parses an operator policy. On this route all its keys are required.
func operatorPolicyParameter(c *call, value map[string]any) ([]meta.Command, error) {
	var faults []string
	for _, key := range []string{"pattern", "definition", "priority"} {
		if _, exists := value[key]; !exists {
			faults = append(faults, `Key "`+key+`" not found in `+c.path("name"))
		}
	}
	if len(faults) > 0 {
		return nil, &policy.InvalidError{Faults: faults}
	}
	p, err := policy.DecodePolicy(c.path("vhost"), c.path("name"), value, true)
	if err != nil {
		return nil, err
	}
	return []meta.Command{meta.PutPolicy{Policy: p, Operator: true}}, c.checkPatternCost(p.Vhost, p.Pattern)
}

// limitsParameter parses the limits of a virtual host, which replace the existing ones.
func limitsParameter(c *call, value map[string]any) ([]meta.Command, error) {
	if c.path("name") != meta.LimitsParameterName {
		return nil, badRequest("the limits of a virtual host are the parameter named %s", meta.LimitsParameterName)
	}
	if err := policy.ValidateLimits(policy.VhostLimits, value); err != nil {
		return nil, err
	}
	vhost := c.path("vhost")
	commands := []meta.Command{meta.DeleteVhostLimit{Vhost: vhost}}
	for _, l := range policy.Limits {
		if n, given := policy.Normalise(value[l.Name]).(int64); given && l.Scope == policy.VhostLimits {
			commands = append(commands, meta.PutVhostLimit{Vhost: vhost, Limit: meta.Limit{Name: l.Name, Value: n}})
		}
	}
	return commands, nil
}

// deleteParameter handles DELETE /api/parameters/{component}/{vhost}/{name}. It
// can also delete parameters of plugins that came with a definitions file.
func deleteParameter(c *call) error {
	p, exists := c.findParameter()
	if !exists {
		return notFound()
	}
	if component := components[p.Component]; component.clear != nil {
		return c.done(c.apply(component.clear(c)))
	}
	return c.done(c.apply(meta.DeleteParameter{Vhost: p.Vhost, Component: p.Component, Name: p.Name}))
}

var globalParameterShape = jsonshape.Of[*meta.GlobalParameter]{
	{"name", func(p *meta.GlobalParameter) value { return str(p.Name) }},
	{"value", func(p *meta.GlobalParameter) value { return jsonshape.RawJSON(p.Value) }},
}

// globalParameters handles GET /api/global-parameters.
func globalParameters(c *call) error {
	return items(c, globalParameterShape, slices.Collect(c.view().GlobalParameters()))
}

// globalParameter handles GET /api/global-parameters/{name}.
func globalParameter(c *call) error {
	p, exists := c.view().GlobalParameter(c.path("name"))
	if !exists || (isAboutTenants(p.Name) && !c.isAdministrator()) {
		return notFound()
	}
	return single(c, globalParameterShape, p)
}

// isAboutTenants reports whether a global parameter may say something about another tenant than the caller.
func isAboutTenants(name string) bool {
	return meta.IsFindingRecord(name) || meta.IsRestoreRecord(name) ||
		strings.HasPrefix(name, meta.AppliedGlobalPrefix) || strings.HasPrefix(name, meta.RebindPrefix) || strings.HasPrefix(name, meta.StartLoginsPrefix)
}

// putGlobalParameter handles PUT /api/global-parameters/{name}. The value may be any JSON, except that
// the cluster name must be a string.
func putGlobalParameter(c *call) error {
	b, err := c.bodyWith("value")
	if err != nil {
		return err
	}
	name := c.path("name")
	if name == meta.ClosedParameter {
		return errClosedParameter
	}
	if meta.IsRestoreRecord(name) || (strings.HasPrefix(name, meta.RebindPrefix) && !c.isAdministrator()) {
		return errRestoreRecord
	}
	if name == meta.ClusterName {
		if _, err := b.mandatoryText("value"); err != nil {
			return err
		}
	}
	_, exists := c.view().GlobalParameter(name)
	if err := c.apply(meta.PutGlobalParameter{Parameter: meta.GlobalParameter{Name: name, Value: b["value"]}}); err != nil {
		return err
	}
	return c.created(!exists)
}

// deleteGlobalParameter handles DELETE /api/global-parameters/{name}.
func deleteGlobalParameter(c *call) error {
	if c.path("name") == meta.InternalClusterID {
		return badRequest("the cluster's own identity cannot be deleted")
	}
	if c.path("name") == meta.ClosedParameter {
		return errClosedParameter
	}
	if meta.IsRestoreRecord(c.path("name")) {
		return errRestoreRecord
	}
	standbys := standbyreport.Records(c.view())
	err := c.apply(meta.DeleteGlobalParameter{Name: c.path("name")})
	if err == nil {
		c.auditForgotten(standbys, c.path("name"))
	}
	return c.done(err)
}
