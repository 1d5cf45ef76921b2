package topology

import (
	"cmp"
	"io"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"amqpd/internal/queuename"
)

// Export is the topology of one virtual host, as a node sends it to amqpd export.
type Export struct {
	Objects       []Object `json:"objects"`
	Temporary     int      `json:"temporary"`     // how many objects were left out because they end by themselves
	Administrated int      `json:"administrated"` // how many operator policies and limits were left out
}

// NewExport returns what a team would keep in a file: sorted, and without defaults, temporary objects or passwords.
// defaultType is the type of the virtual host's new queues, or "".
func NewExport(objects []Object, defaultType string) *Export {
	x := &Export{Objects: []Object{}}
	temporary := map[string]bool{}
	for _, o := range sorted(objects) { // queues and exchanges come before their bindings
		switch {
		case o.isTemporary() || slices.ContainsFunc(o.needs(), func(end Object) bool { return temporary[end.id()] }):
			temporary[o.id()] = true
			x.Temporary++
		case o.NeedsAdministrator():
			x.Administrated++
		default:
			x.Objects = append(x.Objects, o.brief(defaultType))
		}
	}
	return x
}

// isTemporary reports whether an object belongs to a connection, a session or a federation link, or ends with a restart.
func (o Object) isTemporary() bool {
	if o.Section != Queues && o.Section != Exchanges {
		return o.isBrokersOwn()
	}
	_, ofLink := o.Table("arguments")["x-internal-purpose"]
	isPrivate := o.Section == Queues && queuename.IsPrivate(o.Name())
	return o.Fields["durable"] == false || o.Fields["auto_delete"] == true || o.isBrokersOwn() || ofLink || isPrivate
}

// brief returns an object without its virtual host, its defaults and its passwords.
func (o Object) brief(defaultType string) Object {
	o.Fields = maps.Clone(o.Fields)
	delete(o.Fields, "vhost")
	for _, f := range o.section().fields {
		if f.usual != nil && encode(o.Fields[f.name]) == encode(f.usual) {
			delete(o.Fields, f.name)
		}
	}
	if o.Section == Queues && o.Text("type") == "classic" && cmp.Or(defaultType, "classic") == "classic" {
		delete(o.Fields, "type")
	}
	if o.Section == Parameters {
		o.Fields["value"] = masked(o.Fields["value"])
	}
	return o
}

// sorted orders objects by their sections, and then by their names.
func sorted(objects []Object) []Object {
	type keyed struct {
		Object
		rank int
		id   string
	}
	list := make([]keyed, len(objects))
	for i, o := range objects {
		list[i] = keyed{o, rankOf(o.Section), o.id()}
	}
	slices.SortFunc(list, func(a, b keyed) int { return cmp.Or(a.rank-b.rank, strings.Compare(a.id, b.id)) })
	result := make([]Object, len(list))
	for i := range list {
		result[i] = list[i].Object
	}
	return result
}

// Definitions returns the export in the form of a JSON file.
func (x *Export) Definitions() map[string][]Table {
	file := map[string][]Table{}
	for _, o := range x.Objects {
		file[o.Section] = append(file[o.Section], o.Fields)
	}
	if len(file) == 0 {
		file[Queues] = []Table{} // Read refuses a file without any section
	}
	return file
}

// WriteYAML writes the export as a YAML file.
func (x *Export) WriteYAML(w io.Writer) error {
	file, root := x.Definitions(), &yaml.Node{Kind: yaml.MappingNode}
	for _, s := range sections {
		items, has := file[s.name]
		if !has {
			continue
		}
		list := &yaml.Node{Kind: yaml.SequenceNode}
		for _, fields := range items {
			item := &yaml.Node{Kind: yaml.MappingNode}
			for _, f := range s.fields {
				if value, has := fields[f.name]; has {
					item.Content = append(item.Content, scalarNode(f.name), nodeOf(value))
				}
			}
			list.Content = append(list.Content, item)
		}
		root.Content = append(root.Content, scalarNode(s.name), list)
	}
	encoder := yaml.NewEncoder(w)
	encoder.SetIndent(2)
	if err := encoder.Encode(root); err != nil {
		return err
	}
	return encoder.Close()
}

func nodeOf(value any) *yaml.Node {
	switch v := value.(type) {
	case Table:
		n := &yaml.Node{Kind: yaml.MappingNode}
		for _, key := range slices.Sorted(maps.Keys(v)) {
			n.Content = append(n.Content, nodeOf(key), nodeOf(v[key]))
		}
		return n
	case []any:
		n := &yaml.Node{Kind: yaml.SequenceNode}
		for _, element := range v {
			n.Content = append(n.Content, nodeOf(element))
		}
		return n
	}
	n := scalarNode(value)
	if n.Value == "<<" || strings.Contains(n.Value, "\n") { // a merge key, or a block whose indentation could change the text
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}
