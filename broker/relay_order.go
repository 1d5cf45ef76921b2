package broker

import (
	"encoding/binary"
	"sync"
	"time"

	"amqpd/amqp"
	"amqpd/cluster"
	"amqpd/protocol"
)

// A client's messages for a queue of another node and its other requests go there on two
// connections, and have to be handled in the client's order. So a relay says first which
// forwarded message has to be there before it goes on:
//
//	basic.publish ─► forwarder: number 7 ──────► intake ─► arrivals
//	basic.get     ─► relay: behind 7, basic.get ─► awaits ◄──┘

// arrivals are how far the messages that other nodes forward have come.
type arrivals struct {
	mu sync.Mutex
	m  map[string]*arrival // guarded by mu: by node
}

// arrival is the number of the last message of a node that is in its queues.
type arrival struct {
	process uint64 // that numbers them
	number  uint64
	rose    chan struct{} // closed when number rises
}

// reach notes a message.
func (s *arrivals) reach(from cluster.Peer, number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.of(from)
	if a.process == from.Process && number > a.number {
		a.number = number
		close(a.rose)
		a.rose = make(chan struct{})
	}
}

// of returns the arrival of a node, a new one for a new process. REQUIRES mu.
func (s *arrivals) of(from cluster.Peer) *arrival {
	a := s.m[from.ID]
	if a == nil || a.process < from.Process {
		if a != nil {
			close(a.rose)
		}
		a = &arrival{process: from.Process, rose: make(chan struct{})}
		if s.m == nil {
			s.m = map[string]*arrival{}
		}
		s.m[from.ID] = a
	}
	return a
}

// await waits for a message, but not for ever: its node may have given it up.
func (s *arrivals) await(from cluster.Peer, number uint64, gone <-chan struct{}) {
	late := time.NewTimer(relayPatience)
	defer late.Stop()
	for {
		s.mu.Lock()
		a := s.of(from)
		over, rose := a.process != from.Process || a.number >= number, a.rose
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

// brings notes that a message of the connection is on its way to a node.
func (c *conn) brings(node string, number uint64) {
	if c.brought == nil {
		c.brought = make(map[string]uint64)
	}
	c.brought[node] = number
}

// followPublishes has what comes next on the relay wait for what the client has published.
func (r *relay) followPublishes() {
	number := r.c.brought[r.node]
	if number <= r.behind || r.c.b.forwarders.to(r.node).isAnswered(number) {
		return
	}
	r.behind = number
	r.out.append(methodRoom, func(b []byte) []byte {
		b = binary.BigEndian.AppendUint64(amqp.AppendFrameHeader(b, amqp.FrameBody, 0, 8), number)
		return append(b, amqp.FrameEnd)
	})
}

// isAnswered tells whether a message needs no waiting for.
func (f *forwarder) isAnswered(number uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return number <= f.answered
}

// follow is the other end of followPublishes.
func (c *conn) follow(payload []byte) error {
	if len(payload) != 8 {
		return protocol.ErrHangUp
	}
	c.b.arrivals.await(c.peer, binary.BigEndian.Uint64(payload), c.gone)
	return nil
}
