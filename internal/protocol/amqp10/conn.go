package amqp10

import (
	"cmp"
	"errors"
	"sync"
	"time"

	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp10/frame"
)

// Options configure the protocol.
type Options struct {
	Vhost          string // of a client that names none; "" means "/"
	User, Password string // for the mechanism ANONYMOUS; "" turns it off
	MaxSessions    uint16 // per connection; 0 means 64, or 2,047 for a JMS client
	MaxLinks       uint32 // per session; 0 means 256, or 65,536 for a JMS client
	NoAddressV1    bool   // refuse the addresses of RabbitMQ 3, and bare names
	UnwrapValues   bool   // other protocols get a string or binary value as the plain body
}

// Protocol returns AMQP 1.0 for Broker.ServeProtocol.
func Protocol(o Options) protocol.Protocol {
	o.Vhost = cmp.Or(o.Vhost, "/")
	return protocol.Protocol{Name: protocol.AMQP10, NewCodec: func(broker protocol.Conn) protocol.Codec {
		links := protocol.LinksOf(broker)
		c := &conn{options: &o, broker: broker, links: links, frameMax: loginFrameMax}
		c.scheduler = protocol.SchedulerOf(broker, c)
		return c
	}}
}

// Beside returns a protocol that serves AMQP 1.0 to the clients that begin with one of its headers, and other to the rest.
func Beside(other protocol.Protocol, o Options) protocol.Protocol {
	own, both := Protocol(o), other
	both.NewCodec = func(broker protocol.Conn) protocol.Codec {
		return &chooser{other.NewCodec(broker), other.Name, &own, broker}
	}
	return both
}

// chooser is the codec of a connection until its header has arrived. Then it steps aside, and costs nothing more.
type chooser struct {
	protocol.Codec
	name   string
	own    *protocol.Protocol
	broker protocol.Conn
}

func (c *chooser) Decode(b []byte) (protocol.Progress, error) {
	if len(b) < frame.HeaderSize {
		return protocol.Progress{}, nil
	}
	if header := string(b[:frame.HeaderSize]); header == frame.HeaderSASL || header == frame.HeaderAMQP {
		c.name, c.Codec = c.own.Name, c.own.NewCodec(c.broker)
	}
	protocol.LinksOf(c.broker).Switch(c.name, c.Codec)
	return c.Codec.Decode(b)
}

// state is the stage that a connection has reached. It only moves forward.
type state uint8

const (
	awaitSASLHeader state = iota
	awaitInit
	awaitResponse
	awaitHeader
	awaitOpen
	running
	closing // only a close is handled
	silent  // all input is ignored
)

// conn is the codec of one connection.
type conn struct {
	options  *Options
	broker   protocol.Conn
	links    protocol.LinkConn
	state    state
	settings protocol.Settings

	frameMax, sendFrameMax uint32 // bytes
	channelMax             uint16
	vhost, container       string
	origin                 string // see noLocalSelector
	noLocal                bool   // it has had such a subscription
	jms                    bool   // see jms.go
	python                 bool   // see mayBePythonClient
	unanswered             int    // see maxUnanswered
	stops                  []func()
	transient              transientQueues

	scheduler  protocol.Scheduler
	waits      bool                    // scheduler may be busy
	txs        map[string]*transaction // the open ones of all sessions, by ID
	lastTx     uint64
	rolledBack string // see rollbackCondition

	busy            bool           // the reader is in Decode or a task
	tasks           []func() error // that were posted meanwhile
	admitted        bool           // the broker has admitted publishes during this Decode
	inFlight        int            // bytes that were sent since the windows closed
	parked          []parked
	parkedBytes     int
	unparked        chan struct{} // closed and set to nil when overQuota ends
	draining        bool          // a close waits for the frames before it
	poll            *time.Timer   // see pollQuota
	partial         int           // bytes of incomplete messages
	partialRequests int           // bytes that have arrived of incomplete messages to /management and to the coordinator
	inTx            int           // bytes of messages in transactions
	scratch         *scratch      // nil between reads
	coalescing      coalescing
	flood           flood
	settling        settling

	mu        sync.Mutex
	sessions  []*session // by channel; written under mu
	alarmed   bool       // written under mu
	overQuota bool       // written under mu
	kept      int        // guarded by mu: bytes of deliveries that wait for a window or credit
	head      []byte     // the Encoder's scratch space
}

