package selector

import (
	"sync"

	"amqpd/amqp"
	"amqpd/internal/message/amqp10"
)

// Looking up a name reads all of a message's properties. So a selector with many names reads a large message once, in
// advance, and a test costs the sum of their sizes instead of the product.
const (
	fewLookups = 3
	fewBytes   = 512 // of properties, annotations and headers
)

// slot holds a message's value for one name.
type slot struct {
	value
	found bool
}

var slotPool = sync.Pool{New: func() any { return new([]slot) }}

// slotsOf numbers the names that an expression may look up. It returns nil if it has few lookups.
func slotsOf(root *node) map[string]int {
	names := root.appendNames(nil)
	if len(names) <= fewLookups {
		return nil
	}
	slots := map[string]int{}
	for _, name := range append(names, typeAnnotation, amqp10.KeyDeliveryTime) {
		if _, has := slots[name]; !has {
			slots[name] = len(slots)
		}
	}
	return slots
}

func (n *node) appendNames(names []string) []string {
	if n.op == opNamed || n.op == opJMSField {
		names = append(names, n.name)
	}
	for _, operand := range n.operands {
		names = operand.appendNames(names)
	}
	return names
}

func (s *Selector) test(m *subject) bool {
	m.slots = nil // a Set tests one subject for many selectors
	if s.slots == nil || len(m.application.Data)+len(m.annotations.Data)+len(m.basic.Headers) <= fewBytes {
		return s.root.eval(m).isTrue()
	}
	pooled := slotPool.Get().(*[]slot)
	if len(*pooled) < len(s.slots) {
		*pooled = make([]slot, len(s.slots))
	}
	m.slots, m.values = s.slots, (*pooled)[:len(s.slots)]
	m.fillSlots()
	passes := s.root.eval(m).isTrue()
	clear(m.values)
	slotPool.Put(pooled)
	return passes
}

// fillSlots gives each name the value that named would find.
func (m *subject) fillSlots() {
	for _, section := range [...]amqp10.Value{m.application, m.annotations} {
		for p := range section.Pairs() {
			i, wanted := m.slots[string(p.Key.Data)]
			if wanted && p.Key.IsText() && !m.values[i].found {
				m.values[i] = slot{ofEncoded(p.Value), true}
			}
		}
	}
	for name, v := range amqp.Fields(m.basic.Headers) {
		i, wanted := m.slots[string(name)]
		if wanted && !m.values[i].found {
			m.values[i] = slot{ofField(v), true}
		}
	}
}
