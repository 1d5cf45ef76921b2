package broker

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"amqpd/amqp"
	"amqpd/cluster/meta"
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

// closePatience is how long the end of a channel or connection waits for other nodes.
const closePatience = 3 * time.Second

// endRelays ends channels on other nodes; with the connection all of them go at once. It waits for these
// nodes, because the client may next expect, on any node, that its consumers are gone and their messages back.
func (c *conn) endRelays(chs []*channel) {
	if len(c.relays) == 0 {
		return
	}
	all := c.ending.Load()
	ends := make(map[*relay]<-chan struct{}) // the last one of each, which comes behind the others
	for _, r := range c.relays {
		if all {
			r.end()
			ends[r] = r.gone
			continue
		}
		for _, ch := range chs {
			if done := r.endChannel(ch); done != nil {
				ends[r] = done
			}
		}
	}
	if all {
		c.relays = nil
	}
	late := time.NewTimer(closePatience)
	defer late.Stop()
	for r, done := range ends {
		select {
		case <-done:
		case <-r.gone:
		case <-c.gone:
		case <-late.C:
			return
		}
	}
}

// end closes the relay when the client is done with it: all that it held goes back to
// the queues there together.
func (r *relay) end() {
	r.c.out.mu.Lock()
	r.ended = true
	r.c.out.mu.Unlock()
	r.out.append(methodRoom, func(b []byte) []byte { return amqp.ConnectionClose{ReplyCode: amqp.CodeReplySuccess}.Append(b, 0) })
	r.out.flush()
	_ = r.nc.SetReadDeadline(time.Now().Add(relayPatience))
}

// endChannel closes the counterpart of a channel. done is closed when the other node has answered; nil: there
// is no counterpart.
func (r *relay) endChannel(ch *channel) (done chan struct{}) {
	o := &ch.c.out
	o.mu.Lock()
	rc := r.channels[ch.id]
	if rc == nil || rc.ch != ch {
		o.mu.Unlock()
		return nil
	}
	delete(r.channels, ch.id)
	if r.closing == nil {
		r.closing = make(map[uint16][]chan struct{})
	}
	done = make(chan struct{})
	r.closing[ch.id] = append(r.closing[ch.id], done)
	o.mu.Unlock()
	rc.send(&amqp.ChannelClose{ReplyCode: amqp.CodeReplySuccess})
	r.out.flush()
	return done
}

// closed handles the other node's last method. An internal error, such as a cluster that does not decide, is
// the answer to the call that caused it. After anything else the call is repeated. REQUIRES output.mu.
func (r *relay) closed(id amqp.MethodID, args []byte) {
	var m amqp.ConnectionClose
	if id != amqp.MethodConnectionClose || m.Parse(args) != nil || m.ReplyCode != amqp.CodeInternalError {
		return
	}
	e := closeError(amqp.ChannelClose(m))
	e.Hard = true
	for _, rc := range r.channels {
		rc.fail(e)
	}
}

// closed handles an error of the channel on the other node: it is the client's.
// REQUIRES output.mu.
func (rc *relayChannel) closed(args []byte) error {
	var m amqp.ChannelClose
	if err := m.Parse(args); err != nil {
		return err
	}
	rc.r.out.append(methodRoom, func(b []byte) []byte { return amqp.ChannelCloseOk{}.Append(b, rc.ch.id) })
	delete(rc.r.channels, rc.ch.id)
	rc.ended = true
	e := closeError(m)
	if rc.fail(e) {
		rc.ch.c.tell(rc.ch.partClosed) // where the client's channel outlives the error
		return nil
	}
	rc.ch.c.tell(func() {
		if !rc.ch.ended && !rc.ch.closing {
			rc.ch.closeWith(e)
		}
	})
	return nil
}

// fail gives an error to the call that is waited for; false: there is none. REQUIRES output.mu.
func (rc *relayChannel) fail(e *amqp.Error) bool {
	asked := rc.asked
	if asked != nil {
		rc.asked = nil
		asked.done <- answer{err: e}
	}
	return asked != nil
}

// closeError is the error that a close tells of.
func closeError(m amqp.ChannelClose) *amqp.Error {
	_, text, _ := strings.Cut(m.ReplyText, " - ")
	return &amqp.Error{Code: m.ReplyCode, Text: text, Class: m.ClassID, Method: m.MethodID}
}

// relays are those of all clients of this node.
type relays struct {
	mu    sync.Mutex
	to    map[string]map[*relay]struct{} // guarded by mu: by the ID of the other node
	there map[string]presence            // guarded by mu: the same
}

// presence is the time until a node counts as away.
type presence struct {
	context.Context
	end context.CancelFunc
}

// whileThere ends when a node counts as away. A client that connects to one that has fallen silent goes on
// then, to its queue's next leader.
func (s *relays) whileThere(b *Broker, node string) context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, known := s.there[node]
	if known {
		return p
	}
	p.Context, p.end = context.WithCancel(b.ending)
	if !isThere(b.state.View(), node) {
		p.end()
		return p
	}
	if s.there == nil {
		s.there = map[string]presence{}
	}
	s.there[node] = p
	return p
}

func (s *relays) add(r *relay) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.to == nil {
		s.to = map[string]map[*relay]struct{}{}
	}
	if s.to[r.node] == nil {
		s.to[r.node] = map[*relay]struct{}{}
	}
	s.to[r.node][r] = struct{}{}
}

func (s *relays) remove(r *relay) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.to[r.node], r); len(s.to[r.node]) == 0 {
		delete(s.to, r.node)
	}
}

// nodes are the IDs of those that relays lead to.
func (s *relays) nodes() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.to))
}

// leave ends those to nodes that are away, as the cluster knows. Their clients go on elsewhere.
func (s *relays) leave(view *meta.View) {
	s.mu.Lock()
	for node, p := range s.there {
		if !isThere(view, node) {
			p.end()
			delete(s.there, node)
		}
	}
	s.mu.Unlock()
	for _, node := range s.nodes() {
		if !isThere(view, node) {
			s.end(node)
		}
	}
}

// leaveSilent ends those to nodes that do not answer. A node that is cut off does not learn who is away, and a
// connection on which nothing comes back stays open for long.
func (s *relays) leaveSilent(b *Broker) {
	for _, node := range s.nodes() {
		ctx, cancel := context.WithTimeout(b.ending, silentPatience)
		nc, err := b.cluster.Dial(ctx, node, serviceCopies)
		cancel()
		if err != nil {
			s.end(node)
			continue
		}
		_ = nc.Close()
	}
}

// silentPatience is how long a node may take to answer one that is cut off.
const silentPatience = 3 * time.Second

// end ends those to a node.
func (s *relays) end(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.to[node] {
		_ = r.nc.SetReadDeadline(time.Unix(1, 0)) // to close it could take long
	}
}
