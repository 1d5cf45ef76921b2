package amqp10

import (
	"cmp"
	"crypto/rand"
	"slices"
	"strings"
	"time"

	"amqpd/amqp"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/internal/protocol/refusal"
)

const (
	// Frame sizes in bytes: before the login, the same if a password may be a token, and if the node sets no limit.
	loginFrameMax   = 8 << 10
	tokenFrameMax   = 64 << 10
	defaultFrameMax = 1 << 20

	// minIdleTimeout keeps a client from asking for a flood of heartbeats.
	minIdleTimeout = 100 * time.Millisecond

	// announcedVersion is the same in both generations, because RabbitMQ's clients choose their features by it.
	announcedVersion = "4.2.5"

	anonymous      = "ANONYMOUS"
	soleConnection = "sole-connection-for-container"
	sharedSubs     = "SHARED-SUBS"
	delayed        = "DELAYED_DELIVERY"
)

var capabilities = amqp10.Symbols{"LINK_PAIR_V1_0", "ANONYMOUS-RELAY", sharedSubs, delayed, soleConnection}

// header answers a protocol header with the one that is due. SASL is required.
func (c *conn) header(got string) {
	want := frame.HeaderAMQP
	if c.state == awaitSASLHeader {
		want = frame.HeaderSASL
	}
	if got != want {
		c.broker.Log().Warn("connection refused in the handshake", "reason", "a client of AMQP 1.0 must use SASL")
		refusal.Report(c.broker, refusal.New(refusal.Mechanism, "a client of AMQP 1.0 must use SASL"))
		c.refuse(encoded(want))
		return
	}
	c.broker.Send(0, encoded(want))
	if c.state == awaitHeader {
		c.state, c.frameMax = awaitOpen, cmp.Or(c.settings.Tune.FrameMax, defaultFrameMax)
		return
	}
	c.state, c.settings = awaitInit, c.broker.Settings()
	if c.broker.LongLogins() {
		c.frameMax = tokenFrameMax
	}
	mechanisms := c.broker.Server().Mechanisms
	if c.offersAnonymous() {
		mechanisms = append(mechanisms, anonymous)
	}
	c.send(0, frame.KindMechanisms, amqp10.Symbols(mechanisms))
}

func (c *conn) offersAnonymous() bool { return c.options.User != "" && c.links.Offers(anonymous) }

func (c *conn) handshake(f *frame.Frame) error {
	switch {
	case c.state == awaitInit && f.Kind == frame.KindInit:
		mechanism, response := f.Text(), f.Value()
		if mechanism == "PLAIN" && response.Absent() {
			c.state = awaitResponse
			c.send(0, frame.KindChallenge, []byte{})
		} else {
			c.login(mechanism, response.Data)
		}
	case c.state == awaitResponse && f.Kind == frame.KindResponse:
		c.login("PLAIN", f.Value().Data)
	case c.state == awaitOpen && f.Kind == frame.KindOpen:
		return c.open(f)
	default:
		return frame.Errorf(frame.IllegalState, "unexpected frame %#x in the handshake", byte(f.Kind))
	}
	return nil
}

func (c *conn) login(mechanism string, response []byte) {
	const ok, refused = uint8(0), uint8(1)
	var err error
	if mechanism == anonymous && c.offersAnonymous() {
		err = c.links.LoginAnonymous(c.options.User, c.options.Password)
	} else {
		err = c.broker.Login(mechanism, response)
	}
	if err != nil {
		if codeOf(err) == 0 { // the broker logs wrong credentials
			c.broker.Log().Warn("connection refused in the handshake", "reason", err.Error())
		}
		c.refuse(encoded(frame.Append(nil, 0, frame.KindOutcome, refused)))
		return
	}
	c.send(0, frame.KindOutcome, ok)
	c.state = awaitHeader
	c.links.AwaitOpen()
}