// Decode implements [protocol.Codec].
func (c *conn) Decode(b []byte) (p protocol.Progress, err error) {
	c.busy, c.admitted = true, false
	if c.waits {
		err = c.scheduler.Replay()
		c.waits = c.scheduler.Busy()
	}
	for err == nil && p.Used < len(b) {
		var size int
		if size, err = c.next(b[p.Used:]); size > len(b)-p.Used {
			p.Need = size
			break
		}
		p.Used += size
	}
	if err == nil {
		err = c.endFrames()
	}
	c.releaseScratch()
	p.Pause = max(c.coalescing.pause(), c.flood.pause())
	p.Held, p.Expected = c.partial+c.inTx+c.parkedBytes, c.partial
	return p, err
}

// endFrames does the work that was put off while frames were handled, and clears busy.
func (c *conn) endFrames() error { return cmp.Or(c.handle(c.settleGathered()), c.runTasks()) }

// next handles the header or frame at the front of b if it is complete, and returns its size.
func (c *conn) next(b []byte) (size int, err error) {
	switch {
	case c.state == silent:
		return len(b), nil
	case len(b) < frame.HeaderSize:
		return frame.HeaderSize, nil
	case c.state == awaitSASLHeader || c.state == awaitHeader:
		c.header(string(b[:frame.HeaderSize]))
		return frame.HeaderSize, nil
	}
	var f frame.Frame
	size, err = f.Parse(b, c.frameMax)
	if err != nil {
		err = c.handle(err)
		c.state = silent // frame boundaries are lost
		return len(b), err
	}
	if size > len(b) || f.Kind == frame.None {
		return size, nil
	}
	if c.waits {
		held, err := c.hold(f, b[:size])
		if held || err != nil {
			return size, err
		}
	}
	return size, c.handleFrame(&f, b[:size])
}

func (c *conn) dispatch(f *frame.Frame) error {
	switch {
	case c.state < running:
		return c.handshake(f)
	case c.state > running && f.Kind == frame.KindClose:
		return protocol.ErrHangUp
	case c.state > running:
		return nil
	case f.Kind == frame.KindClose:
		releasePrefetched(f, c.sessions...)
		c.close(nil)
		c.broker.Log().Info("connection closed by client")
		return nil
	case f.Kind == frame.KindBegin:
		return c.begin(f)
	case int(f.Channel) >= len(c.sessions) || c.sessions[f.Channel] == nil:
		return frame.Errorf(frame.IllegalState, "channel %d has no session", f.Channel)
	}
	return c.sessions[f.Channel].dispatch(f)
}

// handle closes the connection for an error of the client. It returns an error that drops the connection.
func (c *conn) handle(err error) error {
	switch {
	case err == nil || err == errEnded:
	case errors.Is(err, protocol.ErrHangUp):
		return err
	default:
		_ = c.settleGathered()
		c.broker.Log().Error("closing connection", "reason", err.Error())
		c.close(errorOf(err))
	}
	return nil
}

// later makes the reader run task between two frames. Any goroutine may call it.
func (c *conn) later(task func() error) {
	c.broker.Post(func() {
		c.tasks = append(c.tasks, task)
		if !c.busy {
			_ = c.runTasks() // the reader notices a closed socket itself
			c.releaseScratch()
		}
	})
}

func (c *conn) runTasks() (err error) {
	c.busy = true
	for i := 0; i < len(c.tasks) && err == nil && c.state == running; i++ {
		err = c.handle(c.tasks[i]())
	}
	c.tasks, c.busy = nil, false
	return err
}

// Readmit implements [protocol.Readmitter].
func (c *conn) Readmit() { c.admitted = false }
