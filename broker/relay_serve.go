package broker

import (
	"cmp"
	"encoding/binary"
	"net"
	"sync"
	"time"

	"amqpd/amqp"
	"amqpd/cluster"
	"amqpd/policy"
	"amqpd/protocol"
	"amqpd/protocol/amqp091"
)

// The first thing on a relay says whose it is: a table in a frame of its own.
const (
	introUser     = "user"
	introVhost    = "vhost"
	introName     = "name"
	introPeerHost = "peer_host"
	introPeerPort = "peer_port"
	introFrameMax = "frame_max"
	introOperates = "operates"
	introProtocol = "protocol" // absent means "amqp"
)

// relayFrameMax is the frame size that a relay announces. Any message body fits into one frame, so
// the relay hands it to the client's encoder without assembling it.
const relayFrameMax = policy.MaxMessage + 1<<20

// introduce appends what the other node has to know of the client.
func (c *conn) introduce(b []byte) []byte {
	s := c.session.Load()
	t := amqp.Table{
		{Key: introUser, Value: amqp.LongStr(c.user.Name)},
		{Key: introVhost, Value: amqp.LongStr(c.vhost.name)},
		{Key: introName, Value: amqp.LongStr(c.name)},
		{Key: introFrameMax, Value: amqp.Long(relayFrameMax)},
		{Key: introProtocol, Value: amqp.LongStr(c.protocol)},
		{Key: introOperates, Value: amqp.Bool(c.operates)},
	}
	if s != nil {
		t = append(t, amqp.Field{Key: introPeerHost, Value: amqp.LongStr(s.id.PeerHost)}, amqp.Field{Key: introPeerPort, Value: amqp.Long(int64(s.id.PeerPort))})
	}
	payload := t.Append(nil)
	b = amqp.AppendFrameHeader(b, amqp.FrameBody, 0, uint32(len(payload)))
	return append(append(b, payload...), amqp.FrameEnd)
}

// serveRelay serves the client of another node on the queues of this one.
func (b *Broker) serveRelay(peer cluster.Peer, nc net.Conn) {
	c := newConn(b, nc, amqp091.Protocol()) // decodeIntroduction replaces the codec
	c.relayed, c.peer, c.node = true, peer, b.nodeNamed(peer.ID)
	c.out.patience = 0 // the client's own node has it, and does not read while the client is slow
	b.mu.Lock()
	if b.stopping {
		b.mu.Unlock()
		return
	}
	b.conns[c] = struct{}{}
	b.readers.Add(1)
	b.mu.Unlock()
	defer b.readers.Done()
	c.serve()
}

// decodeIntroduction takes the place of the handshake on a relay, and passes the frames after the
// introduction to the codec.
func (c *conn) decodeIntroduction(input []byte) (protocol.Progress, error) {
	f, n, err := amqp.ParseFrame(input, 0)
	if err != nil || n == 0 {
		return protocol.Progress{}, err
	}
	if f.Type != amqp.FrameBody || len(f.Payload) < 4 {
		return protocol.Progress{}, protocol.ErrHangUp
	}
	t, err := amqp.ParseTable(f.Payload[4:])
	if err != nil || !c.adoptClient(t) {
		return protocol.Progress{}, protocol.ErrHangUp
	}
	p, err := c.codec.Decode(input[n:])
	p.Used += n
	return p, err
}

// adoptClient makes the connection act for the client that t introduces. It returns false if the
// virtual host was deleted, which the client's own node is about to report.
func (c *conn) adoptClient(t amqp.Table) bool {
	text := func(key string) string { v, _ := t.Get(key); s, _ := v.Str(); return s }
	number := func(key string) int64 { v, _ := t.Get(key); n, _ := v.Int(); return n }
	v := c.b.vhost(text(introVhost))
	if v == nil {
		return false
	}
	operates, _ := t.Get(introOperates)
	if c.operates, _ = operates.Bool(); c.operates {
		c.user.Name = text(introUser)
	} else {
		c.user, _ = directory{c.b.state}.User(text(introUser))
	}
	c.name, c.protocol = text(introName), cmp.Or(text(introProtocol), c.protocol)
	c.caps = capabilities{cancelNotify: true}
	c.codec = amqp091.NewRelay(c, uint32(number(introFrameMax)), c.follow)
	c.run(v, Actor{User: c.user.Name, Peer: text(introPeerHost), Via: c.protocol, Operator: c.operates})
	c.session.Store(&session{
		in: v, id: ConnectionID{Name: c.name, PeerHost: text(introPeerHost), PeerPort: int(number(introPeerPort))},
		vhost: v.name, user: c.user.Name,
	})
	return true
}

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
