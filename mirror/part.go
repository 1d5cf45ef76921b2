package mirror

import (
	"math/bits"
	"slices"

	"amqpd/store"
)

// Part fills in p with the next data for a mirror: up to most entries that it lacks, with bodies
// totalling about bytes, followed by the settlements. some is false if there is nothing to send. The
// positions in p.Entries refer to the leader's store, and the caller must retain them before unlocking
// the queue; notes have none. Pass at to Synced once the mirror has the part on disk.
//
// k is the batch that the part goes into, or nil. Once bytes is used up, Part continues with
// the entries whose messages k already has, because they add no body. If bytes is 0, it takes only those.
func (l *Leader) Part(k *Packer, node uint8, most, bytes int, p *Part) (at Place, some bool) {
	f := l.follower(node)
	if f == nil {
		return at, false
	}
	if f.again && !f.rebuilding { // only now is it known what the last part left out
		l.fillGap(f)
	}
	receipts := p.Receipts
	*p = Part{Queue: l.placement.Queue, Epoch: l.placement.Epoch, Join: f.join, Horizon: l.horizon, Anew: f.rebuilding, First: f.first, Entries: p.Entries[:0]}
	p.Receipts = receipts[:0]
	if !l.keeps(node) {
		p.Delete = true
		l.unfollow(node)
		return at, true
	}
	f.dropped = !f.dropped && l.dropsFirst(f) // never twice in a row, or busy consumers would keep all entries back
	if f.dropped {
		p.Anew, p.First, p.Level, p.Gone = false, false, true, f.gone
		f.gone = Numbers{}
		return at, true
	}
	if f.due.mark == 0 && (f.sent.Changes != l.changes || !f.greeted) {
		f.due = notice{l.core.NextSeq(), f.gone, l.changes}
		f.gone = Numbers{}
	}
	f.greeted = true
	l.cut(f)
	l.walk(f, k, most, bytes, p)
	l.predecessors.sent = max(l.predecessors.sent, f.sent.Next)
	if f.due.mark != 0 && f.sent.Next >= f.due.mark && !l.partial(f) {
		p.Level, p.Gone, f.sent.Changes = true, f.due.gone, f.due.changes
		f.due, f.rebuilding, f.levelled = notice{}, false, true
	}
	f.sent.Horizon = l.horizon
	if !f.rebuilding && !l.heldBack(f) { // the old replica counts until the rebuild is complete
		if at = f.sent; !f.counts() {
			at.Next = 0
		}
	}
	l.addReceipts(f, p)
	p.Lazy = len(p.Entries) == 0 && !p.Anew && l.awaitsNothing(f)
	some = p.Level || len(p.Entries) > 0 || !p.Keep.Empty() || len(p.Receipts) > 0
	f.first = f.first && !some
	return at, some
}

// awaitsNothing reports whether an in-sync mirror has acknowledged all but settlements for which nobody waits. Whoever
// begins to wait for them later must make the mirror sync; see Effects.Urgent.
func (l *Leader) awaitsNothing(f *follower) bool {
	return len(l.changed) == 0 && l.moving == 0 && l.placement.InSync.Has(f.node) &&
		f.has.covers(Place{Next: l.log.NextSeq(), Changes: 1, Horizon: l.horizon})
}

// dropsFirst reports whether the mirror gets its settlements now, ahead of the entries that it lacks, so that it never
// needs room for an old backlog and a new one. That is safe only if it is not awaited, because one of those entries may
// be the successor of a settled one. During a rebuild, only the first part is for the old replica.
func (l *Leader) dropsFirst(f *follower) bool {
	if l.awaited().Has(f.node) || f.gone.Empty() || f.due.mark != 0 || f.gap.end != 0 {
		return false
	}
	// A queue that counts deliveries renumbers a requeued message, which would be left on this node's disk alone.
	if l.core.CountsDeliveries() && l.placement.InSync.Len() == 1 {
		return false
	}
	if f.rebuilding {
		return !f.greeted
	}
	return l.core.Since(max(f.sent.Next, f.end)) > 0
}

// counts reports whether the mirror can be relied on for the entries below sent.Next. It cannot while it has
// entries of an earlier leader to drop, because one may be a note that overrules them. Nor can it while it
// lacks the successor of an entry that was never sent. Both end when the sender reaches the end of the queue.
func (f *follower) counts() bool { return f.sent.Changes > 0 && f.sent.Next >= f.until }

// unfollow removes a mirror.
func (l *Leader) unfollow(node uint8) {
	l.followers = slices.DeleteFunc(l.followers, func(f follower) bool { return f.node == node })
}

// keepFactor is how many entries a part may take over from the old replica for each new entry that it
// may carry.
const keepFactor = 16

// walk skips the entries that the mirror has and adds those that it lacks to p.
func (l *Leader) walk(f *follower, k *Packer, most, bytes int, p *Part) {
	next, kept := l.core.NextSeq(), 0
	for word, set := range l.core.Live(f.sent.Next) {
		set &^= below(word, f.sent.Next)
		has := uint64(0)
		if word<<wordBits < f.end {
			has = f.held.Word(word)
		}
		end := (word + 1) << wordBits
		if lacks := f.gap.pass(word, set&^has); lacks != 0 {
			end = min(end, l.gather(k, word, lacks, most, &bytes, p))
		}
		if has &= set & below(word, end); f.rebuilding && has != 0 {
			p.Keep.AddWord(word, has)
			kept += bits.OnesCount64(has)
		}
		if len(p.Entries) >= most || end < (word+1)<<wordBits || kept >= most*keepFactor {
			next = min(next, end)
			break
		}
	}
	if f.sent.Next = next; next >= f.end && !f.rebuilding {
		f.held = Numbers{}
	}
}

// gather adds the entries of one word to p until it has most entries or bytes is used up and k lacks
// the next message. It returns the sequence number of the first entry not added.
func (l *Leader) gather(k *Packer, word, set uint64, most int, bytes *int, p *Part) (left uint64) {
	l.scratch = l.core.AppendEntries(l.scratch[:0], word, set)
	for i := range l.scratch {
		e := &l.scratch[i]
		if len(p.Entries) >= most || *bytes <= 0 && !e.Note() && !k.has(e.Pos) || k.defers(e) {
			return e.Seq
		}
		p.Entries = append(p.Entries, Entry{Entry: *e})
		if *bytes -= int(e.Size); e.Note() {
			p.Entries[len(p.Entries)-1].Body = NoBody
		}
	}
	return (word + 1) << wordBits
}

// Upcoming yields the messages that the next parts for a mirror may have. The queue must not change meanwhile.
func (l *Leader) Upcoming(node uint8) store.Upcoming {
	return func(yield func(store.Pos, uint32) bool) {
		f := l.follower(node)
		if f == nil {
			return
		}
		for word, set := range l.core.Live(f.sent.Next) {
			l.scratch = l.core.AppendEntries(l.scratch[:0], word, set&^below(word, f.sent.Next))
			for i := range l.scratch {
				if e := &l.scratch[i]; !e.Note() && !yield(e.Message()) {
					return
				}
			}
		}
	}
}
