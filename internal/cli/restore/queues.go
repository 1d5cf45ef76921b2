package restore

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/importer"
	"amqpd/internal/cli/operation"
	"amqpd/internal/definitions/document"
	"amqpd/internal/definitions/importplan"
	"amqpd/internal/plumbing/spelling"
)

// This file has restore --queue, which brings back single queues while the rest of the cluster stays in service. It imports
// only the chosen queues and their bindings. It does not pause links, and does not change the record of the last import.

// checkWanted fails unless the archive has every queue that --queue names.
func (x *restoration) checkWanted(definitions object) error {
	vhostsOf := map[string][]string{}
	for _, q := range document.Items(definitions, "queues") {
		name := importer.Text(q["name"])
		vhostsOf[name] = append(vhostsOf[name], importer.Text(q["vhost"]))
	}
	var problems []string
	for _, name := range x.Queues {
		key := queueKey{x.queueVhost(), name}
		switch {
		case !slices.Contains(vhostsOf[name], x.queueVhost()):
			problems = append(problems, fmt.Sprintf("the archive has no %s%s", key, x.hintFor(name, vhostsOf)))
		case importer.IsRetired(name): // a retired queue takes messages only while all links are paused
			problems = append(problems, fmt.Sprintf("%s is a retired queue, which can be restored only with the whole archive", key))
		case x.lacksMessagesOf(key):
			problems = append(problems, fmt.Sprintf("the archive lacks the messages of %s, because a node was down; use another archive", key))
		}
	}
	if len(problems) > 0 {
		return operation.Fail(operation.ExitData, "%s\nNothing was changed.", firstLines(problems))
	}
	return nil
}

// lacksMessagesOf reports whether a backup with --partial has left out a queue's messages.
func (x *restoration) lacksMessagesOf(key queueKey) bool {
	return slices.ContainsFunc(x.manifest.Missing, func(what string) bool {
		return strings.HasPrefix(what, key.String()) || strings.HasPrefix(what, key.asStream())
	})
}

// hintFor suggests what was meant by a name that the archive lacks. vhostsOf lists the virtual hosts of each queue name.
func (x *restoration) hintFor(name string, vhostsOf map[string][]string) string {
	if others := vhostsOf[name]; len(others) > 0 {
		return fmt.Sprintf("; it has that name in vhost '%s', which --vhost selects", strings.Join(others, "' and '"))
	}
	neighbours := slices.DeleteFunc(slices.Sorted(maps.Keys(vhostsOf)), func(other string) bool { return !slices.Contains(vhostsOf[other], x.queueVhost()) })
	if near, found := spelling.Similar(name, neighbours); found {
		return fmt.Sprintf("; did you mean '%s'?", near)
	}
	return ""
}

// wantedDefinitions returns the chosen queues of the archive's definitions, with the bindings that the target can take. The
// bindings whose exchange is gone are noted in x.unbound.
func (x *restoration) wantedDefinitions(archived object, target *importplan.Target) (object, error) {
	if !slices.ContainsFunc(document.Items(target.Definitions, "vhosts"), func(v map[string]any) bool { return v["name"] == x.queueVhost() }) {
		return nil, operation.Fail(operation.ExitData, "the node has no vhost '%s', and --queue restores only queues and their bindings. "+
			"Create the vhost first, with 'amqpd ctl add_vhost'. Nothing was changed.", x.queueVhost())
	}
	var present []struct{ Name string } // unlike the definitions, this list has the built-in exchanges
	if err := x.Get(nodeclient.Path("exchanges", x.queueVhost())+"?columns=name", &present); err != nil {
		return nil, err
	}
	exchanges := map[string]bool{}
	for _, exchange := range present {
		exchanges[exchange.Name] = true
	}
	queues, bindings := []any{}, []any{}
	for _, q := range document.Items(archived, "queues") {
		if x.isWanted(importer.Text(q["vhost"]), importer.Text(q["name"])) {
			queues = append(queues, q)
		}
	}
	for _, b := range document.Items(archived, "bindings") {
		switch {
		case b["destination_type"] != "queue" || !x.isWanted(importer.Text(b["vhost"]), importer.Text(b["destination"])):
		case exchanges[importer.Text(b["source"])]:
			bindings = append(bindings, b)
		default:
			x.unbound = append(x.unbound, describeBinding(b))
		}
	}
	return object{"queues": queues, "bindings": bindings}, nil
}

// describeBinding gives all that an operator needs to declare a binding again.
func describeBinding(b map[string]any) string {
	line := fmt.Sprintf("from exchange '%s' to queue '%s' with key '%s'", b["source"], b["destination"], importer.Text(b["routing_key"]))
	if arguments, _ := b["arguments"].(map[string]any); len(arguments) > 0 {
		encoded, _ := json.Marshal(arguments) // what was decoded can be encoded
		line += " and arguments " + string(encoded)
	}
	return line
}
