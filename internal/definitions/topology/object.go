package topology

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/definitions/document"
)

// Table is a JSON object whose numbers are of the type json.Number.
type Table = document.Table

// Object is an item of a section, with all its defaults filled in.
type Object struct {
	Section string `json:"section"`
	Fields  Table  `json:"fields"`
	Line    int    `json:"line,omitempty"` // in the file; 0 for an object of the broker
}

// valueType is the type of a field.
type valueType uint8

const (
	anyValue valueType = iota
	aText
	aFlag
	aNumber
	aNumberOrWord
	aTable
	aTagList
)

func (t valueType) isScalar() bool {
	return t == aText || t == aFlag || t == aNumber || t == aNumberOrWord
}

// field describes a field of the objects in a section.
type field struct {
	name     string
	holds    valueType
	usual    any // the default. If it is nil and the field is not required, the broker decides
	required bool
}

// section adds to a section of a document which fields a file may give its items.
type section struct {
	*document.Section
	fields []field // in the order in which a file shows them
}

var (
	nameField      = field{name: "name", holds: aText, required: true}
	vhostField     = field{name: "vhost", holds: aText}
	argumentsField = field{name: "arguments", holds: aTable, usual: Table{}}
	durableField   = field{name: "durable", holds: aFlag, usual: true}
	autoDelete     = field{name: "auto_delete", holds: aFlag, usual: false}
	valueField     = field{name: "value", holds: anyValue, required: true}
)

func requiredText(name string) field { return field{name: name, holds: aText, required: true} }

// sections is in the order in which objects are added. Queues and bindings come before policies, so that a policy never sends
// dead letters to an exchange that is still missing.
var sections = []section{
	{document.SectionNamed(document.Vhosts), []field{
		nameField, {name: "description", holds: aText}, {name: "tags", holds: aTagList},
		{name: "default_queue_type", holds: aText}, {name: "tracing", holds: aFlag},
		{name: "protected_from_deletion", holds: aFlag}, {name: "metadata", holds: aTable}, {name: "limits", holds: aTable},
	}},
	{document.SectionNamed(document.Users), []field{
		nameField, {name: "password", holds: aText}, {name: "password_hash", holds: aText}, {name: "hashing_algorithm", holds: aText},
		{name: "tags", holds: aTagList, usual: []any{}}, {name: "limits", holds: aTable, usual: Table{}},
	}},
	{document.SectionNamed(document.Permissions), []field{
		requiredText("user"), vhostField, requiredText("configure"), requiredText("write"), requiredText("read"),
	}},
	{document.SectionNamed(document.TopicPermissions), []field{
		requiredText("user"), vhostField, requiredText("exchange"), requiredText("write"), requiredText("read"),
	}},
	{document.SectionNamed(document.GlobalParameters), []field{nameField, valueField}},
	{document.SectionNamed(document.Exchanges), []field{
		nameField, vhostField, {name: "type", holds: aText, usual: "direct"}, durableField, autoDelete,
		{name: "internal", holds: aFlag, usual: false}, argumentsField,
	}},
	{document.SectionNamed(document.Queues), []field{nameField, vhostField, {name: "type", holds: aText}, durableField, autoDelete, argumentsField}},
	{document.SectionNamed(document.Bindings), []field{
		requiredText("source"), vhostField, requiredText("destination"), {name: "destination_type", holds: aText, usual: "queue"},
		{name: "routing_key", holds: aText, usual: ""}, argumentsField,
	}},
	{document.SectionNamed(document.Policies), []field{
		nameField, vhostField, requiredText("pattern"), {name: "apply-to", holds: aText, usual: "all"},
		{name: "priority", holds: aNumber, usual: json.Number("0")}, {name: "definition", holds: aTable, required: true},
	}},
	{document.SectionNamed(document.Parameters), []field{requiredText("component"), nameField, vhostField, valueField}},
}

// rankOf returns the index of a section, or -1.
func rankOf(name string) int {
	return slices.IndexFunc(sections, func(s section) bool { return s.Name == name })
}

func (s *section) field(name string) (field, bool) {
	i := slices.IndexFunc(s.fields, func(f field) bool { return f.name == name })
	if i < 0 {
		return field{}, false
	}
	return s.fields[i], true
}

