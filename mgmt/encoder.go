package mgmt

import (
	"math"
	"strconv"
	"unicode/utf8"
)

// Encoder appends JSON to a buffer.
type encoder struct {
	buf   []byte
	comma bool // the innermost object or array already has an element
	// Flush, if not nil, consumes and empties the buffer. It is called between array elements once the
	// buffer holds FlushAt bytes.
	full func(e *encoder)
}

// FlushAt is how many bytes are buffered before they are sent.
const flushAt = 32 << 10

func (e *encoder) begin(bracket byte) {
	e.buf = append(e.buf, bracket)
	e.comma = false
}

func (e *encoder) end(bracket byte) {
	e.buf = append(e.buf, bracket)
	e.comma = true
}

func (e *encoder) separate() {
	if e.comma {
		e.buf = append(e.buf, ',')
	}
	e.comma = true
}

// Member writes a key and its value, or nothing if the value is missing.
func (e *encoder) member(key string, v value, cols columns) {
	if v.kind == kindMissing {
		return
	}
	e.key(key)
	e.value(v, cols)
	e.comma = true
}

// Key writes a key. The caller writes the value next.
func (e *encoder) key(key string) {
	e.separate()
	e.buf = append(appendString(e.buf, key), ':')
}

// Element writes an array element.
func (e *encoder) element(v value, cols columns) {
	e.separate()
	e.value(v, cols)
	e.comma = true
	if e.full != nil && len(e.buf) >= flushAt {
		e.full(e)
	}
}

// Raw writes text that is already JSON.
func (e *encoder) raw(text []byte) { e.buf = append(e.buf, text...) }

// Value writes v. A missing value is written as null.
func (e *encoder) value(v value, cols columns) {
	switch v.kind {
	case kindInt:
		e.buf = strconv.AppendInt(e.buf, v.n, 10)
	case kindFloat:
		e.buf = appendFloat(e.buf, math.Float64frombits(uint64(v.n)))
	case kindBool:
		e.buf = strconv.AppendBool(e.buf, v.n == 1)
	case kindString:
		e.buf = appendString(e.buf, v.s)
	case kindComposite:
		v.composite.write(e, cols)
	case kindMissing, kindNull:
		e.buf = append(e.buf, "null"...)
	}
}

// appendFloat always writes a fraction or an exponent, as in 0.0, for clients with static types.
func appendFloat(dst []byte, f float64) []byte {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		f = 0
	}
	if f == math.Trunc(f) && math.Abs(f) < 1e15 {
		dst = strconv.AppendInt(dst, int64(f), 10)
		return append(dst, ".0"...)
	}
	return strconv.AppendFloat(dst, f, 'g', -1, 64)
}

const hexDigits = "0123456789abcdef"

// AppendString appends s as a JSON string. Invalid UTF-8 becomes U+FFFD.
func appendString(dst []byte, s string) []byte {
	dst = append(dst, '"')
	start := 0
	for i := 0; i < len(s); {
		if c := s[i]; c < utf8.RuneSelf {
			if c >= ' ' && c != '"' && c != '\\' {
				i++
				continue
			}
			dst = append(append(dst, s[start:i]...), '\\')
			switch c {
			case '"', '\\':
				dst = append(dst, c)
			case '\n':
				dst = append(dst, 'n')
			case '\r':
				dst = append(dst, 'r')
			case '\t':
				dst = append(dst, 't')
			default:
				dst = append(dst, 'u', '0', '0', hexDigits[c>>4], hexDigits[c&15])
			}
			i++
			start = i
			continue
		}
		r, size := utf8.DecodeRuneInString(s[i:])
		if r == utf8.RuneError && size == 1 {
			dst = append(append(dst, s[start:i]...), "\uFFFD"...)
			i++
			start = i
			continue
		}
		i += size
	}
	return append(append(dst, s[start:]...), '"')
}
