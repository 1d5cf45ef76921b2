package mirror

import (
	"amqpd/internal/cluster/meta"
	"amqpd/queue"
	"amqpd/store"
)

// After a restart or a failover, a leader and a mirror may have a requeued message under two numbers that nothing links
// (see predecessors.go). The mirror's entry is then part of its surplus: the entries that the leader lacks, which the mirror
// drops when it has caught up. Before the leader gives up a damaged message, it adopts each message of the surplus that may be
// the same. The others among them come twice, as they would if that mirror had become the leader.

// surplus is what a leader knows of its mirrors' surplus.
type surplus struct {
	end      uint64                // the first number of this epoch; predecessors has the later ones
	adopted  Numbers               // the mirrors' numbers of the adopted messages
	searched map[sizeOnNode]uint64 // up to which number each search has come in this epoch
}

type sizeOnNode struct {
	node uint8
	size uint32
}

// Search asks a mirror for its entries from From to below End that are not in Has, and whose bodies have Size bytes.
type Search struct {
	Queue, From, End uint64
	Has              Numbers
	Size             uint32
}

// WithSurplus returns the mirrors whose surplus may have a message of this leader under an unknown number. A mirror that is
// not in sync is never among them, because its surplus may have been purged.
func (l *Leader) WithSurplus() meta.NodeSet {
	if !l.core.CountsDeliveries() {
		return 0
	}
	return l.placement.InSync &^ l.caughtUp &^ meta.Nodes(l.self)
}

// NextSearch returns the rest of the search for the messages of a size, and the mirror to ask, which is 0 if none is left.
// Each mirror is searched once for each size, however many messages are damaged.
func (l *Leader) NextSearch(size uint32, skip meta.NodeSet) (node uint8, s Search) {
	for node := range (l.WithSurplus() &^ skip).All() {
		s = Search{Queue: l.placement.Queue, From: l.surplus.searched[sizeOnNode{node, size}], End: l.surplus.end, Size: size}
		if s.From >= s.End {
			continue
		}
		for word, set := range l.core.Live(s.From) {
			s.Has.AddWord(word, set)
		}
		s.Has.AddAll(&l.surplus.adopted)
		return node, s
	}
	return 0, Search{}
}

// Searched records that the leader has adopted what s found on a mirror below next.
func (l *Leader) Searched(node uint8, s *Search, next uint64) {
	if s.End != l.surplus.end {
		return // the epoch has changed
	}
	if l.surplus.searched == nil {
		l.surplus.searched = map[sizeOnNode]uint64{}
	}
	key := sizeOnNode{node, s.Size}
	l.surplus.searched[key] = max(l.surplus.searched[key], next)
}

// MayAdopt reports whether a mirror's entry has not been adopted yet, and would push no other message out of the queue.
func (l *Leader) MayAdopt(e *store.Entry) bool {
	return l.surplus.adopted.Word(e.Seq>>wordBits)>>(e.Seq&wordMask)&1 == 0 && !l.core.PushesOut(e.Size)
}

// Adopt appends a mirror's entry to the queue under a new number, as queue.Queue.Readmit does. No mirror is told to drop the old
// number before it has the new one.
func (l *Leader) Adopt(now int64, e *store.Entry, header []byte, done *queue.Effects) {
	l.surplus.adopted.Add(store.Range{From: e.Seq, To: e.Seq})
	l.core.Readmit(now, e, header, done)
	for i := range l.followers {
		if f := &l.followers[i]; f.due.mark != 0 {
			f.due.mark = l.core.NextSeq()
		}
	}
}

// Omitted records that part p goes without an unreadable message, and reports whether the mirror's acknowledgement of p counts.
// The leader may have adopted entries since it made p, so the settlements of p wait for a later part.
func (l *Leader) Omitted(node uint8, p *Part, fx *Effects) (counts bool) {
	f := l.follower(node)
	if f == nil || f.join != p.Join {
		p.Withhold()
		return false
	}
	if !l.WithSurplus().Has(node) {
		return true
	}
	f.gone.AddAll(&p.Gone)
	f.gone.AddAll(&f.due.gone)
	f.due, f.sent.Changes, f.rebuilding = notice{}, 0, f.rebuilding || p.Anew
	p.Withhold()
	l.wake(fx)
	return false
}

// Withhold removes from p whatever would make the mirror drop an entry.
func (p *Part) Withhold() { p.Level, p.Gone = false, Numbers{} }
