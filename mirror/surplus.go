package mirror

import (
	"amqpd/cluster/meta"
	"amqpd/queue"
	"amqpd/store"
)

// After a restart or a failover, a leader and a mirror may have a requeued message under two numbers that nothing links
// (see predecessors.go). The mirror's entry is then part of its surplus: the entries that the leader lacks, which the mirror
// drops when it has caught up. Before the leader gives up a damaged message, it adopts each message of the surplus that may be
// the same. The others among them come twice, as they would if that mirror had become the leader.

// WithSurplus returns the mirrors whose surplus may have a message of this leader under an unknown number. A mirror that is
// not in sync is never among them, because its surplus may have been purged.
func (l *Leader) WithSurplus() meta.NodeSet {
	if !l.core.CountsDeliveries() {
		return 0
	}
	return l.placement.InSync &^ l.caughtUp &^ meta.Nodes(l.self)
}

// Has returns the numbers of the queue's entries, and of the mirrors' entries that it has adopted.
func (l *Leader) Has() (has Numbers) {
	for word, set := range l.core.Live(0) {
		has.AddWord(word, set)
	}
	has.AddAll(&l.adopted)
	return has
}

// Adopted reports whether Adopt was called for entry seq of any mirror.
func (l *Leader) Adopted(seq uint64) bool {
	return l.adopted.Word(seq>>wordBits)>>(seq&wordMask)&1 != 0
}

// Adopt appends a mirror's entry to the queue under a new number, as queue.Queue.Readmit does. No mirror is told to drop the old
// number before it has the new one.
func (l *Leader) Adopt(now int64, e *store.Entry, header []byte, done *queue.Effects) {
	l.adopted.Add(store.Range{From: e.Seq, To: e.Seq})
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
