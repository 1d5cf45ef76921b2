package amqp

// Same reports whether RabbitMQ considers two values equal when it matches headers (amqp-behaviour
// §3.5). Numbers are compared by value, so byte 1, long 1, double 1.0 and timestamp 1 are equal. Long
// strings and binaries are compared by their bytes. A bool is not a number, and nested values must
// have the same types.
func (v Value) Same(w Value) bool {
	if fieldTypes[v.kind].width == sized || fieldTypes[w.kind].width == sized {
		return sameSized(v.kind, w.kind) && v.str == w.str
	}
	a, aIsNumber := v.number()
	b, bIsNumber := w.number()
	if aIsNumber && bIsNumber {
		return a == b
	}
	return v.kind == w.kind && v.num == w.num
}

// Equivalent reports whether RabbitMQ considers two argument values equal when a queue or exchange is
// redeclared (amqp-behaviour §4.2). It is like Same, except that an integer never equals a
// floating-point number.
func (v Value) Equivalent(w Value) bool {
	return fieldTypes[v.kind].number == floating == (fieldTypes[w.kind].number == floating) && v.Same(w)
}

// sameSized reports whether length-prefixed values of types a and b can be equal.
func sameSized(a, b byte) bool {
	if a == KindBinary {
		a = KindLongStr
	}
	if b == KindBinary {
		b = KindLongStr
	}
	return a == b
}

// number represents a number of any wire type so that equal numbers compare equal with ==.
type number struct {
	negative  bool
	magnitude uint64  // absolute value of an integer
	fraction  float64 // value of a non-integer, otherwise 0
}

// number returns the numeric value of v and whether v is a number.
func (v Value) number() (number, bool) {
	switch t := fieldTypes[v.kind]; {
	case v.kind == KindTimestamp || t.number == unsigned:
		return number{magnitude: v.num}, true
	case t.number == signed:
		if n := int64(v.num); n < 0 {
			return number{negative: true, magnitude: -v.num}, true
		}
		return number{magnitude: v.num}, true
	case t.number == floating:
		f, _ := v.Float()
		return wholeOrFraction(f), true
	}
	return number{}, false
}

func wholeOrFraction(f float64) number {
	const tooLarge = 1 << 64
	n := number{negative: f < 0}
	size := f
	if n.negative {
		size = -f
	}
	if size < tooLarge {
		n.magnitude = uint64(size)
		if float64(n.magnitude) == size {
			return n
		}
	}
	return number{fraction: f}
}
