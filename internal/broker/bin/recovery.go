package bin

import (
	"maps"
	"slices"

	"amqpd/internal/api"
	"amqpd/internal/message"
	"amqpd/store"
)

// Recovery keeps the messages that a start finds in the store without a queue. There are two ways to get those. The node may have
// stopped while it moved a deleted queue into the bin, and then the move goes on. Or the queue was deleted while the node
// was down, or because the cluster had forgotten the node. Nothing says any more what that queue was called.
type Recovery struct {
	b       *Bin
	reader  *store.Reader
	resumed map[uint64]*Fill // the deletions that a stop has interrupted, by their source
}

// Recovery begins the recovery. Call Measure before it.
func (b *Bin) Recovery() *Recovery {
	r := &Recovery{b: b, reader: b.store.NewReader(), resumed: map[uint64]*Fill{}}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, x := range b.removals {
		for _, p := range x.parts {
			for _, f := range p.fills {
				if f.source != 0 {
					r.resumed[f.source] = f
				}
			}
		}
	}
	return r
}

// Keep implements store.Keeper.
func (r *Recovery) Keep(number uint64, some []store.Entry) bool {
	entries := slices.DeleteFunc(slices.Clone(some), func(e store.Entry) bool { return e.Note() })
	if len(entries) == 0 {
		return true
	}
	first, err := r.reader.ReadRetrying(entries[0].Pos)
	if err == nil && !message.Valid(first) { // these are the records of a stream
		return false
	}
	s := r.b.store
	for i := 0; s.Unclean() && i < len(entries); i++ { // the record of a delivery may be lost
		entries[i].Flags |= store.FlagRedelivered
	}
	moved := []store.Range{{From: entries[0].Seq, To: entries[len(entries)-1].Seq}}
	g := s.Begin()
	defer g.End()
	if f := r.resumed[number]; f != nil {
		f.Add(g, entries)
		g.Settle(number, moved)
		return true
	}
	id := undefinedID(r.b.node.ID(), number)
	return r.b.AddAtOnce(g, Record{ID: id, Reason: api.Undefined, At: r.b.host.Now(), Kind: api.RemovedQueue, Stale: true}, entries)
}

// undefinedID returns the ID of the removal for the messages that a node finds under a number of its store.
func undefinedID(node string, number uint64) string { return IDOf(api.Undefined, node, number) }

// Done ends the recovery, after Store.RecoveryDone.
func (r *Recovery) Done() {
	r.reader.Done()
	for _, number := range slices.Sorted(maps.Keys(r.resumed)) {
		r.resumed[number].Finish(true)
	}
}
