package exchange

import (
	"slices"

	"amqpd/internal/selector"
)

// jmsTopic ignores keys, and routes to the bindings whose selectors the message passes. A binding without a
// selector gets every message.
type jmsTopic struct{ bindings []selecting }

type selecting struct {
	*bound
	selector *selector.Selector // or nil
}

func newJMSTopic(Exchange, env) matcher { return &jmsTopic{} }

func checkSelector(_ Exchange, b Binding) string {
	if _, err := selector.ForBinding(b.Arguments); err != nil {
		return err.Error()
	}
	return ""
}

func (j *jmsTopic) add(b *bound) {
	if s, err := selector.ForBinding(b.binding().Arguments); err == nil {
		j.bindings = append(j.bindings, selecting{b, s})
	}
}

func (j *jmsTopic) remove(b *bound) {
	j.bindings = slices.DeleteFunc(j.bindings, func(s selecting) bool { return s.bound == b })
}

func (j *jmsTopic) match(m *Message, _ [][]byte, res *Result) {
	for _, b := range j.bindings {
		if b.selector == nil || m.passes(b.selector) {
			res.add(b.dest)
		}
	}
}

func (m *Message) passes(s *selector.Selector) bool {
	if m.ContentHeader == nil {
		return s.MatchesHeaders(m.Headers, m.Now)
	}
	return s.Matches(m.ContentHeader, m.Now)
}