func (o Object) section() *section { return &sections[rankOf(o.Section)] }

// Text returns a field that is a string, or else "".
func (o Object) Text(field string) string { return document.Text(o.Fields[field]) }

// Table returns a field that is a table. The result is never nil.
func (o Object) Table(field string) Table { return document.TableOf(o.Fields[field]) }

// Name returns the name of an object that has one.
func (o Object) Name() string { return o.Text("name") }

// Vhost returns the virtual host that an object is in or refers to, or "".
func (o Object) Vhost() string { return o.Text("vhost") }

// Home returns the virtual host whose records say who owns the object, or "" for an object of the whole broker.
func (o Object) Home() string {
	if o.section().Global {
		return ""
	}
	return o.Vhost()
}

// NeedsAdministrator reports whether only an administrator may change the object.
func (o Object) NeedsAdministrator() bool {
	return o.section().Global || o.isParameter(meta.ComponentOperatorPolicy) || o.isParameter(meta.ComponentVhostLimits)
}

// IsPolicy reports whether the object is a policy or an operator policy.
func (o Object) IsPolicy() bool {
	return o.Section == document.Policies || o.isParameter(meta.ComponentOperatorPolicy)
}

// IsGlobal reports whether the object belongs to the whole broker, as a user does.
func (o Object) IsGlobal() bool { return o.section().Global }

func (o Object) isParameter(component string) bool {
	return o.Section == document.Parameters && o.Text("component") == component
}

// ID identifies an object among all objects of a broker.
func (o Object) ID() string {
	id, separator := append(make([]byte, 0, 128), o.Section...), byte('[')
	for _, field := range o.section().Identity {
		id, separator = appendEncoded(append(id, separator), o.Fields[field]), ','
	}
	return string(append(id, ']'))
}

// ends returns the source and the destination of a binding.
func (o Object) ends() (source, destination Object) {
	from, to := document.Ends(o.Fields)
	return objectOf(from), objectOf(to)
}

// needs returns the objects whose deletion would also delete o. They have only their identifying fields.
func (o Object) needs() (all []Object) {
	for _, needed := range document.Needs(o.Section, o.Fields) {
		all = append(all, objectOf(needed))
	}
	return all
}

func objectOf(r document.Ref) Object { return Object{Section: r.Section, Fields: r.Fields} }

// Declaration returns the fields with which the object is declared. The broker takes the type of a queue only as an argument.
func (o Object) Declaration() Table {
	if o.Section != document.Queues || o.Text("type") == "" {
		return o.Fields
	}
	arguments := maps.Clone(o.Table("arguments"))
	arguments["x-queue-type"] = o.Text("type")
	return o.with("arguments", arguments).Fields
}

// String names the object without its virtual host, unless it is a permission.
func (o Object) String() string {
	switch o.Section {
	case document.Permissions:
		return fmt.Sprintf("permission of %q in %q", o.Text("user"), o.Vhost())
	case document.TopicPermissions:
		return fmt.Sprintf("topic permission of %q for %q in %q", o.Text("user"), o.Text("exchange"), o.Vhost())
	case document.Parameters:
		return fmt.Sprintf("%s %q", strings.ReplaceAll(o.Text("component"), "_", " "), o.Name())
	case document.Bindings:
		name := fmt.Sprintf("binding from %q to %s %q", o.Text("source"), o.Text("destination_type"), o.Text("destination"))
		if o.Fields["routing_key"] != "" {
			name += " with key " + encode(o.Fields["routing_key"])
		}
		if len(o.Table("arguments")) > 0 {
			name += " and arguments " + encode(o.Table("arguments"))
		}
		return name
	}
	return fmt.Sprintf("%s %q", o.section().Noun, o.Name())
}

// Errorf returns an error that begins with the object and its line.
func (o Object) Errorf(format string, args ...any) error {
	err := fmt.Errorf("%s: %w", o, fmt.Errorf(format, args...))
	if o.Line == 0 {
		return err
	}
	return fmt.Errorf("line %d: %w", o.Line, err)
}

