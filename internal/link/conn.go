package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/amqp"
)

// The channels of a connection. A failed declare closes its channel, and must not take the messages with it.
const (
	pumpChannel = 1
	callChannel = 2
)

const (
	// callTimeout limits the wait for a reply.
	callTimeout = time.Minute
	// closeTimeout limits the wait for connection.close-ok, which a blocked broker does not send.
	closeTimeout = time.Second
	// The read buffer starts small, because most links are idle, and doubles while reads fill it.
	minRead, maxRead = 2 << 10, 256 << 10
	// maxFrame limits a frame's payload. Brokers do not split a header frame that exceeds frame_max.
	maxFrame = 32 << 20
)

// Conn is a connection to a broker. It is safe for concurrent use.
type Conn struct {
	nc          net.Conn
	uri         URI
	clusterName string
	frameMax    uint32

	life    context.Context // its cause is why the connection ended
	end     context.CancelCauseFunc
	writing sync.Mutex
	// heard and wrote are set by traffic and cleared by keepAlive. paused is set while the reader does not read.
	heard, wrote, paused atomic.Bool
	blocked              atomic.Pointer[string] // the broker's reason; nil unless it blocks publishers
	pump                 atomic.Pointer[Pump]

	channels [callChannel + 1]channel
	content  amqp.Assembler // of pumpChannel; owned by the reader
}

// channel runs one synchronous method at a time.
type channel struct {
	mu      sync.Mutex
	open    bool // guarded by mu
	replies chan amqp.Method
}

// lostError is why a connection ended.
type lostError struct {
	uri   URI
	cause error
}

func (e *lostError) Error() string { return fmt.Sprintf("%v: %v", e.uri, e.cause) }
func (e *lostError) Unwrap() error { return e.cause }

func newConn(nc net.Conn, u URI) *Conn {
	c := &Conn{nc: nc, uri: u}
	c.life, c.end = context.WithCancelCause(context.Background())
	for i := range c.channels {
		c.channels[i].replies = make(chan amqp.Method, 1)
	}
	go func() { c.fail(c.read()) }()
	return c
}

// URI returns the URI that the connection was made with.
func (c *Conn) URI() URI { return c.uri }

// ClusterName returns the name that the broker announced, or "".
func (c *Conn) ClusterName() string { return c.clusterName }

// Done is closed when the connection has ended.
func (c *Conn) Done() <-chan struct{} { return c.life.Done() }

// Err returns why the connection has ended, or nil. It wraps an *amqp.Error if the broker gave a reason.
func (c *Conn) Err() error { return context.Cause(c.life) }

// fail ends the connection at once. The first reason counts.
func (c *Conn) fail(err error) {
	if errors.Is(err, io.EOF) {
		err = errors.New("the broker closed the connection without a reason")
	}
	c.end(&lostError{c.uri, err})
	nc := c.nc
	if secure, is := nc.(interface{ NetConn() net.Conn }); is {
		nc = secure.NetConn() // closing TLS would wait to write an alert
	}
	if local, is := nc.(interface{ Abort() }); is && c.blocked.Load() != nil && c.usesConfirms() {
		local.Abort() // or the node would keep the connection, and publish its messages when the alarm ends
	}
	_ = nc.Close()
}

// usesConfirms reports whether the source still has every message that this connection has not confirmed.
func (c *Conn) usesConfirms() bool {
	p := c.pump.Load()
	return p != nil && p.o.AckMode == OnConfirm
}

// Close ends the connection. It waits briefly for the broker's answer, after which the broker has handled all
// acknowledgements and requeued the rest.
func (c *Conn) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_ = c.request(ctx, 0, &amqp.ConnectionClose{ReplyCode: amqp.CodeReplySuccess, ReplyText: "Goodbye"}, nil)
	c.fail(net.ErrClosed)
}

