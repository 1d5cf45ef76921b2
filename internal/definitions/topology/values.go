package topology

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

var decimal = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?$`)

// value converts the node of a key to what JSON can hold, in the form that the key takes.
func (r *reader) value(key string, n *yaml.Node, f form) (any, error) {
	n = resolved(n)
	switch {
	case isNull(n):
		return nil, nil
	case f.holds == aTable || (n.Kind == yaml.MappingNode && f.holds == anyValue):
		return r.table(key, n, f)
	case n.Kind == yaml.ScalarNode:
		return r.scalarValue(key, n, f)
	case n.Kind == yaml.SequenceNode && f.each != nil:
		return r.list(key, n, *f.each)
	case n.Kind == yaml.SequenceNode && f.holds == anyValue:
		return r.list(key, n, f)
	case n.Kind == yaml.SequenceNode && (f.holds == aTagList || f.holds == aNumberOrWord): // ha-params can list nodes
		return r.list(key, n, textForm)
	}
	return nil, errorAt(n, "%s must be a single value, and not a list or a table; a value that begins with [ or { needs quotes", key)
}

func (r *reader) list(key string, n *yaml.Node, ofElements form) ([]any, error) {
	list := make([]any, len(n.Content))
	for i, element := range n.Content {
		value, err := r.value(key, element, ofElements)
		if err != nil {
			return nil, err
		}
		list[i] = value
	}
	return list, nil
}

func (r *reader) table(name string, n *yaml.Node, f form) (Table, error) {
	members, err := pairs(mappingOfPairs(n), name)
	if err != nil {
		return nil, err
	}
	t := make(Table, len(members))
	for _, p := range members {
		key, member := p.key.Value, f.members[p.key.Value]
		if f.each != nil {
			member = *f.each
		}
		if err := p.checkValue(member); err != nil {
			return nil, err
		}
		if isNull(p.value) && f.members != nil { // a setting has its default. In a binding, null matches any value of a header
			continue
		}
		t[key], err = r.value(key, p.value, member)
		if err != nil {
			return nil, err
		}
	}
	return t, nil
}

// mappingOfPairs returns the mapping for a list of [key, value] pairs, and any other node as it is. RabbitMQ writes an empty table
// and the limits of a virtual host as such a list.
func mappingOfPairs(n *yaml.Node) *yaml.Node {
	isNoPair := func(item *yaml.Node) bool { return item.Kind != yaml.SequenceNode || len(item.Content) != 2 }
	if n.Kind != yaml.SequenceNode || slices.ContainsFunc(n.Content, isNoPair) {
		return n
	}
	mapping := &yaml.Node{Kind: yaml.MappingNode, Line: n.Line}
	for _, item := range n.Content {
		mapping.Content = append(mapping.Content, item.Content...)
	}
	return mapping
}

func (r *reader) scalarValue(key string, n *yaml.Node, f form) (any, error) {
	if password := uriPassword.FindStringSubmatch(n.Value); password != nil && f.isURI {
		if err := r.checkPassword(n, password[2]); err != nil {
			return nil, err
		}
	}
	n, err := r.scalar(n)
	if err != nil {
		return nil, err
	}
	typed, tag := n.Value, n.ShortTag()
	isNumber := (tag == "!!int" || tag == "!!float") && f.holds != aText && f.holds != aTagList // a queue can be called 007
	if isNumber {
		typed = strings.ReplaceAll(strings.TrimPrefix(typed, "+"), "_", "")
	}
	switch {
	case isNumber && !decimal.MatchString(typed): // 010 is 8 in some versions of YAML, and 10 in others
		return nil, errorAt(n, "%s is ambiguous; write a plain decimal number, or put it in quotes", n.Value)
	case f.holds == anyValue && tag == "!!bool":
		f = flagForm
	case f.holds == anyValue && isNumber:
		return json.Number(typed), nil
	case !f.holds.isScalar():
		return typed, nil
	}
	value, err := f.convert(key, typed)
	if err != nil {
		return nil, errorAt(n, "%w", err)
	}
	return value, nil
}
