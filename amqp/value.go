package amqp

import (
	"encoding/binary"
	"math"
)

// Value is the typed value of a table field. It is immutable and does not point into any buffer. Two
// values are == if they have the same wire type and encoding. The zero Value means no value and is
// encoded as void.
//
// A nested table or array stays encoded, so depth is free and unlimited. Table and Array decode one
// level at a time.
type Value struct {
	kind byte
	num  uint64 // a fixed-width value, as returned by readNumber
	str  string // a length-prefixed value, without the prefix
}

// Bool returns a bool, 't'.
func Bool(b bool) Value { return Value{kind: KindBool, num: uint64(bit(b))} }

// Byte returns a signed byte, 'b'.
func Byte(n int8) Value { return Value{kind: KindByte, num: uint64(int64(n))} }

// UnsignedByte returns an unsigned byte, 'B'.
func UnsignedByte(n uint8) Value { return Value{kind: KindUnsignedByte, num: uint64(n)} }

// Short returns a signed 16-bit number, 's'.
func Short(n int16) Value { return Value{kind: KindShort, num: uint64(int64(n))} }

// UnsignedShort returns an unsigned 16-bit number, 'u'.
func UnsignedShort(n uint16) Value { return Value{kind: KindUnsignedShort, num: uint64(n)} }

// Int32 returns a signed 32-bit number, 'I'.
func Int32(n int32) Value { return Value{kind: KindInt, num: uint64(int64(n))} }

// Uint32 returns an unsigned 32-bit number, 'i'.
func Uint32(n uint32) Value { return Value{kind: KindUnsignedInt, num: uint64(n)} }

// Long returns a signed 64-bit number, 'l'.
func Long(n int64) Value { return Value{kind: KindLong, num: uint64(n)} }

// Float returns a 32-bit floating-point number, 'f'. f must be finite, because peers cannot decode NaN
// or infinity.
func Float(f float32) Value { return Value{kind: KindFloat, num: uint64(math.Float32bits(f))} }

// Double returns a 64-bit floating-point number, 'd'. f must be finite, because peers cannot decode
// NaN or infinity.
func Double(f float64) Value { return Value{kind: KindDouble, num: math.Float64bits(f)} }

// Decimal returns unscaled / 10^scale, 'D'.
func Decimal(scale uint8, unscaled uint32) Value {
	return Value{kind: KindDecimal, num: uint64(scale)<<32 | uint64(unscaled)}
}

// LongStr returns a string, 'S'. It need not be UTF-8.
func LongStr(s string) Value { return Value{kind: KindLongStr, str: s} }

// Binary returns a byte string, 'x'.
func Binary(b []byte) Value { return Value{kind: KindBinary, str: string(b)} }

// Timestamp returns a time in Unix seconds, 'T'.
func Timestamp(seconds uint64) Value { return Value{kind: KindTimestamp, num: seconds} }

// Void returns the void value, 'V'.
func Void() Value { return Value{kind: KindVoid} }

// TableOf returns a nested table, 'F'.
func TableOf(t Table) Value { return Value{kind: KindTable, str: string(t.appendFields(nil))} }

// ArrayOf returns an array, 'A'.
func ArrayOf(values ...Value) Value {
	var raw []byte
	for _, v := range values {
		raw = v.Append(raw)
	}
	return Value{kind: KindArray, str: string(raw)}
}

// Kind returns the type byte, or 0 for the zero Value. It never returns KindLongAlias.
func (v Value) Kind() byte { return v.kind }

// TypeName returns the name of the value's type in RabbitMQ's error texts (amqp-behaviour §4.2).
func (v Value) TypeName() string { return TypeName(v.kind) }

// Int returns the value and true if v has an integer type.
func (v Value) Int() (int64, bool) {
	switch fieldTypes[v.kind].number {
	case signed, unsigned:
		return int64(v.num), true
	}
	return 0, false
}

// Float returns the value and true if v is a float or a double.
func (v Value) Float() (float64, bool) {
	switch v.kind {
	case KindFloat:
		return float64(math.Float32frombits(uint32(v.num))), true
	case KindDouble:
		return math.Float64frombits(v.num), true
	}
	return 0, false
}

// Decimal returns the scale, the unscaled value and true if v is a decimal.
func (v Value) Decimal() (scale uint8, unscaled uint32, ok bool) {
	if v.kind != KindDecimal {
		return 0, 0, false
	}
	return uint8(v.num >> 32), uint32(v.num), true
}

// Time returns the Unix seconds and true if v is a timestamp.
func (v Value) Time() (uint64, bool) { return v.num, v.kind == KindTimestamp }

// Bool returns the value and true if v is a bool.
func (v Value) Bool() (value, ok bool) { return v.num != 0 && v.kind == KindBool, v.kind == KindBool }

// Str returns the string and true if v is a long string.
func (v Value) Str() (string, bool) {
	if v.kind == KindLongStr {
		return v.str, true
	}
	return "", false
}

// Binary returns the bytes as a string and true if v is a binary.
func (v Value) Binary() (string, bool) {
	if v.kind == KindBinary {
		return v.str, true
	}
	return "", false
}

// Table returns the fields and true if v is a table.
func (v Value) Table() (Table, bool) {
	if v.kind != KindTable {
		return nil, false
	}
	return splitTable([]byte(v.str), v.str), true
}

// Array returns the elements and true if v is an array.
func (v Value) Array() ([]Value, bool) {
	if v.kind != KindArray {
		return nil, false
	}
	return splitArray([]byte(v.str), v.str), true
}

// Append appends the type byte and the encoded value to dst.
func (v Value) Append(dst []byte) []byte {
	switch width := fieldTypes[v.kind].width; {
	case v.kind == 0:
		return append(dst, KindVoid)
	case width == sized:
		return appendLongStr(append(dst, v.kind), v.str)
	default:
		dst = append(dst, v.kind)
		var b [8]byte
		binary.BigEndian.PutUint64(b[:], v.num)
		return append(dst, b[8-width:]...)
	}
}
