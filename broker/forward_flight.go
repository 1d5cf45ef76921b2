package broker

import (
	"slices"
	"sync"
	"time"
)

// The goroutine that publishes a dead letter or a delayed message serves a client or all timers, so it
// waits only briefly for another node. After that the message waits with its source's retries, which
// pick up the node's answer. It is not sent again unless that answer leaves its outcome unknown.

// flightPause is the time between two checks for the answer, in milliseconds.
const flightPause = 50

// flight is an internal message that was sent to one queue, and whose acks were late.
type flight struct {
	queue uint64
	acks  *ackList
	msg   int // its index in the batch that sent it
}

// flightOf returns the flight of the batch's message i.
func (t *batch) flightOf(i int) flight { return flight{t.queueOf(int32(i)).id, t.msgs[i].remote, i} }

// landed reports whether all acks have arrived.
func (f *flight) landed() bool { return f.acks.incomplete() == nil }

// outcome returns the result of a flight that has landed.
func (f *flight) outcome() (accepted, known bool) {
	if !f.acks.refused(f.msg) {
		return true, true
	}
	for l := f.acks; l != nil; l = l.next {
		if l.acks.unknown.Load() {
			return false, false
		}
	}
	return false, true
}

// inFlight reports whether one of flights has not landed.
func inFlight(flights []flight) bool {
	return slices.ContainsFunc(flights, func(f flight) bool { return !f.landed() })
}

// lateAcks remembers the acks that were late, so that each slow destination costs only one wait.
type lateAcks struct {
	mu   sync.Mutex
	list []*remoteAcks // guarded by mu
}

// await waits until the acks of l have arrived, for at most overtakeAfter since they were asked for. It
// returns false if they are late.
func (s *lateAcks) await(l *ackList) bool {
	for l = l.incomplete(); l != nil; l = l.incomplete() {
		a := l.acks
		s.mu.Lock()
		s.list = slices.DeleteFunc(s.list, (*remoteAcks).complete)
		slow := slices.ContainsFunc(s.list, func(late *remoteAcks) bool { return late.to == a.to })
		s.mu.Unlock()
		if slow {
			return false
		}
		select {
		case <-a.done:
		case <-time.After(overtakeAfter - time.Since(a.since)):
			s.mu.Lock()
			s.list = append(s.list, a)
			s.mu.Unlock()
			return false
		}
	}
	return true
}
