package nodes

import (
	"hash/maphash"

	"amqpd/internal/protocol/refusal"
)

// Refusals returns the recent refusals of all running nodes, in no order.
func (a *All) Refusals() []refusal.Row {
	rows := a.own.Refusals().Rows()
	index := make(map[string]int, len(rows))
	for i := range rows {
		index[rows[i].ID()] = i
	}
	a.each(func(p *snapshot) {
		for id, r := range p.refusals {
			if i, listed := index[id]; listed {
				rows[i].Merge(r)
				continue
			}
			index[id] = len(rows)
			rows = append(rows, *r)
		}
	})
	return rows
}

// refusing adds the rows of refusals that have changed.
func (t *responder) refusing(a *answer) {
	for _, r := range t.b.Refusals().Rows() {
		if t.refusals.hashChanged(r.ID(), maphash.Comparable(t.seed, r)) {
			a.Refusals = append(a.Refusals, r)
		}
	}
	a.Gone.Refusals = t.refusals.gone()
}
