package peer

import (
	"sync"
	"time"

	"amqpd/internal/cluster"
)

// arrivalTimeout limits the wait for a forwarded message.
const arrivalTimeout = 10 * time.Second

// Arrivals tracks the last forwarded message from each node.
type Arrivals struct {
	mu sync.Mutex
	m  map[string]*arrival // guarded by mu: by node ID
}

// arrival holds the number of a node's last forwarded message that has reached its queues.
type arrival struct {
	process  uint64 // the sender's process; numbers restart with each
	number   uint64
	reply    uint64        // number of the last direct reply, which is delivered before its batch reaches the queues
	advanced chan struct{} // closed when number increases; nil while nobody waits
}

// Reach records that the messages up to number have arrived.
func (s *Arrivals) Reach(from cluster.Peer, number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.of(from)
	if a.process == from.Process && number > a.number {
		a.number = number
		a.wake()
	}
}

// TakeReply records that a direct reply is about to be delivered. It returns false if that has happened before: the sender
// resends a reply whose ack it has not seen.
func (s *Arrivals) TakeReply(from cluster.Peer, number uint64, resent bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.of(from)
	if a.process != from.Process {
		return true
	}
	if resent && number <= a.reply {
		return false
	}
	a.reply = number
	return true
}

func (a *arrival) wake() {
	if a.advanced != nil {
		close(a.advanced)
		a.advanced = nil
	}
}

// of returns a node's arrival, and resets it if the node has restarted. REQUIRES mu.
func (s *Arrivals) of(from cluster.Peer) *arrival {
	a := s.m[from.ID]
	if a == nil || a.process < from.Process {
		if a != nil {
			a.wake()
		}
		a = &arrival{process: from.Process}
		if s.m == nil {
			s.m = map[string]*arrival{}
		}
		s.m[from.ID] = a
	}
	return a
}

// Await waits for a forwarded message. It gives up after arrivalTimeout, because the sender may have
// dropped the message.
func (s *Arrivals) Await(from cluster.Peer, number uint64, gone <-chan struct{}) {
	late := time.NewTimer(arrivalTimeout)
	defer late.Stop()
	for {
		s.mu.Lock()
		a := s.of(from)
		over := a.process != from.Process || a.number >= number
		if !over && a.advanced == nil {
			a.advanced = make(chan struct{})
		}
		rose := a.advanced
		s.mu.Unlock()
		if over {
			return
		}
		select {
		case <-rose:
		case <-gone:
			return
		case <-late.C:
			return
		}
	}
}
