package stream

import (
	"slices"
	"sort"
)

// offsetRange is the offsets in [from, to), without their jumps.
type offsetRange struct{ from, to uint64 }

// LostMessages returns the number of messages that were found damaged or missing since Open, and that no other replica
// supplied. Each counts once, however many readers skip it. A chunk has one checksum, so it is lost whole.
func (s *Set) LostMessages() uint64 { return s.lostMessages.Load() }

// giveUp counts the messages with offsets in [from, to) as lost. The caller holds repairing, or is recovering l.
func (l *Log) giveUp(from, to uint64) {
	r := offsetRange{from % jumpSize, to % jumpSize}
	if r.from >= r.to {
		return
	}
	first := sort.Search(len(l.givenUp), func(i int) bool { return l.givenUp[i].to >= r.from })
	end, counted := first, uint64(0)
	for ; end < len(l.givenUp) && l.givenUp[end].from <= r.to; end++ {
		old := l.givenUp[end]
		counted += old.to - old.from
		r = offsetRange{min(r.from, old.from), max(r.to, old.to)}
	}
	l.givenUp = slices.Replace(l.givenUp, first, end, r)
	l.set.lostMessages.Add(r.to - r.from - counted)
}

// giveUp is Log.giveUp for messages that a start lacks, which in a cluster another replica may still supply.
func (b *rebuild) giveUp(from, to uint64) {
	if b.l.set.o.Alone {
		b.l.giveUp(from, to)
	}
}
