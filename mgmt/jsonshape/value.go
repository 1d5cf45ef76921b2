package jsonshape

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
type Value struct {
	kind      kind
	n         int64     // the integer, 0 or 1 for a boolean, or the bits of a float
	s         string    // the string, or the JSON text of a sortable composite
	composite Composite // set for kindComposite
}

// Composite is an object, an array or other JSON that writes itself.
type Composite interface {
	// Write writes the requested columns; nil requests everything.
	Write(e *Encoder, cols Columns)
	// Member returns the value under key, or Missing.
	Member(key string) Value
}

// Missing is the value of an omitted key, and Null is JSON's null.
var (
	Missing = Value{}
	Null    = Value{kind: kindNull}
)

// Integer is any integer type.
type Integer interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint8 | ~uint16 | ~uint32 | ~uint64 | ~uint
}

// Int returns an integer.
func Int[N Integer](n N) Value {
	return Value{kind: kindInt, n: int64(n)}
}

// Float returns a number that is always written with a fraction, as in 0.0.
func Float(f float64) Value {
	return Value{kind: kindFloat, n: int64(math.Float64bits(f))}
}

// String returns a string. Invalid UTF-8 is replaced when it is written.
func String(s string) Value { return Value{kind: kindString, s: s} }

// Bool returns true or false.
func Bool(b bool) Value {
	v := Value{kind: kindBool}
	if b {
		v.n = 1
	}
	return v
}

// StringOrNull returns s, or Null if s is empty.
func StringOrNull(s string) Value {
	if s == "" {
		return Null
	}
	return String(s)
}

// StringOrMissing returns s, or Missing if s is empty.
func StringOrMissing(s string) Value {
	if s == "" {
		return Missing
	}
	return String(s)
}

// Wrap returns a Composite as a Value.
func Wrap(m Composite) Value { return Value{kind: kindComposite, composite: m} }

// Member is one key of an Object, with its value.
type Member struct {
	Key   string
	Value Value
}

// Object is a JSON object with ordered members. Members whose value is Missing are omitted.
type Object []Member

// Write implements Composite.
func (o Object) Write(e *Encoder, cols Columns) {
	e.Begin('{')
	for _, m := range o {
		if sub, want := cols.Descend(m.Key); want {
			e.Member(m.Key, m.Value, sub)
		}
	}
	e.End('}')
}

// Member implements Composite.
func (o Object) Member(key string) Value {
	for _, m := range o {
		if m.Key == key {
			return m.Value
		}
	}
	return Missing
}

// ObjectOrList returns o, or [] if o is empty, as RabbitMQ does for some objects (management-api
// §2.3).
func ObjectOrList(o Object) Value {
	for _, m := range o {
		if m.Value.kind != kindMissing {
			return Wrap(o)
		}
	}
	return List()
}

// List returns an array.
func List(items ...Value) Value { return Wrap(Array(items)) }

// Strings returns an array of strings.
func Strings(texts []string) Value {
	items := make([]Value, len(texts))
	for i, t := range texts {
		items[i] = String(t)
	}
	return List(items...)
}

// Array is a JSON array. Columns apply to each of its elements.
type Array []Value

// Write implements Composite.
func (a Array) Write(e *Encoder, cols Columns) {
	e.Begin('[')
	for _, v := range a {
		e.Element(v, cols)
	}
	e.End(']')
}

// Member implements Composite.
func (a Array) Member(string) Value { return Missing }

// Table returns an AMQP table as an object. Columns do not filter its keys.
func Table(t amqp.Table) Value { return Wrap(amqpTable(t)) }

type amqpTable amqp.Table

func (t amqpTable) Write(e *Encoder, _ Columns) {
	text, err := amqp.Table(t).MarshalJSON()
	if err != nil { // nested too deeply, which declarations already reject
		text = []byte("{}")
	}
	e.Raw(text)
}

