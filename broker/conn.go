package broker

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/broker/auth"
	"amqpd/cluster"
	"amqpd/exchange"
	"amqpd/protocol"
)

// connState is the stage that a connection has reached. It only moves forward.
type connState uint8

const (
	opening connState = iota // the codec is in its handshake
	running                  // the connection is in a virtual host
	closing                  // it holds nothing any more, and waits for the socket to close
)

// conn is one client connection. Its reader goroutine owns every field but
// those said to be shared.
type conn struct {
	b    *Broker
	nc   net.Conn
	log  *slog.Logger
	name string // "peer:port -> local:port", as management shows it
	node string // name of the one that the client is connected to

	protocol  string // name of the protocol, for example "amqp"
	codec     protocol.Codec
	state     connState
	user      auth.User
	mechanism string
	vhost     *vhost
	caps      capabilities
	since     time.Time

	operator      bool              // for who runs the node and needs no permissions
	agent         bool              // an Agent's, who does not wait for nodes that are away
	missed        bool              // one was, that has a queue for what the agent published
	sentTo        []*queueRef       // queues of other nodes that the agent published to
	relayed       bool              // another node's, on behalf of its client: see relay.go
	peer          cluster.Peer      // that node's process
	lastForwarded map[string]uint64 // the last message forwarded to each other node: see relay_serve.go
	relays        map[string]*relay // to other nodes, by ID; nil: none
	channels      map[uint16]*channel
	batch         *batch
	routes        routeCache
	routing       exchange.Message // working memory of routing
	routed        exchange.Result
	deadline      *time.Timer // handshake timeout

	toldBlocked bool      // connection.blocked was sent last, and not connection.unblocked
	until       time.Time // when a connection that is closing is hung up; zero: never

	in        readBuffer
	out       output      // shared
	consumers []*consumer // of all channels; guarded by out.mu
	open      []*channel  // channels; guarded by out.mu
	awaiting  []*channel  // channels whose confirms wait for the log; guarded by out.mu
	waiting   atomic.Bool // c is in broker.waiters
	beat      heartbeat   // shared
	received  atomic.Int64
	reads     atomic.Uint64 // from the socket
	blocked   atomic.Bool   // not read from because of an alarm
	busy      atomic.Bool   // not read from at the moment, whatever for

	unfinished atomic.Int64  // bytes of messages that were begun and not ended
	gone       chan struct{} // closed when the socket is closed

	// For views: what the connection is, nil until it is open; when it was held
	// back last, unix ms, and whether by an alarm; that it is about to end.
	session     atomic.Pointer[session]
	heldAt      atomic.Int64
	heldByAlarm atomic.Bool
	ending      atomic.Bool
	reported    connTraffic // guarded by out.mu

	closeOnce  sync.Once
	inbox      sync.Mutex
	asked      []func()      // guarded by inbox: what the reader is to run
	asking     chan struct{} // one place: asked was added to, for a reader that is held
	replyBytes int           // bytes that answer what the client asked for, since it was last up to date
	replyMax   int           // over which, waiting, the client is held; repliesHigh

	// entered and enteredAs are the virtual host and user that limits count
	// the connection for; guarded by b.mu, nil and "" before open.
	entered   *vhost
	enteredAs string

	allowed      auth.Cache // permissions granted in allowedEpoch
	allowedEpoch uint64

	exclusives        map[*localQueue]struct{} // exclusive queues it owns; guarded by b.definitions
	exclusivesDeleted bool                     // it has ended, and they with it; guarded by b.definitions
}

// capabilities lists the optional features that a client supports (amqp-behaviour §1.11).
type capabilities struct {
	cancelNotify, blockedNotify bool
	migrates                    bool // migrates messages from another broker; see channel_publish.go
}

