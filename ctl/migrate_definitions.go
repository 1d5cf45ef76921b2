package ctl

import (
	"context"
	"fmt"
	"net/http"
	"slices"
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
	return definitions, nil
}

// importDefinitions imports definitions into the target.
func (m *migration) importDefinitions(ctx context.Context, definitions object) error {
	err := m.node.do(ctx, http.MethodPost, "/api/definitions", definitions, nil)
	if hasStatus(err, http.StatusBadRequest) {
		return fail(exitData, "this node refuses the definitions: %s\nWith the setting definitions-lenient it skips unsupported definitions.", err)
	}
	return err
}
