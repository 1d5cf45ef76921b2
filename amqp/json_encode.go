package amqp

import (
	"bytes"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
)

// ErrDepth means that a value is nested deeper than MaxDepth.
var ErrDepth = errors.New("amqp: value nests too deep")

// MarshalJSON encodes the table as an object, as RabbitMQ's management API does. The last field with a
// given key wins. Invalid UTF-8 is replaced, a timestamp becomes a number, and void becomes null. It
// returns ErrDepth for a table that is too deep to be decoded again.
func (t Table) MarshalJSON() ([]byte, error) {
	if t.Deep() {
		return nil, ErrDepth
	}
	return t.AppendJSON(nil), nil
}

// MarshalJSON encodes a single value by the rules of [Table.MarshalJSON].
func (v Value) MarshalJSON() ([]byte, error) {
	if v.deep(0) {
		return nil, ErrDepth
	}
	return v.appendJSON(nil, 0), nil
}

// Deep reports whether the table is nested deeper than MaxDepth, counting the table itself.
func (t Table) Deep() bool { return t.deep(1) }

func (t Table) deep(depth int) bool {
	if depth > MaxDepth {
		return true
	}
	for i := range t {
		if t[i].Value.deep(depth) {
			return true
		}
	}
	return false
}

// deep reports whether v, which is already depth levels down, exceeds MaxDepth.
func (v Value) deep(depth int) bool {
	switch v.kind {
	case KindTable:
		fields, _ := v.Table()
		return fields.deep(depth + 1)
	case KindArray:
		if depth++; depth > MaxDepth {
			return true
		}
		values, _ := v.Array()
		for _, e := range values {
			if e.deep(depth) {
				return true
			}
		}
	}
	return false
}

// AppendJSON is like MarshalJSON but appends to dst and never fails. Values nested deeper than
// MaxDepth become null.
func (t Table) AppendJSON(dst []byte) []byte { return t.appendJSON(dst, 1) }

func (t Table) appendJSON(dst []byte, depth int) []byte {
	if depth > MaxDepth {
		return append(dst, "null"...)
	}
	last := make(map[string]int, len(t))
	for i, f := range t {
		last[f.Key] = i
	}
	dst = append(dst, '{')
	comma := false
	for i, f := range t {
		if last[f.Key] != i {
			continue
		}
		if comma {
			dst = append(dst, ',')
		}
		comma = true
		dst = append(appendJSONString(dst, f.Key), ':')
		dst = f.Value.appendJSON(dst, depth)
	}
	return append(dst, '}')
}

// appendJSON appends a value that is depth levels down.
func (v Value) appendJSON(dst []byte, depth int) []byte {
	if n, ok := v.Int(); ok {
		return strconv.AppendInt(dst, n, 10)
	}
	if f, ok := v.Float(); ok {
		return appendJSONFloat(dst, f)
	}
	switch v.kind {
	case KindBool:
		return strconv.AppendBool(dst, v.num != 0)
	case KindTimestamp:
		return strconv.AppendUint(dst, v.num, 10)
	case KindDecimal:
		scale, unscaled, _ := v.Decimal()
		return append(dst, decimalText(scale, unscaled)...)
	case KindLongStr, KindBinary:
		return appendJSONString(dst, v.str)
	case KindTable:
		fields, _ := v.Table()
		return fields.appendJSON(dst, depth+1)
	case KindArray:
		return v.appendJSONArray(dst, depth+1)
	}
	return append(dst, "null"...)
}

func (v Value) appendJSONArray(dst []byte, depth int) []byte {
	if depth > MaxDepth {
		return append(dst, "null"...)
	}
	values, _ := v.Array()
	dst = append(dst, '[')
	for i, e := range values {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = e.appendJSON(dst, depth)
	}
	return append(dst, ']')
}

// appendJSONFloat appends f with a fraction or an exponent, so that it is decoded as a double.
func appendJSONFloat(dst []byte, f float64) []byte {
	text := strconv.FormatFloat(f, 'g', -1, 64)
	if !strings.ContainsAny(text, ".e") {
		text += ".0"
	}
	return append(dst, text...)
}

// decimalText formats unscaled / 10^scale without an exponent.
func decimalText(scale uint8, unscaled uint32) string {
	digits := strconv.FormatUint(uint64(unscaled), 10)
	if scale == 0 {
		return digits + ".0"
	}
	if missing := int(scale) + 1 - len(digits); missing > 0 {
		digits = strings.Repeat("0", missing) + digits
	}
	point := len(digits) - int(scale)
	return digits[:point] + "." + digits[point:]
}

// appendJSONString appends s as a JSON string. Invalid UTF-8 is replaced with U+FFFD.
func appendJSONString(dst []byte, s string) []byte {
	var buf bytes.Buffer
	enc := json.NewEncoder(&buf)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(s); err != nil {
		panic("BUG: a string that JSON cannot hold: " + err.Error())
	}
	return append(dst, bytes.TrimSuffix(buf.Bytes(), []byte("\n"))...)
}
