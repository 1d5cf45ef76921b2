package selector

import "slices"

// operand identifies a node that reads a value from the message.
type operand struct {
	op    operator // opNamed, opField or opJMSField
	name  string
	field int
}

// fact says that an operand has a value.
type fact struct {
	operand
	value value
}

// is returns a fact that is the same for all values equal to v. Integers above 2^53 share theirs with their neighbours.
func (o operand) is(v value) fact {
	switch {
	case !v.isNumber():
		return fact{o, v}
	case v.float() == 0: // of either sign
		return fact{o, float(0)}
	}
	return fact{o, float(v.float())}
}

// facts returns a list of which at least one holds whenever n is true, or nil if it knows none. Where it has a choice it
// takes the lowest cost, so that a condition which many selectors share does not list them all together.
func (n *node) facts(cost func([]fact) int) (list []fact) {
	switch n.op {
	case opNamed:
		return n.equals(literal(boolean(true)))
	case opIn:
		if len(n.operands) == 2 && n.operands[0].constant() {
			return n.operands[1].equals(n.operands[0])
		}
		return n.operands[0].equals(n.operands[1:]...)
	case opAnd:
		least := 0
		for _, part := range n.operands {
			some := part.facts(cost)
			if some != nil && (list == nil || cost(some) < least) {
				list, least = some, cost(some)
			}
		}
	case opOr:
		for _, part := range n.operands {
			some := part.facts(cost)
			if some == nil {
				return nil
			}
			list = append(list, some...)
		}
	}
	return list
}

// equals returns the facts that n has each of the values, or nil unless n reads the message and those are constant.
func (n *node) equals(values ...*node) (list []fact) {
	if n.op != opNamed && n.op != opField && n.op != opJMSField {
		return nil
	}
	for _, v := range values {
		if !v.constant() {
			return nil
		}
		list = append(list, operand{n.op, n.name, n.field}.is(v.eval(nil)))
	}
	return list
}

// constant reports whether n depends on neither the message nor the time. A negative number is a subtraction.
func (n *node) constant() bool {
	return n.op == opLiteral || n.op > opNow && !slices.ContainsFunc(n.operands, func(part *node) bool { return !part.constant() })
}