func (c *conn) open(f *frame.Frame) error {
	var theirs frame.Open
	if err := theirs.Read(&f.Fields); err != nil {
		return err
	}
	node := c.links.Node()
	timeout, sole := time.Duration(c.settings.Tune.Heartbeat)*time.Second, slices.Contains(theirs.Desired, soleConnection)
	err := c.enter(&theirs, timeout, sole)
	properties := c.broker.Server().Properties.With("node", amqp.LongStr(node)).With("version", amqp.LongStr(announcedVersion))
	if err != nil && !sole {
		return err // most clients notice a refusal in time only if no open precedes it
	} else if err != nil {
		properties = properties.With("amqp:connection-establishment-failed", amqp.Bool(true))
	}
	c.broker.Send(0, &frame.Open{
		Container: node, FrameMax: c.frameMax, ChannelMax: c.channelMax, IdleTimeout: uint32(timeout.Milliseconds() / 2),
		Offered: capabilities, Properties: amqp10.AppendTable(nil, amqp10.CodeSymbol, properties),
	})
	return err
}

// mayBePythonClient reports whether an open looks like that of RabbitMQ's Python client, which has no properties and a
// UUID as its container ID. That client dials again without end after a close frame. So it gets what RabbitMQ gives to
// every client that may not enter a virtual host: a closed socket.
func mayBePythonClient(o *frame.Open) bool {
	return o.Properties.Value().Absent() && len(o.Container) == 36 && strings.Count(o.Container, "-") == 4
}

// enter adopts the client's values and opens the connection in the broker.
func (c *conn) enter(o *frame.Open, timeout time.Duration, sole bool) error {
	idle := time.Duration(o.IdleTimeout) * time.Millisecond
	if o.FrameMax < frame.MinSize || idle > 0 && idle < minIdleTimeout {
		return frame.Errorf(frame.InvalidField, "the frame size must be at least %d bytes, and an idle timeout %v", frame.MinSize, minIdleTimeout)
	}
	c.jms = sole
	sessions, _ := c.maxima()
	c.sendFrameMax, c.channelMax = min(o.FrameMax, c.frameMax), min(o.ChannelMax, sessions-1)
	c.container, c.vhost, c.origin = o.Container, c.options.Vhost, digest(o.Container)+"."+rand.Text()[:12]
	if name, named := strings.CutPrefix(o.Hostname, "vhost:"); named {
		c.vhost = name
	}
	properties, _ := o.Properties.Value().Table()
	c.rolledBack = rollbackCondition(properties)
	c.broker.KeepAlive(idle/2, timeout)
	err := c.broker.Open(c.vhost, protocol.Client{
		Protocol: "AMQP 1-0", Properties: properties, ChannelMax: c.channelMax + 1, FrameMax: c.sendFrameMax,
		CancelNotify: true, Encoded: true, ContainerID: o.Container, Sessions: c.views,
	})
	c.python = mayBePythonClient(o)
	if codeOf(err) == amqp.CodeNotAllowed && !refusal.IsTemporary(err) && c.python {
		c.broker.Log().Error("closing connection", "reason", err.Error())
		return protocol.ErrHangUp
	}
	if !c.jms && codeOf(err) == amqp.CodeNotAllowed && errorOf(err).Condition == frame.Unauthorized {
		// RabbitMQ only closes the socket, so its Java client tries again. It takes unauthorized-access as final.
		return restate(frame.NotAllowed, err)
	}
	if err != nil {
		return err
	}
	c.state = running
	leave, taken := c.links.EnterContainer(o.Container, sole)
	c.stops = append(c.stops, leave, c.links.WatchAlarms(func() { c.later(c.followAlarms) }))
	if taken {
		e := frame.Errorf(frame.InvalidField, "another connection has the container ID '%s'", o.Container)
		e.Origin = amqp.ResourceLocked(0, "%s", e.Description)
		e.Info = amqp10.Map{amqp10.Symbol("invalid-field"), amqp10.Symbol("container-id")}
		return e
	}
	return c.followAlarms()
}
