package broker

import (
	"errors"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/queue"
	"amqpd/store"
)

// After a start, a node reads all messages of its replicas in the background. queue_damaged.go repairs the damaged ones.

const (
	// scanStep is the number of messages that the background scan reads between pauses.
	scanStep = 256
	// scanIdleFactor is the ratio of the background scan's pauses to its reading time.
	scanIdleFactor = 9
)

// scanPlace is where the scan of a replica continues.
type scanPlace struct{ id, from uint64 }

// scanReplicas reads every message of the replicas found at start, so that damage is repaired while
// other nodes still have intact copies. A replica whose scan must wait gets another turn after the others.
func (m *mirrors) scanReplicas(ids []uint64) {
	reader := m.b.store.NewReader()
	defer reader.Done()
	var todo []scanPlace
	for _, id := range ids {
		todo = append(todo, scanPlace{id: id})
	}
	for len(todo) > 0 {
		var waiting []scanPlace
		for _, at := range todo {
			for more, waits := true, false; more && !waits; {
				began := time.Now()
				at.from, more, waits = m.scanSome(at.id, at.from, reader)
				if waits {
					waiting = append(waiting, at)
				}
				if !m.pauseScan(scanIdleFactor * time.Since(began)) {
					return
				}
			}
		}
		todo = waiting
		if len(todo) > 0 && !m.pauseScan(repairPause*time.Millisecond) {
			return
		}
	}
}

// pauseScan waits, and reports false if the broker stops first.
func (m *mirrors) pauseScan(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-m.b.life.done:
		return false
	}
}

// scanSome reads up to about scanStep messages of a replica, starting at from, and returns where to continue.
// waits means that the disk cannot be read there now, or that only a node which is down may have a damaged message.
func (m *mirrors) scanSome(id, from uint64, reader *store.Reader) (next uint64, more, waits bool) {
	var entries []store.Entry
	var places []store.Pos
	m.core(id, func(core *queue.Queue) {
		for word, set := range core.Live(from) {
			if more = len(entries) >= scanStep; more {
				break
			}
			entries, next = core.AppendEntries(entries, word, set), (word+1)*64
		}
		entries = withoutNotes(entries)
		for i := range entries {
			places = append(places, entries[i].Pos)
		}
		m.b.store.RetainAll(places)
	})
	defer m.b.store.ReleaseAll(places)
	r := m.b.queueByID(id)
	reader.Expect(store.Messages(entries, (*store.Entry).Message))
	defer reader.Done()
	for i := 0; i < len(entries) && r != nil; i++ {
		// A message that stays damaged is logged when it is due for delivery.
		_, err := r.read(reader, entries[i].Seq, entries[i].Pos)
		if errors.Is(err, disk.ErrUnreadable) || errors.Is(err, errRepairUnavailable) {
			return entries[i].Seq, true, true
		}
	}
	return next, more, false
}
