package broker

import (
	"encoding/binary"
	"maps"
	"slices"
	"sort"
)

// A forwarder does not keep messages whose answer the other node has postponed, lest they use up the room of
// all other queues. It keeps who waits for them.

// postpone has those who wait for some messages wait for a ticket, too. ranges are pairs of first and last number.
func (f *forwarder) postpone(ticket uint64, ranges []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.postponed == nil {
		f.postponed = map[uint64][]awaited{}
	}
	for ; len(ranges) >= 16; ranges = ranges[16:] {
		from, to := binary.BigEndian.Uint64(ranges), binary.BigEndian.Uint64(ranges[8:])
		first := sort.Search(len(f.awaited), func(i int) bool { return f.awaited[i].to >= from })
		for _, w := range f.awaited[first:] {
			if w.from > to {
				break
			}
			skipped := max(from, w.from) - w.from
			w.from, w.to, w.tag = w.from+skipped, min(w.to, to), w.tag+skipped
			w.answers.left.Add(1)
			f.postponed[ticket] = append(f.postponed[ticket], w)
		}
	}
}

// answerLate ends the wait for a ticket. Unless its messages are taken, nobody knows whether their queue has them.
func (f *forwarder) answerLate(ticket uint64, taken bool) {
	f.mu.Lock()
	waiting := f.postponed[ticket]
	delete(f.postponed, ticket)
	f.mu.Unlock()
	for _, w := range waiting {
		if !taken {
			w.giveUp()
		}
		w.answers.end(1)
	}
}

// refusePostponed ends all tickets: they count on one connection only.
func (f *forwarder) refusePostponed() {
	f.mu.Lock()
	tickets := slices.Sorted(maps.Keys(f.postponed))
	f.mu.Unlock()
	for _, ticket := range tickets {
		f.answerLate(ticket, false)
	}
}