// Call sends a synchronous method and stores the broker's answer in reply, which may be nil. If the broker
// refuses, the error is an *amqp.Error; unless that is Hard, the next Call works again. If the context ends
// during a Call, so does the connection. Names must have at most 255 bytes.
func (c *Conn) Call(ctx context.Context, m, reply amqp.Method) error {
	return c.call(ctx, callChannel, m, reply)
}

// IsNotFound reports whether a broker has answered with 404.
func IsNotFound(err error) bool {
	var refusal *amqp.Error
	return errors.As(err, &refusal) && refusal.Code == amqp.CodeNotFound
}

func (c *Conn) call(ctx context.Context, number uint16, m, reply amqp.Method) error {
	ch := &c.channels[number]
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, callTimeout, fmt.Errorf("no answer to %v within %v", m.ID(), callTimeout))
	defer cancel()
	if !ch.open {
		if err := c.request(ctx, number, &amqp.ChannelOpen{}, nil); err != nil {
			return err
		}
	}
	err := c.request(ctx, number, m, reply)
	ch.open = err == nil
	return err
}

func (c *Conn) request(ctx context.Context, number uint16, m, reply amqp.Method) error {
	stop := context.AfterFunc(ctx, func() { c.fail(context.Cause(ctx)) }) // the write may block
	defer stop()
	if err := c.write(m.Append(nil, number)); err != nil {
		return err
	}
	return c.await(ctx, number, reply)
}

func (c *Conn) await(ctx context.Context, number uint16, reply amqp.Method) error {
	select {
	case <-ctx.Done():
		c.fail(context.Cause(ctx)) // a late answer would be taken for the next one
	case <-c.Done():
	case m := <-c.channels[number].replies:
		if closed, is := m.(*amqp.ChannelClose); is {
			return refusal(closed.ReplyCode, closed.ReplyText, false)
		}
		if reply == nil {
			return nil
		}
		if m.ID() == reply.ID() {
			frame, _, _ := amqp.ParseFrame(m.Append(nil, number), 0)
			_, args := amqp.SplitMethod(frame.Payload)
			return reply.Parse(args)
		}
		c.fail(fmt.Errorf("the broker sent %v instead of %v", m.ID(), reply.ID()))
	}
	return c.Err()
}

func refusal(code uint16, text string, hard bool) *amqp.Error {
	return &amqp.Error{Code: code, Text: strings.TrimPrefix(text, amqp.CodeName(code)+" - "), Hard: hard}
}

// write sends whole frames.
func (c *Conn) write(frames []byte) error {
	c.writing.Lock()
	_, err := c.nc.Write(frames)
	c.writing.Unlock()
	if err == nil {
		c.wrote.Store(true)
		return nil
	}
	// The broker may have said why it hung up, and the reader is about to find that.
	timer := time.AfterFunc(closeTimeout, func() { c.fail(err) })
	defer timer.Stop()
	<-c.Done()
	return c.Err()
}

// keepAlive sends heartbeats, and ends the connection after two silent intervals.
func (c *Conn) keepAlive(interval time.Duration) {
	ticker := time.NewTicker(interval / 2)
	defer ticker.Stop()
	var sending atomic.Bool
	for silent := 0; silent < 4; {
		select {
		case <-c.Done():
			return
		case <-ticker.C:
		}
		if silent++; c.heard.Swap(false) || c.paused.Load() {
			silent = 0
		}
		if !c.wrote.Swap(false) && !sending.Swap(true) {
			go func() { // a write that blocks must not stop the watch
				_ = c.write(amqp.AppendHeartbeat(nil))
				c.wrote.Store(false)
				sending.Store(false)
			}()
		}
	}
	c.fail(fmt.Errorf("no heartbeat from the broker for %v", 2*interval))
}