func capabilitiesOf(client protocol.Client) capabilities {
	own, _ := client.Properties.Get(migratedProperty) // RabbitMQ's Go client cannot add to the capabilities table
	moved, _ := own.Bool()
	return capabilities{cancelNotify: client.CancelNotify, blockedNotify: client.BlockedNotify, migrates: moved}
}

func newConn(b *Broker, nc net.Conn, p protocol.Protocol) *conn {
	c := &conn{
		b: b, nc: nc, name: fmt.Sprintf("%s -> %s", nc.RemoteAddr(), nc.LocalAddr()), node: b.initial.NodeName,
		protocol: p.Name, since: time.Now(),
		in: newReadBuffer(readSmall), gone: make(chan struct{}), asking: make(chan struct{}, 1),
		replyMax: repliesHigh,
	}
	c.log = b.log.With(slog.String("conn", c.name))
	c.out.conn, c.out.writeTimeout, c.out.budget = nc, clientWriteTimeout, &b.outputBudget
	c.out.resume = c.resume
	c.out.failed = c.unwritable
	c.out.raw = rawOf(nc)
	c.codec = p.NewCodec(c)
	return c
}

// run ends the handshake: from now on the connection works in v on behalf of who.
func (c *conn) run(v *vhost, who Actor) {
	c.vhost, c.routes.v = v, v
	c.channels = make(map[uint16]*channel)
	c.batch = newBatch(c.b)
	c.batch.who = who
	c.deadline.Stop()
	c.state = running
}

// serve is the connection's reader goroutine. It runs until the socket closes.
func (c *conn) serve() {
	defer c.finish()
	c.deadline = time.AfterFunc(c.b.options.Load().HandshakeTimeout, c.hangUp)
	if tc, ok := c.nc.(*tls.Conn); ok {
		if err := tc.Handshake(); err != nil {
			c.log.Info("TLS handshake failed", slog.Any("error", err))
			return
		}
	}
	for {
		c.busy.Store(false)
		input, err := c.in.read(c.nc)
		c.busy.Store(true)
		if n := c.in.lastRead; n > 0 {
			c.received.Add(int64(n))
			c.reads.Add(1)
			if perr := c.process(input); perr != nil {
				c.drop(perr)
				return
			}
		}
		if err != nil {
			if !c.interrupted(err) {
				c.logEnd(err)
				return
			}
		}
	}
}

// limitReplies stops reading from a client that keeps causing replies without reading them. The
// replies that count are basic.get results and returned messages.
func (c *conn) limitReplies() error {
	waiting := int(c.out.size.Load())
	if waiting < outputLow {
		c.replyBytes = 0
	}
	if most := c.out.budget.limit(c.replyMax); c.replyBytes < most || waiting < most {
		return nil
	}
	c.endBatch()
	c.replyBytes = 0
	if drained := c.out.drained(); drained != nil {
		c.noteBlocked(false)
		return c.hold(drained)
	}
	return nil
}

// process decodes the contents of the read buffer as one batch, and then applies back-pressure.
func (c *conn) process(input []byte) error {
	p, err := c.decode(input)
	c.noteUnfinished(p.Held)
	c.endBatch()
	if err != nil {
		return err
	}
	c.in.consume(p.Used, p.Need)
	if err := c.awaitForwarder(); err != nil {
		return err
	}
	return c.limitReplies()
}

func (c *conn) decode(input []byte) (protocol.Progress, error) {
	if c.relayed && c.state == opening {
		return c.decodeIntroduction(input)
	}
	return c.codec.Decode(input)
}

// endBatch flushes the batch to the queues, writes the outputs, registers pending confirms, and stalls
// if a consumer is behind.
func (c *conn) endBatch() {
	if c.batch != nil {
		c.batch.flush()
		behind := c.batch.flushDirty()
		c.out.flush()
		c.awaitLog()
		if behind != nil {
			c.stall(behind)
		}
		return
	}
	c.out.flush()
}

