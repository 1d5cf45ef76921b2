package broker

import (
	"cmp"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/internal/auth"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/refusal"
)

// Refusals returns the table of the errors that this node's clients have got.
func (b *Broker) Refusals() *refusal.Table { return &b.stats.refusals }

// connRefusals is what a connection needs to count each refusal once. The reader owns all but silent.
type connRefusals struct {
	silent       atomic.Pointer[refusal.Refusal] // why another goroutine has hung up
	overdueQueue string                          // the object of a consumer timeout, whose text names none
	denials      *refusal.Repeats                // the refused permissions in the audit log; nil before the first
	greeting     refusal.Greeting
	autoAck      bool // the channel of the last unknown delivery tag had a no-ack consumer
	turnedAway   bool // the handshake has failed, and that was counted
}

// The refusals of which a client sees only that its socket closes.
var (
	handshakeTimedOut = refusal.Refusal{Reason: refusal.HandshakeTimeout, Text: "the connection was not open within handshake-timeout"}
	heartbeatsMissed  = refusal.Refusal{Reason: refusal.Heartbeats, Text: "missed heartbeats from client"}
	writeTimedOut     = refusal.Refusal{Reason: refusal.NotReading, Text: "a write to the client has timed out"}
)

// hangUpFor is hangUp with a reason, which the reader counts as it ends.
func (c *conn) hangUpFor(r *refusal.Refusal) {
	c.refusals.silent.CompareAndSwap(nil, r)
	c.hangUp()
}

// Refused implements refusal.Counter.
func (c *conn) Refused(r refusal.Refusal) {
	switch {
	case c.state == opening && c.out.Written()+c.out.Size() == 0:
		r = c.refusals.greeting.Explain(r, c.protocol)
	case r.Reason == refusal.UnknownTag && c.refusals.autoAck:
		r.Cause = "its channel consumes with automatic acknowledgement (no-ack), and such deliveries must not be acknowledged"
	case r.Reason == refusal.TakenOver:
		r.Kind, r.Object = "client ID", c.login.allowed.ClientID
	case r.Reason == refusal.ConsumerTimeout && r.Object == "":
		r.Kind, r.Object = "queue", c.refusals.overdueQueue
	case r.Reason == refusal.Permission && c.state == running && !c.origin.relayed:
		c.auditDenial(r)
	}
	c.refusals.overdueQueue = ""
	c.refusedAs(c.login.user.Name, r)
}

// auditDenial records a refused permission. Some protocols refuse each message of a flood, which must not fill the log.
func (c *conn) auditDenial(r refusal.Refusal) {
	if c.refusals.denials == nil {
		c.refusals.denials = new(refusal.Repeats)
	}
	if c.refusals.denials.Admit(r.Text, time.Now()) {
		c.b.Audit(AuditEvent{Actor: c.actor(), Action: "access", Vhost: c.vhost.name, Object: r.Object, Refused: r.Text})
	}
}

// refusedAs counts a refusal. user is for a connection that is not open.
func (c *conn) refusedAs(user string, r refusal.Refusal) {
	if c.state == running {
		c.countRefusal(r)
		return
	}
	isProbe := c.traffic.received.Load() == 0
	if c.state == closing || c.refusals.turnedAway || isProbe || c.origin.relayed || c.login.mechanism == localMechanism {
		return
	}
	c.refusals.turnedAway = true
	who := refusal.Client{Protocol: c.protocol, User: user, Address: refusal.Host(c.nc.RemoteAddr().String())}
	if named, is := c.codec.(interface{ ConnectionName() string }); is {
		who.ConnectionName = named.ConnectionName()
	}
	c.b.Refusals().Add(who, r)
}

// countRefusal counts a refusal on an open connection. Any goroutine may call it. A relay's refusals are counted by the
// client's own node, and a shovel or federation link reports its errors itself.
func (c *conn) countRefusal(r refusal.Refusal) {
	s := c.session.Load()
	if s == nil || c.origin.relayed || s.mechanism == localMechanism {
		return
	}
	c.b.Refusals().Add(refusal.Client{
		Protocol: c.protocol, User: s.user, Address: s.id.PeerHost, Vhost: s.vhost, Opened: c.since,
		ConnectionName: cmp.Or(s.provided, s.client.ID, s.client.ContainerID),
	}, r)
}

