package topology

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"amqpd/cluster/meta"
	"amqpd/internal/spelling"
	"amqpd/policy"
)

// File is a file of definitions.
type File struct {
	Objects []Object
	Notes   []string // sentences about what was left out
}

// exportFields are the fields in which RabbitMQ describes an export. They define nothing.
var exportFields = []string{
	"rabbit_version", "rabbitmq_version", "product_name", "product_version", "rabbitmq_definition_format", "original_cluster_name",
	"original_vhost_name", "explanation", "description", "metadata", "limits",
}

// Read reads a file in JSON or YAML. lookupEnv is like os.LookupEnv, and provides passwords.
func Read(content []byte, lookupEnv func(string) (string, bool)) (*File, error) {
	root, err := parse(content)
	if err != nil {
		return nil, err
	}
	members, err := pairs(root, "the file")
	if err != nil {
		return nil, err
	}
	f, hasSection := &File{}, false
	for _, p := range members {
		name := p.key.Value
		if slices.Contains(exportFields, name) {
			continue
		}
		if rankOf(name) < 0 {
			return nil, errorAt(p.key, "there is no section %q; %s", name, advice(name, sectionNames()))
		}
		if p.value.Kind != yaml.SequenceNode {
			return nil, errorAt(p.value, "%s must be a list", name)
		}
		hasSection = true
		for _, item := range p.value.Content {
			o, err := readObject(&sections[rankOf(name)], item)
			if err == nil {
				err = o.expandSecrets(lookupEnv)
			}
			if err != nil {
				return nil, err
			}
			f.add(o)
		}
	}
	if !hasSection {
		return nil, errEmpty
	}
	f.dropReserved()
	return f, nil
}

func sectionNames() (names []string) {
	for _, s := range sections {
		names = append(names, s.name)
	}
	return names
}

// advice ends the error about an unknown word.
func advice(word string, known []string) string {
	if near, found := spelling.Similar(word, known); found {
		return fmt.Sprintf("did you mean %q?", near)
	}
	return "the choices are " + strings.Join(known, ", ")
}

// add adds an object. The limits in the item of a virtual host become the parameter in which the broker keeps them.
func (f *File) add(o Object) {
	f.Objects = append(f.Objects, o)
	if o.Section != Vhosts {
		return
	}
	if limits := o.Table("limits"); len(limits) > 0 {
		fields := Table{"vhost": o.Name(), "component": meta.ComponentVhostLimits, "name": meta.LimitsParameterName, "value": limits}
		f.Objects = append(f.Objects, Object{Section: Parameters, Fields: fields, Line: o.Line})
	}
	delete(o.Fields, "limits")
}

// dropReserved leaves out what an export may contain, but nobody can declare.
func (f *File) dropReserved() {
	all := len(f.Objects)
	f.Objects = slices.DeleteFunc(f.Objects, Object.isBrokersOwn)
	if dropped := all - len(f.Objects); dropped > 0 {
		f.Notes = append(f.Notes, fmt.Sprintf("Left out of the file: %d of the objects that only a broker creates, such as names that begin with amq.", dropped))
	}
}

func (o Object) isBrokersOwn() bool {
	switch o.Section {
	case Queues, Exchanges:
		return isReserved(o.Name())
	case Bindings:
		return o.Text("source") == "" || (o.Text("destination_type") == "queue" && isReserved(o.Text("destination")))
	case GlobalParameters:
		return o.Name() == meta.InternalClusterID || meta.IsOwnRecord(o.Name())
	}
	return false
}

func readObject(s *section, n *yaml.Node) (Object, error) {
	o := Object{Section: s.name, Fields: Table{}, Line: n.Line}
	members, err := pairs(n, "each item of "+s.name)
	if err != nil {
		return o, err
	}
	for _, p := range members {
		f, known := s.field(p.key.Value)
		if !known {
			return o, errorAt(p.key, "%s have no field %q; %s", s.name, p.key.Value, s.adviceOn(p.key.Value))
		}
		if isNull(p.value) && f.name != "routing_key" { // RabbitMQ can have a binding whose key is null
			continue
		}
		o.Fields[f.name], err = f.read(p.value, s.hasUnits(f, members))
		if err != nil {
			return o, err
		}
	}
	if err := o.checkFields(); err != nil {
		return o, errorAt(n, "%w", err)
	}
	o.normalise()
	return o, nil
}

// adviceOn ends the error about an unknown field.
func (s *section) adviceOn(word string) string {
	if _, has := s.field("arguments"); has && strings.HasPrefix(word, "x-") {
		return "put it under arguments"
	}
	var names []string
	for _, f := range s.fields {
		names = append(names, f.name)
	}
	return advice(word, names)
}

