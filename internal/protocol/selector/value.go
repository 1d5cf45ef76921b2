package selector

import (
	"cmp"
	"encoding/binary"
	"math"
	"strings"
	"unsafe"

	"amqpd/amqp"
	"amqpd/internal/message/amqp10"
)

type kind uint8

const (
	kindUnknown kind = iota // missing or null
	kindBool
	kindText  // a string, a symbol or a binary
	kindOther // can only be equal to one with the same type code in n, and the same bytes
	kindInt   // also a timestamp, in ms
	kindUint  // above the range of int64
	kindFloat
)

// value is a literal, a property or a result. n has the bits of a number or a boolean. It has at most four
// words, so that the compiler keeps it in registers.
type value struct {
	kind kind
	n    int64
	data string
}

// null is a property that is there without a value. Only opIsPresent tells it from a missing one, the zero value.
var null = value{kind: kindUnknown, n: 1}

// or returns v, or other if v is unknown.
func (v value) or(other value) value {
	if v.kind == kindUnknown {
		return other
	}
	return v
}

func integer(n int64) value { return value{kind: kindInt, n: n} }
func float(f float64) value { return value{kind: kindFloat, n: int64(math.Float64bits(f))} }
func text(b []byte) value   { return value{kind: kindText, data: borrow(b)} }

// borrow returns b without a copy. A value from a message does not outlive the test of that message.
func borrow(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

func unsigned(n uint64) value {
	if n > math.MaxInt64 {
		return value{kind: kindUint, n: int64(n)}
	}
	return integer(int64(n))
}

func boolean(b bool) value {
	if b {
		return value{kind: kindBool, n: 1}
	}
	return value{kind: kindBool}
}

func (v value) isTrue() bool   { return v.kind == kindBool && v.n != 0 }
func (v value) isFalse() bool  { return v.kind == kindBool && v.n == 0 }
func (v value) isNumber() bool { return v.kind >= kindInt }

// like reports whether two known values have types that can be compared.
func (v value) like(w value) bool { return v.kind == w.kind || v.isNumber() && w.isNumber() }

func (v value) float() float64 {
	switch v.kind {
	case kindFloat:
		return math.Float64frombits(uint64(v.n))
	case kindUint:
		return float64(uint64(v.n))
	}
	return float64(v.n)
}

// order compares two numbers or two texts. ok is false for any other pair, and for NaN.
func (v value) order(w value) (sign int, ok bool) {
	switch {
	case v.kind == kindText && w.kind == kindText:
		return strings.Compare(v.data, w.data), true
	case !v.isNumber() || !w.isNumber():
		return 0, false
	case v.kind != kindFloat && w.kind != kindFloat:
		return cmp.Or(cmp.Compare(v.kind, w.kind), cmp.Compare(v.n, w.n)), true
	}
	a, b := v.float(), w.float()
	return cmp.Compare(a, b), !math.IsNaN(a) && !math.IsNaN(b)
}

func (v value) equal(w value) bool {
	if v.isNumber() {
		sign, ok := v.order(w)
		return ok && sign == 0
	}
	return v.kind == w.kind && v.n == w.n && v.data == w.data
}

// floatOf reads an IEEE 754 number of four or eight bytes.
func floatOf(b []byte) value {
	if len(b) == 4 {
		return float(float64(math.Float32frombits(binary.BigEndian.Uint32(b))))
	}
	return float(math.Float64frombits(binary.BigEndian.Uint64(b)))
}

func seconds(n uint64) value { return integer(int64(min(n, math.MaxInt64/1000)) * 1000) }

// ofField converts a header of 0-9-1.
func ofField(v amqp.RawValue) value {
	switch v.Kind {
	case 0:
		return value{}
	case amqp.KindVoid:
		return null
	case amqp.KindLongStr, amqp.KindBinary:
		return text(v.Data)
	case amqp.KindBool:
		return boolean(v.Data[0] != 0)
	case amqp.KindFloat, amqp.KindDouble:
		return floatOf(v.Data)
	case amqp.KindTimestamp:
		return seconds(binary.BigEndian.Uint64(v.Data))
	case amqp.KindDecimal:
		return float(float64(int32(binary.BigEndian.Uint32(v.Data[1:]))) / math.Pow10(int(v.Data[0])))
	}
	if n, ok := v.Int(); ok {
		return integer(n)
	}
	return value{kindOther, -int64(v.Kind), borrow(v.Data)}
}

// ofEncoded converts a value of AMQP 1.0.
func ofEncoded(v amqp10.Value) value {
	switch v.Code {
	case 0:
		return value{}
	case amqp10.CodeNull:
		return null
	case amqp10.CodeString, amqp10.CodeSymbol, amqp10.CodeBinary:
		return text(v.Data)
	case amqp10.CodeTrue, amqp10.CodeFalse, amqp10.CodeBool:
		return boolean(v.IsTrue())
	case amqp10.CodeFloat, amqp10.CodeDouble:
		return floatOf(v.Data)
	case amqp10.CodeByte, amqp10.CodeShort, amqp10.CodeSmallInt, amqp10.CodeInt, amqp10.CodeSmallLong, amqp10.CodeLong, amqp10.CodeTimestamp:
		return integer(v.Signed())
	}
	if n, ok := v.Unsigned(); ok {
		return unsigned(n)
	}
	return value{kindOther, int64(v.Code), borrow(v.Data)}
}
