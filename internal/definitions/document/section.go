package document

import "slices"

// Table is a JSON object whose numbers are of the type json.Number. A document is a Table, and so is each of its items.
type Table = map[string]any

// The names of the sections.
const (
	Vhosts           = "vhosts"
	Users            = "users"
	Permissions      = "permissions"
	TopicPermissions = "topic_permissions"
	GlobalParameters = "global_parameters"
	Exchanges        = "exchanges"
	Queues           = "queues"
	Bindings         = "bindings"
	Policies         = "policies"
	Parameters       = "parameters"
)

// Section describes one kind of item.
type Section struct {
	Name, Noun string
	// Global means that the items belong to the whole broker, so only an administrator may change them.
	Global bool
	// Identity has the fields that name an item. Clusters store hashes of their values, so the lists must never change.
	Identity []string
}

var sections = []Section{
	{Vhosts, "virtual host", true, []string{"name"}},
	{Users, "user", true, []string{"name"}},
	{Permissions, "permission", true, []string{"vhost", "user"}},
	{TopicPermissions, "topic permission", true, []string{"vhost", "user", "exchange"}},
	{GlobalParameters, "global parameter", true, []string{"name"}},
	{Exchanges, "exchange", false, []string{"vhost", "name"}},
	{Queues, "queue", false, []string{"vhost", "name"}},
	{Bindings, "binding", false, []string{"vhost", "source", "destination_type", "destination", "routing_key", "arguments"}},
	{Policies, "policy", false, []string{"vhost", "name"}},
	{Parameters, "parameter", false, []string{"vhost", "component", "name"}},
}

// SectionNamed returns the section for one of the names above.
func SectionNamed(name string) *Section {
	return &sections[slices.IndexFunc(sections, func(s Section) bool { return s.Name == name })]
}

// Items returns the items of a section of a document.
func Items(document Table, section string) (items []Table) {
	list, _ := document[section].([]any)
	for _, element := range list {
		if item, isTable := element.(Table); isTable {
			items = append(items, item)
		}
	}
	return items
}

// Edit removes the items of a section for which keep returns false. keep may modify an item.
func Edit(document Table, section string, keep func(item Table) bool) {
	list, isList := document[section].([]any)
	if isList {
		document[section] = slices.DeleteFunc(list, func(element any) bool {
			item, isTable := element.(Table)
			return isTable && !keep(item)
		})
	}
}

// Ref stands for an item by its section and its identifying fields.
type Ref struct {
	Section string
	Fields  Table
}

// Ends returns the source and the destination of a binding.
func Ends(binding Table) (source, destination Ref) {
	vhost := Text(binding["vhost"])
	source = Ref{Exchanges, Table{"vhost": vhost, "name": Text(binding["source"])}}
	destination = Ref{Queues, Table{"vhost": vhost, "name": Text(binding["destination"])}}
	if binding["destination_type"] == "exchange" {
		destination.Section = Exchanges
	}
	return source, destination
}

// Needs returns the items without which an item cannot exist.
func Needs(section string, item Table) (all []Ref) {
	if vhost := Text(item["vhost"]); vhost != "" {
		all = append(all, Ref{Vhosts, Table{"name": vhost}})
	}
	switch section {
	case Permissions, TopicPermissions:
		all = append(all, Ref{Users, Table{"name": Text(item["user"])}})
	case Bindings:
		source, destination := Ends(item)
		all = append(all, source, destination)
	}
	return all
}