// hasUnits reports whether a field of an item holds the broker's settings. The arguments of a binding are headers to match,
// and most parameters have keys of their own.
func (s *section) hasUnits(f field, item []pair) bool {
	if s.name == Parameters {
		return slices.ContainsFunc(item, func(p pair) bool {
			return p.key.Value == "component" && (p.value.Value == meta.ComponentOperatorPolicy || p.value.Value == meta.ComponentVhostLimits)
		})
	}
	return f.holds == aTable && s.name != Bindings
}

// read returns the value of a field.
func (f field) read(n *yaml.Node, hasUnits bool) (any, error) {
	switch f.holds {
	case aText:
		if n.Kind != yaml.ScalarNode {
			return nil, errorAt(n, "%s must be a text", f.name)
		}
		if isNull(n) {
			return nil, nil
		}
		return n.Value, nil // as it was typed, so that a queue can be called 007
	case aFlag:
		var flag bool
		if n.Decode(&flag) != nil {
			return nil, errorAt(n, "%s must be true or false, without quotes", f.name)
		}
		return flag, nil
	case aNumber:
		number, err := strconv.Atoi(n.Value)
		if err != nil {
			return nil, errorAt(n, "%s must be a whole number", f.name)
		}
		return json.Number(strconv.Itoa(number)), nil
	case aTable:
		if n.Kind == yaml.SequenceNode && len(n.Content) == 0 { // RabbitMQ writes an empty table as []
			return Table{}, nil
		}
		if n.Kind != yaml.MappingNode {
			return nil, errorAt(n, "%s must consist of names with values", f.name)
		}
	case aTagList:
		if n.Kind == yaml.MappingNode {
			return nil, errorAt(n, "%s must be a list", f.name)
		}
	}
	return valueOf(n, hasUnits)
}

// checkFields refuses an object that lacks a field, or whose fields contradict each other.
func (o Object) checkFields() error {
	s := o.section()
	for _, f := range s.fields {
		if _, has := o.Fields[f.name]; f.required && !has {
			return fmt.Errorf("this %s lacks the field %q", s.noun, f.name)
		}
	}
	_, hasPassword := o.Fields["password"]
	_, hasHash := o.Fields["password_hash"]
	kind, argument := defined(o.Fields["type"]), defined(o.Table("arguments")["x-queue-type"])
	destination := o.Fields["destination_type"]
	switch {
	case o.Fields["name"] == "" && o.Section != Exchanges, o.Fields["destination"] == "": // an export may list the default exchange
		return fmt.Errorf("this %s has an empty name", s.noun)
	case hasPassword && hasHash:
		return errors.New("this user has both password and password_hash")
	case o.Section == Queues && kind != "" && argument != "" && kind != argument:
		return fmt.Errorf("this queue has the type %s, but its x-queue-type is %s", kind, argument)
	case destination != nil && destination != "queue" && destination != "exchange":
		return fmt.Errorf("destination_type must be queue or exchange, not %q", destination)
	}
	return nil
}

// checkBounds refuses an object that no route of the HTTP API would take.
func (o Object) checkBounds() error {
	if len(o.Name()) > policy.MaxName {
		return fmt.Errorf("a name may have at most %d bytes", policy.MaxName)
	}
	for name, value := range o.Fields {
		if _, nests := value.(Table); !nests && name != "value" {
			continue
		}
		if encoded := encode(value); len(encoded) > policy.MaxBody || policy.DeepJSON([]byte(encoded)) {
			return fmt.Errorf("%.64s may have at most %d bytes and %d levels", name, policy.MaxBody, policy.MaxDepth)
		}
	}
	return nil
}

// Check validates objects that a client has sent, and fills in their defaults.
func Check(objects []Object) error {
	for _, o := range objects {
		if rankOf(o.Section) < 0 || o.Fields == nil {
			return fmt.Errorf("an object of the section %.64q is invalid", o.Section)
		}
		if err := o.checkBounds(); err != nil {
			return fmt.Errorf("line %d: %w", o.Line, err)
		}
		s := o.section()
		for _, name := range slices.Sorted(maps.Keys(o.Fields)) {
			f, known := s.field(name)
			_, isText := o.Fields[name].(string)
			if !known || (f.holds == aText && !isText && (name != "routing_key" || o.Fields[name] != nil)) {
				return o.Errorf("the field %.64q is invalid", name)
			}
		}
		if err := o.checkFields(); err != nil {
			return o.Errorf("%w", err)
		}
		o.normalise()
		if o.isBrokersOwn() {
			return o.Errorf("its name is reserved")
		}
		if o.lacksVhost() {
			return o.Errorf("it names no virtual host")
		}
	}
	return nil
}
