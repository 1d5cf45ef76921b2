package importplan

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Definitions is an export of all virtual hosts in RabbitMQ's format, decoded with json.Number.
type Definitions = map[string]any

// item is an element of a section of Definitions.
type item = map[string]any

// Name names a queue or an exchange.
type Name struct{ Vhost, Name string }

// The sections of Definitions.
const (
	users            = "users"
	vhosts           = "vhosts"
	permissions      = "permissions"
	topicPermissions = "topic_permissions"
	exchanges        = "exchanges"
	globalParameters = "global_parameters"
	policies         = "policies"
	parameters       = "parameters"
	queues           = "queues"
	bindings         = "bindings"
)

// section says how the items of a section are identified and compared.
type section struct {
	name, noun string
	identity   []string       // the fields that name an item
	content    func(item) any // its other fields, in a form that does not depend on which broker has exported them
}

// sections has each object before those that refer to it.
var sections = []section{
	{users, "user", []string{"name"}, userContent},
	{vhosts, "virtual host", []string{"name"}, vhostContent},
	{permissions, "permission", []string{"vhost", "user"}, fields("configure", "write", "read")},
	{topicPermissions, "topic permission", []string{"vhost", "user", "exchange"}, fields("write", "read")},
	{globalParameters, "global parameter", []string{"name"}, fields("value")},
	{policies, "policy", []string{"vhost", "name"}, policyContent},
	{parameters, "parameter", []string{"vhost", "component", "name"}, parameterContent},
	{exchanges, "exchange", []string{"vhost", "name"}, exchangeContent},
	{queues, "queue", []string{"vhost", "name"}, queueContent},
	{bindings, "binding", []string{"vhost", "source", "destination_type", "destination", "routing_key", "arguments"}, fields()},
}

// object is an item with its section.
type object struct {
	*section
	item item
	id   string // unique among all objects
}

// objects returns the objects of d in the order of sections.
func objects(d Definitions) (all []object) {
	for i := range sections {
		for _, it := range itemsOf(d, sections[i].name) {
			o := object{section: &sections[i], item: it}
			o.id = o.identify()
			all = append(all, o)
		}
	}
	return all
}

func itemsOf(d Definitions, section string) (items []item) {
	list, _ := d[section].([]any)
	for _, element := range list {
		it, valid := element.(item)
		if valid {
			items = append(items, it)
		}
	}
	return items
}

func text(value any) string {
	s, _ := value.(string)
	return s
}

// table returns a JSON object, and never nil. RabbitMQ writes an empty one as [].
func table(value any) item {
	t, _ := value.(item)
	if t == nil {
		return item{}
	}
	return t
}

func encode(value any) []byte {
	encoded, _ := json.Marshal(value) // it was decoded from JSON
	return encoded
}

func nameOf(it item) Name { return Name{text(it["vhost"]), text(it["name"])} }

// idOf returns the identity of an object with the given values in its section's identifying fields.
func idOf(section string, values ...any) string { return section + string(encode(values)) }

func (o object) identify() string {
	values := make([]any, len(o.identity))
	for i, field := range o.identity {
		values[i] = text(o.item[field])
		if field == "arguments" {
			values[i] = table(o.item[field])
		}
	}
	return idOf(o.name, values...)
}

// needs returns the identities of the objects without which o cannot exist.
func (o object) needs() (ids []string) {
	vhost := o.item["vhost"]
	if o.identity[0] == "vhost" {
		ids = append(ids, idOf(vhosts, vhost))
	}
	if o.name == permissions || o.name == topicPermissions {
		ids = append(ids, idOf(users, o.item["user"]))
	}
	if o.name != bindings {
		return ids
	}
	if o.item["destination_type"] != "exchange" {
		ids = append(ids, idOf(queues, vhost, o.item["destination"]))
	} else if !isReserved(text(o.item["destination"])) {
		ids = append(ids, idOf(exchanges, vhost, o.item["destination"]))
	}
	if !isReserved(text(o.item["source"])) {
		ids = append(ids, idOf(exchanges, vhost, o.item["source"]))
	}
	return ids
}

// isReserved reports whether only a broker can give a queue or an exchange this name.
func isReserved(name string) bool { return name == "" || strings.HasPrefix(name, "amq.") }

// String names the object for the operator.
func (o object) String() string {
	it := o.item
	switch o.name {
	case users, vhosts, globalParameters:
		return fmt.Sprintf("%s '%s'", o.noun, it["name"])
	case permissions:
		return fmt.Sprintf("permission of user '%s' in vhost '%s'", it["user"], it["vhost"])
	case topicPermissions:
		return fmt.Sprintf("topic permission of user '%s' for exchange '%s' in vhost '%s'", it["user"], it["exchange"], it["vhost"])
	case parameters:
		return fmt.Sprintf("%s '%s' in vhost '%s'", strings.ReplaceAll(text(it["component"]), "_", " "), it["name"], it["vhost"])
	case bindings:
		return fmt.Sprintf("binding from '%s' to '%s' with key '%s' in vhost '%s'", it["source"], it["destination"], text(it["routing_key"]), it["vhost"])
	}
	return fmt.Sprintf("%s '%s' in vhost '%s'", o.noun, it["name"], it["vhost"])
}

func fields(names ...string) func(item) any {
	return func(it item) any {
		var values []any
		for _, name := range names {
			values = append(values, it[name])
		}
		return values
	}
}

// tags returns a list of tags in sorted order. Up to RabbitMQ 3.8 it is a string with commas.
func tags(value any) []string {
	sorted := strings.FieldsFunc(text(value), func(r rune) bool { return r == ',' || r == ' ' })
	list, _ := value.([]any)
	for _, tag := range list {
		sorted = append(sorted, text(tag))
	}
	slices.Sort(sorted)
	return sorted
}

func userContent(it item) any {
	return []any{text(it["password_hash"]), tags(it["tags"]), table(it["limits"])}
}

func vhostContent(it item) any {
	all := maps.Clone(table(it["metadata"]))
	maps.Copy(all, it)
	kind := text(all["default_queue_type"])
	if kind == "undefined" {
		kind = ""
	}
	return []any{text(all["description"]), tags(all["tags"]), cmp.Or(kind, "classic"), all["protected_from_deletion"] == true}
}

func policyContent(it item) any {
	return []any{it["pattern"], cmp.Or(text(it["apply-to"]), "all"), cmp.Or(it["priority"], any(0)), table(it["definition"])}
}

func parameterContent(it item) any {
	if it["component"] == operatorPolicy {
		return policyContent(table(it["value"]))
	}
	return it["value"]
}

func exchangeContent(it item) any {
	return []any{it["type"], it["durable"], it["auto_delete"], it["internal"] == true, table(it["arguments"])}
}

// queueContent leaves out the arguments in which amqpd keeps a queue's state.
func queueContent(it item) any {
	arguments := maps.Clone(table(it["arguments"]))
	maps.DeleteFunc(arguments, func(key string, _ any) bool { return key == "x-queue-type" || strings.HasPrefix(key, "x-amqpd-") })
	return []any{typeOf(it), it["durable"], it["auto_delete"], arguments}
}

// typeOf returns the type of a queue's item.
func typeOf(it item) string {
	declared := text(table(it["arguments"])["x-queue-type"])
	if declared == "undefined" {
		declared = ""
	}
	return cmp.Or(declared, "classic")
}
