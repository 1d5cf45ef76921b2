// Package flood is an AMQP 0-9-1 client for tests with millions of messages. Existing clients spend more time on a message than
// amqpd does, so this one publishes prepared frames and does not decode what it receives.
package flood

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/amqp"
)

// Timeout limits each read, write and wait.
const Timeout = 60 * time.Second

// Client is a connection with one channel.
type Client struct {
	t    testing.TB
	Conn net.Conn
	buf  []byte // buf[at:] has been read but not parsed
	at   int

	Published int          // messages published in confirm mode
	Confirmed atomic.Int64 // highest confirmed delivery tag
	Blocked   atomic.Bool  // connection.blocked was received
}

// Method is a method of AMQP that can be sent.
type Method interface {
	Append(dst []byte, channel uint16) []byte
}

// Dial connects and opens channel 1.
func Dial(t testing.TB, addr string) *Client {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	c := &Client{t: t, Conn: nc}
	c.Write([]byte("AMQP\x00\x00\x09\x01"))
	c.Await(amqp.MethodConnectionStart)
	can := amqp.Table{{Key: "connection.blocked", Value: amqp.Bool(true)}}
	c.Send(0, amqp.ConnectionStartOk{ClientProperties: amqp.Table{{Key: "capabilities", Value: amqp.TableOf(can)}}, Mechanism: "PLAIN", Response: "\x00guest\x00guest", Locale: "en_US"})
	c.Await(amqp.MethodConnectionTune)
	c.Send(0, amqp.ConnectionTuneOk{ChannelMax: 1, FrameMax: 131072})
	c.Send(0, amqp.ConnectionOpen{VirtualHost: "/"})
	c.Await(amqp.MethodConnectionOpenOk)
	c.Send(1, amqp.ChannelOpen{})
	c.Await(amqp.MethodChannelOpenOk)
	return c
}

// Write sends encoded frames.
func (c *Client) Write(b []byte) {
	c.t.Helper()
	c.Conn.SetWriteDeadline(time.Now().Add(Timeout))
	if _, err := c.Conn.Write(b); err != nil {
		c.t.Fatalf("write: %v", err)
	}
}

// Send sends a method.
func (c *Client) Send(channel uint16, m Method) {
	c.t.Helper()
	c.Write(m.Append(nil, channel))
}

// Next reads a frame, which is valid until the next call.
func (c *Client) Next() amqp.Frame {
	c.t.Helper()
	f, err := c.read()
	if err != nil {
		c.t.Fatalf("read: %v", err)
	}
	return f
}

func (c *Client) read() (amqp.Frame, error) {
	for {
		f, n, err := amqp.ParseFrame(c.buf[c.at:], 0)
		if err != nil || n > 0 {
			c.at += n
			return f, err
		}
		c.buf = append(c.buf[:0], c.buf[c.at:]...)
		c.at = 0
		if cap(c.buf)-len(c.buf) < 64<<10 {
			c.buf = append(make([]byte, 0, 2*cap(c.buf)+128<<10), c.buf...)
		}
		c.Conn.SetReadDeadline(time.Now().Add(Timeout))
		got, err := c.Conn.Read(c.buf[len(c.buf):cap(c.buf)])
		c.buf = c.buf[:len(c.buf)+got]
		if err != nil {
			return f, err
		}
	}
}

// Await reads until the method id arrives, and returns its arguments.
func (c *Client) Await(id amqp.MethodID) []byte {
	c.t.Helper()
	for {
		f := c.Next()
		if f.Type != amqp.FrameMethod {
			continue
		}
		got, args := amqp.SplitMethod(f.Payload)
		switch got {
		case id:
			return args
		case amqp.MethodConnectionBlocked:
			c.Blocked.Store(true)
		case amqp.MethodConnectionClose, amqp.MethodChannelClose:
			c.t.Fatalf("closed: %q", args)
		}
	}
}

// Declare declares a durable queue.
func (c *Client) Declare(queue string) { c.DeclareWith(queue, nil) }

// Ready returns the number of ready messages in a queue.
func (c *Client) Ready(queue string) int {
	c.Send(1, amqp.QueueDeclare{Queue: queue, Passive: true})
	var ok amqp.QueueDeclareOk
	if err := ok.Parse(c.Await(amqp.MethodQueueDeclareOk)); err != nil {
		c.t.Fatal(err)
	}
	return int(ok.MessageCount)
}

// Load is a pre-encoded batch of messages whose bodies start with a sequence number.
type Load struct {
	Queue   string
	size    int // body size
	mode    uint8
	Frames  []byte // PerWrite encoded messages
	Numbers []int  // offsets of the sequence numbers in Frames

	value  func(n int) int64 // the header of message n; nil if the messages have none
	values []int             // offsets of the headers' values in Frames

	Random *rand.ChaCha8 // fills the bodies, so that they cannot be compressed; nil leaves them zero
}

// The sizes of batches, in messages.
const (
	PerWrite = 100  // messages per socket write
	window   = 5000 // maximum unconfirmed messages
	Prefetch = 2000
	PerAck   = 200
)

// NewLoad returns a load with a body size and a delivery mode.
func NewLoad(queue string, size int, mode uint8) *Load {
	l := &Load{Queue: queue, size: size, mode: mode}
	properties := &amqp.PropertyList{DeliveryMode: mode}
	for range PerWrite {
		l.Frames = amqp.BasicPublish{RoutingKey: queue}.Append(l.Frames, 1)
		l.Frames = amqp.AppendHeaderFrame(l.Frames, 1, amqp.AppendHeaderPayload(nil, uint64(size), properties))
		l.Numbers = append(l.Numbers, len(l.Frames)+amqp.FrameOverhead-1)
		l.Frames = amqp.AppendBodyFrames(l.Frames, 1, make([]byte, size), 131072)
	}
	return l
}

