package broker

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/wire"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/peers/relaywire"
	"amqpd/internal/broker/peers/replicarepair"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
)

// A relay carries one client's requests, other than publishes, to a queue on another node. It is an
// AMQP connection of its own with the client's channel numbers, and the other node serves it like any
// client (serveRelay). So the rules for queues, consumers and limits exist only once, and a client
// that does not read blocks no one else.
//
//	client ─ conn, channel ─ relay.call ──► conn, channel ─ queue
//	client ◄─ encoder ◄───── relay.read ◄── output ◄───────┘
//
// Delivery tags are translated, because the client's channel may have deliveries from several nodes.

// serviceRelay is the service that relays connect to.
const serviceRelay = "relay"

// relay is one client's connection to another node. The client's reader owns the fields that are not
// guarded by the client's out.Mu. A separate goroutine reads from the other node.
type relay struct {
	c        *conn
	node     string // node ID
	process  uint64 // that node's process, or an earlier one
	nc       net.Conn
	hangUp   func()         // closes nc
	in       wire.PeerInput // only the goroutine uses it
	flushDue bool           // the goroutine has appended to out
	answered bool           // the other node has sent something; only the goroutine uses it
	readAt   int64          // unix ms of the last read
	out      wire.Output    // frames for the other node
	consumed bool           // a channel has used it for deliveries
	behind   uint64         // last forwarded message that the other node was told to wait for

	channels     map[uint16]*relayChannel   // guarded by c.out.Mu
	closing      map[uint16][]chan struct{} // guarded by c.out.Mu: one channel per expected close-ok, closed on its arrival
	ended        bool                       // guarded by c.out.Mu: the client is done with the relay
	fenced       bool                       // guarded by c.out.Mu: the connection ended because the other node was declared down
	gone         chan struct{}              // closed when the connection is lost
	closedByPeer bool                       // the other node has sent connection.close or close-ok; only the goroutine uses it
	delivery     protocol.Delivery          // guarded by c.out.Mu: argument of writeDelivery
	now          int64                      // guarded by c.out.Mu: time of the last read, in unix ms
	// While frames runs, these are the channel and consumer of the last method, if that was a delivery.
	receiving *relayChannel
	consumer  *remoteConsumer

	// urgent makes the goroutine read on although the client is behind, because a failover waits for the
	// other node's reply. wake has capacity 1, and ends its wait for the client.
	urgent atomic.Bool
	wake   chan struct{}
}

// connectRelay opens the client's relay to a node.
func (c *conn) connectRelay(node string) (*relay, error) {
	ctx, cancel := context.WithTimeout(c.b.peers.relays.up.While(c.b.node, node), relayTimeout)
	defer cancel()
	process := c.b.node.ProcessOf(node)
	r := &relay{c: c, node: node, channels: make(map[uint16]*relayChannel), gone: make(chan struct{})}
	var err error
	c.batch.wait(func() { r.nc, r.hangUp, err = c.b.peers.ownRelays.Dial(ctx, c.b.node, node, serviceRelay) })
	if err != nil {
		return nil, err
	}
	if other := c.remote.relays[node]; other != nil && !other.lost() { // another channel was faster
		r.hangUp()
		return other, nil
	}
	r.process, r.wake = process, make(chan struct{}, 1)
	r.out.InitPeer(r.nc)
	r.out.Append(methodRoom, r.appendIntroduction)
	r.out.Flush()
	if c.remote.relays == nil {
		c.remote.relays = make(map[string]*relay)
	}
	c.remote.relays[node] = r
	c.b.peers.relays.add(r)
	go r.read()
	return r, nil
}

// relayTimeout limits how long a client waits for another node.
const relayTimeout = 10 * time.Second

// lost reports whether the connection to the other node has ended.
func (r *relay) lost() bool {
	select {
	case <-r.gone:
		return true
	default:
		return false
	}
}

// read is the relay's goroutine. It passes the other node's output to the client until the connection
// ends.
func (r *relay) read() {
	err := r.serve()
	c := r.c
	r.hangUp()
	r.out.Close()
	c.b.peers.relays.remove(r)
	fenced := !r.closedByPeer && !c.b.node.Member(r.node).Present
	c.out.Mu.Lock()
	ended := r.ended
	r.fenced = fenced
	close(r.gone)
	for _, rc := range r.channels {
		rc.unreserve(rc.share.reserved)
	}
	c.out.Mu.Unlock()
	if !ended {
		r.warnOfLoss(err)
		c.post(r.failOver)
	}
}

// warnOfLoss logs the loss of the relay. A node that is stopping hangs up on every attempt of every client, so the relays that
// were never answered share one warning.
func (r *relay) warnOfLoss(err error) {
	const text = "lost the relay to the node of a client's queues"
	node := r.c.b.node
	if r.answered || node.MayWarn(0, text) {
		r.c.Log().Warn(text, slog.String("node", node.NameOf(r.node)), slog.Any("error", err))
	}
}

