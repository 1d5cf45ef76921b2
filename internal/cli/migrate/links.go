package migrate

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"amqpd/internal/amqpclient"
	"amqpd/internal/cli/importer"
	"amqpd/internal/cli/operation"
	"amqpd/internal/definitions/importplan"
)

// takeLinks removes the shovels and upstreams from definitions, and returns those to set once the messages have moved.
// One that connects to another broker is left out unless --links is given: while the source runs it too, the two would
// share the messages of a queue, or double those of an exchange.
func (m *migration) takeLinks(definitions object) (later []any) {
	parameters, _ := definitions["parameters"].([]any)
	if parameters == nil {
		return nil
	}
	definitions["parameters"] = slices.DeleteFunc(parameters, func(item any) bool {
		p, _ := item.(map[string]any)
		if component, _ := p["component"].(string); !slices.Contains(amqpclient.Components, component) {
			return false
		}
		value, _ := json.Marshal(p["value"]) // it was decoded from JSON
		if m.Links || !importer.ReachesOut(value) {
			later = append(later, item)
		} else {
			fmt.Fprintf(m.Err, "Warning: %s '%s' in vhost '%s' is not copied, because it would run on both brokers; "+
				"run this command with --links just before you stop the source or delete the link there\n", p["component"], p["name"], p["vhost"])
		}
		return true
	})
	return later
}

// setLinks imports the result of takeLinks.
func (m *migration) setLinks(ctx context.Context, parameters []any) error {
	if len(parameters) == 0 {
		return nil
	}
	m.Banner("Copying the shovels and upstreams ...")
	target, err := importer.ReadTarget(ctx, m.target)
	if err != nil {
		return err
	}
	p, err := m.Plan(m.Run, target, object{"parameters": parameters}, importplan.Options{})
	if err != nil {
		return err
	}
	named := len(m.staying)
	err = m.importDefinitions(ctx, p)
	if err == nil && len(m.staying) > named {
		return operation.Fail(operation.ExitUnavailable, "%s", strings.Join(m.staying[named:], "\n"))
	}
	return err
}
