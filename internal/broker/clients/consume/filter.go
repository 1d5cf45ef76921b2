package consume

import (
	"amqpd/internal/protocol/selector"
	"amqpd/queue"
)

// filter makes a selector a queue.IndexedFilter and a queue.ProbingFilter.
type filter struct{ *selector.Selector }

func (filter) NewIndex() queue.FilterIndex { return new(filterIndex) }

func (f filter) Probe() queue.Probe {
	p := f.Selector.Probe()
	if p == nil {
		return nil
	}
	return p
}

type filterIndex struct {
	set     selector.Set[any]
	members []*selector.Member[any] // scratch space, like owners
	owners  []any
}

func (x *filterIndex) Add(owner any, f queue.Filter) bool {
	own, is := f.(filter)
	if is {
		x.set.Add(owner, own.Selector)
	}
	return is
}

func (x *filterIndex) Remove(owner any) { x.set.Remove(owner) }

func (x *filterIndex) Match(header []byte, now int64) []any {
	clear(x.owners)
	x.members, x.owners = x.set.Match(x.members, header, now), x.owners[:0]
	for _, m := range x.members {
		x.owners = append(x.owners, m.Owner)
	}
	clear(x.members)
	return x.owners
}
