package broker

import (
	"slices"

	"amqpd/store"
)

// commitGroup is the logWriter of a commit. It begins the store's atomic group, which blocks all other appends, only with
// the first record. A queue logs last, so other publishers go on while the first queue takes its messages or settlements.
//
// If it defers, it keeps the records of queues until its end, and stores their messages outside the group. Nobody can tell,
// because the queues stay locked. A stream is read without that lock, so its records always begin the group.
type commitGroup struct {
	store    *store.Store
	group    *store.Group // nil before the first record
	defers   bool         // false once the group has begun
	deferred []queueUpdate
}

// queueUpdate holds the arguments of a call of Update.
type queueUpdate struct {
	queue uint64
	added []store.Entry
	gone  []store.Range
}

func (g *commitGroup) begun() *store.Group {
	if g.group == nil {
		g.group = g.store.Begin()
		for _, u := range g.deferred {
			g.group.Update(u.queue, u.added, u.gone)
		}
		g.defers, g.deferred = false, nil
	}
	return g.group
}

func (g *commitGroup) PutDurable(a, b, c []byte) store.Pos {
	if g.defers {
		return g.store.PutDurable(a, b, c)
	}
	return g.begun().PutDurable(a, b, c)
}

func (g *commitGroup) Enqueue(queue uint64, entries []store.Entry) { g.begun().Enqueue(queue, entries) }

func (g *commitGroup) Settle(queue uint64, ranges []store.Range) { g.begun().Settle(queue, ranges) }

func (g *commitGroup) Update(queue uint64, added []store.Entry, gone []store.Range) {
	switch {
	case len(added)+len(gone) == 0:
	case g.defers:
		g.deferred = append(g.deferred, queueUpdate{queue, slices.Clone(added), slices.Clone(gone)})
	default:
		g.begun().Update(queue, added, gone)
	}
}

// end ends the group, and returns the LSN of its end.
func (g *commitGroup) end() store.LSN { return g.begun().End() }
