package cloud

import (
	"bufio"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

const frameMax = 128 << 10

// client is a connection with one channel. It does not decode messages, so that it takes little from the
// processors that it shares with the broker. After an error its methods do nothing, and the test fails.
type client struct {
	t      *testing.T
	conn   net.Conn
	in     *bufio.Reader
	failed bool

	sent, confirmed uint64          // all up to confirmed are
	early           map[uint64]bool // confirmed out of order
}

type method interface {
	Append(to []byte, channel uint16) []byte
}

func dial(t *testing.T, n *node.Node) *client { return dialVhost(t, n, "/") }

func dialVhost(t *testing.T, n *node.Node, vhost string) *client {
	conn, err := net.Dial("tcp", n.Addr)
	must.OK(t, err)
	t.Cleanup(func() { conn.Close() })
	c := &client{t: t, conn: conn, early: map[uint64]bool{}}
	c.in = bufio.NewReaderSize(c, 2*frameMax)
	c.write([]byte("AMQP\x00\x00\x09\x01"))
	c.await(amqp.MethodConnectionStart)
	c.write(amqp.ConnectionStartOk{Mechanism: "PLAIN", Response: "\x00guest\x00guest", Locale: "en_US"}.Append(nil, 0))
	c.await(amqp.MethodConnectionTune)
	c.write(amqp.ConnectionOpen{VirtualHost: vhost}.Append(amqp.ConnectionTuneOk{ChannelMax: 1, FrameMax: frameMax}.Append(nil, 0), 0))
	c.await(amqp.MethodConnectionOpenOk)
	c.call(amqp.ChannelOpen{}, amqp.MethodChannelOpenOk)
	return c
}

// confirming returns a client in confirm mode that has declared durable queues of a type.
func confirming(t *testing.T, n *node.Node, kind string, queues ...string) *client {
	c := dial(t, n)
	for _, q := range queues {
		c.call(amqp.QueueDeclare{Queue: q, Durable: true, Arguments: amqp.Table{{Key: "x-queue-type", Value: amqp.LongStr(kind)}}}, amqp.MethodQueueDeclareOk)
	}
	c.call(amqp.ConfirmSelect{}, amqp.MethodConfirmSelectOk)
	return c
}

func (c *client) check(err error) {
	if err != nil && !c.failed {
		c.failed = true
		c.conn.Close()
		c.t.Error(err)
	}
}

func (c *client) Read(p []byte) (int, error) {
	c.conn.SetDeadline(time.Now().Add(must.Timeout))
	return c.conn.Read(p)
}

func (c *client) write(frames []byte) {
	_, err := c.conn.Write(frames)
	c.check(err)
}

// await skips frames up to a method, and returns its arguments.
func (c *client) await(want amqp.MethodID) []byte {
	const headerSize = 7
	for !c.failed {
		frame, err := c.in.Peek(headerSize)
		if err == nil {
			frame, err = c.in.Peek(headerSize + int(binary.BigEndian.Uint32(frame[3:])) + 1)
		}
		c.check(err)
		c.in.Discard(len(frame))
		if err != nil || frame[0] != amqp.FrameMethod {
			continue
		}
		switch id, arguments := amqp.SplitMethod(frame[headerSize : len(frame)-1]); id {
		case want:
			return arguments
		case amqp.MethodBasicNack:
			c.check(errors.New("a message was nacked"))
		case amqp.MethodChannelClose, amqp.MethodConnectionClose:
			c.check(fmt.Errorf("closed by the broker: %q", arguments))
		}
	}
	return nil
}

func (c *client) call(m method, reply amqp.MethodID) {
	c.write(m.Append(nil, 1))
	c.await(reply)
}

// messages returns the frames of one persistent message for each queue.
func messages(size int, queues ...string) (frames []byte) {
	body := make([]byte, size)
	header := amqp.AppendHeaderPayload(nil, uint64(size), &amqp.PropertyList{DeliveryMode: 2})
	for _, q := range queues {
		rand.Read(body)
		frames = amqp.AppendHeaderFrame(amqp.BasicPublish{RoutingKey: q}.Append(frames, 1), 1, header)
		frames = amqp.AppendBodyFrames(frames, 1, body, frameMax)
	}
	return frames
}

// publish sends rounds of one message to each queue, with up to window unconfirmed before a round, and waits for
// all confirms.
func (c *client) publish(rounds, size int, window uint64, queues ...string) {
	frames := messages(size, queues...)
	for range rounds {
		c.write(frames)
		c.sent += uint64(len(queues))
		c.awaitConfirms(window)
	}
	c.awaitConfirms(0)
}

func (c *client) awaitConfirms(window uint64) {
	for c.sent > c.confirmed+window && !c.failed {
		var ack amqp.BasicAck
		c.check(ack.Parse(c.await(amqp.MethodBasicAck)))
		if ack.Multiple {
			c.confirmed = max(c.confirmed, ack.DeliveryTag)
		} else {
			c.early[ack.DeliveryTag] = true
		}
		for ; c.early[c.confirmed+1]; c.confirmed++ {
			delete(c.early, c.confirmed+1)
		}
	}
}

// consume takes count messages, and acknowledges a tenth of its prefetch at a time.
func (c *client) consume(queue string, count, prefetch int) {
	c.call(amqp.BasicQos{PrefetchCount: uint16(prefetch)}, amqp.MethodBasicQosOk)
	c.call(amqp.BasicConsume{Queue: queue}, amqp.MethodBasicConsumeOk)
	for tag := 1; tag <= count; tag++ {
		c.await(amqp.MethodBasicDeliver)
		if tag%(prefetch/10) == 0 || tag == count {
			c.write(amqp.BasicAck{DeliveryTag: uint64(tag), Multiple: true}.Append(nil, 1))
		}
	}
	c.call(amqp.ChannelClose{ReplyCode: amqp.CodeReplySuccess}, amqp.MethodChannelCloseOk)
}

// probe publishes a small message every 10 ms while f runs, without waiting for the one before, so that a stall
// counts for as long as it lasts. It returns the sorted times until the confirms.
func (c *client) probe(queue string, f func()) (times []time.Duration) {
	done, sent := make(chan struct{}), make(chan time.Time, 1<<16)
	go func() { defer close(done); f() }()
	go func() {
		defer close(sent)
		for frames, tick := messages(100, queue), time.Tick(10*time.Millisecond); ; {
			sent <- time.Now()
			c.conn.Write(frames) // after an error the confirm is missed
			select {
			case <-done:
				return
			case <-tick:
			}
		}
	}()
	for at := range sent {
		c.sent++
		c.awaitConfirms(0)
		times = append(times, time.Since(at))
	}
	slices.Sort(times)
	return times
}

func ms(d time.Duration) float64 { return d.Seconds() * 1000 }