// awaitForwarder blocks a publisher while a forwarder's buffer is full, for example because its node
// is down. An operator can still close the connection.
func (c *conn) awaitForwarder() error {
	if c.batch == nil || c.batch.congested == nil {
		return nil
	}
	room := c.batch.congested.full()
	c.batch.congested = nil
	if room == nil {
		return nil
	}
	c.noteBlocked(false)
	return c.hold(room)
}

// stall pauses a publisher for up to publishStall while the output o drains.
func (c *conn) stall(o *output) {
	drained := o.drained()
	if drained == nil || o == &c.out {
		return
	}
	c.noteBlocked(false)
	t := time.NewTimer(publishStall)
	defer t.Stop()
	select {
	case <-drained:
	case <-t.C:
	case <-c.gone:
	}
}

// drop logs why the reader ends after an error from process, unless the error is a normal hang-up.
func (c *conn) drop(err error) {
	if !errors.Is(err, protocol.ErrHangUp) && !errors.Is(err, io.EOF) {
		c.log.Warn("closing AMQP connection", slog.Any("error", err))
	}
}

// logEnd logs a client that disconnects without closing the connection.
func (c *conn) logEnd(err error) {
	if c.state == running {
		c.log.Info("client closed the TCP connection without connection.close", slog.Any("error", err))
	}
}

// hangUp closes the socket, which ends the reader. It is safe for concurrent use.
func (c *conn) hangUp() {
	c.closeOnce.Do(func() {
		close(c.gone)
		c.retire()
		c.out.close()
		_ = c.nc.Close()
	})
}

// finish releases everything that the connection holds. The reader calls it last.
func (c *conn) finish() {
	c.deadline.Stop()
	c.beat.stop()
	c.hangUp()
	c.out.awaitWriter()
	c.out.budget.forget(&c.out)
	c.release()
	v, _ := c.report()
	if v != nil {
		c.b.churn.connectionsClosed.Add(1)
	}
	c.b.forget(c)
	if s := c.session.Load(); s != nil && !c.relayed {
		c.b.notifyConnection(s, "deleted")
	}
}

// release closes the channels and deletes the exclusive queues. It may be called twice.
func (c *conn) release() {
	if c.batch == nil {
		return
	}
	c.retire()
	c.endChannels(slices.Collect(maps.Values(c.channels))...)
	c.b.releaseChannels(c, len(c.channels))
	clear(c.channels)
	c.closeViews()
	c.b.deleteExclusives(c, c.batch)
	c.batch.end()
}

// resume wakes the connection's consumers when its output has room again. It runs in whichever
// goroutine wrote to the socket, which may be the store's committer. So it must not publish, and
// postpones any dead letters to a timer.
func (c *conn) resume() {
	c.out.mu.Lock()
	consumers := append([]*consumer(nil), c.consumers...)
	c.out.mu.Unlock()
	t := c.b.acquire()
	for _, k := range consumers {
		k.queue.wake(t, k)
	}
	c.b.postponed.take(t)
	c.b.release(t)
}

// unwritable closes the connection after a write error.
func (c *conn) unwritable(err error) {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.log.Warn("client does not read what is sent to it: closing the connection", slog.Duration("for", clientWriteTimeout),
			slog.Int64("octets_waiting", c.out.size.Load()))
	}
	c.hangUp()
}

// Other goroutines make the reader do something by posting a function to its inbox. A read deadline in
// the past wakes the reader.

// interrupted handles a read error and reports whether the reader continues. A deadline error means
// that something was posted. The inbox may be empty, because an earlier wake-up may have run the
// function.
func (c *conn) interrupted(err error) bool {
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	_ = c.nc.SetReadDeadline(c.until)
	c.runPosted()
	return c.state != closing || time.Now().Before(c.until)
}

// runPosted runs the posted functions between two batches. A closing connection drops them.
func (c *conn) runPosted() {
	c.inbox.Lock()
	asked := c.asked
	c.asked = nil
	c.inbox.Unlock()
	if c.state == closing {
		return
	}
	for _, f := range asked {
		f()
	}
	c.endBatch()
}

