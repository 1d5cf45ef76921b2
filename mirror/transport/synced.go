package transport

import (
	"cmp"
	"slices"

	"amqpd/internal/plumbing/parallel"
	"amqpd/mirror"
)

// queuesPerGoroutine is the number of queues whose leaders one goroutine tells of an acknowledgement. It is small, because
// each queue may then write confirms and deliveries to several sockets.
const queuesPerGoroutine = 2

// syncedPlace is how far the mirror's node has stored one queue.
type syncedPlace struct {
	queue uint64
	join  uint32
	at    mirror.Place
}

// synced passes an acknowledgement on to the queues' leaders. It returns when all of them have it, so each leader gets
// the acknowledgements of this connection in order.
func (s *Sender) synced(m *mirror.Synced) {
	var places []syncedPlace
	s.mu.Lock()
	s.flight.Synced(m, func(queue uint64, join uint32, at mirror.Place) {
		places = append(places, syncedPlace{queue, join, at})
	})
	s.window.Done(m.N)
	more := s.pace.synced(m.N) || s.windowFull
	s.windowFull = false
	s.mu.Unlock()
	if more {
		s.Hurry()
	}
	for _, r := range m.Refused {
		s.leads.Leader(r.Queue, func(now int64, l *mirror.Leader, fx *mirror.Effects) { l.Refused(now, s.node, r.Join, fx) })
	}
	parallel.Each(furthestPlaces(places), queuesPerGoroutine, func(p syncedPlace) {
		s.leads.Leader(p.queue, func(now int64, l *mirror.Leader, fx *mirror.Effects) { l.Synced(now, s.node, p.join, p.at, fx) })
	})
}

// furthestPlaces merges the places of each queue and join into one, because an acknowledgement may cover several batches.
// The results can be passed on in any order, since a leader counts only the mirror's current join.
func furthestPlaces(places []syncedPlace) []syncedPlace {
	slices.SortFunc(places, func(a, b syncedPlace) int {
		return cmp.Or(cmp.Compare(a.queue, b.queue), cmp.Compare(a.join, b.join))
	})
	merged := places[:0]
	for _, p := range places {
		last := len(merged) - 1
		if last >= 0 && merged[last].queue == p.queue && merged[last].join == p.join {
			merged[last].at = merged[last].at.Max(p.at) // a part may not count, but the earlier ones still do
			continue
		}
		merged = append(merged, p)
	}
	return merged
}
