package ctl

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"slices"

	"amqpd/internal/cli/binnotes"
	"amqpd/internal/policy"
	"amqpd/internal/rabbitmq/generation"
)

// raw validates JSON text, and fails with RabbitMQ's error if it is invalid.
func raw(text string) (json.RawMessage, error) {
	if !json.Valid([]byte(text)) {
		return nil, fail(exitUnavailable, "JSON decoding error. Reason: badarg")
	}
	return json.RawMessage(text), nil
}

// set sends a PUT that may fail validation, and reports the node's reason.
func (c *call) set(path string, body any) error {
	err := c.put(path, body)
	if hasStatus(err, http.StatusBadRequest) {
		return fail(exitUnavailable, "%s", html.UnescapeString(err.Error()))
	}
	return err
}

// unset clears a parameter or policy.
func (c *call) unset(path string) error {
	err := c.delete(path)
	if hasStatus(err, http.StatusNotFound) {
		return fail(exitUnavailable, "Parameter does not exist")
	}
	return err
}

// compact removes the white space from JSON, keeping the order of keys.
func compact(text json.RawMessage) string {
	var b bytes.Buffer
	_ = json.Compact(&b, text) // the node sends only valid JSON
	return b.String()
}

// policies describes one of the two kinds of policies.
type policies struct {
	kind string // the path segment in the management API
	what string // in banners
	list string
}

var (
	userPolicies     = policies{"policies", "policy", "policies"}
	operatorPolicies = policies{"operator-policies", "operator policy", "operator policy overrides"}
)

func setPolicy(c *call) error           { return userPolicies.set(c, "policy") }
func setOperatorPolicy(c *call) error   { return operatorPolicies.set(c, "operator policy override") }
func clearPolicy(c *call) error         { return userPolicies.clear(c) }
func clearOperatorPolicy(c *call) error { return operatorPolicies.clear(c) }
func listPolicies(c *call) error        { return userPolicies.print(c) }
func listOperatorPolicies(c *call) error {
	return operatorPolicies.print(c)
}

// set creates or updates a policy.
func (p *policies) set(c *call, what string) error {
	name, pattern, definition := c.args[0], c.args[1], c.args[2]
	priority, err := c.number("priority", 0)
	if err != nil {
		return c.misused("Invalid options for this command:\n--priority : " + c.text("priority"))
	}
	c.banner(`Setting %s "%s" for pattern "%s" to "%s" with priority "%d" for vhost "%s" ...`, what, name, pattern, definition, priority, c.vhost)
	if err := c.requireVhost(); err != nil {
		return err
	}
	value, err := raw(definition)
	if err != nil {
		return err
	}
	value = withUnits(value)
	body := object{"pattern": pattern, "definition": value, "priority": priority, "apply-to": cmp.Or(c.text("apply-to"), "all")}
	preview := c.preview(path("preview", p.kind, c.vhost, name), body)
	c.watchBin(binnotes.Scope{Vhost: c.vhost}, preview.Queues.Dropping > 0)
	if err := c.set(path(p.kind, c.vhost, name), body); err != nil {
		return err
	}
	c.warnOf(&preview, value)
	var stored struct {
		WithoutEffect string `json:"without_effect"`
	}
	if c.get(path(p.kind, c.vhost, name), &stored) == nil && stored.WithoutEffect != "" {
		fmt.Fprintf(c.Err, "Warning: %s\n", stored.WithoutEffect)
	}
	return nil
}

// clear deletes a policy.
func (p *policies) clear(c *call) error {
	name := c.args[0]
	c.banner(`Clearing %s "%s" on vhost "%s" ...`, p.what, name, c.vhost)
	preview := c.preview(path("preview", p.kind, c.vhost, name, "deletion"), nil)
	c.watchBin(binnotes.Scope{Vhost: c.vhost}, preview.Queues.Dropping > 0)
	if err := c.unset(path(p.kind, c.vhost, name)); err != nil {
		return err
	}
	c.warnOf(&preview, nil)
	return nil
}

// print lists policies.
func (p *policies) print(c *call) error {
	c.banner(`Listing %s for vhost "%s" ...`, p.list, c.vhost)
	if err := c.requireVhost(); err != nil {
		return err
	}
	var found []listedPolicy
	if err := c.get(path(p.kind, c.vhost), &found); err != nil {
		return err
	}
	return c.print(policyRows(found))
}

// listedPolicy is a policy as the management API lists it.
type listedPolicy struct {
	Vhost, Name, Pattern string
	ApplyTo              string `json:"apply-to"`
	Definition           json.RawMessage
	Priority             int64
}