// read is the reader's loop. It returns why the connection ends.
func (c *Conn) read() error {
	buf, end := make([]byte, minRead), 0
	for {
		n, err := c.nc.Read(buf[end:])
		if n == 0 && err != nil {
			return err
		}
		c.heard.Store(true)
		end += n
		used, err := c.frames(buf[:end])
		if p := c.pump.Load(); p != nil {
			p.endRead(c, end == len(buf))
		}
		if err != nil {
			return err
		}
		c.content.Keep()
		rest := buf[used:end]
		if end == len(buf) && (len(buf) < maxRead || used == 0) {
			buf = make([]byte, 2*len(buf))
		}
		end = copy(buf, rest)
	}
}

// frames handles the whole frames in input, and returns their size.
func (c *Conn) frames(input []byte) (used int, err error) {
	for {
		f, n, err := amqp.ParseFrame(input[used:], maxFrame)
		if err != nil {
			return used, errors.New("the peer does not speak AMQP 0-9-1; check the port, and amqp:// against amqps://")
		}
		if n == 0 {
			return used, nil
		}
		used += n
		if err := c.frame(f); err != nil {
			return used, err
		}
	}
}

func (c *Conn) frame(f amqp.Frame) (err error) {
	p := c.pump.Load()
	pumped := f.Channel == pumpChannel && p != nil
	var done bool
	switch {
	case f.Type == amqp.FrameHeartbeat:
	case f.Type == amqp.FrameMethod && f.Channel <= callChannel:
		id, args := amqp.SplitMethod(f.Payload)
		switch {
		case pumped && (c.content.Pending() || amqp.HasContent(id)):
			return c.content.Method(id, args)
		case pumped && c != p.src && (id == amqp.MethodBasicAck || id == amqp.MethodBasicNack):
			return p.confirmed(c, id, args)
		}
		return c.method(f.Channel, id, args)
	case f.Type == amqp.FrameHeader && pumped:
		done, err = c.content.Header(f.Payload)
	case f.Type == amqp.FrameBody && pumped:
		done, err = c.content.Body(f.Payload)
	default:
		return fmt.Errorf("the broker sent an unexpected frame on channel %d", f.Channel)
	}
	if done {
		err = p.received(c, c.content.Content())
		c.content.Release()
	}
	return err
}

// method handles a method without content. An error ends the connection.
func (c *Conn) method(number uint16, id amqp.MethodID, args []byte) error {
	m := amqp.NewMethod(id)
	// A reply text that was cut inside a character is still worth showing.
	if m == nil {
		return fmt.Errorf("the broker sent the unknown method %v", id)
	} else if err := m.Parse(args); err != nil && !errors.Is(err, amqp.ErrUTF8) {
		return fmt.Errorf("%v: %w", id, err)
	}
	switch m := m.(type) {
	case *amqp.ConnectionClose:
		c.farewell(amqp.ConnectionCloseOk{}.Append(nil, 0))
		return refusal(m.ReplyCode, m.ReplyText, true)
	case *amqp.ConnectionBlocked:
		c.blocked.Store(&m.Reason)
		return nil
	case *amqp.ConnectionUnblocked:
		c.blocked.Store(nil)
		return nil
	case *amqp.BasicCancel:
		return errors.New("the broker cancelled the consumer: its queue was deleted or is down")
	case *amqp.ChannelClose:
		if number == pumpChannel {
			c.farewell(amqp.ConnectionClose{ReplyCode: amqp.CodeReplySuccess}.Append(amqp.ChannelCloseOk{}.Append(nil, number), 0))
			return refusal(m.ReplyCode, m.ReplyText, true)
		}
		if _, err := c.nc.Write(amqp.ChannelCloseOk{}.Append(nil, number)); err != nil { // one Write is never interleaved with another
			return err
		}
	}
	select {
	case c.channels[number].replies <- m:
		return nil
	default:
		return fmt.Errorf("the broker sent an unexpected %v", id)
	}
}

// farewell sends the last frames of a connection, unless that would mean waiting.
func (c *Conn) farewell(frames []byte) {
	if c.writing.TryLock() {
		defer c.writing.Unlock()
		_ = c.nc.SetWriteDeadline(time.Now().Add(closeTimeout))
		_, _ = c.nc.Write(frames)
	}
}
