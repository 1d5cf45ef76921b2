package mgmt

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"amqpd/amqp"
)

// kind is the type of a value. The order of the constants is the sort order: numbers, with a missing
// value as 0, then null and booleans, then objects and arrays, then strings (management-api §4).
type kind uint8

const (
	kindMissing kind = iota // the key is omitted
	kindInt
	kindFloat
	kindNull
	kindBool
	kindComposite
	kindString
)

// Value is one JSON value. The zero Value is Missing: its key is omitted.
type value struct {
	kind      kind
	n         int64     // the integer, 0 or 1 for a boolean, or the bits of a float
	s         string    // the string, or the JSON text of a sortable composite
	composite composite // set for kindComposite
}

// Composite is an object, an array or other JSON that writes itself.
type composite interface {
	// Write writes the requested columns; nil requests everything.
	write(e *encoder, cols columns)
	// Member returns the value under key, or Missing.
	member(key string) value
}

var (
	missing = value{}
	null    = value{kind: kindNull}
)

// Int returns an integer.
func integer[N ~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint8 | ~uint16 | ~uint32 | ~uint64 | ~uint](n N) value {
	return value{kind: kindInt, n: int64(n)}
}

// Float returns a number that is always written with a fraction, as in 0.0.
func fraction(f float64) value {
	return value{kind: kindFloat, n: int64(math.Float64bits(f))}
}

// String returns a string. Invalid UTF-8 is replaced when it is written.
func str(s string) value { return value{kind: kindString, s: s} }

// Bool returns true or false.
func boolean(b bool) value {
	v := value{kind: kindBool}
	if b {
		v.n = 1
	}
	return v
}

// StringOrNull returns s, or Null if s is empty.
func strOrNull(s string) value {
	if s == "" {
		return null
	}
	return str(s)
}

// StringOrMissing returns s, or Missing if s is empty.
func strOrMissing(s string) value {
	if s == "" {
		return missing
	}
	return str(s)
}

// Wrap returns a Composite as a Value.
func of(m composite) value { return value{kind: kindComposite, composite: m} }

// obj returns an object with the given members. Members whose value is missing are omitted.
func obj(members ...member) object { return members }

// m returns a member for obj.
func m(key string, v value) member { return member{key, v} }

type member struct {
	key   string
	value value
}

// Object is a JSON object with ordered members. Members whose value is Missing are omitted.
type object []member

func (o object) write(e *encoder, cols columns) {
	e.begin('{')
	for _, m := range o {
		if sub, want := cols.descend(m.key); want {
			e.member(m.key, m.value, sub)
		}
	}
	e.end('}')
}

func (o object) member(key string) value {
	for _, m := range o {
		if m.key == key {
			return m.value
		}
	}
	return missing
}

// ObjectOrList returns o, or [] if o is empty, as RabbitMQ does for some objects (management-api
// §2.3).
func objectOrList(o object) value {
	for _, m := range o {
		if m.value.kind != kindMissing {
			return of(o)
		}
	}
	return list()
}

// List returns an array.
func list(items ...value) value { return of(array(items)) }

// Strings returns an array of strings.
func strs(texts []string) value {
	items := make([]value, len(texts))
	for i, t := range texts {
		items[i] = str(t)
	}
	return list(items...)
}

// Array is a JSON array. Columns apply to each of its elements.
type array []value

func (a array) write(e *encoder, cols columns) {
	e.begin('[')
	for _, v := range a {
		e.element(v, cols)
	}
	e.end(']')
}

func (a array) member(string) value { return missing }

// Table returns an AMQP table as an object. Columns do not filter its keys.
func table(t amqp.Table) value { return of(amqpTable(t)) }

type amqpTable amqp.Table

func (t amqpTable) write(e *encoder, _ columns) {
	text, err := amqp.Table(t).MarshalJSON()
	if err != nil { // nested too deeply, which declarations already reject
		text = []byte("{}")
	}
	e.raw(text)
}