func policyRows(list []listedPolicy) rows {
	r := rows{columns: []string{"vhost", "name", "pattern", "apply-to", "definition", "priority"}, blankIfEmpty: true}
	for _, one := range list {
		r.list = append(r.list, []any{one.Vhost, one.Name, one.Pattern, one.ApplyTo, compact(one.Definition), json.Number(fmt.Sprint(one.Priority))})
	}
	return r
}

// listMatchingPolicies implements rabbitmq-diagnostics list_policies_that_match.
func listMatchingPolicies(c *call) error {
	kind, name := cmp.Or(c.text("object-type"), "queue"), c.args[0]
	if kind != "queue" && kind != "exchange" {
		return c.badArgument(": --object-type must be queue or exchange")
	}
	c.banner("Listing policies that match %s '%s' in vhost '%s' ...", kind, name, c.vhost)
	var found struct{ Type string }
	if err := c.get(path(kind+"s", c.vhost, name)+"?columns=type", &found); hasStatus(err, http.StatusNotFound) {
		return &failure{exitData, "Object (queue, stream, exchange, etc) was not found"}
	} else if err != nil {
		return err
	}
	target := policy.TargetExchange
	if queueType, _ := policy.ParseKind(found.Type); kind == "queue" {
		target = queueType.Target()
	}
	var all []listedPolicy
	if err := c.get(path("policies", c.vhost), &all); err != nil {
		return err
	}
	return c.printAs("pretty_table", policyRows(c.matching(all, name, target)))
}

// matching returns the policies that match a name, in the order of their precedence.
func (c *call) matching(all []listedPolicy, name string, target policy.Target) []listedPolicy {
	rules := policy.Matcher{Generation: generation.OfVersion(c.rabbitMQVersion()).Number}
	all = slices.DeleteFunc(all, func(one listedPolicy) bool {
		p := policy.Policy{Name: one.Name, Pattern: one.Pattern, ApplyTo: one.ApplyTo}
		return json.Unmarshal(one.Definition, &p.Definition) != nil || rules.Renewed([]policy.Policy{p}).Match(name, target) == nil
	})
	slices.SortFunc(all, func(a, b listedPolicy) int {
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(b.Name, a.Name))
	})
	return all
}

// parameter is a runtime parameter.
type parameter struct {
	Component, Name string
	Value           json.RawMessage
}

// setParameter implements rabbitmqctl set_parameter.
func setParameter(c *call) error {
	component, name := c.args[0], c.args[1]
	c.banner(`Setting runtime parameter "%s" for component "%s" to "%s" in vhost "%s" ...`, name, component, c.args[2], c.vhost)
	value, err := raw(c.args[2])
	if err != nil {
		return err
	}
	return c.set(path("parameters", component, c.vhost, name), object{"value": value})
}

// clearParameter implements rabbitmqctl clear_parameter.
func clearParameter(c *call) error {
	c.banner(`Clearing runtime parameter "%s" for component "%s" on vhost "%s" ...`, c.args[1], c.args[0], c.vhost)
	return c.unset(path("parameters", c.args[0], c.vhost, c.args[1]))
}

// listParameters implements rabbitmqctl list_parameters.
func listParameters(c *call) error {
	c.banner(`Listing runtime parameters for vhost "%s" ...`, c.vhost)
	if err := c.requireVhost(); err != nil {
		return err
	}
	var found []struct {
		parameter
		Vhost string
	}
	if err := c.get("/api/parameters", &found); err != nil {
		return err
	}
	r := rows{columns: []string{"component", "name", "value"}, blankIfEmpty: true}
	for _, p := range found {
		if p.Vhost == c.vhost {
			r.list = append(r.list, []any{p.Component, p.Name, c.parameterText(p.Value)})
		}
	}
	return c.print(r)
}

// setGlobalParameter implements rabbitmqctl set_global_parameter.
func setGlobalParameter(c *call) error {
	c.banner(`Setting global runtime parameter "%s" to "%s" ...`, c.args[0], c.args[1])
	value, err := raw(c.args[1])
	if err != nil {
		return err
	}
	return c.set(path("global-parameters", c.args[0]), object{"value": value})
}

// clearGlobalParameter implements rabbitmqctl clear_global_parameter.
func clearGlobalParameter(c *call) error {
	c.banner(`Clearing global runtime parameter "%s" ...`, c.args[0])
	return c.unset(path("global-parameters", c.args[0]))
}

// listGlobalParameters implements rabbitmqctl list_global_parameters.
func listGlobalParameters(c *call) error {
	c.banner("Listing global runtime parameters ...")
	var found []parameter
	if err := c.get("/api/global-parameters", &found); err != nil {
		return err
	}
	r := rows{columns: []string{"name", "value"}, blankIfEmpty: true}
	for _, p := range found {
		r.list = append(r.list, []any{p.Name, c.parameterText(p.Value)})
	}
	return c.print(r)
}
