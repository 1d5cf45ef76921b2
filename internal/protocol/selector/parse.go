package selector

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"
)

// parser reads a JMS selector or an SQL filter by recursive descent. After an error it has no tokens left, and its
// methods return nodes that are never evaluated.
type parser struct {
	tokens []token
	jms    bool
	depth  int
	err    error
}

var errTooDeep = fmt.Errorf("nested more than %d deep", maxDepth)

func parseJMS(source string) (*node, error) { return parse(source, true) }
func parseSQL(source string) (*node, error) { return parse(source, false) }

func parse(source string, jms bool) (*node, error) {
	if !utf8.ValidString(source) || utf8.RuneCountInString(source) > maxCharacters {
		return nil, fmt.Errorf("not UTF-8 of at most %d characters", maxCharacters)
	}
	tokens, err := lex(source, jms)
	switch {
	case err != nil, jms && len(tokens) == 0: // JMS takes an empty selector for none
		return nil, err
	case !jms && len(tokens) > maxSQLTokens:
		return nil, fmt.Errorf("more than %d tokens", maxSQLTokens)
	}
	p := parser{tokens: tokens, jms: jms}
	n := p.condition(p.or())
	if t := p.next(); t.kind != tokenEnd {
		p.unexpected(t)
	}
	return n, p.err
}

func (p *parser) fail(err error) *node {
	p.err, p.tokens = cmp.Or(p.err, err), nil
	return new(node)
}

func (p *parser) unexpected(t token) *node {
	if t.kind == tokenEnd {
		return p.fail(errors.New("unexpected end"))
	}
	return p.fail(fmt.Errorf("unexpected %.20q", t.text))
}

func (p *parser) next() (t token) {
	if len(p.tokens) > 0 {
		t, p.tokens = p.tokens[0], p.tokens[1:]
	}
	return t
}

// sees reports whether the next token is one of the symbols.
func (p *parser) sees(symbols ...string) bool {
	return len(p.tokens) > 0 && p.tokens[0].kind == tokenSymbol && slices.Contains(symbols, p.tokens[0].text)
}

func (p *parser) accept(symbol string) bool {
	seen := p.sees(symbol)
	if seen {
		p.next()
	}
	return seen
}

func (p *parser) expect(symbol string) {
	if !p.accept(symbol) {
		p.unexpected(p.next())
	}
}

func (p *parser) nested(read func() *node) *node {
	if p.depth == maxDepth {
		return p.fail(errTooDeep)
	}
	p.depth++
	defer func() { p.depth-- }()
	return read()
}

func (p *parser) condition(n *node) *node {
	if !n.mayBeCondition() {
		return p.fail(errors.New("a value stands where a condition must"))
	}
	return n
}

func (p *parser) or() *node  { return p.connected("OR", opOr, p.and) }
func (p *parser) and() *node { return p.connected("AND", opAnd, p.not) }

func (p *parser) connected(keyword string, op operator, operand func() *node) *node {
	n := operand()
	if p.sees(keyword) {
		n = apply(op, p.condition(n))
	}
	for p.accept(keyword) {
		n.operands = append(n.operands, p.condition(operand()))
	}
	return n
}

func (p *parser) not() *node {
	if p.accept("NOT") {
		return apply(opNot, p.condition(p.nested(p.not)))
	}
	return p.comparison()
}

func (p *parser) comparison() *node {
	n := p.sum()
	if p.sees("=", "<>", "<", "<=", ">", ">=") {
		return withNativeIDs(infix(p.next().text, n, p.sum(), p.jms))
	}
	is, negated := p.accept("IS"), p.accept("NOT")
	switch {
	case is:
		p.expect("NULL")
		n = apply(opIsNull, n)
	case p.accept("LIKE"):
		n = p.like(n)
	case p.accept("IN"):
		if negated && p.jms {
			return apply(opDiffers, p.list(n)...)
		}
		n = withNativeIDs(apply(opIn, p.list(n)...))
	case p.accept("BETWEEN"):
		low := p.sum()
		p.expect("AND")
		n = apply(opBetween, n, low, p.sum())
	case negated:
		return p.unexpected(p.next())
	}
	if negated {
		return apply(opNot, n)
	}
	return n
}

// list returns first and the elements of the list that follows.
func (p *parser) list(first *node) []*node {
	p.expect("(")
	list := []*node{first, p.sum()}
	for p.accept(",") {
		list = append(list, p.sum())
	}
	p.expect(")")
	return list
}

func (p *parser) like(operand *node) *node {
	source := p.text()
	var escape value
	if p.accept("ESCAPE") {
		escape = p.text()
	}
	n, err := like(operand, source.data, escape)
	if err != nil {
		return p.fail(err)
	}
	return n
}

func (p *parser) text() value {
	t := p.next()
	if t.value.kind != kindText {
		p.unexpected(t)
	}
	return t.value
}

func (p *parser) sum() *node     { return p.arithmetic(p.product, "+", "-") }
func (p *parser) product() *node { return p.arithmetic(p.primary, "*", "/", "%") }

func (p *parser) arithmetic(operand func() *node, symbols ...string) *node {
	n := operand()
	for p.sees(symbols...) {
		n = infix(p.next().text, n, operand(), p.jms)
	}
	return n
}

func (p *parser) primary() *node {
	t := p.next()
	switch {
	case t.kind == tokenLiteral:
		return literal(t.value)
	case t.kind == tokenName && t.text == "UTC" && !p.jms && p.accept("("):
		p.expect(")")
		return apply(opNow)
	case t.kind == tokenName || t.kind == tokenQuotedName:
		if n := resolve(t, p.jms); n != nil {
			return n
		}
		return p.fail(fmt.Errorf("unknown field %.40q", t.text))
	case t.text == "TRUE" || t.text == "FALSE":
		return literal(boolean(t.text == "TRUE"))
	case t.text == "+" || t.text == "-":
		return infix(t.text, literal(integer(0)), p.nested(p.primary), p.jms)
	case t.text == "(":
		defer p.expect(")")
		return p.nested(p.or)
	}
	return p.unexpected(t)
}
