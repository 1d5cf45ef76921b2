package importplan

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"amqpd/internal/definitions/document"
)

// Definitions is an export of all virtual hosts in RabbitMQ's format, decoded with json.Number.
type Definitions = document.Table

// item is an element of a section of Definitions.
type item = document.Table

// Name names a queue or an exchange.
type Name struct{ Vhost, Name string }

// section adds to a section of a document how its items are compared.
type section struct {
	*document.Section
	content func(item) any // the fields besides its identity, in a form that does not depend on which broker has exported them
}

// sections has each object before those that refer to it.
var sections = []section{
	{document.SectionNamed(document.Users), userContent},
	{document.SectionNamed(document.Vhosts), vhostContent},
	{document.SectionNamed(document.Permissions), fields("configure", "write", "read")},
	{document.SectionNamed(document.TopicPermissions), fields("write", "read")},
	{document.SectionNamed(document.GlobalParameters), fields("value")},
	{document.SectionNamed(document.Policies), policyContent},
	{document.SectionNamed(document.Parameters), parameterContent},
	{document.SectionNamed(document.Exchanges), exchangeContent},
	{document.SectionNamed(document.Queues), queueContent},
	{document.SectionNamed(document.Bindings), fields()},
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
		for _, it := range document.Items(d, sections[i].Name) {
			all = append(all, object{section: &sections[i], item: it, id: identify(sections[i].Section, it)})
		}
	}
	return all
}

func encode(value any) []byte {
	encoded, _ := json.Marshal(value) // it was decoded from JSON
	return encoded
}

func nameOf(it item) Name { return Name{document.Text(it["vhost"]), document.Text(it["name"])} }

// idOf returns the identity of an object with the given values in its section's identifying fields.
func idOf(section string, values ...any) string { return section + string(encode(values)) }

func identify(s *document.Section, it item) string {
	values := make([]any, len(s.Identity))
	for i, field := range s.Identity {
		values[i] = document.Text(it[field])
		if field == "arguments" {
			values[i] = document.TableOf(it[field])
		}
	}
	return idOf(s.Name, values...)
}

// needs returns the identities of the objects without which o cannot exist.
func (o object) needs() (ids []string) {
	for _, needed := range document.Needs(o.Name, o.item) {
		if needed.Section != document.Exchanges || !document.IsReserved(document.Text(needed.Fields["name"])) { // every broker has those
			ids = append(ids, identify(document.SectionNamed(needed.Section), needed.Fields))
		}
	}
	return ids
}

// String names the object for the operator.
func (o object) String() string {
	it := o.item
	switch o.Name {
	case document.Users, document.Vhosts, document.GlobalParameters:
		return fmt.Sprintf("%s '%s'", o.Noun, it["name"])
	case document.Permissions:
		return fmt.Sprintf("permission of user '%s' in vhost '%s'", it["user"], it["vhost"])
	case document.TopicPermissions:
		return fmt.Sprintf("topic permission of user '%s' for exchange '%s' in vhost '%s'", it["user"], it["exchange"], it["vhost"])
	case document.Parameters:
		return fmt.Sprintf("%s '%s' in vhost '%s'", strings.ReplaceAll(document.Text(it["component"]), "_", " "), it["name"], it["vhost"])
	case document.Bindings:
		return fmt.Sprintf("binding from '%s' to '%s' with key '%s' in vhost '%s'", it["source"], it["destination"], document.Text(it["routing_key"]), it["vhost"])
	}
	return fmt.Sprintf("%s '%s' in vhost '%s'", o.Noun, it["name"], it["vhost"])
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

func userContent(it item) any {
	return []any{document.Text(it["password_hash"]), document.Tags(it["tags"]), document.TableOf(it["limits"])}
}

func vhostContent(it item) any {
	all := maps.Clone(document.TableOf(it["metadata"]))
	maps.Copy(all, it)
	kind := document.QueueType(all["default_queue_type"])
	return []any{document.Text(all["description"]), document.Tags(all["tags"]), cmp.Or(kind, "classic"), all["protected_from_deletion"] == true}
}

func policyContent(it item) any {
	return []any{it["pattern"], cmp.Or(document.Text(it["apply-to"]), "all"), cmp.Or(it["priority"], any(0)), document.TableOf(it["definition"])}
}

func parameterContent(it item) any {
	if it["component"] == operatorPolicy {
		return policyContent(document.TableOf(it["value"]))
	}
	return it["value"]
}

func exchangeContent(it item) any {
	return []any{it["type"], it["durable"], it["auto_delete"], it["internal"] == true, document.TableOf(it["arguments"])}
}

func queueContent(it item) any {
	return []any{typeOf(it), it["durable"], it["auto_delete"], document.PlainArguments(it)}
}

// typeOf returns the type of a queue's item.
func typeOf(it item) string {
	return cmp.Or(document.QueueType(document.TableOf(it["arguments"])["x-queue-type"]), "classic")
}
