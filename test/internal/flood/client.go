package backlog

import (
	"encoding/binary"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/amqp"
)

// timeout limits each read, write and wait.
const timeout = 60 * time.Second

// client is a connection with one channel.
type client struct {
	t   testing.TB
	nc  net.Conn
	buf []byte // buf[at:] has been read but not parsed
	at  int

	published int          // messages published in confirm mode
	confirmed atomic.Int64 // highest confirmed delivery tag
	blocked   atomic.Bool  // connection.blocked was received
}

type method interface {
	Append(dst []byte, channel uint16) []byte
}

// dial connects and opens channel 1.
func dial(t testing.TB, addr string) *client {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	c := &client{t: t, nc: nc}
	c.write([]byte("AMQP\x00\x00\x09\x01"))
	c.await(amqp.MethodConnectionStart)
	can := amqp.Table{{Key: "connection.blocked", Value: amqp.Bool(true)}}
	c.send(0, amqp.ConnectionStartOk{ClientProperties: amqp.Table{{Key: "capabilities", Value: amqp.TableOf(can)}}, Mechanism: "PLAIN", Response: "\x00guest\x00guest", Locale: "en_US"})
	c.await(amqp.MethodConnectionTune)
	c.send(0, amqp.ConnectionTuneOk{ChannelMax: 1, FrameMax: 131072})
	c.send(0, amqp.ConnectionOpen{VirtualHost: "/"})
	c.await(amqp.MethodConnectionOpenOk)
	c.send(1, amqp.ChannelOpen{})
	c.await(amqp.MethodChannelOpenOk)
	return c
}

func (c *client) write(b []byte) {
	c.t.Helper()
	c.nc.SetWriteDeadline(time.Now().Add(timeout))
	if _, err := c.nc.Write(b); err != nil {
		c.t.Fatalf("write: %v", err)
	}
}

func (c *client) send(channel uint16, m method) {
	c.t.Helper()
	c.write(m.Append(nil, channel))
}

// next reads a frame, which is valid until the next call.
func (c *client) next() amqp.Frame {
	c.t.Helper()
	for {
		f, n, err := amqp.ParseFrame(c.buf[c.at:], 0)
		if err != nil {
			c.t.Fatalf("frame: %v", err)
		}
		if n > 0 {
			c.at += n
			return f
		}
		c.buf = append(c.buf[:0], c.buf[c.at:]...)
		c.at = 0
		if cap(c.buf)-len(c.buf) < 64<<10 {
			c.buf = append(make([]byte, 0, 2*cap(c.buf)+128<<10), c.buf...)
		}
		c.nc.SetReadDeadline(time.Now().Add(timeout))
		got, err := c.nc.Read(c.buf[len(c.buf):cap(c.buf)])
		c.buf = c.buf[:len(c.buf)+got]
		if err != nil {
			c.t.Fatalf("read: %v", err)
		}
	}
}

// await reads until the method id arrives, and returns its arguments.
func (c *client) await(id amqp.MethodID) []byte {
	c.t.Helper()
	for {
		f := c.next()
		if f.Type != amqp.FrameMethod {
			continue
		}
		got, args := amqp.SplitMethod(f.Payload)
		switch got {
		case id:
			return args
		case amqp.MethodConnectionBlocked:
			c.blocked.Store(true)
		case amqp.MethodConnectionClose, amqp.MethodChannelClose:
			c.t.Fatalf("closed: %q", args)
		}
	}
}

func (c *client) declare(queue string) {
	c.send(1, amqp.QueueDeclare{Queue: queue, Durable: true})
	c.await(amqp.MethodQueueDeclareOk)
}

// ready returns the number of ready messages in a queue.
func (c *client) ready(queue string) int {
	c.send(1, amqp.QueueDeclare{Queue: queue, Passive: true})
	var ok amqp.QueueDeclareOk
	if err := ok.Parse(c.await(amqp.MethodQueueDeclareOk)); err != nil {
		c.t.Fatal(err)
	}
	return int(ok.MessageCount)
}

