package amqp091

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/refusal"
)

const (
	// closeSilence is how long the socket stays open after a failed handshake or a broken frame
	// (amqp-behaviour §1.3, §1.4, §1.6).
	closeSilence = 3 * time.Second
	// closeWait is how long a closed connection waits for the client to hang up, unless the
	// heartbeat interval is shorter (amqp-behaviour §1.8).
	closeWait = 30 * time.Second
)

// errUnknownMethod drops the connection without a reply, as RabbitMQ does.
var errUnknownMethod = fmt.Errorf("unknown or unexpected method: %w", protocol.ErrHangUp)

// parse decodes the arguments of m. The error is the reply for the client, or wraps
// protocol.ErrHangUp where RabbitMQ drops the connection without one.
func parse(m amqp.Method, args []byte) error {
	if err := m.Parse(args); err != nil {
		return decodeError(m.ID(), args, err)
	}
	return nil
}

func decodeError(id amqp.MethodID, args []byte, err error) error {
	if e := amqp.DecodeError(id, args, err); e != nil {
		return e
	}
	return fmt.Errorf("%s: %w: %w", id, err, protocol.ErrHangUp)
}

// fail reports an error to the client. A soft error closes the given channel, and a hard error the
// connection. An error that is not an *amqp.Error is returned, which drops the connection.
func (c *conn) fail(channel uint16, err error) error {
	var e *amqp.Error
	switch {
	case !errors.As(err, &e):
		return err
	case !e.Hard && c.channels[channel] != nil:
		c.CloseChannel(channel, e)
	default:
		c.closeOnError(e, c.linger())
	}
	return nil
}

// frameError handles a frame that could not be parsed (amqp-behaviour §1.7).
func (c *conn) frameError(err error) error {
	var broken *amqp.FrameError
	switch {
	case !errors.As(err, &broken):
		return err
	case c.state < awaitOpen:
		c.refuseSilently(err.Error())
	case c.state > running:
		return protocol.ErrHangUp
	case broken.Kind == amqp.UnknownType:
		c.closeOnError(broken.Close(), c.linger())
	default:
		c.closeOnError(broken.Close(), closeSilence)
		c.state = silent // frame boundaries are lost
	}
	return nil
}

// closeMethod is the channel.close or connection.close that reports an error.
type closeMethod struct{ e *amqp.Error }

func (m closeMethod) Append(b []byte, channel uint16) []byte { return m.e.AppendClose(b, channel) }

// CloseChannel implements [protocol.Codec]. The channel's number stays in use until close-ok.
func (c *conn) CloseChannel(number uint16, e *amqp.Error) {
	c.broker.Log().Error("closing channel", "channel", number, "reason", e.Error())
	refusal.Report(c.broker, refusal.Of(e))
	c.channels[number].close()
	c.broker.Send(number, closeMethod{e})
}

// Close implements [protocol.Codec].
func (c *conn) Close(e *amqp.Error) {
	refusal.Report(c.broker, refusal.Of(e))
	e.Hard = true
	c.close(closeMethod{e}, c.linger())
}

// closeOnError logs an error that the client caused and closes the connection with it.
func (c *conn) closeOnError(e *amqp.Error, linger time.Duration) {
	c.broker.Log().Error("closing connection", slog.String("reason", e.Error()))
	r := refusal.Of(e)
	if c.reopenedEarly {
		r.Cause = "the client reused the number of a closing channel before channel.close-ok"
	}
	refusal.Report(c.broker, r)
	e.Hard = true
	c.close(closeMethod{e}, linger)
}

// connectionClose handles the client's connection.close. Channels and exclusive queues are gone
// before close-ok is sent (amqp-behaviour §1.8).
func (c *conn) connectionClose(args []byte) error {
	var m amqp.ConnectionClose
	if err := parse(&m, args); err != nil {
		return c.fail(0, err)
	}
	if c.relay != nil && m.ReplyCode == amqp.CodeConnectionForced {
		c.relay.PeerStops()
	}
	c.close(&amqp.ConnectionCloseOk{}, c.linger())
	c.broker.Log().Info("connection closed by client")
	return nil
}

// close ends the connection in the broker, sends last, and releases incomplete messages.
func (c *conn) close(last protocol.Method, linger time.Duration) {
	c.broker.Close(last, linger)
	for _, ch := range c.channels {
		ch.closing = true
		ch.content.Reset()
	}
	c.state, c.channels, c.latest = closing, nil, nil
}

// linger returns how long the socket stays open for the client's reply to a close.
func (c *conn) linger() time.Duration {
	if c.heartbeat > 0 {
		return min(c.heartbeat, closeWait)
	}
	return closeWait
}

// frameAfterClose answers every connection.close, hangs up on close-ok, and ignores all other frames
// (amqp-behaviour §1.8).
func (c *conn) frameAfterClose(f amqp.Frame) error {
	if f.Type != amqp.FrameMethod || f.Channel != 0 {
		return nil
	}
	switch id, _ := amqp.SplitMethod(f.Payload); id {
	case amqp.MethodConnectionClose:
		c.broker.Send(0, &amqp.ConnectionCloseOk{})
	case amqp.MethodConnectionCloseOk:
		return protocol.ErrHangUp
	}
	return nil
}
