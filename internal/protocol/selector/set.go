package selector

import (
	"cmp"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/plumbing/linkedlist"
)

// fewMembers is the size up to which testing all members of a Set is cheaper than looking up a message's values.
const fewMembers = 4

// Set finds the selectors that a message passes, and parses the message only once. A selector that can be true only if
// the message has one of some facts is listed under those, and is tested only for such messages. The zero value is empty.
// Several goroutines may match at once, while none changes the set.
type Set[T comparable] struct {
	members map[T]*Member[T]
	all     linkedlist.List[*Member[T]]
	byFact  map[fact]*linkedlist.List[*Member[T]] // the zero fact has the members that every message must meet
	fields  []operand                             // the operands other than opNamed that facts have had; a few dozen exist
	added   uint64
}

// Member is a selector in a Set.
type Member[T comparable] struct {
	Owner T

	selector *Selector
	number   uint64 // ascends in the order of Add
	link     linkedlist.Link[*Member[T]]
	facts    []fact
	links    []linkedlist.Link[*Member[T]] // one for each fact
}

// Add adds the selector of an owner that is not in the set. A nil selector passes every message.
func (s *Set[T]) Add(owner T, selector *Selector) {
	if s.members == nil {
		s.members, s.byFact = map[T]*Member[T]{}, map[fact]*linkedlist.List[*Member[T]]{}
	}
	s.added++
	m := &Member[T]{Owner: owner, selector: selector, number: s.added}
	if selector != nil {
		m.facts = selector.root.facts(s.listed)
	}
	if m.facts == nil {
		m.facts = []fact{{}}
	}
	m.links = make([]linkedlist.Link[*Member[T]], len(m.facts))
	for i, t := range m.facts {
		if s.byFact[t] == nil {
			s.byFact[t] = new(linkedlist.List[*Member[T]])
		}
		s.byFact[t].Append(&m.links[i], m)
		if (t.op == opField || t.op == opJMSField) && !slices.Contains(s.fields, t.operand) {
			s.fields = append(s.fields, t.operand)
		}
	}
	s.members[owner] = m
	s.all.Append(&m.link, m)
}

// listed returns the number of members under some facts.
func (s *Set[T]) listed(facts []fact) (n int) {
	for _, t := range facts {
		if list := s.byFact[t]; list != nil {
			n += list.Len()
		}
	}
	return n
}

// Remove removes the selector of an owner, if it has one.
func (s *Set[T]) Remove(owner T) {
	m := s.members[owner]
	if m == nil {
		return
	}
	delete(s.members, owner)
	s.all.Remove(&m.link)
	for i, t := range m.facts {
		s.byFact[t].Remove(&m.links[i])
		if s.byFact[t].Len() == 0 {
			delete(s.byFact, t)
		}
	}
}

// Match returns the members for which Selector.Matches is true, in the order of Add. It reuses the memory of scratch.
func (s *Set[T]) Match(scratch []*Member[T], header []byte, now int64) []*Member[T] {
	m := subject{now: now}
	m.readStored(header)
	return s.match(scratch, &m)
}

// MatchHeaders is Match for a message of which only the encoded table of headers is known.
func (s *Set[T]) MatchHeaders(scratch []*Member[T], headers []byte, now int64) []*Member[T] {
	m := subject{now: now}
	m.basic.Headers = headers
	return s.match(scratch, &m)
}

func (s *Set[T]) match(scratch []*Member[T], m *subject) []*Member[T] {
	return slices.DeleteFunc(s.candidates(scratch[:0], m), func(c *Member[T]) bool {
		return c.selector != nil && !c.selector.test(m)
	})
}

// candidates fills an empty list with the members that m may pass, each once and in order.
func (s *Set[T]) candidates(list []*Member[T], m *subject) []*Member[T] {
	if s.all.Len() > fewMembers {
		list = s.lookUp(list, m)
		if len(list) < s.all.Len() {
			slices.SortFunc(list, func(a, b *Member[T]) int { return cmp.Compare(a.number, b.number) })
			return slices.Compact(list)
		}
	}
	clear(list)
	list = list[:0]
	for member := range s.all.All {
		list = append(list, member)
	}
	return list
}

// lookUp appends the members under the facts of m. A message can repeat a header, so it stops once the list is as long
// as the set.
func (s *Set[T]) lookUp(list []*Member[T], m *subject) []*Member[T] {
	add := func(t fact) {
		under := s.byFact[t]
		if under == nil || len(list) >= s.all.Len() {
			return
		}
		for member := range under.All {
			list = append(list, member)
		}
	}
	add(fact{})
	for _, o := range s.fields {
		n := node{op: o.op, name: o.name, field: o.field}
		add(o.is(n.eval(m)))
	}
	for _, section := range [...]amqp10.Value{m.application, m.annotations} {
		for p := range section.Pairs() {
			add(operand{op: opNamed, name: borrow(p.Key.Data)}.is(ofEncoded(p.Value)))
		}
	}
	for name, v := range amqp.Fields(m.basic.Headers) {
		add(operand{op: opNamed, name: borrow(name)}.is(ofField(v)))
	}
	return list
}
