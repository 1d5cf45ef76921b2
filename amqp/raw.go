package amqp

import (
	"encoding/binary"
	"iter"
)

// RawValue is an encoded field value that points into the table it came from. The functions that
// return one expect a table validated by [ParseTable] or [ParseProperties]. On a malformed table they
// stop at the first error.
type RawValue struct {
	// Kind is the type byte.
	Kind byte
	// Data is the value without any length prefix: the string, the contents of the table or array, or
	// the bytes of the number.
	Data []byte
}

// nextValue parses the type byte and value at the start of raw.
func nextValue(raw []byte) (v RawValue, rest []byte, ok bool) {
	if len(raw) == 0 {
		return RawValue{}, nil, false
	}
	kind, rest := raw[0], raw[1:]
	t := &fieldTypes[kind]
	size := uint64(t.width)
	if t.width == sized {
		if len(rest) < 4 {
			return RawValue{}, nil, false
		}
		size = uint64(binary.BigEndian.Uint32(rest))
		rest = rest[4:]
	}
	if t.name == "" || size > uint64(len(rest)) {
		return RawValue{}, nil, false
	}
	return RawValue{Kind: kind, Data: rest[:size:size]}, rest[size:], true
}

// nextField parses the key and value at the start of raw.
func nextField(raw []byte) (key []byte, v RawValue, rest []byte, ok bool) {
	if len(raw) == 0 {
		return nil, RawValue{}, nil, false
	}
	n := 1 + int(raw[0])
	if n > len(raw) {
		return nil, RawValue{}, nil, false
	}
	v, rest, ok = nextValue(raw[n:])
	return raw[1:n:n], v, rest, ok
}

// Lookup returns the value of the first field with that key, and whether one exists. rawTable is an
// encoded table without its length prefix. Lookup does not allocate.
func Lookup(rawTable []byte, key string) (RawValue, bool) {
	for rest := rawTable; ; {
		k, v, next, ok := nextField(rest)
		if !ok {
			return RawValue{}, false
		}
		if string(k) == key {
			return v, true
		}
		rest = next
	}
}

// Fields yields, in wire order, the fields of an encoded table without its length prefix. It does not
// allocate.
func Fields(rawTable []byte) iter.Seq2[[]byte, RawValue] {
	return func(yield func([]byte, RawValue) bool) {
		key, v, rest, ok := nextField(rawTable)
		for ok && yield(key, v) {
			key, v, rest, ok = nextField(rest)
		}
	}
}

// Elements yields the values of an encoded array without its length prefix. It does not allocate.
func Elements(rawArray []byte) iter.Seq[RawValue] {
	return func(yield func(RawValue) bool) {
		v, rest, ok := nextValue(rawArray)
		for ok && yield(v) {
			v, rest, ok = nextValue(rest)
		}
	}
}

// Append appends the type byte and the encoded value to dst.
func (v RawValue) Append(dst []byte) []byte {
	dst = append(dst, v.Kind)
	if fieldTypes[v.Kind].width == sized {
		dst = binary.BigEndian.AppendUint32(dst, uint32(len(v.Data)))
	}
	return append(dst, v.Data...)
}

// AppendField appends a field to an encoded table. The key has at most 255 bytes.
func AppendField(rawTable, key []byte, v RawValue) []byte {
	return v.Append(append(append(rawTable, byte(len(key))), key...))
}

// Int returns the value and true if v has an integer type. Type L is signed, as in RabbitMQ.
func (v RawValue) Int() (int64, bool) {
	switch fieldTypes[v.Kind].number {
	case signed, unsigned:
		return int64(readNumber(v.Kind, v.Data)), true
	}
	return 0, false
}

// Str returns the bytes and true if v is a long string.
func (v RawValue) Str() ([]byte, bool) {
	if v.Kind == KindLongStr {
		return v.Data, true
	}
	return nil, false
}

// Bool returns the value and true if v is a bool.
func (v RawValue) Bool() (value, ok bool) {
	if v.Kind == KindBool {
		return v.Data[0] != 0, true
	}
	return false, false
}

// Value returns a copy of v that does not point into the table. v must come from a validated table.
func (v RawValue) Value() Value {
	switch fieldTypes[v.Kind].width {
	case sized:
		return rawToValue(v, string(v.Data))
	}
	return rawToValue(v, "")
}

// rawToValue converts v to a Value. For a length-prefixed type, text must hold the same bytes as
// v.Data.
func rawToValue(v RawValue, text string) Value {
	switch v.Kind {
	case KindLongAlias:
		return Value{kind: KindLong, num: readNumber(v.Kind, v.Data)}
	case KindBool:
		return Bool(v.Data[0] != 0)
	case KindLongStr, KindBinary, KindTable, KindArray:
		return Value{kind: v.Kind, str: text}
	}
	return Value{kind: v.Kind, num: readNumber(v.Kind, v.Data)}
}
