package bin

import (
	"slices"

	"amqpd/store"
)

// A replayed message is acknowledged again, and so comes into the same history as a new match. A replay must not take that match,
// not even if the replay is interrupted and repeated. So each node notes where its history ended when the replay began, and keeps
// that note until the replay is complete.

// Replay returns the fact that a replay from a removal has begun. It leaves out the times of the selection, because a repeated
// command may have an age, which means another time by then.
func Replay(id string, s *Selection) Fact { return factOf(id, s.Fates, s.Content) }

// ReplayNote asks a node to note the beginning of a replay, or to forget that note.
type ReplayNote struct {
	Fact Fact
	Ends bool
}

// NoteReplay durably carries out a ReplayNote, and returns the node's time.
func (b *Bin) NoteReplay(n ReplayNote) int64 {
	g := b.store.Begin()
	if n.Ends {
		b.endReplay(g, n.Fact)
	} else {
		b.Note(g, ReplayBegun, n.Fact)
	}
	g.End()
	b.store.Wait(b.store.End())
	return b.host.Now()
}

func (b *Bin) endReplay(g *store.Group, fact Fact) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f := b.facts[ReplayBegun]
	if f == nil {
		return
	}
	delete(f.last, fact)
	f.notes = slices.DeleteFunc(f.notes, func(note factNote) bool {
		if note.fact == fact {
			g.Settle(storeQueue, []store.Range{{From: note.seq, To: note.seq}})
		}
		return note.fact == fact
	})
}

// replayBound returns the sequence number at which a replay began on this node, or 0 if the node has no note of it. REQUIRES mu.
func (b *Bin) replayBound(fact Fact) uint64 {
	if f := b.facts[ReplayBegun]; f != nil {
		if i := slices.IndexFunc(f.notes, func(note factNote) bool { return note.fact == fact }); i >= 0 {
			return f.notes[i].seq
		}
	}
	return 0
}
