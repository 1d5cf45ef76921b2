package amqp

import (
	"encoding/binary"
	"slices"
	"strings"
)

// Table is a field table in wire order. Duplicate keys are kept; Get finds the
// first, as RabbitMQ does. Keys have at most 255 bytes.
type Table []Field

// Field is one entry of a table.
type Field struct {
	Key   string
	Value Value
}

// ParseTable parses an encoded table without its length prefix. The error is ErrTable or ErrFieldType.
// The result takes two allocations and does not point into raw. Nested tables stay encoded; see
// [Value].
func ParseTable(raw []byte) (Table, error) {
	if len(raw) == 0 {
		return nil, nil
	}
	raw, err := NormalTable(raw)
	if err != nil {
		return nil, err
	}
	return splitTable(raw, string(raw)), nil
}

// NormalTable checks an encoded table without its length prefix, and returns the bytes that parsing and encoding it would give.
// Those are raw itself, unless a value has the type L or is a true other than 1. The errors are those of ParseTable.
func NormalTable(raw []byte) ([]byte, error) {
	aliases, err := checkTable(raw)
	if err != nil {
		return nil, err
	}
	if aliases {
		raw = slices.Clone(raw)
		normalize(raw)
	}
	return raw, nil
}

// splitTable decodes the fields of a validated table. text must hold the same bytes as raw; keys and
// string values are substrings of it.
func splitTable(raw []byte, text string) Table {
	count := 0
	for range Fields(raw) {
		count++
	}
	t := make(Table, 0, count)
	for rest := raw; len(rest) > 0; {
		key, v, next, _ := nextField(rest)
		at := len(raw) - len(rest) + 1
		end := len(raw) - len(next)
		t = append(t, Field{
			Key:   text[at : at+len(key)],
			Value: rawToValue(v, text[end-len(v.Data):end]),
		})
		rest = next
	}
	return t
}

// splitArray is like splitTable for an array.
func splitArray(raw []byte, text string) []Value {
	var values []Value
	for rest := raw; len(rest) > 0; {
		v, next, _ := nextValue(rest)
		end := len(raw) - len(next)
		values = append(values, rawToValue(v, text[end-len(v.Data):end]))
		rest = next
	}
	return values
}

// Append appends the encoded table, with its four-byte length prefix, to dst.
func (t Table) Append(dst []byte) []byte {
	at := len(dst)
	dst = t.appendFields(append(dst, 0, 0, 0, 0))
	binary.BigEndian.PutUint32(dst[at:], uint32(len(dst)-at-4))
	return dst
}

func (t Table) appendFields(dst []byte) []byte {
	for _, f := range t {
		dst = f.Value.Append(appendShortStr(dst, f.Key))
	}
	return dst
}

// MarshalBinary implements encoding.BinaryMarshaler. It returns the wire encoding without the length
// prefix.
func (t Table) MarshalBinary() ([]byte, error) { return t.appendFields(nil), nil }

// UnmarshalBinary implements encoding.BinaryUnmarshaler.
func (t *Table) UnmarshalBinary(b []byte) (err error) {
	*t, err = ParseTable(b)
	return err
}

// Get returns the value of the first field with that key, and whether one exists.
func (t Table) Get(key string) (Value, bool) {
	for i := range t {
		if t[i].Key == key {
			return t[i].Value, true
		}
	}
	return Value{}, false
}

// With returns a copy of t with key set to v. It replaces the first field with that key, or appends a
// new field.
func (t Table) With(key string, v Value) Table {
	t = slices.Clone(t)
	for i := range t {
		if t[i].Key == key {
			t[i].Value = v
			return t
		}
	}
	return append(t, Field{Key: key, Value: v})
}

// Without returns a copy of t without any field of that name.
func (t Table) Without(key string) Table {
	return slices.DeleteFunc(slices.Clone(t), func(f Field) bool { return f.Key == key })
}

// Sort sorts the fields by key, bytewise. Fields with equal keys keep their order.
func (t Table) Sort() {
	slices.SortStableFunc(t, func(a, b Field) int { return strings.Compare(a.Key, b.Key) })
}

// Equal reports whether both tables have the same fields in the same order,
// types included.
func (t Table) Equal(u Table) bool { return slices.Equal(t, u) }

// Canonical returns the encoding of t with its fields sorted, for use as a map key. Two bindings with
// the same source and destination are identical if their routing keys and canonical arguments are
// equal (amqp-behaviour §3.4), so argument types matter but argument order does not.
func (t Table) Canonical() string {
	if len(t) == 0 {
		return ""
	}
	sorted := slices.Clone(t)
	sorted.Sort()
	return string(sorted.appendFields(nil))
}
