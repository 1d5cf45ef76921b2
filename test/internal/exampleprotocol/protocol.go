// Package exampleprotocol is a line-based protocol, and the example of how to add one. It imports only protocol
// and amqp, and its tests show that this is enough for confirms, queues on other nodes and failover.
//
//	client                    broker
//	login USER PASSWORD       welcome
//	send QUEUE TEXT           confirmed N, or nacked N
//	subscribe QUEUE           subscribed QUEUE, then: message TAG REDELIVERED TEXT
//	ack TAG
//	                          cancelled QUEUE
//	                          error CODE TEXT, after which the connection closes
package exampleprotocol

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// Protocol is the toy protocol, for Broker.ServeProtocol.
var Protocol = protocol.Protocol{Name: "toy", NewCodec: func(c protocol.Conn) protocol.Codec { return &codec{broker: c} }}

// maxLine limits the input that the broker buffers for one line, in bytes.
const maxLine = 1 << 20

type codec struct {
	broker   protocol.Conn
	channel  protocol.Channel // nil before the login
	admitted bool             // Admit was called during this Decode
	closed   bool
}

// Decode handles all complete lines.
func (c *codec) Decode(b []byte) (p protocol.Progress, err error) {
	c.admitted = false
	for !c.closed {
		text, _, complete := bytes.Cut(b[p.Used:], []byte("\n"))
		switch {
		case len(text) > maxLine:
			err = amqp.FrameErr(0, "line too long")
		case !complete:
			return p, nil
		default:
			p.Used += len(text) + 1
			err = c.command(string(text))
		}
		if e := (*amqp.Error)(nil); errors.As(err, &e) {
			c.Close(e)
		} else if err != nil {
			return p, err
		}
	}
	return protocol.Progress{Used: len(b)}, nil
}

func (c *codec) command(text string) error {
	verb, args, _ := strings.Cut(text, " ")
	first, rest, _ := strings.Cut(args, " ")
	switch {
	case verb == "login" && c.channel == nil:
		return c.login(first, rest)
	case c.channel == nil:
		return amqp.AccessRefused(0, "log in first")
	case verb == "send":
		return c.send(first, rest)
	case verb == "subscribe":
		return c.channel.Do(&amqp.BasicConsume{Queue: first, ConsumerTag: first})
	case verb == "ack":
		if tag, err := strconv.ParseUint(first, 10, 64); err == nil {
			return c.channel.Settle(amqp.MethodBasicAck, tag, false, protocol.Ack)
		}
	}
	return amqp.SyntaxError(0, "invalid command")
}

func (c *codec) login(user, password string) (err error) {
	if err := c.broker.Login("PLAIN", []byte("\x00"+user+"\x00"+password)); err != nil {
		return err
	}
	if err := c.broker.Open("/", protocol.Client{Protocol: "Toy 1", CancelNotify: true}); err != nil {
		return err
	}
	if c.channel, err = c.broker.Channel(1); err != nil {
		return err
	}
	c.broker.Send(0, line("welcome"))
	return c.channel.Do(&amqp.ConfirmSelect{NoWait: true})
}

func (c *codec) send(queue, text string) error {
	if !c.admitted {
		c.admitted = true
		if err := c.broker.Admit(); err != nil || c.closed {
			return err
		}
	}
	envelope, err := amqp.AppendEnvelope(nil, "", queue)
	if err != nil {
		return amqp.SyntaxError(0, "queue name too long")
	}
	header := amqp.AppendHeaderPayload(nil, uint64(len(text)), &amqp.PropertyList{DeliveryMode: 2})
	return c.channel.Publish(&amqp.Publish{RoutingKey: []byte(queue), Envelope: envelope}, header, []byte(text))
}

// line is a reply of the codec's own.
type line string

func (l line) Append(b []byte, _ uint16) []byte { return append(append(b, l...), '\n') }

func (c *codec) Close(e *amqp.Error) {
	c.closed = true
	c.broker.Close(line(fmt.Sprintf("error %d %s", e.Code, e.Text)), time.Second)
}

func (c *codec) CloseChannel(_ uint16, e *amqp.Error) { c.Close(e) }

func (*codec) AppendDelivery(b []byte, _ uint16, d *protocol.Delivery) []byte {
	return fmt.Appendf(b, "message %d %t %s\n", d.Tag, d.Redelivered, d.Body)
}

func (*codec) AppendConfirm(b []byte, _ uint16, c protocol.Confirm) []byte {
	outcome := "confirmed"
	if c.Nack {
		outcome = "nacked"
	}
	for n := c.First; n <= c.Last; n++ {
		b = fmt.Appendf(b, "%s %d\n", outcome, n)
	}
	return b
}

func (*codec) AppendMethod(b []byte, channel uint16, m protocol.Method) []byte {
	switch m := m.(type) {
	case line:
		return m.Append(b, channel)
	case *amqp.BasicConsumeOk:
		return fmt.Appendf(b, "subscribed %s\n", m.ConsumerTag)
	case *amqp.BasicCancel:
		return fmt.Appendf(b, "cancelled %s\n", m.ConsumerTag)
	}
	return b
}

func (*codec) AppendReturn(b []byte, _ uint16, _ protocol.Return) []byte { return b }
func (*codec) AppendHeartbeat(b []byte) []byte                           { return b }
func (*codec) Unsent([][]byte) map[uint16]uint64                         { return nil }
