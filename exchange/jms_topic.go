package exchange

import "amqpd/internal/protocol/selector"

// jmsTopic ignores keys, and routes to the bindings whose selectors the message passes. A binding without a
// selector gets every message.
type jmsTopic struct{ bindings selector.Set[*bound] }

func newJMSTopic(Exchange, env) matcher { return &jmsTopic{} }

func checkSelector(_ Exchange, b Binding) string {
	if _, err := selector.ForBinding(b.Arguments); err != nil {
		return err.Error()
	}
	return ""
}

func (j *jmsTopic) add(b *bound) {
	if s, err := selector.ForBinding(b.binding().Arguments); err == nil {
		j.bindings.Add(b, s)
	}
}

func (j *jmsTopic) remove(b *bound) { j.bindings.Remove(b) }

func (j *jmsTopic) match(m *Message, _ [][]byte, res *Result) {
	if m.ContentHeader == nil {
		res.selected = j.bindings.MatchHeaders(res.selected, m.Headers, m.Now)
	} else {
		res.selected = j.bindings.Match(res.selected, m.ContentHeader, m.Now)
	}
	for _, member := range res.selected {
		res.add(member.Owner.dest)
	}
	clear(res.selected)
}
