package frame

import (
	"math"
	"unicode/utf8"

	"amqpd/internal/message/amqp10"
)

// Fields reads the fields of a standard type in order. A missing field is null. After a malformed one, Err has an error.
type Fields struct {
	Kind      Kind
	elements  amqp10.Elements
	malformed bool
}

// Reset begins to read the value at the front of b, and returns what follows it.
func (f *Fields) Reset(b []byte) (rest []byte) {
	*f = Fields{}
	if len(b) == 0 || b[0] == amqp10.CodeNull {
		return nil
	}
	descriptor, list, rest, ok := amqp10.Described(b)
	f.Kind = Unknown
	if code, is := descriptor.Unsigned(); is && code > 0 && code < uint64(Unknown) {
		f.Kind = Kind(code)
	} else if k, is := kindsByName[string(descriptor.Data)]; is {
		f.Kind = k
	}
	if ok = ok && (list.Code == amqp10.CodeList || list.Code == amqp10.CodeList0); ok {
		f.elements, ok = list.Elements()
	}
	f.malformed = !ok
	return rest
}

// Err returns a decode error if a field so far was malformed, or missing although it is mandatory.
func (f *Fields) Err() error {
	if f.malformed {
		return Errorf(DecodeError, "a value with the descriptor %#x has a missing or malformed field", byte(f.Kind))
	}
	return nil
}

func (f *Fields) check(ok bool) { f.malformed = f.malformed || !ok }

// Value reads a field of any type.
func (f *Fields) Value() amqp10.Value {
	if f.elements.Left == 0 {
		return amqp10.Value{}
	}
	v, ok := f.elements.Next()
	f.check(ok)
	return v
}

// Encoded reads a field without decoding it. Null is empty.
func (f *Fields) Encoded() amqp10.Encoded {
	if f.elements.Left == 0 {
		return nil
	}
	v, encoded, ok := f.elements.NextEncoded()
	f.check(ok)
	if v.Absent() {
		return nil
	}
	return encoded
}

// Optional is a uint that may be null.
type Optional struct {
	N   uint32
	Set bool
}

// Some returns n as an Optional.
func Some(n uint32) Optional { return Optional{n, true} }

func (o Optional) append(b []byte) []byte {
	if !o.Set {
		return append(b, amqp10.CodeNull)
	}
	return amqp10.AppendUint(b, o.N)
}

func (f *Fields) optional() Optional {
	v := f.Value()
	n, is := v.Unsigned()
	f.check(is && n <= math.MaxUint32 || v.Absent())
	return Optional{uint32(n), is}
}

// Uint reads a mandatory unsigned integer of up to 32 bits.
func (f *Fields) Uint() uint32 {
	o := f.optional()
	f.check(o.Set)
	return o.N
}

func (f *Fields) uintOr(otherwise uint32) uint32 {
	if o := f.optional(); o.Set {
		return o.N
	}
	return otherwise
}

// Bool reads a boolean whose default is false.
func (f *Fields) Bool() bool {
	v := f.Value()
	f.check(v.Absent() || v.IsBool())
	return v.IsTrue()
}

// Text reads a string or a symbol.
func (f *Fields) Text() string {
	v := f.Value()
	f.check(v.Absent() || v.IsText())
	f.check(utf8.Valid(v.Data))
	return string(v.Data)
}

// maxSymbols limits the symbols in one field.
const maxSymbols = 256

// Symbols reads a field with any number of symbols.
func (f *Fields) Symbols() (list amqp10.Symbols) {
	v := f.Value()
	if v.IsText() {
		return amqp10.Symbols{string(v.Data)}
	}
	e, ok := v.Elements()
	f.check(v.Absent() || ok && e.Left <= maxSymbols)
	for e.Left > 0 && !f.malformed {
		symbol, _ := e.Next()
		f.check(symbol.IsText())
		list = append(list, string(symbol.Data))
	}
	return list
}

// encodedMap reads a field that is a map or null.
func (f *Fields) encodedMap() amqp10.Encoded {
	encoded := f.Encoded()
	v := encoded.Value()
	f.check(v.Absent() || v.Code == amqp10.CodeMap && v.WellFormed())
	return encoded
}

func (f *Fields) skip(n int) {
	for range n {
		f.Value()
	}
}

// orNull returns nil for a zero value.
func orNull[T comparable](v T) any {
	if v == *new(T) {
		return nil
	}
	return v
}
