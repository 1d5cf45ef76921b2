package broker

import (
	"cmp"
	"net"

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
