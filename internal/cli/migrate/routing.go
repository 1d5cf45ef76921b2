package migrate

import (
	"context"
	"encoding/json"
	"net/http"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/importer"
	"amqpd/internal/definitions/document"
	"amqpd/internal/definitions/importplan"
	"amqpd/internal/policy"
)

// This file has the exchanges and bindings of an inventory.

// definedExchange is an exchange in a broker's definitions.
type definedExchange struct {
	kind      string // of a delayed exchange, with the type by which it routes
	durable   bool
	arguments amqp.Table
	policy    string // as the broker reports it; "" if that is not known
}

// definedBinding is a binding in a broker's definitions.
type definedBinding struct {
	source      queueKey
	destination string
	toExchange  bool
	key         string
	arguments   string // JSON, or "" for none
}

// mayMatch reports whether a binding of an exchange of the given type can match a routing key. In doubt it can.
func (v *inventory) mayMatch(b definedBinding, kind, key string) bool {
	switch kind {
	case "direct", "x-delayed-message (direct)":
		return b.key == key
	case "topic", "x-delayed-message (topic)":
		if v.topics[b.key] == nil {
			v.topics[b.key] = exchange.NewTopicPattern(b.key)
		}
		return v.topics[b.key].Matches([]byte(key))
	}
	return true
}

// readRouting fetches the exchanges and bindings of a node, and its limits on the number of queues.
func (v *inventory) readRouting(ctx context.Context, n *nodeclient.Client) error {
	var definitions object
	err := n.Do(ctx, http.MethodGet, "/api/definitions", nil, &definitions)
	if err != nil {
		return err
	}
	v.addRouting(definitions)
	v.addQueueLimits(definitions)
	var listed []placed
	err = n.Do(ctx, http.MethodGet, "/api/exchanges?columns=vhost,name,policy", nil, &listed)
	for _, p := range listed {
		x := v.exchange(queueKey{p.Vhost, p.Name})
		if x != nil {
			x.policy = p.Policy
		}
	}
	return err
}

// addRouting adds the exchanges and bindings in definitions. As in an import, an existing exchange stays as it is.
func (v *inventory) addRouting(definitions object) {
	for _, item := range document.Items(definitions, "exchanges") {
		key := itemKey(item, "name")
		if v.exchanges[key] != nil {
			continue
		}
		arguments, _ := item["arguments"].(map[string]any)
		x := &definedExchange{kind: importer.Text(item["type"]), durable: item["durable"] == true, arguments: argumentTable(arguments)}
		if x.kind == "x-delayed-message" {
			x.kind += " (" + importer.Text(arguments["x-delayed-type"]) + ")"
		}
		v.exchanges[key] = x
	}
	for _, item := range document.Items(definitions, "bindings") {
		b := definedBinding{
			source: itemKey(item, "source"), destination: importer.Text(item["destination"]),
			toExchange: item["destination_type"] == "exchange", key: importer.Text(item["routing_key"]),
		}
		arguments, _ := item["arguments"].(map[string]any)
		if len(arguments) > 0 {
			encoded, _ := json.Marshal(arguments) // it was decoded from JSON
			b.arguments = string(encoded)
		}
		if !v.bound[b] {
			v.bound[b] = true
			v.bindings[b.source] = append(v.bindings[b.source], b)
		}
	}
}

// exchange returns nil if there is no such exchange.
func (v *inventory) exchange(key queueKey) *definedExchange {
	if v.exchanges[key] == nil && importplan.BuiltInTypes[key.name] != "" {
		v.exchanges[key] = &definedExchange{kind: importplan.BuiltInTypes[key.name], durable: true}
	}
	return v.exchanges[key]
}

// alternates returns the settings that an exchange may have, the most likely first.
func (v *inventory) alternates(key queueKey) (possible []policy.Settings) {
	x := v.exchange(key)
	for _, p := range v.candidates(0, key, policy.TargetExchange, x.policy) {
		possible = append(possible, policy.ResolveExchange(x.arguments, p))
	}
	return possible
}

func argumentTable(arguments map[string]any) (table amqp.Table) {
	encoded, _ := json.Marshal(arguments) // it was decoded from JSON
	_ = table.UnmarshalJSON(encoded)      // a broker has accepted them
	return table
}
