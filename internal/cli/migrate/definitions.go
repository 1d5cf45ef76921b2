package migrate

import (
	"context"
	"fmt"
	"maps"
	"net/http"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/importer"
	"amqpd/internal/cli/migrate/mover"
	"amqpd/internal/cli/operation"
	"amqpd/internal/definitions/document"
	"amqpd/internal/definitions/importplan"
)

// itemKey returns the virtual host of an item, with the name in one of its fields.
func itemKey(item map[string]any, field string) queueKey {
	return queueKey{fmt.Sprint(item["vhost"]), fmt.Sprint(item[field])}
}

// exportDefinitions returns the source's definitions, minus migrate's own objects and queues of unknown
// types, with their bindings.
func (m *migration) exportDefinitions(ctx context.Context) (object, error) {
	var definitions object
	if err := m.source.Do(ctx, http.MethodGet, "/api/definitions", nil, &definitions); err != nil {
		return nil, err
	}
	kept := map[queueKey]bool{}
	document.Edit(definitions, "queues", func(item map[string]any) bool {
		key := itemKey(item, "name")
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
	document.Edit(definitions, "bindings", func(item map[string]any) bool {
		return !isCheckpoint(importer.Text(item["source"])) && (item["destination_type"] != "queue" || kept[itemKey(item, "destination")])
	})
	document.Edit(definitions, "exchanges", func(item map[string]any) bool { return !isCheckpoint(importer.Text(item["name"])) })
	removeMover(definitions)
	return definitions, describeVhosts(ctx, m.source, definitions)
}

// removeMover removes the user and the policies that an interrupted run has left.
func removeMover(definitions object) {
	for section, field := range map[string]string{"users": "name", "permissions": "user", "policies": "name", "parameters": "name"} {
		document.Edit(definitions, section, func(item map[string]any) bool { return item[field] != moverName })
	}
}

// describeVhosts adds the descriptions and tags of the virtual hosts, which RabbitMQ 3.10 does not export, and the default
// queue type that they have from a node's settings.
func describeVhosts(ctx context.Context, n *nodeclient.Client, definitions object) error {
	var listed []object
	err := n.Do(ctx, http.MethodGet, "/api/vhosts?columns=name,description,tags,default_queue_type", nil, &listed)
	details := map[any]object{}
	for _, v := range listed {
		maps.DeleteFunc(v, func(_ string, value any) bool { return value == nil || value == "undefined" })
		details[v["name"]] = v
	}
	for _, vhost := range document.Items(definitions, "vhosts") {
		maps.Copy(vhost, details[vhost["name"]])
		metadata, _ := vhost["metadata"].(map[string]any)
		if metadata != nil && vhost["default_queue_type"] != nil {
			metadata["default_queue_type"] = vhost["default_queue_type"]
		}
	}
	return err
}

// planDefinitions adapts the source's definitions to the target, and prints the plan for them.
func (m *migration) planDefinitions(ctx context.Context, definitions object) (*importplan.Plan, error) {
	target, err := importer.ReadTarget(ctx, m.target)
	if err != nil {
		return nil, err
	}
	m.targetNodes = len(target.Nodes)
	err = m.adaptPolicies(ctx, m.source, definitions, target, !m.back)
	if err == nil && m.back {
		winnersFirst(definitions)
		m.recount(ctx, target, definitions)
		err = describeVhosts(ctx, m.target, target.Definitions)
	}
	if err != nil {
		return nil, err
	}
	return m.Plan(m.Run, target, definitions, importplan.Options{NeededQueues: m.interrupted(target)})
}

// interrupted returns the queues whose move an earlier run has not finished.
func (m *migration) interrupted(target *importplan.Target) (names []importplan.Name) {
	there := map[importplan.Name]bool{}
	for _, q := range target.Queues {
		there[q.Name] = true
	}
	for key := range m.from.queues {
		q := mover.Queue{Vhost: key.vhost, Name: key.name}
		if there[importplan.Name{Vhost: key.vhost, Name: q.Checkpoint()}] {
			names = append(names, key.planned())
		}
	}
	return names
}

// importRoute also gives the target the ID of the source's cluster, which an ordinary import into a cluster in use does not.
const importRoute = "/api/definitions?identity=true"

// importDefinitions carries out a plan on the target.
func (m *migration) importDefinitions(ctx context.Context, p *importplan.Plan) error {
	if m.back {
		if err := m.importSingly(ctx, p); err != nil {
			return err
		}
		return m.recordOnSource(ctx, p)
	}
	err := m.target.Do(ctx, http.MethodPost, importRoute, p.Definitions, nil)
	if err != nil {
		return explainRefusal(err)
	}
	return importer.WriteRecord(ctx, m.target, p)
}

// tryImport fails if the target would refuse the planned definitions. Only amqpd can tell that without importing them.
func (m *migration) tryImport(ctx context.Context) error {
	if m.back {
		return nil
	}
	var cluster importer.Leadership
	err := m.target.Do(ctx, http.MethodGet, importer.LeadershipRoute, nil, &cluster)
	if err == nil && cluster.LacksMajority() {
		return operation.Fail(operation.ExitUnavailable, "the target's cluster has no majority; start the nodes that are down")
	}
	err = m.target.Do(ctx, http.MethodPost, "/api/import-plan", m.imported.Definitions, nil)
	return explainRefusal(err)
}

func explainRefusal(err error) error {
	if nodeclient.HasStatus(err, http.StatusBadRequest) {
		return operation.Fail(operation.ExitData, "this node refuses the definitions: %s\nWith the setting definitions-lenient it skips unsupported definitions.", err)
	}
	return err
}
