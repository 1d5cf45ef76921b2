package selector

import "math/bits"

type operator uint8

const (
	opLiteral operator = iota
	opNamed            // see subject.named
	opField
	opJMSField // a header with its name, which RabbitMQ's JMS client sets, or else the field

	// These give numbers.
	opNow
	opAdd
	opSubtract
	opMultiply
	opDivide
	opQuotient // like opDivide, but it truncates for two integers
	opRemainder

	// These are conditions.
	opAnd
	opOr
	opNot
	opIsNull
	opIsPresent
	opLike
	opIn      // the first operand equals one of the others
	opDiffers // the first operand has the type of the others, and equals none
	opBetween
	opLess
	opLessOrEqual
)

// node is an expression.
type node struct {
	op       operator
	operands []*node
	literal  value
	name     string
	field    int
	pattern  pattern
}

func apply(op operator, operands ...*node) *node { return &node{op: op, operands: operands} }
func literal(v value) *node                      { return &node{op: opLiteral, literal: v} }

// both returns the conjunction of two conditions, each of which may be nil.
func both(a, b *node) *node {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	}
	return apply(opAnd, a, b)
}

// infix returns the node for an arithmetic or comparison operator, or nil for another symbol. JMS differs from
// RabbitMQ's languages in the division of integers, and in that values of unlike types are not unequal either.
func infix(symbol string, a, b *node, jms bool) *node {
	switch {
	case symbol == "<>" && jms:
		return apply(opDiffers, a, b)
	case symbol == "<>":
		return apply(opNot, apply(opIn, a, b))
	case symbol == "/" && jms:
		return apply(opQuotient, a, b)
	case symbol == ">" || symbol == ">=":
		symbol, a, b = "<"+symbol[1:], b, a
	}
	if op, known := infixOperators[symbol]; known {
		return apply(op, a, b)
	}
	return nil
}

var infixOperators = map[string]operator{
	"=": opIn, "<": opLess, "<=": opLessOrEqual, "+": opAdd, "-": opSubtract, "*": opMultiply, "/": opDivide, "%": opRemainder,
}

// mayBeCondition reports whether n can have a boolean value.
func (n *node) mayBeCondition() bool {
	return n.op >= opAnd || n.op == opNamed || n.field == fieldRedelivered || n.literal.kind == kindBool
}

func (n *node) eval(m *subject) value {
	switch n.op {
	case opLiteral:
		return n.literal
	case opNamed:
		return m.named(n.name)
	case opField:
		return m.field(n.field)
	case opJMSField:
		if v := m.named(n.name); v.kind != kindUnknown {
			return v
		}
		return m.jmsField(n.field)
	case opNow:
		return integer(m.now)
	case opAnd, opOr:
		return n.connect(m)
	}
	return n.evalWith(n.operands[0].eval(m), m)
}

// connect evaluates AND or OR.
func (n *node) connect(m *subject) value {
	result := boolean(n.op == opAnd)
	for _, operand := range n.operands {
		switch v := operand.eval(m); {
		case v.kind != kindBool:
			result = value{}
		case v.isTrue() == (n.op == opOr):
			return v
		}
	}
	return result
}

// evalWith evaluates an operator whose first operand has the value a.
func (n *node) evalWith(a value, m *subject) value {
	switch {
	case n.op == opIsNull:
		return boolean(a.kind == kindUnknown)
	case n.op == opIsPresent:
		return boolean(a != value{})
	case a.kind == kindUnknown, n.op == opNot && a.kind != kindBool, n.op == opLike && a.kind != kindText:
		return value{}
	case n.op == opNot:
		return boolean(a.isFalse())
	case n.op == opLike:
		return boolean(n.pattern.matches(a.data))
	case n.op == opIn || n.op == opDiffers:
		return n.among(a, m)
	}
	b := n.operands[1].eval(m)
	switch n.op {
	case opLess, opLessOrEqual:
		return less(a, b, n.op == opLessOrEqual)
	case opBetween:
		low, high := less(b, a, true), less(a, n.operands[2].eval(m), true)
		if low.isTrue() || high.isFalse() {
			return high
		}
		return low
	}
	return calculate(n.op, a, b)
}

// among evaluates opIn or opDiffers.
func (n *node) among(a value, m *subject) value {
	result := boolean(n.op == opDiffers)
	for _, operand := range n.operands[1:] {
		switch b := operand.eval(m); {
		case b.kind == kindUnknown:
			result = value{}
		case a.equal(b), n.op == opDiffers && !a.like(b):
			return boolean(n.op == opIn)
		}
	}
	return result
}

func less(a, b value, orEqual bool) value {
	sign, ok := a.order(b)
	if !ok {
		return value{}
	}
	return boolean(sign < 0 || orEqual && sign == 0)
}

// calculate does arithmetic. A division by zero is unknown, and integers that would overflow become floats.
func calculate(op operator, a, b value) value {
	if !a.isNumber() || !b.isNumber() || op >= opDivide && b.float() == 0 {
		return value{}
	}
	if a.kind == kindInt && b.kind == kindInt {
		if n, exact := calculateIntegers(op, a.n, b.n); exact {
			return integer(n)
		}
	}
	switch x, y := a.float(), b.float(); op {
	case opAdd:
		return float(x + y)
	case opSubtract:
		return float(x - y)
	case opMultiply:
		return float(x * y)
	case opDivide, opQuotient:
		return float(x / y)
	}
	return value{}
}

func calculateIntegers(op operator, a, b int64) (n int64, exact bool) {
	switch op {
	case opAdd:
		return a + b, (a+b > a) == (b > 0)
	case opSubtract:
		return a - b, (a-b < a) == (b > 0)
	case opMultiply:
		high, low := bits.Mul64(uint64(max(a, -a)), uint64(max(b, -b)))
		return a * b, high == 0 && int64(low) >= 0
	case opQuotient:
		return a / b, true
	case opRemainder:
		return a % b, true
	}
	return 0, false
}
