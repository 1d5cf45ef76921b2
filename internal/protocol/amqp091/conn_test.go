package amqp091

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// fakeBroker records the calls of a codec, and fails the test if one breaks the rules of package protocol.
type fakeBroker struct {
	protocol.Conn // the methods that the codec must not call

	t       *testing.T
	codec   protocol.Codec
	calls   []string
	open    bool
	closed  bool
	inUse   map[uint16]bool
	onAdmit func()
	// borrowed holds the published bodies since the last flush, each with a copy to compare it to.
	borrowed [][2][]byte
}

func newFakeBroker(t *testing.T) *fakeBroker {
	b := &fakeBroker{t: t, inUse: map[uint16]bool{}}
	b.codec = Protocol().NewCodec(b)
	return b
}

func (*fakeBroker) LimitsSize() bool { return false }

func (*fakeBroker) LongLogins() bool { return false }

func (*fakeBroker) UpdateSecret(string) error { return nil }

func (b *fakeBroker) record(allowed bool, format string, args ...any) {
	b.calls = append(b.calls, fmt.Sprintf(format, args...))
	if !allowed {
		b.t.Fatalf("the last call is not allowed: %q", b.calls)
	}
}

// feed decodes input in reads of at most size bytes, and overwrites each read afterwards.
func (b *fakeBroker) feed(input []byte, size int) {
	var buffer []byte
	for read := range slices.Chunk(input, size) {
		buffer = append(buffer, read...)
		p, err := b.codec.Decode(buffer)
		b.Flush()
		if err != nil {
			b.record(true, "hang up")
			return
		}
		rest := slices.Clone(buffer[p.Used:])
		clear(buffer)
		buffer = rest
	}
}

func (b *fakeBroker) Settings() protocol.Settings {
	return protocol.Settings{Tune: amqp.ConnectionTune{ChannelMax: 4, FrameMax: 4096}, MaxMessageSize: 10000}
}
func (b *fakeBroker) Server() protocol.Server    { return protocol.Server{Mechanisms: []string{"PLAIN"}} }
func (b *fakeBroker) Log() *slog.Logger          { return slog.New(slog.DiscardHandler) }
func (b *fakeBroker) Login(string, []byte) error { return nil }
func (b *fakeBroker) Heartbeat(time.Duration)    {}
func (b *fakeBroker) Abort([]byte)               { b.record(len(b.calls) == 0, "abort") }

func (b *fakeBroker) Open(vhost string, _ protocol.Client) error {
	b.record(!b.open && !b.closed, "open %s", vhost)
	b.open = true
	return nil
}

func (b *fakeBroker) Channel(number uint16) (protocol.Channel, error) {
	b.record(b.open && !b.closed && number > 0 && !b.inUse[number], "channel %d", number)
	b.inUse[number] = true
	return &fakeChannel{b: b, number: number}, nil
}

func (b *fakeBroker) Admit() error {
	if b.onAdmit != nil {
		b.onAdmit()
	}
	return nil
}

func (b *fakeBroker) Streams() protocol.Streams { return nil }

func (b *fakeBroker) Sessions() protocol.Sessions { return nil }

func (b *fakeBroker) Flush() {
	for _, body := range b.borrowed {
		if !bytes.Equal(body[0], body[1]) {
			b.t.Fatal("a published body changed before the flush")
		}
	}
	b.borrowed = nil
}

func (b *fakeBroker) Send(channel uint16, m protocol.Method) {
	b.record(true, "send %x", b.codec.AppendMethod(nil, channel, m))
}

func (b *fakeBroker) Close(last protocol.Method, _ time.Duration) {
	b.Flush()
	b.record(!b.closed, "close, with a method: %t", last != nil)
	b.closed = true
}

type fakeChannel struct {
	b      *fakeBroker
	number uint16
	closed bool
}

func (ch *fakeChannel) record(format string, args ...any) {
	ch.b.record(!ch.closed && !ch.b.closed, "%d: %s", ch.number, fmt.Sprintf(format, args...))
}

func (*fakeChannel) CommitWith(_ []protocol.Channel, work func() error) error { return work() }

func (ch *fakeChannel) Publish(p *amqp.Publish, header, body []byte) error {
	ch.record("publish %s %x %s", p.RoutingKey, header, body)
	ch.b.borrowed = append(ch.b.borrowed, [2][]byte{body, slices.Clone(body)})
	return nil
}

func (ch *fakeChannel) Settle(_ amqp.MethodID, tag uint64, multiple bool, how protocol.Settlement) error {
	ch.record("settle %d %t %d", tag, multiple, how)
	return nil
}

func (ch *fakeChannel) Do(m amqp.Method) error {
	ch.record("do %s", m.ID())
	return nil
}

func (ch *fakeChannel) Close() {
	ch.b.Flush()
	ch.record("close")
	ch.closed = true
}

