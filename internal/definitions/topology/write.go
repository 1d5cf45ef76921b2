package topology

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"amqpd/internal/api"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/definitions/document"
)

// Export is the topology of one virtual host, as a node sends it to amqpd export.
type Export struct {
	Objects       []Object `json:"objects"`
	Temporary     int      `json:"temporary"`     // how many objects were left out because they end by themselves
	Administrated int      `json:"administrated"` // how many operator policies and limits were left out
	Idle          int      `json:"idle"`          // how many objects and settings were left out because they have no effect
}

// NewExport returns what a team would keep in a file: sorted, and without defaults, temporary objects or passwords.
// defaultType is the type of the virtual host's new queues, or "". Whatever has no effect is left out too, because a file cannot
// define it. isIdle reports whether that is so for a whole object.
func NewExport(objects []Object, defaultType string, isIdle func(Object) bool) *Export {
	x := &Export{Objects: []Object{}}
	temporary, idle := map[string]bool{}, map[string]bool{}
	for _, o := range sorted(objects) { // queues and exchanges come before their bindings
		needsAny := func(ids map[string]bool) bool {
			return slices.ContainsFunc(o.needs(), func(end Object) bool { return ids[end.ID()] })
		}
		effective, idleSettings := o.withoutIdle(nil)
		switch {
		case o.isTemporary() || needsAny(temporary):
			temporary[o.ID()] = true
			x.Temporary++
		case o.NeedsAdministrator():
			x.Administrated++
		case isIdle(effective) || needsAny(idle):
			idle[o.ID()] = true
			x.Idle++
		default:
			x.Objects = append(x.Objects, effective.brief(defaultType))
			x.Idle += idleSettings
		}
	}
	return x
}

// isTemporary reports whether an object belongs to a connection, a session or a federation link, or ends with a restart.
func (o Object) isTemporary() bool {
	if o.Section != document.Queues && o.Section != document.Exchanges {
		return o.isBrokersOwn()
	}
	_, ofLink := o.Table("arguments")["x-internal-purpose"]
	isPrivate := o.Section == document.Queues && (api.IsPrivateQueue(o.Name()) || strings.HasPrefix(o.Name(), meta.RecoveredPrefix))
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
	if o.Section == document.Queues && o.Text("type") == "classic" && cmp.Or(defaultType, "classic") == "classic" {
		delete(o.Fields, "type")
	}
	if o.Section == document.Parameters {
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
		list[i] = keyed{o, rankOf(o.Section), o.ID()}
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
		file[o.Section] = append(file[o.Section], document.TableOf(escaped(o.Fields)))
	}
	if len(file) == 0 {
		file[document.Queues] = []Table{} // Read refuses a file without any section
	}
	return file
}

// WriteYAML writes the export as a YAML file.
func (x *Export) WriteYAML(w io.Writer) error {
	file, root := x.Definitions(), &yaml.Node{Kind: yaml.MappingNode}
	for _, s := range sections {
		items, has := file[s.Name]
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
		root.Content = append(root.Content, scalarNode(s.Name), list)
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
	if s, isText := value.(string); isText && needsQuotes.MatchString(s) {
		n.Style = yaml.DoubleQuotedStyle
	}
	if _, isNumber := value.(json.Number); isNumber && !strings.Contains(n.Value, ".") {
		n.Value = strings.Replace(n.Value, "e", ".0e", 1) // YAML 1.1 reads 1e+21 as a text
	}
	return n
}

// needsQuotes matches the texts that the YAML library might write in a way that changes them. The library follows YAML 1.2, but
// PyYAML and others follow 1.1, where no is false, 12:30 is 750 and = is special. A text with a line break would become a block.
var needsQuotes = regexp.MustCompile(`^(?i:y|n|yes|no|on|off|<<|=)$|^[-+.]?\d|^[-+]?\.[\d._]|[\n\x{85}\x{2028}\x{2029}]`)

// scalarNode returns the node for a string, a json.Number, a boolean or nil.
func scalarNode(value any) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprint(value)}
	switch value.(type) {
	case nil:
		n.Tag, n.Value = "!!null", "null"
	case string:
		n.Tag = "!!str"
	}
	return n
}