// Fill publishes the messages numbered [from, to) and waits for their confirms. The count must be a
// multiple of PerWrite.
func (c *Client) Fill(l *Load, from, to int) {
	c.Send(1, amqp.ConfirmSelect{})
	c.Await(amqp.MethodConfirmSelectOk)
	before := c.Published
	c.Published += to - from
	confirmed := func() int { return int(c.Confirmed.Load()) - before }
	more := make(chan struct{}, 1)
	go func() {
		for confirmed() < to-from {
			var ack amqp.BasicAck
			if err := ack.Parse(c.Await(amqp.MethodBasicAck)); err != nil {
				c.t.Errorf("confirm: %v", err)
				return
			}
			c.Confirmed.Store(max(c.Confirmed.Load(), int64(ack.DeliveryTag))) // RabbitMQ confirms out of order
			select {
			case more <- struct{}{}:
			default:
			}
		}
	}()
	for n := from; n < to; n += PerWrite {
		for n-from+PerWrite-confirmed() > window {
			c.wait(more)
		}
		for i, at := range l.Numbers {
			if l.Random != nil {
				l.Random.Read(l.Frames[at : at+l.size])
			}
			binary.BigEndian.PutUint64(l.Frames[at:], uint64(n+i))
			if l.value != nil {
				binary.BigEndian.PutUint64(l.Frames[l.values[i]:], uint64(l.value(n+i)))
			}
		}
		c.Write(l.Frames)
	}
	for confirmed() < to-from {
		c.wait(more)
	}
}

func (c *Client) wait(more <-chan struct{}) {
	c.t.Helper()
	select {
	case <-more:
	case <-time.After(Timeout):
		c.t.Fatal("no confirm")
	}
}

// Subscribe starts a consumer that may hold Prefetch messages.
func (c *Client) Subscribe(queue string) {
	c.Send(1, amqp.BasicQos{PrefetchCount: Prefetch})
	c.Await(amqp.MethodBasicQosOk)
	c.Send(1, amqp.BasicConsume{Queue: queue})
	c.Await(amqp.MethodBasicConsumeOk)
}

// Drain consumes and acknowledges the messages numbered [from, to), and checks their order.
func (c *Client) Drain(queue string, size, from, to int) {
	c.Subscribe(queue)
	for n := from; n < to; n++ {
		body := c.Body()
		if len(body) != size {
			c.t.Fatalf("message %d has %d bytes, want %d", n, len(body), size)
		}
		if got := int(binary.BigEndian.Uint64(body)); got != n {
			c.t.Fatalf("got message %d, want %d", got, n)
		}
		if tag := n + 1 - from; tag%PerAck == 0 || n == to-1 {
			c.Send(1, amqp.BasicAck{DeliveryTag: uint64(tag), Multiple: true})
		}
	}
}

// Body returns the body of the next delivery, which must fit in one frame.
func (c *Client) Body() []byte {
	for {
		switch f := c.Next(); f.Type {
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

// NewHeaderLoad returns a load of persistent messages that have one header, with the number that value returns
// for each message.
func NewHeaderLoad(queue, header string, size int, value func(n int) int64) *Load {
	const marker = 0x0102030405060708
	l := &Load{Queue: queue, size: size, value: value}
	properties := &amqp.PropertyList{DeliveryMode: 2, Headers: amqp.Table{{Key: header, Value: amqp.Long(marker)}}}
	for range PerWrite {
		l.Frames = amqp.BasicPublish{RoutingKey: queue}.Append(l.Frames, 1)
		l.Frames = amqp.AppendHeaderFrame(l.Frames, 1, amqp.AppendHeaderPayload(nil, uint64(size), properties))
		l.values = append(l.values, bytes.LastIndex(l.Frames, binary.BigEndian.AppendUint64(nil, marker)))
		l.Numbers = append(l.Numbers, len(l.Frames)+amqp.FrameOverhead-1)
		l.Frames = amqp.AppendBodyFrames(l.Frames, 1, make([]byte, size), 131072)
	}
	return l
}

// DeclareWith is Declare with arguments.
func (c *Client) DeclareWith(queue string, arguments amqp.Table) {
	c.Send(1, amqp.QueueDeclare{Queue: queue, Durable: true, Arguments: arguments})
	c.Await(amqp.MethodQueueDeclareOk)
}

// Take consumes count messages in any order, and calls got with the number of each.
func (c *Client) Take(queue string, count int, got func(n int)) {
	c.Subscribe(queue)
	for tag := 1; tag <= count; tag++ {
		got(int(binary.BigEndian.Uint64(c.Body())))
		if tag%PerAck == 0 || tag == count {
			c.Send(1, amqp.BasicAck{DeliveryTag: uint64(tag), Multiple: true})
		}
	}
}

// Follow calls got for each delivery after Subscribe, and acknowledges them, until the connection ends for any reason.
func (c *Client) Follow(got func()) {
	for tag := uint64(0); ; {
		f, err := c.read()
		if err != nil {
			return
		}
		if f.Type != amqp.FrameBody {
			continue
		}
		got()
		tag++
		if tag%PerAck == 0 {
			c.Conn.SetWriteDeadline(time.Now().Add(Timeout))
			c.Conn.Write(amqp.BasicAck{DeliveryTag: tag, Multiple: true}.Append(nil, 1)) // after an error, the next read fails too
		}
	}
}