// refusedEntry counts that the client may not enter a virtual host.
func (c *conn) refusedEntry(vhost string, e *amqp.Error) {
	r := refusal.Of(e)
	r.Kind, r.Object = "vhost", vhost
	c.refusedAs(c.login.user.Name, r)
}

// countDrop counts the error of a codec that ends its connection without a reply. A bare ErrHangUp is a normal end.
func (c *conn) countDrop(err error) {
	if err != protocol.ErrHangUp && !errors.Is(err, io.EOF) && !c.life.ending.Load() {
		c.Refused(refusal.Refusal{Reason: refusal.ProtocolError, Text: err.Error()})
	}
}

// countNacks counts the nacks that the channel has sent since it had sent before. REQUIRES out.Mu.
func (ch *channel) countNacks(before uint64) {
	if n := ch.confirms.Refused - before; n > 0 {
		ch.c.countRefusal(refusal.Refusal{Reason: refusal.Nacked, Text: "a queue is full or unavailable", Count: n})
	}
}

// countTimeout counts a consumer that is cancelled for its timeout.
func (c *conn) countTimeout(queue string) {
	c.countRefusal(refusal.Refusal{
		Reason: refusal.ConsumerTimeout, Kind: "queue", Object: queue, Text: "a delivery was not acknowledged within the consumer timeout",
	})
}

// soleHeldQueue returns the queue of the channel's unacknowledged deliveries, or "" if they are from several.
func (ch *channel) soleHeldQueue() (name string) {
	ch.c.out.Mu.Lock()
	defer ch.c.out.Mu.Unlock()
	for _, d := range ch.unacked.list[ch.unacked.first:] {
		if d.src == nil || d.src.ref == nil {
			continue
		}
		if name != "" && name != d.src.ref.name {
			return ""
		}
		name = d.src.ref.name
	}
	return name
}

// noteFailover tells the table of a command that takes a node's queues away from their clients.
func noteFailover(table *refusal.Table, command meta.Command) {
	switch command.(type) {
	case meta.SuspendNode, meta.FenceNode, meta.ExpireNode:
		table.NoteFailover()
	}
}

// loginErrors are the errors of a login whose own texts have nothing from a client or a backend.
var loginErrors = []struct {
	err    error
	reason refusal.Reason
}{
	{auth.ErrBusy, refusal.Busy}, {auth.ErrMechanism, refusal.Mechanism}, {auth.ErrMalformed, refusal.Mechanism},
	{auth.ErrLoopbackOnly, refusal.LoopbackOnly}, {auth.ErrExpired, refusal.Expired}, {auth.ErrNameless, refusal.Login},
	{auth.ErrThrottled, refusal.Login}, {auth.ErrRefused, refusal.Login},
}

// loginRefusal describes a failed login. It returns the claimed name only if that is a user's, because any other may be a
// password in the wrong field.
func loginRefusal(b *Broker, err error) (user string, r refusal.Refusal) {
	if claim, is := errors.AsType[*auth.LoginError](err); is {
		_, exists := b.state.View().User(claim.User)
		if exists || b.Refusals().HasLoggedIn(claim.User) {
			user = claim.User
		}
	}
	r = refusal.Refusal{Reason: refusal.LoginBackend, Text: "a login backend has failed, or has not accepted the credentials"}
	for _, known := range loginErrors {
		if errors.Is(err, known.err) {
			r = refusal.Refusal{Reason: known.reason, Text: known.err.Error()}
			break
		}
	}
	if r.Reason == refusal.Login && user == "" {
		r.Reason = refusal.UnknownUser
	}
	return user, r
}

// hasNoAckConsumer reports whether the channel gets deliveries from a queue that need no acknowledgement.
func (ch *channel) hasNoAckConsumer() bool {
	for _, k := range ch.consumers {
		if k.NoAck {
			return true
		}
	}
	for _, k := range ch.remote {
		if k.consume.NoAck {
			return true
		}
	}
	return false
}
