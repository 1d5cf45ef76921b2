package broker

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"time"

	"amqpd/amqp"
	"amqpd/message"
	"amqpd/protocol"
)

// A client's requests about queues of another node, but for publishing, go there on a
// connection of their own: a relay. The other node serves it as it serves clients, on
// channels with the same numbers (serveRelay). So the rules of queues, consumers and
// limits are in one place, and a client that does not read holds up nobody else.
//
//	client ─ conn, channel ─ relay.call ──► conn, channel ─ queue
//	client ◄─ output ◄────── relay.read ◄── output ◄───────┘
//
// Delivery tags are given out twice: what the other node calls 7 may be 12 for the
// client, whose channel may have deliveries of several nodes.

// serviceRelay is what relays connect to.
const serviceRelay = "relay"

// relay is a client's connection to another node. The client's reader owns what is not
// guarded by the client's output.mu; its own reader is a goroutine.
type relay struct {
	c      *conn
	node   string // ID
	nc     net.Conn
	out    output // frames for the other node
	behind uint64 // the forwarded message that the other node waits for or has

	channels map[uint16]*relayChannel   // guarded by c.out.mu
	closing  map[uint16][]chan struct{} // guarded by c.out.mu: one for each close-ok that is yet to come, which closes it
	ended    bool                       // guarded by c.out.mu: the client has no more use for it
	gone     chan struct{}              // closed when the connection is lost
	delivery protocol.Delivery          // guarded by c.out.mu: argument of writeDelivery
}

// connectRelay connects the client to another node.
func (c *conn) connectRelay(node string) (*relay, error) {
	ctx, cancel := context.WithTimeout(c.b.relays.whileThere(c.b, node), relayPatience)
	defer cancel()
	nc, err := c.b.cluster.Dial(ctx, node, serviceRelay)
	if err != nil {
		return nil, err
	}
	r := &relay{c: c, node: node, nc: nc, channels: make(map[uint16]*relayChannel), gone: make(chan struct{})}
	r.out.conn = nc
	r.out.resume = func() {}
	r.out.failed = func(error) { _ = nc.Close() }
	r.out.raw = rawOf(nc)
	r.out.append(methodRoom, c.introduce)
	r.out.flush()
	if c.relays == nil {
		c.relays = make(map[string]*relay)
	}
	c.relays[node] = r
	c.b.relays.add(r)
	go r.read()
	return r, nil
}

// relayPatience is how long a client waits for another node.
const relayPatience = 10 * time.Second

// over tells whether the connection is lost.
func (r *relay) over() bool {
	select {
	case <-r.gone:
		return true
	default:
		return false
	}
}

// read brings what the other node sends to the client, until the connection ends.
func (r *relay) read() {
	err := r.serve()
	c := r.c
	_ = r.nc.Close()
	r.out.close()
	c.b.relays.remove(r)
	c.out.mu.Lock()
	ended := r.ended
	c.out.mu.Unlock()
	close(r.gone)
	if !ended {
		c.log.Warn("the connection to the node of a client's queues is lost",
			slog.String("node", c.b.nodeNamed(r.node)), slog.Any("error", err))
		c.tell(r.part)
	}
}

func (r *relay) serve() error {
	from := newReadBuffer(readSmall)
	for {
		b, err := from.read(r.nc)
		used, need, ferr := r.frames(b)
		if ferr != nil {
			return ferr
		}
		r.c.out.flush()
		if drained := r.c.out.drained(); drained != nil {
			select {
			case <-drained:
			case <-r.c.gone:
			}
		}
		from.consume(used, need)
		if errors.Is(err, io.EOF) {
			return errNodeAway
		}
		if err != nil {
			return err
		}
	}
}

// frames handles the complete methods in b. It returns the number of bytes used, and the size of the
// incomplete method that follows, or 0 if that is not known.
func (r *relay) frames(b []byte) (used, need int, err error) {
	c := r.c
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	defer func() { r.delivery = protocol.Delivery{} }() // it points into b
	for used < len(b) {
		var m relayedMethod
		n, complete, err := m.parse(b[used:])
		if err != nil || !complete {
			return used, n, err
		}
		used += n
		if m.channel == 0 {
			r.closed(m.id, m.args)
			return used, 0, errNodeAway
		}
		if closing := r.closing[m.channel]; len(closing) > 0 { // the other node requeues deliveries in flight
			if m.id == amqp.MethodChannelCloseOk {
				close(closing[0])
				r.closing[m.channel] = closing[1:]
			}
		} else if rc := r.channels[m.channel]; rc != nil && !r.ended {
			if err := rc.take(&m); err != nil {
				return used, 0, err
			}
		}
	}
	return used, 0, nil
}

// relayedMethod is a method from the other node, with its message if it carries one. The slices
// point into the relay's read buffer.
type relayedMethod struct {
	channel            uint16
	id                 amqp.MethodID
	args, header, body []byte
}

// parse reads the method at the front of b and returns its size with content. If the method is not
// complete, n is its size as far as it is known. A body takes one frame: see relayFrameMax.
func (m *relayedMethod) parse(b []byte) (n int, complete bool, err error) {
	for _, want := range [...]byte{amqp.FrameMethod, amqp.FrameHeader, amqp.FrameBody} {
		f, size, err := amqp.ParseFrame(b[n:], relayFrameMax)
		switch {
		case err != nil:
			return 0, false, err
		case size == 0:
			return n + int(amqp.FrameSize(b[n:])), false, nil
		case f.Type != want:
			return 0, false, errAnswer
		}
		n += size
		switch want {
		case amqp.FrameMethod:
			m.channel = f.Channel
			m.id, m.args = amqp.SplitMethod(f.Payload)
			complete = !amqp.HasContent(m.id)
		case amqp.FrameHeader:
			m.header = f.Payload
			complete = message.BodySize(m.header) == 0
		default:
			m.body = f.Payload
			complete = message.BodySize(m.header) == len(m.body)
		}
		if complete {
			return n, true, nil
		}
	}
	return 0, false, errAnswer
}

// part has the client's consumers on a node that was lost go on where their queues are led, if
// they are. Their unsettled deliveries are back in the queues.
func (r *relay) part() {
	for _, rc := range r.channels {
		for tag, k := range rc.ch.remote {
			if k != rc {
				continue
			}
			r.c.out.mu.Lock()
			lost := rc.consumers[tag]
			r.c.out.mu.Unlock()
			if lost != nil {
				rc.ch.part(tag, rc, lost)
			}
		}
	}
	if r.c.relays[r.node] == r {
		delete(r.c.relays, r.node)
	}
}