func (t amqpTable) Member(key string) Value {
	for _, f := range t {
		if f.Key != key {
			continue
		}
		if n, ok := f.Value.Int(); ok {
			return Int(n)
		}
		text, _ := f.Value.MarshalJSON()
		return RawJSON(text)
	}
	return Missing
}

// RawJSON returns text that is already JSON. Strings, booleans and null are decoded so that they sort
// properly. An empty object becomes [] (management-api §2.3).
func RawJSON(text json.RawMessage) Value {
	text = bytes.TrimSpace(text)
	if len(text) == 0 {
		return Null
	}
	switch text[0] {
	case '"':
		var s string
		if json.Unmarshal(text, &s) == nil {
			return String(s)
		}
	case 'n':
		return Null
	case 't', 'f':
		return Bool(text[0] == 't')
	case '{':
		if bytes.Equal(bytes.Join(bytes.Fields(text), nil), []byte("{}")) {
			return List()
		}
	}
	return Wrap(JSONText(text))
}

// JSONText is JSON that is written unchanged.
type JSONText json.RawMessage

// Write implements Composite.
func (t JSONText) Write(e *Encoder, _ Columns) { e.Raw(t) }

// Member implements Composite.
func (t JSONText) Member(key string) Value {
	var members map[string]json.RawMessage
	if json.Unmarshal(t, &members) != nil || members[key] == nil {
		return Missing
	}
	return RawJSON(members[key])
}

// JSON returns the value as JSON text.
func (v Value) JSON() string {
	e := &Encoder{}
	e.Value(v, nil)
	return string(e.Buf)
}

// At returns the value at a path of keys inside v.
func (v Value) At(path []string) Value {
	for _, key := range path {
		if v.kind != kindComposite {
			return Missing
		}
		v = v.composite.Member(key)
	}
	return v
}

// Sortable prepares v for Compare. A composite is encoded, because it sorts by its JSON text. Only the start of
// the text is kept, because each of thousands of rows may show the same large policy.
func (v Value) Sortable() Value {
	if v.kind != kindComposite {
		return v
	}
	text := v.JSON()
	if len(text) > maxSortKey {
		text = strings.Clone(text[:maxSortKey])
	}
	return Value{kind: kindComposite, s: text}
}

// maxSortKey is the number of bytes of a composite's JSON text that decide its order.
const maxSortKey = 1 << 10

// Compare orders values for sorted lists (management-api §4). Both must come from Sortable.
func Compare(a, b Value) int {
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
func (v Value) numeric() bool { return v.kind <= kindFloat }

func (v Value) number() float64 {
	if v.kind == kindFloat {
		return math.Float64frombits(uint64(v.n))
	}
	return float64(v.n)
}

// word returns "null", "true" or "false", by which these values sort, and "" for any other value.
func (v Value) word() string {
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
func anyComposite(v any) Composite {
	switch v := v.(type) {
	case map[string]any:
		o := make(Object, 0, len(v))
		for _, key := range slices.Sorted(maps.Keys(v)) {
			o = append(o, Member{key, FromAny(v[key])})
		}
		return o
	case []any:
		a := make(Array, len(v))
		for i := range v {
			a[i] = FromAny(v[i])
		}
		return a
	}
	return Array{FromAny(v)}
}

// FromAny converts a value produced by a JSON decoder or by package policy: a string, number, boolean
// or nil, or a slice or map of these.
func FromAny(v any) Value {
	switch v := v.(type) {
	case nil:
		return Null
	case string:
		return String(v)
	case bool:
		return Bool(v)
	case int64:
		return Int(v)
	case float64:
		return Float(v)
	case map[string]any, []any:
		return Wrap(anyComposite(v))
	}
	return String(fmt.Sprint(v))
}

// IsMissing reports whether v is Missing.
func (v Value) IsMissing() bool { return v.kind == kindMissing }

// AsString returns the string that v holds, and false if v is not a string.
func (v Value) AsString() (string, bool) { return v.s, v.kind == kindString }
