package selector

import (
	"fmt"
	"hash/maphash"
)

// Probe is a selector's demand that one property has one of a few values. With the hashes of that property, a queue can
// rule out messages without reading them. Hashes are valid only within the process.
type Probe struct {
	reads  node
	wanted []uint64
}

// maxWanted limits the values of a Probe, and so the work of comparing them under a queue's lock.
const maxWanted = 8

var probeSeed = maphash.MakeSeed()

// Probe returns nil if the selector makes no such demand.
// Of the parts of an AND, the Probe takes the first that allows the fewest values.
func (s *Selector) Probe() *Probe {
	facts := s.root.facts(func(list []fact) int { return len(list) })
	if len(facts) == 0 || len(facts) > maxWanted {
		return nil
	}
	o := facts[0].operand
	p := &Probe{reads: node{op: o.op, name: o.name, field: o.field}}
	for _, f := range facts {
		if f.operand != o {
			return nil
		}
		p.wanted = append(p.wanted, maphash.Comparable(probeSeed, f.value))
	}
	return p
}

// Property is equal only for probes of the same property.
func (p *Probe) Property() string {
	return fmt.Sprintf("%d %d %s", p.reads.op, p.reads.field, p.reads.name)
}

// Wanted lists the results of Hash for all messages that pass the selector.
func (p *Probe) Wanted() []uint64 { return p.wanted }

// Hash returns the hash of the property's value in the message with the given content header.
func (p *Probe) Hash(header []byte) uint64 {
	var m subject
	m.readStored(header)
	return maphash.Comparable(probeSeed, operand{}.is(p.reads.eval(&m)).value)
}
