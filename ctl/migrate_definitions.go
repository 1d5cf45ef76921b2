package ctl

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"amqpd/internal/importplan"
	"amqpd/migrate"
)

// exportDefinitions returns the source's definitions, minus migrate's own queues and those of unknown
// types, with their bindings.
func (m *migration) exportDefinitions(ctx context.Context) (object, error) {
	var definitions object
	if err := m.source.do(ctx, http.MethodGet, "/api/definitions", nil, &definitions); err != nil {
		return nil, err
	}
	// edit removes the items of a section for which keep returns false. keep may modify an item.
	edit := func(section string, keep func(item map[string]any) bool) {
		if items, ok := definitions[section].([]any); ok {
			definitions[section] = slices.DeleteFunc(items, func(item any) bool {
				fields, ok := item.(map[string]any)
				return ok && !keep(fields)
			})
		}
	}
	keyOf := func(item map[string]any, field string) queueKey {
		return queueKey{fmt.Sprint(item["vhost"]), fmt.Sprint(item[field])}
	}
	kept := map[queueKey]bool{}
	edit("queues", func(item map[string]any) bool {
		key := keyOf(item, "name")
		if q := m.from.queues[key]; q != nil {
			kind, known := q.kind()
			if !known {
				return false
			}
			if arguments, ok := item["arguments"].(map[string]any); ok && arguments["x-queue-type"] == nil {
				arguments["x-queue-type"] = kind.String() // otherwise the target's default type would apply
			}
		}
		kept[key] = !isCheckpoint(key.name)
		return kept[key]
	})
	edit("bindings", func(item map[string]any) bool {
		return item["destination_type"] != "queue" || kept[keyOf(item, "destination")]
	})
	hasGuest := false
	edit("users", func(item map[string]any) bool {
		hasGuest = hasGuest || item["name"] == "guest"
		return true
	})
	if !hasGuest && m.get(path("users", "guest"), nil) == nil {
		fmt.Fprintln(m.Err, "Warning: this node has the user 'guest', and the source does not; 'amqpd ctl delete_user guest' removes it")
	}
	return definitions, m.describeVhosts(ctx, definitions)
}

// describeVhosts adds the descriptions and tags of the virtual hosts, which RabbitMQ 3.10 does not export.
func (m *migration) describeVhosts(ctx context.Context, definitions object) error {
	var listed []object
	err := m.source.do(ctx, http.MethodGet, "/api/vhosts?columns=name,description,tags,default_queue_type", nil, &listed)
	details := map[any]object{}
	for _, v := range listed {
		maps.DeleteFunc(v, func(_ string, value any) bool { return value == nil || value == "undefined" })
		details[v["name"]] = v
	}
	items, _ := definitions["vhosts"].([]any)
	for _, item := range items {
		fields, valid := item.(map[string]any)
		if valid {
			maps.Copy(fields, details[fields["name"]])
		}
	}
	return err
}

// planDefinitions adapts the source's definitions to the target, and prints the plan for them.
func (m *migration) planDefinitions(ctx context.Context, definitions object) (*importplan.Plan, error) {
	target, err := readTarget(ctx, m.node)
	if err != nil {
		return nil, err
	}
	m.targetNodes = len(target.Nodes)
	err = m.adaptPolicies(ctx, m.source, definitions, target, true)
	if err != nil {
		return nil, err
	}
	return m.planImport(target, definitions, importplan.Options{NeededQueues: m.interrupted(target)})
}

// interrupted returns the queues whose move an earlier run has not finished.
func (m *migration) interrupted(target *importplan.Target) (names []importplan.Name) {
	there := map[importplan.Name]bool{}
	for _, q := range target.Queues {
		there[q.Name] = true
	}
	for key := range m.from.queues {
		q := migrate.Queue{Vhost: key.vhost, Name: key.name}
		if there[importplan.Name{Vhost: key.vhost, Name: q.Checkpoint()}] {
			names = append(names, key.planned())
		}
	}
	return names
}

// importDefinitions carries out a plan on the target.
func (m *migration) importDefinitions(ctx context.Context, p *importplan.Plan) error {
	err := m.node.do(ctx, http.MethodPost, "/api/definitions", p.Definitions, nil)
	if hasStatus(err, http.StatusBadRequest) {
		return fail(exitData, "this node refuses the definitions: %s\nWith the setting definitions-lenient it skips unsupported definitions.", err)
	}
	if err != nil {
		return err
	}
	return writeRecord(ctx, m.node, p)
}
