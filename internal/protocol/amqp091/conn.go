package amqp091

import (
	"log/slog"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/gather"
)

// Protocol returns AMQP 0-9-1 for Broker.ServeProtocol.
func Protocol() protocol.Protocol {
	return protocol.Protocol{Name: "amqp", NewCodec: func(broker protocol.Conn) protocol.Codec {
		if broker.LongLogins() {
			return &conn{broker: broker, frameMax: tokenFrameMax}
		}
		return &conn{broker: broker, frameMax: handshakeFrameMax}
	}}
}

// handshakeFrameMax limits frames until frame-max is negotiated. It is twice what the specification
// requires, because client properties and tokens as passwords can make a large start-ok.
const handshakeFrameMax = 2 * amqp.FrameMinSize

// tokenFrameMax replaces handshakeFrameMax on a node with login backends. A token that lists a user's
// groups is often larger than that.
const tokenFrameMax = 64 << 10

// Relay is the broker's side of a connection from another node.
type Relay interface {
	// Control handles the payload of a content frame on channel 0.
	Control(payload []byte) error
	// PeerStops is called before Conn.Close if the other node closes with 320, because it shuts down.
	PeerStops()
}

// NewRelay returns the codec of a connection from another node, which has no handshake. That node
// may reopen a channel without waiting for close-ok.
func NewRelay(broker protocol.Conn, frameMax uint32, relay Relay) protocol.Codec {
	return &conn{broker: broker, state: running, frameMax: frameMax, relay: relay}
}

// state is the stage that a connection has reached. It only moves forward.
type state uint8

const (
	awaitHeader  state = iota // waiting for the protocol header
	awaitStartOk              // connection.start was sent
	awaitTuneOk               // connection.tune was sent
	awaitOpen                 // tune-ok was received
	running                   // open-ok was sent
	closing                   // close or close-ok was sent; only close and close-ok are handled
	silent                    // all input is ignored until the socket closes
)

// conn is the codec of one connection. The reader goroutine owns all fields. The encoder reads only
// frameMax, which is fixed before the first channel opens.
type conn struct {
	broker protocol.Conn
	relay  Relay // nil unless this is a relay
	state  state

	// Negotiated in the handshake.
	proposed  amqp.ConnectionTune
	client    protocol.Client
	frameMax  uint32 // handshakeFrameMax until tune-ok
	heartbeat time.Duration

	channels map[uint16]*channel
	latest   *channel   // channel of the previous frame, to save a map lookup; may be nil
	closed   []*channel // closed by the client during this Decode
	partial  int        // upper bound on the number of channels with an incomplete message
	frame    openFrame  // see direct.go; ch is nil if there is none
	admitted bool       // Conn.Admit was called during this Decode

	tasks      protocol.Scheduler // nil before the first channel, or if the broker has none
	waits      bool               // tasks may be busy
	unanswered []uint16           // channels whose latest task is a method with no-wait; it may have ended
	admitting  uint16             // the channel that is in Conn.Admit, or 0

	messages       int    // publishes and acknowledgements in this Decode
	reads          uint64 // completed calls of Decode
	confirmWaiters int    // channels that wait for each confirm; see confirmHabit
	flood          gather.Trial

	reopenedEarly bool // the connection ends because the client has opened a channel that was still closing
}

// Decode implements [protocol.Codec].
func (c *conn) Decode(b []byte) (p protocol.Progress, err error) {
	c.admitted = false
	if c.waits {
		err = c.tasks.Replay()
		c.waits = c.tasks.Busy()
	}
	if err == nil {
		p.Used, err = c.frames(b)
	}
	for _, ch := range c.closed {
		ch.free()
	}
	c.closed = c.closed[:0]
	p.Held, p.Expected = c.keepPartial()
	p.Need = int(min(amqp.FrameSize(b[p.Used:]), uint64(c.frameMax)+amqp.FrameOverhead))
	p.Pause = c.pause(len(b) + p.Expected)
	return p, err
}

// frames handles the complete frames in b and returns how many bytes they take.
//
//go:noinline
func (c *conn) frames(b []byte) (used int, err error) {
	if c.state == awaitHeader {
		if len(b) < len(offeredHeader) {
			return 0, nil
		}
		used = len(offeredHeader)
		if err := c.protocolHeader(b[:used]); err != nil {
			return used, err
		}
	}
	if c.frame.ch != nil {
		if used, err = c.continueFrame(b); err != nil {
			return used, err
		}
	}
	for used < len(b) {
		if c.state == silent {
			return len(b), nil
		}
		n, err := c.publishWhole(b[used:])
		used += n
		if err != nil {
			return used, err
		}
		if n > 0 {
			continue
		}
		// The limit applies to the payload, which gives sloppy clients 8 bytes of slack
		// (amqp-behaviour §1.7).
		f, n, err := amqp.ParseFrame(b[used:], c.frameMax)
		if err != nil {
			return len(b), c.frameError(err)
		}
		if n == 0 {
			return used + c.beginFrame(b[used:]), nil
		}
		used += n
		held := false
		if c.waits {
			held, err = c.hold(&f, b[used-n:used])
		}
		switch {
		case held, err != nil:
		case c.state == running && f.Channel != 0:
			if err = c.channelFrame(&f); err != nil {
				err = c.fail(f.Channel, err)
			}
		case c.state == running:
			err = c.connectionFrame(f)
		case c.state == closing:
			err = c.frameAfterClose(f)
		default:
			err = c.handshakeFrame(f)
		}
		if err != nil {
			return used, err
		}
	}
	return used, nil
}

// connectionFrame handles a frame on channel 0 of a running connection.
func (c *conn) connectionFrame(f amqp.Frame) error {
	switch f.Type {
	case amqp.FrameHeartbeat:
		return nil
	case amqp.FrameHeader, amqp.FrameBody:
		if c.relay != nil {
			return c.relay.Control(f.Payload)
		}
		return c.fail(0, amqp.UnexpectedFrameType(f))
	}
	id, args := amqp.SplitMethod(f.Payload)
	switch {
	case id == amqp.MethodConnectionClose:
		return c.connectionClose(args)
	case id == amqp.MethodConnectionUpdateSecret:
		return c.updateSecret(args)
	case id == amqp.MethodConnectionCloseOk || !amqp.KnownMethod(id):
		return errUnknownMethod
	}
	return c.fail(0, amqp.ChannelError(id, "unexpected method in connection state running"))
}

// updateSecret replaces the client's token. A password does not expire, so after a login with one any
// new secret is accepted (amqp-behaviour §1.12).
func (c *conn) updateSecret(args []byte) error {
	var m amqp.ConnectionUpdateSecret
	if err := parse(&m, args); err != nil {
		return c.fail(0, err)
	}
	if err := c.broker.UpdateSecret(m.NewSecret); err != nil {
		return c.fail(0, err)
	}
	c.broker.Log().Info("connection secret updated", slog.String("reason", m.Reason))
	c.broker.Send(0, &amqp.ConnectionUpdateSecretOk{})
	return nil
}