// load is a pre-encoded batch of messages whose bodies start with a sequence number.
type load struct {
	queue   string
	size    int // body size
	mode    uint8
	frames  []byte // perWrite encoded messages
	numbers []int  // offsets of the sequence numbers in frames

	value  func(n int) int64 // the header of message n; nil if the messages have none
	values []int             // offsets of the headers' values in frames

	random *rand.ChaCha8 // fills the bodies, so that they cannot be compressed; nil leaves them zero
}

const (
	perWrite = 100  // messages per socket write
	window   = 5000 // maximum unconfirmed messages
	prefetch = 2000
	perAck   = 200
)

func newLoad(queue string, size int, mode uint8) *load {
	l := &load{queue: queue, size: size, mode: mode}
	properties := &amqp.PropertyList{DeliveryMode: mode}
	for range perWrite {
		l.frames = amqp.BasicPublish{RoutingKey: queue}.Append(l.frames, 1)
		l.frames = amqp.AppendHeaderFrame(l.frames, 1, amqp.AppendHeaderPayload(nil, uint64(size), properties))
		l.numbers = append(l.numbers, len(l.frames)+amqp.FrameOverhead-1)
		l.frames = amqp.AppendBodyFrames(l.frames, 1, make([]byte, size), 131072)
	}
	return l
}

// fill publishes the messages numbered [from, to) and waits for their confirms. The count must be a
// multiple of perWrite.
func (c *client) fill(l *load, from, to int) {
	c.send(1, amqp.ConfirmSelect{})
	c.await(amqp.MethodConfirmSelectOk)
	before := c.published
	c.published += to - from
	confirmed := func() int { return int(c.confirmed.Load()) - before }
	more := make(chan struct{}, 1)
	go func() {
		for confirmed() < to-from {
			var ack amqp.BasicAck
			if err := ack.Parse(c.await(amqp.MethodBasicAck)); err != nil {
				c.t.Errorf("confirm: %v", err)
				return
			}
			c.confirmed.Store(max(c.confirmed.Load(), int64(ack.DeliveryTag))) // RabbitMQ confirms out of order
			select {
			case more <- struct{}{}:
			default:
			}
		}
	}()
	for n := from; n < to; n += perWrite {
		for n-from+perWrite-confirmed() > window {
			c.wait(more)
		}
		for i, at := range l.numbers {
			if l.random != nil {
				l.random.Read(l.frames[at : at+l.size])
			}
			binary.BigEndian.PutUint64(l.frames[at:], uint64(n+i))
			if l.value != nil {
				binary.BigEndian.PutUint64(l.frames[l.values[i]:], uint64(l.value(n+i)))
			}
		}
		c.write(l.frames)
	}
	for confirmed() < to-from {
		c.wait(more)
	}
}

func (c *client) wait(more <-chan struct{}) {
	c.t.Helper()
	select {
	case <-more:
	case <-time.After(timeout):
		c.t.Fatal("no confirm")
	}
}

func (c *client) subscribe(queue string) {
	c.send(1, amqp.BasicQos{PrefetchCount: prefetch})
	c.await(amqp.MethodBasicQosOk)
	c.send(1, amqp.BasicConsume{Queue: queue})
	c.await(amqp.MethodBasicConsumeOk)
}

// drain consumes and acknowledges the messages numbered [from, to), and checks their order.
func (c *client) drain(queue string, size, from, to int) {
	c.subscribe(queue)
	for n := from; n < to; n++ {
		body := c.body()
		if len(body) != size {
			c.t.Fatalf("message %d has %d bytes, want %d", n, len(body), size)
		}
		if got := int(binary.BigEndian.Uint64(body)); got != n {
			c.t.Fatalf("got message %d, want %d", got, n)
		}
		if tag := n + 1 - from; tag%perAck == 0 || n == to-1 {
			c.send(1, amqp.BasicAck{DeliveryTag: uint64(tag), Multiple: true})
		}
	}
}

// body returns the body of the next delivery, which must fit in one frame.
func (c *client) body() []byte {
	for {
		switch f := c.next(); f.Type {
		case amqp.FrameBody:
			return f.Payload
		case amqp.FrameMethod:
			switch id, args := amqp.SplitMethod(f.Payload); id {
			case amqp.MethodConnectionClose, amqp.MethodChannelClose:
				c.t.Fatalf("closed: %q", args)
			}
		}
	}
}