// with returns a copy of the object in which one field differs.
func (o Object) with(field string, value any) Object {
	o.Fields = maps.Clone(o.Fields)
	o.Fields[field] = value
	return o
}

// FromExport returns the objects in an export of the broker. vhost is the virtual host of the items that name none.
func FromExport(export Table, vhost string) (all []Object) {
	for _, s := range sections {
		for _, item := range document.Items(export, s.Name) {
			o := Object{Section: s.Name, Fields: item}
			if !s.Global && o.Vhost() == "" {
				o.Fields["vhost"] = vhost
			}
			o.normalise()
			if s.Name == document.Vhosts {
				o.fill(Table{"description": "", "tags": []any{}, "default_queue_type": "classic", "tracing": false, "protected_from_deletion": false})
			}
			all = append(all, o)
		}
	}
	return all
}

// fill sets the fields that the object lacks.
func (o Object) fill(fields Table) {
	for name, value := range fields {
		if _, has := o.Fields[name]; !has {
			o.Fields[name] = value
		}
	}
}

// normalise fills in the defaults, and gives one form to what releases of RabbitMQ write in several ways.
func (o Object) normalise() {
	switch {
	case o.Section == document.Queues:
		kind := cmp.Or(document.QueueType(o.Table("arguments")["x-queue-type"]), document.QueueType(o.Fields["type"]))
		o.Fields["arguments"] = document.PlainArguments(o.Fields)
		o.setOrDelete("type", kind)
	case o.Section == document.Vhosts:
		o.fill(o.Table("metadata"))
		delete(o.Fields, "metadata")
		o.setOrDelete("default_queue_type", document.QueueType(o.Fields["default_queue_type"]))
	case o.isParameter(meta.ComponentOperatorPolicy):
		Object{Fields: o.Table("value")}.fill(Table{"apply-to": "all", "priority": json.Number("0")})
	}
	for _, f := range o.section().fields {
		value, has := o.Fields[f.name]
		if has && f.holds == aTagList {
			o.Fields[f.name] = tagList(value)
		}
		if !has && f.usual != nil {
			o.Fields[f.name] = f.usual
		}
	}
}

func (o Object) setOrDelete(field, value string) {
	o.Fields[field] = value
	if value == "" {
		delete(o.Fields, field)
	}
}

// tagList returns tags in sorted order, each once.
func tagList(value any) []any {
	tags := []any{}
	for _, name := range slices.Compact(document.Tags(value)) {
		tags = append(tags, name)
	}
	return tags
}

// encode returns a value as JSON in which equal values have the same text, such as 1.50 and 1.5.
func encode(value any) string { return string(appendEncoded(nil, value)) }

// appendEncoded is encode for a buffer. A plan encodes the identity of each object many times, so the usual values take a short way.
func appendEncoded(text []byte, value any) []byte {
	switch v := value.(type) {
	case string:
		if !strings.ContainsFunc(v, mayNeedEscape) {
			return append(append(append(text, '"'), v...), '"')
		}
	case bool:
		return strconv.AppendBool(text, v)
	case Table:
		if len(v) == 0 {
			return append(text, "{}"...)
		}
	}
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(mapLeaves(value, plainNumber)) // the value was decoded from JSON or YAML
	return append(text, bytes.TrimSuffix(out.Bytes(), []byte("\n"))...)
}

func mayNeedEscape(r rune) bool { return r < ' ' || r > '~' || r == '"' || r == '\\' }

func plainNumber(value any) any {
	n, isNumber := value.(json.Number)
	if !isNumber || !strings.ContainsAny(string(n), ".eE") {
		return value
	}
	f, err := n.Float64()
	if err != nil {
		return value
	}
	return json.Number(strconv.FormatFloat(f, 'f', -1, 64))
}

// mapLeaves returns a copy of a value, in which change has replaced all that is neither a table nor a list.
func mapLeaves(value any, change func(any) any) any {
	switch v := value.(type) {
	case Table:
		changed := make(Table, len(v))
		for key, member := range v {
			changed[key] = mapLeaves(member, change)
		}
		return changed
	case []any:
		changed := make([]any, len(v))
		for i, element := range v {
			changed[i] = mapLeaves(element, change)
		}
		return changed
	}
	return change(value)
}
