package broker

import "amqpd/store"

// commitGroup is the logWriter of a commit. It begins the store's atomic group, which blocks all other appends, only with
// the first record. A queue logs last, so other publishers go on while the first queue takes its messages or settlements.
type commitGroup struct {
	store *store.Store
	group *store.Group // nil before the first record
}

func (g *commitGroup) begun() *store.Group {
	if g.group == nil {
		g.group = g.store.Begin()
	}
	return g.group
}

func (g *commitGroup) PutDurable(a, b, c []byte) store.Pos { return g.begun().PutDurable(a, b, c) }

func (g *commitGroup) Enqueue(queue uint64, entries []store.Entry) { g.begun().Enqueue(queue, entries) }

func (g *commitGroup) Settle(queue uint64, ranges []store.Range) { g.begun().Settle(queue, ranges) }

func (g *commitGroup) Update(queue uint64, added []store.Entry, gone []store.Range) {
	if len(added)+len(gone) > 0 {
		g.begun().Update(queue, added, gone)
	}
}

// end ends the group, and returns the LSN of its end.
func (g *commitGroup) end() store.LSN { return g.begun().End() }