func (t amqpTable) member(key string) value {
	for _, f := range t {
		if f.Key != key {
			continue
		}
		if n, ok := f.Value.Int(); ok {
			return integer(n)
		}
		text, _ := f.Value.MarshalJSON()
		return rawJSON(text)
	}
	return missing
}

// RawJSON returns text that is already JSON. Strings, booleans and null are decoded so that they sort
// properly. An empty object becomes [] (management-api §2.3).
func rawJSON(text json.RawMessage) value {
	text = bytes.TrimSpace(text)
	if len(text) == 0 {
		return null
	}
	switch text[0] {
	case '"':
		var s string
		if json.Unmarshal(text, &s) == nil {
			return str(s)
		}
	case 'n':
		return null
	case 't', 'f':
		return boolean(text[0] == 't')
	case '{':
		if bytes.Equal(bytes.Join(bytes.Fields(text), nil), []byte("{}")) {
			return list()
		}
	}
	return of(jsonText(text))
}

type jsonText json.RawMessage

func (t jsonText) write(e *encoder, _ columns) { e.raw(t) }

func (t jsonText) member(key string) value {
	var members map[string]json.RawMessage
	if json.Unmarshal(t, &members) != nil || members[key] == nil {
		return missing
	}
	return rawJSON(members[key])
}

// JSON returns the value as JSON text.
func (v value) json() string {
	e := &encoder{}
	e.value(v, nil)
	return string(e.buf)
}

// At returns the value at a path of keys inside v.
func (v value) at(path []string) value {
	for _, key := range path {
		if v.kind != kindComposite {
			return missing
		}
		v = v.composite.member(key)
	}
	return v
}

// Sortable prepares v for Compare. A composite is encoded, because it sorts by its JSON text.
func (v value) sortable() value {
	if v.kind == kindComposite {
		v.s = v.json()
	}
	return v
}

// Compare orders values for sorted lists (management-api §4). Both must come from Sortable.
func compare(a, b value) int {
	if a.numeric() && b.numeric() {
		return cmp.Compare(a.number(), b.number())
	}
	if a.numeric() || b.numeric() {
		return cmp.Compare(a.kind, b.kind)
	}
	if words := a.word() != "" && b.word() != ""; words {
		return strings.Compare(a.word(), b.word())
	}
	if a.kind == b.kind {
		return strings.Compare(a.s, b.s)
	}
	return cmp.Compare(a.kind, b.kind)
}

// numeric reports whether v sorts among the numbers.
func (v value) numeric() bool { return v.kind <= kindFloat }

func (v value) number() float64 {
	if v.kind == kindFloat {
		return math.Float64frombits(uint64(v.n))
	}
	return float64(v.n)
}

// word returns "null", "true" or "false", by which these values sort, and "" for any other value.
func (v value) word() string {
	switch {
	case v.kind == kindNull:
		return "null"
	case v.kind == kindBool && v.n == 1:
		return "true"
	case v.kind == kindBool:
		return "false"
	}
	return ""
}

// anyComposite converts a decoded map or slice. Keys are sorted, and an empty map stays {}.
func anyComposite(v any) composite {
	switch v := v.(type) {
	case map[string]any:
		o := make(object, 0, len(v))
		for _, key := range slices.Sorted(maps.Keys(v)) {
			o = append(o, m(key, scalar(v[key])))
		}
		return o
	case []any:
		a := make(array, len(v))
		for i := range v {
			a[i] = scalar(v[i])
		}
		return a
	}
	return array{scalar(v)}
}

// FromAny converts a value produced by a JSON decoder or by package policy: a string, number, boolean
// or nil, or a slice or map of these.
func scalar(v any) value {
	switch v := v.(type) {
	case nil:
		return null
	case string:
		return str(v)
	case bool:
		return boolean(v)
	case int64:
		return integer(v)
	case float64:
		return fraction(v)
	case map[string]any, []any:
		return of(anyComposite(v))
	}
	return str(fmt.Sprint(v))
}
