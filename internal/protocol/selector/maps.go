package selector

import (
	"errors"
	"fmt"
	"strings"

	"amqpd/internal/message/amqp10"
)

func parseProperties(encoded string) (*node, error)  { return parseMap(encoded, property) }
func parseApplication(encoded string) (*node, error) { return parseMap(encoded, named) }

// parseMap reads a property filter: a map whose values the message's fields must all have.
func parseMap(encoded string, field func(name string) *node) (all *node, err error) {
	m, rest, ok := amqp10.Next([]byte(encoded))
	if !ok || len(rest) > 0 || m.Code != amqp10.CodeMap || !m.WellFormed() {
		return nil, errors.New("not a map")
	}
	if elements, _ := m.Elements(); elements.Left > 2*maxFields {
		return nil, fmt.Errorf("more than %d fields", maxFields)
	}
	for p := range m.Pairs() {
		n := field(string(p.Key.Data))
		if n == nil || !p.Key.IsText() {
			return nil, fmt.Errorf("unknown field %.40q", p.Key.Data)
		}
		if n, ok = hasValue(n, p.Value); !ok {
			return nil, fmt.Errorf("the value of %.40q is compound, or has an unknown modifier", p.Key.Data)
		}
		all = both(all, n)
	}
	return all, nil
}

// hasValue returns the condition for one field of a property filter. Null matches any value, but an application
// property must be there.
func hasValue(field *node, v amqp10.Value) (_ *node, ok bool) {
	switch s := string(v.Data); {
	case v.Absent() && field.op == opNamed:
		return apply(opIsPresent, field), true
	case v.Absent():
		return nil, true
	case v.Code >= amqp10.CodeList || v.Code == amqp10.CodeList0:
		return nil, false
	case !v.IsText() || !strings.HasPrefix(s, "&"):
	case strings.HasPrefix(s, "&p:"):
		return matching(field, exactly(s[3:])+anyText), true
	case strings.HasPrefix(s, "&s:"):
		return matching(field, anyText+exactly(s[3:])), true
	case strings.HasPrefix(s, "&&"):
		v.Data = v.Data[1:]
	default:
		return nil, false
	}
	return apply(opIn, field, literal(ofEncoded(v))), true
}
