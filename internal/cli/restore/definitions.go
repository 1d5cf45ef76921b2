package restore

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"

	"amqpd/internal/amqpclient"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/importer"
	"amqpd/internal/cli/operation"
)

// The route that imports definitions, and the route that only tries that.
const (
	importRoute = "definitions"
	trialRoute  = "import-plan"
)

// importOrder lists the sections of definitions in the order in which a node imports them. An object comes after all that it needs.
var importOrder = []string{
	"users", "vhosts", "permissions", "topic_permissions", "exchanges", "global_parameters", "policies", "parameters", "queues", "bindings",
}

// stagedDefinitions has the definitions of an archive, by when they are imported.
type stagedDefinitions struct {
	early []byte
	// lateParameters come after the messages. They are the links, and the limits of virtual hosts, which may have been set below
	// the number of queues.
	lateParameters []json.RawMessage
	links          []linkParameter
	ownUser        []json.RawMessage // comes last, because the archive may give the caller another password
}

func splitDefinitions(definitions []byte, user string) (d stagedDefinitions, err error) {
	var sections map[string]json.RawMessage
	err = json.Unmarshal(definitions, &sections)
	if err != nil {
		return d, err
	}
	d.lateParameters, d.ownUser = []json.RawMessage{}, []json.RawMessage{}
	for _, section := range []string{"users", "parameters"} {
		if sections[section] == nil {
			continue
		}
		var items []json.RawMessage
		err = json.Unmarshal(sections[section], &items)
		if err != nil {
			return d, err
		}
		items = slices.DeleteFunc(items, func(item json.RawMessage) bool {
			var p linkParameter
			_ = json.Unmarshal(item, &p) // the node names what is invalid
			switch {
			case section == "users" && p.Name == user:
				d.ownUser = append(d.ownUser, item)
			case p.Component == "vhost-limits":
				d.lateParameters = append(d.lateParameters, item)
			case slices.Contains(amqpclient.Components, p.Component):
				d.lateParameters, d.links = append(d.lateParameters, item), append(d.links, p)
			default:
				return false
			}
			return true
		})
		sections[section], _ = json.Marshal(items) // what was decoded can be encoded
	}
	d.early, _ = json.Marshal(sections)
	return d, nil
}

func (x *restoration) importDefinitions(ctx context.Context, definitions []byte) error {
	return x.sendDefinitions(ctx, importRoute, definitions)
}

// sendDefinitions sends definitions to a route. What exceeds maxRequest, or what the node refuses as too large, is sent in two
// halves. The halves keep the order of a single import, so an interruption between them leaves the same state as an
// interrupted import.
func (x *restoration) sendDefinitions(ctx context.Context, route string, definitions []byte) error {
	var refusal error
	if len(definitions) <= maxRequest {
		refusal = x.postDefinitions(ctx, route, definitions)
		if !isTooLarge(refusal) {
			return explainRefusal(refusal)
		}
	}
	halves, err := halve(definitions, route == trialRoute)
	if err != nil {
		return err
	}
	if max(len(halves[0]), len(halves[1])) >= len(definitions) { // they are a single object
		if refusal == nil {
			refusal = x.postDefinitions(ctx, route, definitions)
		}
		return explainRefusal(refusal)
	}
	for _, half := range halves {
		err = x.sendDefinitions(ctx, route, half)
		if err != nil {
			return err
		}
	}
	return nil
}

// postDefinitions sends definitions in a single request.
func (x *restoration) postDefinitions(ctx context.Context, route string, definitions []byte) error {
	return importer.Persist(ctx, func() error {
		return x.Node.Do(ctx, http.MethodPost, nodeclient.Path(route)+"?server_named=true", bytes.NewReader(definitions), nil)
	})
}

// isTooLarge reports whether a node has refused a request for its number of bytes or objects.
func isTooLarge(err error) bool {
	if !nodeclient.HasStatus(err, http.StatusBadRequest) {
		return false
	}
	return strings.Contains(err.Error(), "request body size limit") || strings.Contains(err.Error(), "the node's memory allows")
}

func explainRefusal(err error) error {
	if nodeclient.HasStatus(err, http.StatusBadRequest) {
		return operation.Fail(operation.ExitData, "the node refuses the archive's definitions: %s", err)
	}
	return err
}

// sectionItems has the items of definitions by their sections.
type sectionItems map[string][]json.RawMessage

// halve divides the items of definitions, in the order of an import. A trial creates nothing, so there the users and virtual
// hosts that other items name are not divided. Each half gets those that its own items need.
func halve(definitions []byte, forTrial bool) (halves [2][]byte, err error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(definitions, &fields); err != nil {
		return halves, err
	}
	first, second := sectionItems{}, sectionItems{}
	for _, section := range importOrder {
		var items []json.RawMessage
		if text, exists := fields[section]; exists {
			if err := json.Unmarshal(text, &items); err != nil {
				return halves, err
			}
		}
		delete(fields, section)
		second[section] = items
	}
	var needed sectionItems
	if forTrial {
		needed, second = second.splitOff(second.names())
	}
	count := 0
	for _, items := range second {
		count += len(items)
	}
	room := count / 2
	for _, section := range importOrder {
		items := second[section]
		taken := min(room, len(items))
		first[section], second[section] = items[:taken], items[taken:]
		room -= taken
	}
	for _, half := range []sectionItems{first, second} {
		own, _ := needed.splitOff(half.names())
		for section, items := range own {
			half[section] = slices.Concat(items, half[section])
		}
	}
	return [2][]byte{first.encode(fields), second.encode(fields)}, nil
}

// itemNames has the fields by which an item is named, and names others.
type itemNames struct{ Name, User, Vhost string }

func namesOf(item json.RawMessage) (n itemNames) {
	_ = json.Unmarshal(item, &n) // the node names what is invalid
	return n
}

// names returns the users and the virtual hosts that the items of s refer to, by their sections.
func (s sectionItems) names() map[string]map[string]bool {
	names := map[string]map[string]bool{"users": {}, "vhosts": {}}
	for _, items := range s {
		for _, item := range items {
			n := namesOf(item)
			names["users"][n.User] = true
			names["vhosts"][n.Vhost] = true
		}
	}
	return names
}

// splitOff divides s into the items that have one of the given names, and the rest.
func (s sectionItems) splitOff(names map[string]map[string]bool) (named, rest sectionItems) {
	named, rest = sectionItems{}, sectionItems{}
	for section, items := range s {
		for _, item := range items {
			if names[section] != nil && names[section][namesOf(item).Name] {
				named[section] = append(named[section], item)
			} else {
				rest[section] = append(rest[section], item)
			}
		}
	}
	return named, rest
}

// encode returns definitions with the items of s, and with other fields such as the broker's version.
func (s sectionItems) encode(others map[string]json.RawMessage) []byte {
	fields := maps.Clone(others)
	for section, items := range s {
		if len(items) > 0 {
			fields[section], _ = json.Marshal(items) // what was decoded can be encoded
		}
	}
	text, _ := json.Marshal(fields)
	return text
}
