package mirror

import (
	"math/bits"
	"slices"
)

// Part fills in p with what is next for a mirror: most entries that it lacks, or fewer with
// bodies of about bytes, and behind these what was settled. It reports false if there is
// nothing. Positions in p.Entries are the leader's, which must take a reference to each before
// the queue is unlocked. The place is what Synced is to be called with when the mirror has the
// part on disk.
func (l *Leader) Part(node uint8, most, octets int, p *Part) (at Place, some bool) {
	f := l.follower(node)
	if f == nil {
		return at, false
	}
	if f.again && !f.anew { // only now: what the last part left out is known
		l.fillGap(f)
	}
	*p = Part{Queue: l.at.Queue, Epoch: l.at.Epoch, Join: f.join, Horizon: l.horizon, Anew: f.anew, First: f.first, Entries: p.Entries[:0]}
	if !l.keeps(node) {
		p.Delete = true
		l.unfollow(node)
		return at, true
	}
	if f.due.mark == 0 && (f.sent.Changes != l.changes || !f.greeted) {
		f.due = notice{l.core.NextSeq(), f.gone, l.changes}
		f.gone = Numbers{}
	}
	f.greeted = true
	l.cut(f)
	l.walk(f, most, octets, p)
	if f.due.mark != 0 && f.sent.Next >= f.due.mark && !l.partial(f) {
		p.Level, p.Gone, f.sent.Changes = true, f.due.gone, f.due.changes
		f.due, f.anew = notice{}, false
	}
	f.sent.Horizon = l.horizon
	if !f.anew && !l.heldBack(f) { // until a second copy is whole, the first one counts
		at = f.sent
	}
	some = p.Level || len(p.Entries) > 0 || !p.Keep.Empty()
	f.first = f.first && !some
	return at, some
}

// unfollow forgets a mirror.
func (l *Leader) unfollow(node uint8) {
	l.followers = slices.DeleteFunc(l.followers, func(f follower) bool { return f.node == node })
}

// keepMost is how many entries a mirror takes over from its first copy at a time, for each
// one that may be new.
const keepMost = 16

// walk passes over what the mirror has and gathers what it lacks.
func (l *Leader) walk(f *follower, most, octets int, p *Part) {
	next, kept := l.core.NextSeq(), 0
	for word, set := range l.core.Live(f.sent.Next) {
		set &^= below(word, f.sent.Next)
		has := uint64(0)
		if word<<wordBits < f.end {
			has = f.held.Word(word)
		}
		end := (word + 1) << wordBits
		if lacks := f.gap.pass(word, set&^has); lacks != 0 {
			end = min(end, l.gather(word, lacks, most, &octets, p))
		}
		if has &= set & below(word, end); f.anew && has != 0 {
			p.Keep.AddWord(word, has)
			kept += bits.OnesCount64(has)
		}
		if len(p.Entries) >= most || octets <= 0 || kept >= most*keepMost {
			next = min(next, end)
			break
		}
	}
	if f.sent.Next = next; next >= f.end && !f.anew {
		f.held = Numbers{}
	}
}

// gather adds entries of a word until there are most of them or bytes are used up, and returns
// the number of the first that is left.
func (l *Leader) gather(word, set uint64, most int, octets *int, p *Part) (left uint64) {
	l.scratch = l.core.AppendEntries(l.scratch[:0], word, set)
	for i := range l.scratch {
		if *octets <= 0 || len(p.Entries) >= most {
			return l.scratch[i].Seq
		}
		p.Entries = append(p.Entries, Entry{Entry: l.scratch[i]})
		*octets -= int(l.scratch[i].Size)
	}
	return (word + 1) << wordBits
}
