package broker

import (
	"bytes"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp091"
)

// discard is a socket that accepts all writes and never has input.
type discard struct{ net.Conn }

func (discard) Write(b []byte) (int, error)      { return len(b), nil }
func (discard) SetReadDeadline(time.Time) error  { return nil }
func (discard) SetWriteDeadline(time.Time) error { return nil }
func (discard) SetDeadline(time.Time) error      { return nil }
func (discard) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (discard) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (discard) Close() error                     { return nil }

// WriteNow makes a flush complete in its caller's goroutine.
func (discard) WriteNow(buffers [][]byte) (n int) {
	for _, b := range buffers {
		n += len(b)
	}
	return n
}

// rig is a connection without a reader goroutine. The benchmark makes the reader's calls itself.
type rig struct {
	b     *Broker
	c     *conn
	input bytes.Reader
}

func newRig(b testing.TB, o Options) *rig {
	r := &rig{b: open(b, o)}
	r.c = newConn(r.b, discard{}, protocol.Protocol{NewCodec: func(c protocol.Conn) protocol.Codec {
		return amqp091.NewRelay(c, 131072, nil) // has no handshake
	}})
	r.c.life.deadline = time.NewTimer(time.Hour)
	r.c.login.user.Name = "guest"
	r.c.run(r.b.vhost("/"), nodeActor)
	r.do(b, amqp.ChannelOpen{}.Append(nil, 1))
	b.Cleanup(r.c.finish)
	return r
}

// do processes input, in one read once the buffer has grown to its size.
func (r *rig) do(t testing.TB, input []byte) {
	for r.input.Reset(input); r.input.Len() > 0; {
		read, _ := r.c.in.Read(&r.input)
		if err := r.c.process(read); err != nil || r.c.state != running {
			t.Fatalf("state %d, %v", r.c.state, err)
		}
		r.c.tasks.replay(true)
	}
}

// BenchmarkPublishToConsumer measures the path from the read buffer to the consumer's output, in
// batches of 64. One operation is one message.
func BenchmarkPublishToConsumer(b *testing.B) {
	const batch = 64
	for _, row := range []struct {
		name         string
		noAck        bool
		confirm      bool
		p            *amqp.PropertyList
		durable      bool
		size         int
		acknowledges bool
	}{
		{name: "noack", noAck: true, size: 16},
		{name: "noack1k", noAck: true, size: 1024},
		{name: "acked", confirm: true, acknowledges: true, size: 16},
		{name: "persistent", confirm: true, acknowledges: true, size: 16, p: persistent, durable: true},
	} {
		b.Run(row.name, func(b *testing.B) {
			r := newRig(b, Options{})
			setup := amqp.QueueDeclare{Queue: "q", Durable: row.durable}.Append(nil, 1)
			setup = amqp.BasicConsume{Queue: "q", ConsumerTag: "c", NoAck: row.noAck}.Append(setup, 1)
			if row.confirm {
				setup = amqp.ConfirmSelect{}.Append(setup, 1)
			}
			r.do(b, setup)
			var input []byte
			for range batch {
				input = append(input, publishing(1, "", "q", false, row.p, strings.Repeat("b", row.size))...)
			}
			ack := make([]byte, 0, 64)
			tag := uint64(0)
			b.ReportAllocs()
			b.SetBytes(int64(row.size))
			n := 0
			for b.Loop() {
				if n++; n%batch != 0 {
					continue
				}
				r.do(b, input)
				if tag += batch; row.acknowledges {
					ack = amqp.BasicAck{DeliveryTag: tag, Multiple: true}.Append(ack[:0], 1)
					r.do(b, ack)
				}
			}
			counts := &r.c.channels[1].counts
			if got := counts[Deliver] + counts[DeliverNoAck]; got != tag {
				b.Fatalf("%d delivered, want %d", got, tag)
			}
		})
	}
}

// The path from the read buffer to the consumer's output does not allocate per message.
func TestNoAllocationPerMessage(t *testing.T) {
	const batch = 256
	for _, noAck := range []bool{true, false} {
		t.Run(fmt.Sprintf("automatic %t", noAck), func(t *testing.T) {
			r := newRig(t, Options{})
			setup := amqp.QueueDeclare{Queue: "q"}.Append(nil, 1)
			setup = amqp.BasicConsume{Queue: "q", ConsumerTag: "c", NoAck: noAck}.Append(setup, 1)
			r.do(t, setup)
			var input []byte
			for range batch {
				input = append(input, publishing(1, "", "q", false, nil, "body")...)
			}
			ack := make([]byte, 0, 64)
			tag := uint64(0)
			got := testing.AllocsPerRun(200, func() {
				r.do(t, input)
				if tag += batch; !noAck {
					ack = amqp.BasicAck{DeliveryTag: tag, Multiple: true}.Append(ack[:0], 1)
					r.do(t, ack)
				}
			})
			if got > batch/8 {
				t.Errorf("%.0f allocations for %d messages", got, batch)
			}
		})
	}
}
