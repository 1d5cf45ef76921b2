package amqp10

import (
	"encoding/binary"
	"fmt"

	"amqpd/amqp"
)

// The types of AMQP 1.0 that Go lacks, for Append.
type (
	// Symbol is a symbol.
	Symbol string
	// Symbols is an array of symbols. An empty one is null.
	Symbols []string
	// Encoded is a value that is already encoded. An empty one is null.
	Encoded []byte
	// List is a list.
	List []any
	// Map has keys and values in turn. A nil one is null.
	Map []any
)

// Append appends a value: one of the types above, an unsigned integer, or a nil, bool, string, []string or []byte. An
// amqp.Table becomes a map with strings as keys. Append is for cold paths, because its argument is allocated.
func Append(b []byte, v any) []byte {
	switch v := v.(type) {
	case nil:
	case bool:
		return AppendBool(b, v)
	case uint8:
		return append(b, CodeUbyte, v)
	case uint16:
		return binary.BigEndian.AppendUint16(append(b, CodeUshort), v)
	case uint32:
		return AppendUint(b, v)
	case uint64:
		return binary.BigEndian.AppendUint64(append(b, CodeUlong), v)
	case string:
		return appendText(b, []byte(v))
	case []byte:
		return AppendSized(b, CodeBinary, v)
	case Symbol:
		return AppendSized(b, CodeSymbol, string(v))
	case []string:
		return appendArray(b, CodeString, v)
	case Symbols:
		if len(v) > 0 {
			return appendArray(b, CodeSymbol, v)
		}
	case Encoded:
		if len(v) > 0 {
			return append(b, v...)
		}
	case List:
		return appendAll(b, CodeList, v)
	case Map:
		if v != nil {
			return appendAll(b, CodeMap, v)
		}
	case amqp.Table:
		return AppendTable(b, CodeString, v)
	default:
		panic(fmt.Sprintf("BUG: %T has no encoding", v))
	}
	return append(b, CodeNull)
}

// AppendComposite appends a list with the descriptor of a standard type.
func AppendComposite(b []byte, code byte, fields ...any) []byte {
	return appendAll(AppendDescriptor(b, code), CodeList, fields)
}

func appendAll(b []byte, code byte, elements []any) []byte {
	b, at := Begin(b, code)
	for _, v := range elements {
		b = Append(b, v)
	}
	return End(b, at, len(elements))
}

// appendArray appends an array of a type with a size, given the bytes that follow each element's size.
func appendArray(b []byte, code byte, elements []string) []byte {
	b, at := Begin(b, CodeArray)
	b = append(b, code|wide)
	for _, s := range elements {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(s))), s...)
	}
	return End(b, at, len(elements))
}

// AppendTable appends a 0-9-1 table as a map whose keys are of the type keyCode.
func AppendTable(b []byte, keyCode byte, t amqp.Table) []byte {
	b, at := Begin(b, CodeMap)
	for name, v := range amqp.Fields(t.Append(nil)[4:]) {
		b = appendValue(AppendSized(b, keyCode, name), v, 0)
	}
	return End(b, at, 2*len(t))
}

// Field converts v to the value of a 0-9-1 table field. It fails if v is malformed or very large.
func (v Value) Field() (amqp.Value, bool) {
	unnamed, ok := appendField([]byte{0}, v, 0)
	if !ok {
		return amqp.Value{}, false
	}
	field, ok := amqp.Lookup(unnamed, "")
	return field.Value(), ok
}

// Table converts a map to a 0-9-1 table. An absent one is empty.
func (v Value) Table() (amqp.Table, bool) {
	if v.Absent() {
		return nil, true
	}
	field, _ := v.Field()
	return field.Table()
}

// Value decodes e. The result is absent if e is empty or malformed.
func (e Encoded) Value() Value {
	v, _, _ := Next(e)
	return v
}

// Encode returns the encoding of v, without a descriptor.
func (v Value) Encode() Encoded {
	switch {
	case v.Absent():
		return nil
	case v.long:
		return append(binary.BigEndian.AppendUint32([]byte{v.Code | wide}, uint32(len(v.Data))), v.Data...)
	case v.Code >= CodeBinary:
		return AppendSized(nil, v.Code, v.Data)
	}
	return append([]byte{v.Code}, v.Data...)
}