func (ch *fakeChannel) Free() {
	if !ch.closed || !ch.b.inUse[ch.number] {
		ch.b.t.Fatalf("channel %d is freed twice or while it is open", ch.number)
	}
	delete(ch.b.inUse, ch.number)
}

// handshake returns a client's frames up to the opening of channels 1 and 2.
func handshake() []byte {
	b := amqp.ConnectionStartOk{Mechanism: "PLAIN"}.Append([]byte(offeredHeader), 0)
	b = amqp.ConnectionTuneOk{ChannelMax: 4, FrameMax: 4096}.Append(b, 0)
	b = amqp.ConnectionOpen{VirtualHost: "/"}.Append(b, 0)
	return amqp.ChannelOpen{}.Append(amqp.ChannelOpen{}.Append(b, 1), 2)
}

func appendPublish(b []byte, channel uint16, body []byte) []byte {
	b = amqp.BasicPublish{RoutingKey: "q"}.Append(b, channel)
	b = amqp.AppendHeaderFrame(b, channel, amqp.AppendHeaderPayload(nil, uint64(len(body)), &amqp.PropertyList{}))
	return amqp.AppendBodyFrames(b, channel, body, 4096)
}

func traffic() []byte {
	b := appendPublish(nil, 1, []byte("small"))
	b = appendPublish(b, 2, bytes.Repeat([]byte("a"), 9000))
	b = appendPublish(b, 2, bytes.Repeat([]byte("b"), 5000))
	b = appendPublish(b, 1, nil)
	b = amqp.BasicAck{DeliveryTag: 3, Multiple: true}.Append(b, 1)
	b = amqp.BasicNack{DeliveryTag: 4, Requeue: true}.Append(b, 1)
	b = amqp.BasicReject{DeliveryTag: 5}.Append(b, 1)
	b = amqp.QueueDeclare{Queue: "q"}.Append(b, 2)
	b = amqp.ChannelClose{}.Append(b, 2)
	return amqp.ConnectionClose{}.Append(b, 0)
}

func TestDecode_DoesNotDependOnReadSize(t *testing.T) {
	input := append(handshake(), traffic()...)
	whole := newFakeBroker(t)
	whole.feed(input, len(input))
	for _, want := range []string{"1: settle 3 true 0", "1: settle 4 false 1", "1: settle 5 false 2", "2: do queue.declare", "2: close"} {
		if !slices.Contains(whole.calls, want) {
			t.Errorf("%q is missing in %.60q", want, whole.calls)
		}
	}
	for _, size := range []int{1, 2, 7, 8, 13, 100, 4095, 4096, 5000} {
		b := newFakeBroker(t)
		if b.feed(input, size); !slices.Equal(b.calls, whole.calls) {
			t.Errorf("reads of %d bytes: got %.60q, want %.60q", size, b.calls, whole.calls)
		}
	}
}

func TestDecode_ReportsIncompleteInput(t *testing.T) {
	b := newFakeBroker(t)
	b.feed(handshake(), 100)
	input := appendPublish(nil, 1, make([]byte, 9000))
	p, err := b.codec.Decode(input[:5000]) // ends in the second body frame
	if err != nil || p.Need != 4096 || p.Held < 4088 {
		t.Fatalf("got %+v, %v", p, err)
	}
	if p, err = b.codec.Decode(input[p.Used:]); err != nil || p.Need != 0 || p.Held != 0 {
		t.Fatalf("after the rest: got %+v, %v", p, err)
	}
}

// A consumer timeout or an operator may close a channel or the connection while a publisher waits
// out an alarm. The message is dropped, and the client gets only that one error.
func TestDecode_ClosedDuringAdmit(t *testing.T) {
	for name, closeIt := range map[string]func(protocol.Codec){
		"channel":    func(c protocol.Codec) { c.CloseChannel(1, amqp.PreconditionFailed(0, "timeout")) },
		"connection": func(c protocol.Codec) { c.Close(amqp.ConnectionForced("operator")) },
	} {
		t.Run(name, func(t *testing.T) {
			b := newFakeBroker(t)
			b.feed(handshake(), 100)
			var afterClose int
			b.onAdmit = func() { closeIt(b.codec); afterClose = len(b.calls) }
			b.feed(appendPublish(nil, 1, []byte("body")), 100)
			if afterClose == 0 || len(b.calls) != afterClose {
				t.Errorf("calls: %.60q", b.calls)
			}
		})
	}
}

// No input makes the codec panic or break the rules that fakeBroker checks.
func FuzzDecode(f *testing.F) {
	f.Add(traffic(), uint16(1000), true)
	f.Add(appendPublish(amqp.ChannelClose{}.Append(nil, 1), 1, []byte("late")), uint16(3), true)
	f.Add(handshake(), uint16(5), false)
	f.Fuzz(func(t *testing.T, input []byte, readSize uint16, afterHandshake bool) {
		if afterHandshake {
			input = append(handshake(), input...)
		}
		newFakeBroker(t).feed(input, int(readSize)+1)
	})
}
