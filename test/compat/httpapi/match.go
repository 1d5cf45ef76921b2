package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// matching compares one response with its shape. A field is tallied across all items of a list, so
// that a field missing from a hundred items is reported once.
type matching struct {
	record record
	places map[string]*place
	faults map[string]fault // the first fault at each path
}

// fault is one difference between a response and the recording.
type fault struct {
	field string // name of the differing field, if any
	text  string
}

// place tallies the occurrences of a field at one path.
type place struct {
	name          string
	presence      presence
	objects, seen int // objects that should have the field, and that have it
}

// compare returns the differences between v and the shape s, sorted by path.
func (r record) compare(v any, s *shape) []fault {
	m := matching{record: r, places: map[string]*place{}, faults: map[string]fault{}}
	m.value(v, s, "")
	for path, p := range m.places {
		if p.presence == always && p.seen < p.objects || p.presence == sometimes && p.seen == 0 {
			m.faults[path] = fault{p.name, fmt.Sprintf("%s is in %d of %d", path, p.seen, p.objects)}
		}
	}
	var list []fault
	for _, path := range slices.Sorted(maps.Keys(m.faults)) {
		list = append(list, m.faults[path])
	}
	return list
}

func (m *matching) value(v any, s *shape, path string) {
	s = m.record.resolve(s)
	if len(s.types) > 0 && !slices.ContainsFunc(s.types, func(t string) bool { return isOf(v, t) }) {
		m.fault(path, "is %s, want %s", text(v), strings.Join(s.types, " or "))
		return
	}
	switch v := v.(type) {
	case string:
		if s.values != nil && !slices.Contains(s.values, v) {
			m.fault(path, "is %q, want one of %q", v, s.values)
		}
	case map[string]any:
		m.object(v, s, path)
	case []any:
		for _, item := range v {
			if s.items != nil {
				m.value(item, s.items, path+"[]")
			}
		}
	}
}

func (m *matching) object(v map[string]any, s *shape, path string) {
	fields := m.fieldsOf(v, s, &path)
	known := map[string]bool{}
	for _, f := range fields {
		known[f.name] = true
		at := path + "." + f.name
		p := m.places[at]
		if p == nil {
			p = &place{name: f.name, presence: f.shape.presence}
			m.places[at] = p
		}
		p.objects++
		if value, present := v[f.name]; present {
			p.seen++
			m.value(value, f.shape, at)
		}
	}
	for name, value := range v {
		if s.others != nil && !known[name] {
			m.value(value, s.others, path+".*")
		}
	}
}

// fieldsOf returns the fields that the object should have. If the shape has cases, it appends the
// object's case to *path, so that each case is tallied separately.
func (m *matching) fieldsOf(v map[string]any, s *shape, path *string) []field {
	if len(s.cases) == 0 {
		return s.fields
	}
	key := s.cases[0].key
	i := slices.IndexFunc(s.cases, func(c shapeCase) bool { return c.value == v[key] })
	if i < 0 {
		m.fault(*path+"."+key, "is %s, which was not recorded", text(v[key]))
		return s.fields
	}
	*path += fmt.Sprintf("<%v>", v[key])
	return slices.Concat(s.fields, m.record.resolve(s.cases[i].shape).fields)
}

func (m *matching) fault(path, format string, args ...any) {
	if path == "" {
		path = "the answer"
	}
	if _, known := m.faults[path]; !known {
		m.faults[path] = fault{path[strings.LastIndexByte(path, '.')+1:], path + " " + fmt.Sprintf(format, args...)}
	}
}

// isOf reports whether v has the JSON type kind. An integer is a number without a decimal point or
// exponent, because many clients are strict about that.
func isOf(v any, kind string) bool {
	switch v := v.(type) {
	case nil:
		return kind == "null"
	case bool:
		return kind == "boolean"
	case json.Number:
		return kind == "number" || kind == "integer" && !strings.ContainsAny(v.String(), ".eE")
	case string:
		return kind == "string"
	case []any:
		return kind == "array"
	default:
		return kind == "object"
	}
}

// text returns v as JSON, truncated to 120 characters.
func text(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%.120s", b)
}
