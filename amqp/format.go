package amqp

import (
	"fmt"
	"strconv"
	"strings"
)

// MaxDepth is the maximum nesting of tables and arrays in formatted text and JSON, and therefore in
// definitions. The wire format has no limit.
const MaxDepth = 200

// Format prints a value as in RabbitMQ's error texts: strings verbatim, numbers in decimal, void as
// undefined, and nested values as Erlang terms. Unlike RabbitMQ, it does not wrap terms at column 80.
// Values nested deeper than MaxDepth become "...".
func (v Value) Format() string {
	if v.kind == KindLongStr || v.kind == KindBinary {
		return v.str
	}
	return v.term(0)
}

// Term prints a value as a one-line Erlang term; the string a becomes <<"a">>.
func (v Value) Term() string { return v.term(0) }

// String returns the same text as Format.
func (v Value) String() string { return v.Format() }

// Describe returns the form in which inequivalent arguments are reported
// (amqp-behaviour §4.2): "the value '5' of type 'long'".
func (v Value) Describe() string {
	return fmt.Sprintf("the value '%s' of type '%s'", v.Format(), v.TypeName())
}

// term prints a value at the given nesting depth as an Erlang term.
func (v Value) term(depth int) string {
	if depth > MaxDepth {
		return "..."
	}
	if n, ok := v.Int(); ok {
		return strconv.FormatInt(n, 10)
	}
	if f, ok := v.Float(); ok {
		return printFloat(f)
	}
	switch v.kind {
	case KindBool:
		return strconv.FormatBool(v.num != 0)
	case KindTimestamp:
		return strconv.FormatUint(v.num, 10)
	case KindDecimal:
		scale, unscaled, _ := v.Decimal()
		return fmt.Sprintf("{%d,%d}", scale, unscaled)
	case KindLongStr, KindBinary:
		return binaryTerm(v.str)
	case KindTable:
		return v.tableTerm(depth)
	case KindArray:
		return v.arrayTerm(depth)
	}
	return "undefined"
}

// binaryTerm prints a string as a one-line Erlang binary.
func binaryTerm(s string) string {
	if quoted, ok := QuoteTerm(s); ok && s != "" {
		return "<<" + quoted + ">>"
	}
	return decimalBinary([]byte(s))
}

func (v Value) tableTerm(depth int) string {
	fields, _ := v.Table()
	items := make([]string, len(fields))
	for i, f := range fields {
		items[i] = "{" + binaryTerm(f.Key) + "," + f.Value.TypeName() + "," + f.Value.term(depth+1) + "}"
	}
	return "[" + strings.Join(items, ",") + "]"
}

func (v Value) arrayTerm(depth int) string {
	values, _ := v.Array()
	items := make([]string, len(values))
	for i, e := range values {
		items[i] = "{" + e.TypeName() + "," + e.term(depth+1) + "}"
	}
	return "[" + strings.Join(items, ",") + "]"
}