// hold blocks the reader until ready is closed, and runs posted functions meanwhile. It also returns
// if one of them closes the connection. An error means that the socket is closed.
func (c *conn) hold(ready <-chan struct{}) error {
	c.blocked.Store(true)
	defer c.blocked.Store(false)
	for c.state != closing {
		select {
		case <-ready:
			return nil
		case <-c.gone:
			return protocol.ErrHangUp
		case <-c.asking:
			c.runPosted()
		}
	}
	return nil
}

// readUntil makes the reader stop after d.
func (c *conn) readUntil(d time.Duration) {
	c.until = time.Now().Add(d)
	_ = c.nc.SetReadDeadline(c.until)
}

// post makes the reader run f between two batches. It is safe for concurrent use. f is dropped if the
// connection is closing, or belongs to an agent, which has no reader.
func (c *conn) post(f func()) {
	if c.agent {
		return
	}
	c.inbox.Lock()
	c.asked = append(c.asked, f)
	c.inbox.Unlock()
	select {
	case c.asking <- struct{}{}:
	default:
	}
	_ = c.nc.SetReadDeadline(time.Unix(1, 0))
}

// forceClose closes connections with 320. It first stops deliveries to all of them, so that none gets
// the messages that another requeues. It is safe for concurrent use.
func forceClose(conns []*conn, format string, args ...any) {
	for _, c := range conns {
		c.retire()
	}
	for _, c := range conns {
		c.post(func() {
			if c.state != closing {
				c.codec.Close(amqp.ConnectionForced(format, args...))
			}
		})
	}
}

// heartbeat sends and checks one connection's heartbeats. It ticks at half the interval. Every tick
// sends a heartbeat if nothing was sent since the last one, and every second tick checks for input.
// Two checks in a row without input close the connection (amqp-behaviour §1.9).
type heartbeat struct {
	mu       sync.Mutex
	timer    *time.Timer // nil if heartbeats are off
	half     time.Duration
	stopped  bool
	first    bool  // the next tick is the first, which always sends
	odd      bool  // the next tick skips the check for input
	sent     int64 // bytes written or queued as of the last tick
	received int64 // bytes received as of the last check
	missed   int   // consecutive checks without input
}

// start starts the timer. An interval of 0 disables heartbeats in both directions.
func (h *heartbeat) start(c *conn, interval time.Duration) {
	if interval == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.half, h.first, h.odd = interval/2, true, true
	h.received = c.received.Load()
	h.timer = time.AfterFunc(h.half, func() { h.tick(c) })
}

// stop stops the timer.
func (h *heartbeat) stop() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stopped = true
	if h.timer != nil {
		h.timer.Stop()
	}
}

// interval returns the negotiated interval, or 0.
func (h *heartbeat) interval() time.Duration { return 2 * h.half }

func (h *heartbeat) tick(c *conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stopped {
		return
	}
	if written := c.out.written.Load(); (written == h.sent || h.first) && c.out.size.Load() == 0 {
		c.out.append(methodRoom, c.codec.AppendHeartbeat)
		c.out.flush()
	}
	h.sent, h.first = c.out.written.Load()+c.out.size.Load(), false
	if h.odd = !h.odd; h.odd && h.silent(c) {
		c.log.Warn("missed heartbeats from client", slog.Duration("interval", h.interval()))
		c.hangUp()
		return
	}
	h.timer.Reset(h.half)
}

// silent reports whether the client has missed two checks. A check does not count while the reader is
// not reading. REQUIRES mu.
func (h *heartbeat) silent(c *conn) bool {
	received := c.received.Load()
	if received != h.received || c.busy.Load() {
		h.received, h.missed = received, 0
		return false
	}
	h.missed++
	return h.missed >= 2
}
