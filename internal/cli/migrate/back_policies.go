package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"maps"
	"net/http"
	"slices"
	"strings"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/importer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/definitions/document"
	"amqpd/internal/policy"
)

// This file reduces policies to the keys that a RabbitMQ takes, which depend on its version and its plugins.

// probeKey is a policy key that no broker knows. A policy that has it is always refused, so asking with it changes
// nothing, and the refusal shows whether anything else is wrong.
const probeKey = "amqpd-probe"

// fillerLength is a max-length that no queue reaches.
const fillerLength int64 = 1_000_000_000_000

// fillers are policy keys that change no behaviour. A policy applies only to the queue types that support all its keys, so
// a filler keeps a reduced policy on its types, and from being empty. The last is for any other set of types.
var fillers = []struct {
	kinds []policy.Kind
	key   string
	value any
}{
	{[]policy.Kind{policy.Classic}, "queue-mode", "default"},
	{[]policy.Kind{policy.Quorum}, "dead-letter-strategy", "at-most-once"},
	{[]policy.Kind{policy.Stream}, "initial-cluster-size", json.Number("3")},
	{nil, "max-length", json.Number(fmt.Sprint(fillerLength))},
}

// policyProbe asks a broker what it takes in policies.
type policyProbe struct {
	node    *nodeclient.Client
	vhost   string
	answers map[string]bool // by request
}

// takes reports whether the broker would take a policy of a kind in policyKinds.
func (p *policyProbe) takes(ctx context.Context, kind, applyTo string, keys map[string]any) (bool, error) {
	definition := map[string]any{probeKey: 1}
	maps.Copy(definition, keys)
	request := fmt.Sprint(kind, applyTo, definition)
	answer, asked := p.answers[request]
	if asked {
		return answer, nil
	}
	route := nodeclient.Path(kind, p.vhost, probeKey)
	err := p.node.Do(ctx, http.MethodPut, route, object{"pattern": "^$", "apply-to": applyTo, "definition": definition}, nil)
	if err == nil { // it takes any key
		return true, p.node.Do(ctx, http.MethodDelete, route, nil, nil)
	}
	if !nodeclient.HasStatus(err, http.StatusBadRequest) {
		return false, err
	}
	reason := html.UnescapeString(err.Error())
	answer = strings.Contains(reason, `[{<<"`+probeKey+`">>,1}]`) && !strings.Contains(reason, "apply-to")
	p.answers[request] = answer
	return answer, nil
}

// refusedKeys returns the keys of a definition that the broker does not take.
func (p *policyProbe) refusedKeys(ctx context.Context, kind string, definition map[string]any) (refused []string, err error) {
	for _, key := range slices.Sorted(maps.Keys(definition)) {
		asked := map[string]any{key: definition[key]}
		for _, companion := range []string{"ha-mode", "ha-params"} { // the keys for mirroring are valid only together
			if strings.HasPrefix(key, "ha-") && definition[companion] != nil {
				asked[companion] = definition[companion]
			}
		}
		taken, err := p.takes(ctx, kind, "queues", asked)
		if err != nil {
			return nil, err
		}
		if !taken {
			refused = append(refused, key)
		}
	}
	return refused, nil
}

// reducePolicies reduces the policies and operator policies in definitions. present has the target's definitions.
func (m *migration) reducePolicies(ctx context.Context, definitions, present object, targetGeneration int) (err error) {
	vhosts := document.Items(present, "vhosts")
	if len(vhosts) == 0 {
		return errors.New("it has no virtual host in which to check policies; add one")
	}
	probe := &policyProbe{m.target, importer.Text(vhosts[0]["name"]), map[string]bool{}}
	reduce := func(kind string, item, body map[string]any) (keep bool) {
		if err == nil {
			keep, err = m.reducePolicy(ctx, probe, kind, item, body, targetGeneration)
		}
		return keep
	}
	document.Edit(definitions, "policies", func(item map[string]any) bool { return reduce(policyKinds[0], item, item) })
	document.Edit(definitions, "parameters", func(item map[string]any) bool {
		body, _ := item["value"].(map[string]any)
		switch {
		case item["component"] != meta.ComponentOperatorPolicy:
			return true
		case m.policiesLocked:
			m.warnOfLocked(item, present)
			return false
		}
		return reduce(policyKinds[1], item, body)
	})
	return err
}

// reducePolicy reduces the body of one policy, and reports whether the target can have it at all.
func (m *migration) reducePolicy(ctx context.Context, probe *policyProbe, kind string, item, body map[string]any, targetGeneration int) (bool, error) {
	operator := kind == policyKinds[1]
	name := fmt.Sprintf("policy '%s' in vhost '%s'", item["name"], item["vhost"])
	if operator {
		name = "operator " + name
	}
	definition, _ := body["definition"].(map[string]any)
	refused, err := probe.refusedKeys(ctx, kind, definition)
	if err != nil {
		return false, err
	}
	applyTo := cmp.Or(importer.Text(body["apply-to"]), "all")
	applies, err := probe.takes(ctx, kind, applyTo, nil)
	if err != nil || applies && len(refused) == 0 {
		return true, err
	}
	if operator && !applies { // no filler is allowed in an operator policy to keep it from other queues
		m.warn("%s is left out, because the target does not know apply-to %s", name, applyTo)
		return false, nil
	}
	kinds := queueKindsOf(body, m.from.generation.Number)
	var changes []string
	for _, key := range refused {
		delete(definition, key)
	}
	if len(refused) > 0 {
		changes = append(changes, "loses "+strings.Join(refused, ", "))
	}
	if !applies {
		body["apply-to"] = "queues"
		changes = append(changes, "gets apply-to queues instead of "+applyTo)
	}
	if len(definition) == 0 || !operator && len(queueKindsOf(body, targetGeneration)) > len(kinds) {
		changes = append(changes, fill(definition, kinds, operator)...)
	}
	m.warn("the target cannot take %s as it is: it %s", name, strings.Join(changes, ", and "))
	return true, nil
}

// fill adds the filler for a set of queue types to a definition, and says so.
func fill(definition map[string]any, kinds []policy.Kind, operator bool) (changes []string) {
	filler := fillers[len(fillers)-1]
	for _, f := range fillers {
		if !operator && len(kinds) > 0 && slices.Equal(f.kinds, kinds) {
			filler = f
		}
	}
	if definition[filler.key] != nil {
		return nil
	}
	definition[filler.key] = filler.value
	return []string{fmt.Sprintf("gets %s %v so that it stays on the same queues", filler.key, filler.value)}
}

// queueKindsOf returns the queue types to which a policy can apply.
func queueKindsOf(body map[string]any, generation int) (kinds []policy.Kind) {
	p := policy.Policy{Name: probeKey, Pattern: ".*", ApplyTo: importer.Text(body["apply-to"])}
	encoded, _ := json.Marshal(body["definition"]) // it was decoded from JSON
	_ = p.Definition.UnmarshalJSON(encoded)
	matcher := (&policy.Matcher{Generation: generation}).Renewed([]policy.Policy{p})
	for _, kind := range []policy.Kind{policy.Classic, policy.Quorum, policy.Stream} {
		if matcher.Match("q", kind.Target()) != nil {
			kinds = append(kinds, kind)
		}
	}
	return kinds
}
