package stream

import (
	"io"
	"slices"
	"time"

	"amqpd/store"
)

// A segment normally expires after the mover has completed it and begun the next. On a full disk it can do
// neither, although removing the segment is what would make room. So the mover then skips the records that have
// expired, and writes only the head of the first segment that stays.
//
// Recovery ignores the new file as long as an older one or an older summary exists, and finds the skipped records
// in the store. Once those are gone, it starts from the new file as it does for a new replica.

// shed removes the expired segments of l, including those that are partly or wholly in the tail.
func (m *mover) shed(l *Log, now int64) error {
	s, v := m.s, &l.moving
	g, err := m.firstToStay(l, now)
	if g == nil {
		return err
	}
	l.mu.Lock()
	skipped := slices.Clone(l.tail[:g.first-l.synced.position])
	h := head{state: l.synced, tracking: l.syncedTracking.clone(), epochs: []Epoch{l.epochs[l.epochIndex(g.first-1)]}}
	h.tracking.apply(l.updates[:l.updatesBefore(g.first)])
	l.mu.Unlock()
	weight := int64(0)
	for i := range skipped {
		h.add(&skipped[i])
		weight += skipped[i].weight()
	}

	m.abandon(l)
	raw := h.encode()
	err = s.store.WithReserve(func() error {
		if err := s.claim(); err != nil {
			return err
		}
		return s.files.createSegment(l.number, g.first, func(f io.WriterAt) error {
			_, err := f.WriteAt(raw, 0)
			return err
		}, nil)
	})
	if err != nil {
		return err
	}

	l.mu.Lock()
	g.start, g.end = int64(len(raw)), h.at(int64(len(raw)))
	l.synced, l.syncedTracking = h.state, h.tracking
	l.tail, l.updates = remainder(l.tail, len(skipped)), remainder(l.updates, l.updatesBefore(g.first))
	l.addMovable(-weight)
	removed := l.removeOldest(l.segmentIndex(g.first))
	l.mu.Unlock()
	v.syncBy, m.retryAt = time.Now(), time.Time{}
	m.retire(l, removed)
	m.save(false)
	if err := s.files.syncNames(l.number, false); err != nil && !isShortage(err) {
		return err
	}
	if len(skipped) > 0 {
		s.store.Delivered(l.number, g.first)
		s.store.Settle(l.number, []store.Range{{From: 0, To: skipped[len(skipped)-1].seq}})
		m.ahead.forget(skipped)
		s.release(skipped)
	}
	s.wakeThrottled()
	return nil
}

// firstToStay returns the segment whose head shed must write, or nil. A segment that has to be split needs its tail
// written first, which may use the store's reserve. If even that has no room, only records of the tail stay.
func (m *mover) firstToStay(l *Log, now int64) (*segment, error) {
	l.mu.Lock()
	n, keep := l.expired(now, func(next *segment) bool { return next.first < l.commit.position })
	g := l.segments[n]
	waits := keep != nil && !hasFile(l.segments[n+1])
	l.mu.Unlock()
	switch {
	case n > 0 && !hasFile(g):
		return g, nil
	case n > 0 || !waits || len(m.expired) > 0: // other files are about to be removed
		return nil, nil
	}
	err := m.s.store.WithReserve(func() error {
		m.abandon(l)
		return m.move(l, true, true)
	})
	if !m.givesUp(l, err) {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.splitTail(*keep)
	return l.segments[1], nil
}
