package broker

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"time"

	"amqpd/amqp"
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
	from := newPieces(readSmall)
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
		from.drop(used, need)
		if errors.Is(err, io.EOF) {
			return errNodeAway
		}
		if err != nil {
			return err
		}
	}
}

// frames handles the frames in b, contents only whole. It returns how many bytes it
// used and how many it needs to go on.
func (r *relay) frames(b []byte) (used, need int, err error) {
	c := r.c
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	for used < len(b) {
		f, n, err := amqp.ParseFrame(b[used:], 0)
		if err != nil {
			return used, 0, err
		}
		if n == 0 {
			return used, int(amqp.FrameSize(b[used:])), nil
		}
		if f.Type != amqp.FrameMethod {
			return used, 0, errAnswer
		}
		id, args := amqp.SplitMethod(f.Payload)
		if amqp.HasContent(id) {
			size, whole := contentSize(b[used+n:])
			if !whole {
				return used, n + size, nil
			}
			n += size
		}
		if f.Channel == 0 {
			r.closed(id, args)
			return used, 0, errNodeAway
		}
		if closing := r.closing[f.Channel]; len(closing) > 0 { // what is on its way goes back to its queue
			if id == amqp.MethodChannelCloseOk {
				close(closing[0])
				r.closing[f.Channel] = closing[1:]
			}
			used += n
			continue
		}
		if rc := r.channels[f.Channel]; rc != nil && !r.ended {
			if err := rc.take(id, args, b[used:used+n]); err != nil {
				return used, 0, err
			}
		}
		used += n
	}
	return used, 0, nil
}

// contentSize is how many bytes the header and body frames at the front of b take,
// or how many more than there are if they are not whole.
func contentSize(b []byte) (size int, whole bool) {
	f, n, err := amqp.ParseFrame(b, 0)
	if err != nil || n == 0 || f.Type != amqp.FrameHeader {
		return max(int(amqp.FrameSize(b)), readSmall), false
	}
	size = n
	for left := bodySize(f.Payload); left > 0; {
		f, n, err := amqp.ParseFrame(b[size:], 0)
		if err != nil || n == 0 {
			return size + left + left/4096*amqp.FrameOverhead + readSmall, false
		}
		size += n
		left -= len(f.Payload)
	}
	return size, true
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