func (r *relay) serve() error {
	r.in = wire.NewPeerInput(wire.ReadSmall)
	defer func() { r.in = wire.PeerInput{} }()
	for {
		b, err := r.in.Read(r.nc)
		r.readAt = r.c.b.clock()
		r.answered = r.answered || len(b) > 0
		used, need, ferr := r.frames(b)
		if ferr != nil {
			return ferr
		}
		if r.flushDue {
			r.flushDue = false
			r.out.Flush()
		}
		r.c.out.Flush()
		if drained := r.c.out.Drained(); drained != nil && !r.urgent.Load() {
			select {
			case <-drained:
			case <-r.wake:
			case <-r.c.life.gone:
			}
		}
		r.in.Consume(used, need)
		if errors.Is(err, io.EOF) {
			return errNodeDown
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
	c.out.Mu.Lock()
	defer c.out.Mu.Unlock()
	r.now = c.b.clock()
	defer func() { r.delivery, r.receiving, r.consumer = protocol.Delivery{}, nil, nil }() // delivery points into b
	var m relaywire.Method
	for used < len(b) {
		n, complete, err := m.Parse(b[used:])
		if err != nil || !complete {
			return used, n, err
		}
		if used += n; r.continuesDeliveries(&m) {
			r.receiving.deliverTo(r.consumer, &m)
			continue
		}
		r.receiving = nil
		if m.Channel == 0 {
			r.closedByPeer = true
			r.closed(m.ID, m.Args)
			return used, 0, errNodeDown
		}
		if closing := r.closing[m.Channel]; len(closing) > 0 { // the other node requeues deliveries in flight
			if m.ID == amqp.MethodChannelCloseOk {
				close(closing[0])
				if r.closing[m.Channel] = closing[1:]; len(closing) == 1 {
					delete(r.closing, m.Channel)
				}
			}
		} else if rc := r.channels[m.Channel]; rc != nil && !r.ended {
			if err := rc.take(&m); err != nil {
				return used, 0, err
			}
		}
	}
	return used, 0, nil
}

// continuesDeliveries reports whether m is a delivery to the same consumer as the method before it. Most are, and
// need no lookup of channel and consumer. REQUIRES out.Mu.
func (r *relay) continuesDeliveries(m *relaywire.Method) bool {
	if r.receiving == nil || m.ID != amqp.MethodBasicDeliver || m.Channel != r.receiving.ch.id {
		return false
	}
	tag, ok := m.ConsumerTag()
	return ok && string(tag) == r.consumer.consume.ConsumerTag
}

// failOver reattaches the client to the queues of a lost relay.
func (r *relay) failOver() {
	if r.c.remote.relays[r.node] == r {
		delete(r.c.remote.relays, r.node)
	}
	r.c.followMoves()
}

// hurry makes the relay's goroutine read on, however far the client is behind.
func (r *relay) hurry() {
	r.urgent.Store(true)
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// relayCloseTimeout limits how long closing a channel or connection waits for other nodes.
const relayCloseTimeout = 3 * time.Second

// endRelays closes the given channels on other nodes, or all relays if the connection is closing. It
// waits for those nodes, because a client may check on any node right after close-ok that its
// consumers are gone and their messages requeued.
func (c *conn) endRelays(chs []*channel) {
	if len(c.remote.relays) == 0 {
		return
	}
	if c.ShutOut() { // the queues' leaders must know that the cluster is closed before they lose this consumer
		c.awaitPeers()
	}
	all := c.life.ending.Load()
	ends := make(map[*relay]<-chan struct{}) // only the last close-ok on each relay matters
	for _, r := range c.remote.relays {
		if all {
			if r.end(); r.consumed {
				ends[r] = r.gone
			}
			continue
		}
		for _, ch := range chs {
			if done := r.endChannel(ch); done != nil {
				ends[r] = done
			}
		}
	}
	if all {
		c.remote.relays = nil
	}
	if len(ends) > 0 {
		c.batch.wait(func() { c.awaitEnds(ends) })
	}
}

// awaitEnds waits until each relay has closed its Go channel in ends, or is lost.
func (c *conn) awaitEnds(ends map[*relay]<-chan struct{}) {
	late := time.NewTimer(relayCloseTimeout)
	defer late.Stop()
	for r, done := range ends {
		select {
		case <-done:
		case <-r.gone:
		case <-c.life.gone:
		case <-late.C:
			return
		}
	}
}

// end closes the relay. The other node requeues all its deliveries together.
func (r *relay) end() {
	r.c.out.Mu.Lock()
	r.ended = true
	r.c.out.Mu.Unlock()
	m := amqp.ConnectionClose{ReplyCode: amqp.CodeReplySuccess}
	if r.c.b.life.held.halting.Load() || r.c.ShutOut() {
		m.ReplyCode = amqp.CodeConnectionForced // see relayed.PeerStops
	}
	r.out.Append(methodRoom, func(b []byte) []byte { return m.Append(b, 0) })
	r.out.Flush()
	_ = r.nc.SetReadDeadline(time.Now().Add(relayTimeout))
}

// endChannel closes ch's relay channel. done is closed when close-ok arrives, and is nil if there is
// nothing to wait for.
func (r *relay) endChannel(ch *channel) (done chan struct{}) {
	o := &ch.c.out
	o.Mu.Lock()
	rc := r.channels[ch.id]
	if rc == nil || rc.ch != ch {
		o.Mu.Unlock()
		return nil
	}
	delete(r.channels, ch.id)
	if r.closing == nil {
		r.closing = make(map[uint16][]chan struct{})
	}
	done = make(chan struct{})
	r.closing[ch.id] = append(r.closing[ch.id], done)
	o.Mu.Unlock()
	rc.send(&amqp.ChannelClose{ReplyCode: amqp.CodeReplySuccess})
	if r.out.Flush(); !rc.consumed {
		return nil
	}
	return done
}

// closed handles connection.close from the other node. An internal error, such as a failed commit, is
// returned to the pending calls. After any other close they are retried. REQUIRES out.Mu.
func (r *relay) closed(id amqp.MethodID, args []byte) {
	var m amqp.ConnectionClose
	if id != amqp.MethodConnectionClose || m.Parse(args) != nil || m.ReplyCode != amqp.CodeInternalError {
		return
	}
	e := relaywire.CloseError(amqp.ChannelClose(m), "")
	e.Hard = true
	for _, rc := range r.channels {
		rc.fail(e)
	}
}

// closed handles channel.close from the other node, and passes the error on to the client. REQUIRES
// out.Mu.
func (rc *relayChannel) closed(args []byte) error {
	var m amqp.ChannelClose
	if err := m.Parse(args); err != nil {
		return err
	}
	rc.r.out.Append(methodRoom, func(b []byte) []byte { return amqp.ChannelCloseOk{}.Append(b, rc.ch.id) })
	delete(rc.r.channels, rc.ch.id)
	rc.ended = true
	rc.unreserve(rc.share.reserved)
	e := relaywire.CloseError(m, rc.cause)
	if rc.fail(e) {
		rc.ch.c.followMovesSoon() // in case the client's channel survives the error
		return nil
	}
	rc.ch.c.post(func() {
		if !rc.ch.ended && !rc.ch.closing {
			rc.ch.c.refusals.overdueQueue = rc.ch.soleHeldQueue() // the queue's node may be the first to see a timeout
			rc.ch.closeWith(e)
		}
	})
	return nil
}

// fail completes the pending call with e. It returns false if no call is pending. REQUIRES out.Mu.
func (rc *relayChannel) fail(e *amqp.Error) bool {
	asked := rc.pending
	if asked != nil {
		rc.answer(relayReply{err: e})
	}
	return asked != nil
}

// relays tracks the relays of all clients of this node.
type relays struct {
	mu sync.Mutex
	to map[string]map[*relay]struct{} // guarded by mu: by node ID
	up peer.Presences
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

// nodes returns the IDs of the nodes that have relays.
func (s *relays) nodes() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.to))
}

// disconnectDown closes the relays to nodes that the cluster considers down, so that their consumers
// fail over.
func (s *relays) disconnectDown(view *meta.View) {
	s.up.EndDown(view)
	for _, node := range s.nodes() {
		if !peer.IsUp(view, node) {
			s.end(node)
		}
	}
}

// disconnectUnreachable probes the relays' nodes and closes the relays to those that do not reply. A
// node that is cut off cannot learn which nodes are down, and TCP takes a long time to notice.
func (s *relays) disconnectUnreachable(b *Broker) {
	for _, node := range s.nodes() {
		ctx, cancel := context.WithTimeout(b.node.Context(), probeTimeout)
		nc, err := b.node.Dial(ctx, node, replicarepair.ServiceReplicaEnds)
		cancel()
		if err != nil {
			b.node.DropShared(node)
			s.end(node)
			continue
		}
		_ = nc.Close()
	}
}

// probeTimeout limits one probe in disconnectUnreachable.
const probeTimeout = 3 * time.Second

// end closes all relays to a node.
func (s *relays) end(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.to[node] {
		_ = r.nc.SetReadDeadline(time.Unix(1, 0)) // unlike Close, this never blocks
		r.hurry()
	}
}
