package selector

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// term is an Erlang term, as in {'>',{'ident',<<"n">>},1.5}.
type term struct {
	atom     string
	value    value // of a number or a binary
	bracket  byte  // '{' for a tuple and '[' for a list
	elements []term
}

// termParser reads terms and compiles them. After an error its results are not used.
type termParser struct {
	rest string
	err  error
}

func parseErlang(source string) (*node, error) {
	p := termParser{rest: source}
	t := p.term(0)
	if !p.accept(".") || strings.TrimSpace(p.rest) != "" {
		p.syntaxError()
	}
	n := p.compile(t)
	return n, p.err
}

func (p *termParser) fail(err error) { p.err, p.rest = cmp.Or(p.err, err), "" }
func (p *termParser) syntaxError()   { p.fail(fmt.Errorf("syntax error at %.20q", p.rest)) }

func (p *termParser) accept(symbol string) (found bool) {
	p.rest, found = strings.CutPrefix(strings.TrimLeft(p.rest, " \t\r\n"), symbol)
	return found
}

func (p *termParser) expect(symbol string) {
	if !p.accept(symbol) {
		p.syntaxError()
	}
}

func (p *termParser) term(depth int) (t term) {
	switch {
	case depth > maxDepth:
		p.fail(errTooDeep)
	case p.accept("{"):
		t.bracket, t.elements = '{', p.elements("}", depth)
	case p.accept("["):
		t.bracket, t.elements = '[', p.elements("]", depth)
	case p.accept("'"):
		t.atom = string(p.quoted('\''))
	case p.accept("<<"):
		t.value = text(nil)
		if p.accept(`"`) {
			t.value = text(p.quoted('"'))
			p.accept("/utf8")
		}
		p.expect(">>")
	case p.rest != "" && p.rest[0] >= 'a' && p.rest[0] <= 'z':
		rest := strings.TrimLeft(p.rest, "abcdefghijklmnopqrstuvwxyz_")
		t.atom, p.rest = p.rest[:len(p.rest)-len(rest)], rest
	default:
		t.value = p.number()
	}
	return t
}

func (p *termParser) elements(end string, depth int) (list []term) {
	if p.accept(end) {
		return nil
	}
	for more := true; more; more = p.accept(",") {
		list = append(list, p.term(depth+1))
	}
	p.expect(end)
	return list
}

func (p *termParser) number() value {
	negative := p.accept("-")
	digits := numberSyntax.FindString(p.rest)
	v, ok := number(digits, false)
	if !ok || !v.isNumber() {
		p.syntaxError()
		return v
	}
	p.rest = p.rest[len(digits):]
	if negative {
		return calculate(opSubtract, integer(0), v)
	}
	return v
}

// quoted reads up to the closing quote. Behind a backslash, a character without a meaning stands for itself.
func (p *termParser) quoted(quote byte) []byte {
	var content []byte
	for p.rest != "" && p.rest[0] != quote {
		c, rest := p.rest[0], p.rest[1:]
		if c == '\\' && rest != "" {
			c, rest = rest[0], rest[1:]
			if r, wide, after, err := strconv.UnquoteChar(p.rest, quote); err == nil && !wide {
				c, rest = byte(r), after
			}
		}
		content, p.rest = append(content, c), rest
	}
	p.expect(string(quote))
	return content
}

func (p *termParser) compile(t term) (n *node) {
	switch {
	case t.value.kind != kindUnknown:
		n = literal(t.value)
	case t.atom == "true" || t.atom == "false":
		n = literal(boolean(t.atom == "true"))
	case t.bracket == '{' && len(t.elements) > 1:
		n = p.operation(t.elements[0].atom, t.elements[1], t.elements[2:])
	}
	if n == nil {
		p.fail(errors.New("unknown operator, or wrong operands"))
	}
	return n
}

var negations = map[string]string{"not_null": "is_null", "not_in": "in", "not_between": "between", "not_like": "like"}

// operation returns the node for a tuple, or nil.
func (p *termParser) operation(name string, first term, more []term) *node {
	if positive, is := negations[name]; is {
		return apply(opNot, p.compile(term{bracket: '{', elements: append([]term{{atom: positive}, first}, more...)}))
	}
	a := p.compile(first)
	switch len(more) {
	case 0:
		return unaryTerm(name, a, first.value)
	case 1:
		return p.binary(name, a, more[0])
	case 2:
		return p.ternary(name, a, more[0], more[1])
	}
	return nil
}

func unaryTerm(name string, a *node, v value) *node {
	switch {
	case name == "ident" && v.kind == kindText:
		return resolve(token{kind: tokenName, text: v.data}, true)
	case name == "not":
		return apply(opNot, a)
	case name == "is_null":
		return apply(opIsNull, a)
	case name == "+" || name == "-":
		return infix(name, literal(integer(0)), a, false)
	}
	return nil
}

func (p *termParser) binary(name string, a *node, b term) *node {
	switch {
	case name == "and":
		return apply(opAnd, a, p.compile(b))
	case name == "or":
		return apply(opOr, a, p.compile(b))
	case name == "in" && b.bracket == '[':
		n := apply(opIn, a)
		for _, element := range b.elements {
			n.operands = append(n.operands, p.compile(element))
		}
		return n
	case name == "between" && len(b.elements) == 3 && b.elements[0].atom == "range":
		return p.ternary(name, a, b.elements[1], b.elements[2])
	}
	return infix(name, a, p.compile(b), false)
}

func (p *termParser) ternary(name string, a *node, b, c term) *node {
	switch {
	case name == "between":
		return apply(opBetween, a, p.compile(b), p.compile(c))
	case name == "like" && b.value.kind == kindText && (c.value.kind == kindText || c.atom == "no_escape"):
		n, err := like(a, b.value.data, c.value)
		p.err = cmp.Or(p.err, err)
		return n
	}
	return nil
}
