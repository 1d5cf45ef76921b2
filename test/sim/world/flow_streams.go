package world

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/amqp10"
	"amqpd/test/internal/native"
)

// readStream starts a reader that continues behind its last offset. An offset must name the same message for all
// readers that share seen.
func (t *traffic) readStream(seen map[int64]*message) {
	arguments := amqp.Table{"x-stream-offset": "first"}
	t.consume(t.name, arguments, func(m *message, d amqp.Delivery) bool {
		offset, _ := d.Headers["x-stream-offset"].(int64)
		if before := seen[offset]; before != nil && before != m && t.w.remembers(before.sent) {
			t.w.violate("an offset keeps its message", "%d was %v, and is %v", offset, before, m)
		}
		seen[offset] = m
		arguments["x-stream-offset"] = offset + 1
		return true
	})
}

// streamReaders reads the stream as it grows, and once more at the end, when it must still have everything.
func streamReaders(t *traffic) {
	seen := map[int64]*message{}
	t.publish()
	t.readStream(seen)
	t.check = func() error {
		if len(t.w.salvaged) > 0 { // some are in a recovered stream, and the operator has read both
			return nil
		}
		for _, m := range t.messages {
			m.arrived = false
		}
		t.readStream(seen)
		t.check = t.allArrived
		return t.check()
	}
}

// forcedStream is the flow whose messages the fault force-lead gives up.
const forcedStream = "stream-forced"

// rereading is streamReaders for a stream that may lose messages. Their offsets must not be used again.
func rereading(t *traffic) {
	seen := map[int64]*message{}
	t.publish()
	t.readStream(seen)
	t.check = func() error {
		t.check = nil
		t.readStream(seen)
		t.w.settle()
		return nil
	}
}

// streamGroup has two publishers too, so that a deposed leader and its successor both write.
func streamGroup(t *traffic) {
	for range 2 {
		t.publish()
		t.consume(t.name, amqp.Table{"x-stream-group": "workers", "x-stream-offset": "first"}, nil)
	}
}

// namedProducer publishes over the stream protocol, and repeats each message until it is confirmed. The stream must
// have it once.
func namedProducer(t *traffic) {
	t.readStream(map[int64]*message{})
	t.w.client("producer of "+t.name, portStream, func(socket net.Conn) error {
		const request, producer = uint32(1), uint8(0)
		c := &streamConn{Conn: socket}
		c.call(streamPeerProperties, request, uint32(0))
		c.call(streamSASLHandshake, request)
		c.call(streamSASLAuthenticate, request, "PLAIN", uint32(12), []byte("\x00guest\x00guest"))
		c.expect(streamTune)
		c.send(streamTune, uint32(1<<20), uint32(0))
		c.call(streamOpen, request, "/")
		c.call(streamDeclarePublisher, request, producer, "producer", t.name)
		send := func(m *message) (bool, error) {
			data := native.Section(amqp10.SectionData, m.body())
			c.send(streamPublish, producer, uint32(1), uint64(m.Number+1), uint32(len(data)), data)
			c.expect(streamConfirm)
			return true, c.err
		}
		if len(t.messages) > 0 {
			last := t.messages[len(t.messages)-1]
			if _, err := send(last); err != nil {
				return err
			}
			t.answer(last, true)
		}
		return t.oneByOne(send)
	})
}

// The commands of the stream protocol.
const (
	streamDeclarePublisher = 1
	streamPublish          = 2
	streamConfirm          = 3
	streamPeerProperties   = 17
	streamSASLHandshake    = 18
	streamSASLAuthenticate = 19
	streamTune             = 20
	streamOpen             = 21
	streamResponse         = 0x8000
)

// streamConn is a client of the stream protocol. It does nothing after its first error.
type streamConn struct {
	net.Conn
	err error
}

func (c *streamConn) send(command uint16, fields ...any) {
	frame := make([]byte, 4)
	for _, field := range append([]any{command, uint16(1)}, fields...) {
		if text, ok := field.(string); ok {
			field = []byte(prefixed(text))
		}
		frame, _ = binary.Append(frame, binary.BigEndian, field) // all have a fixed size
	}
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	if c.err == nil {
		_, c.err = c.Write(frame)
	}
}

func (c *streamConn) expect(command uint16) {
	var size uint32
	if c.err == nil {
		c.err = binary.Read(c, binary.BigEndian, &size)
	}
	frame := make([]byte, size)
	if c.err == nil {
		_, c.err = io.ReadFull(c, frame)
	}
	if c.err == nil && binary.BigEndian.Uint16(frame) != command {
		c.err = fmt.Errorf("got the frame %x", frame)
	}
}

// call ignores the response's code: after a refusal, the next publish fails.
func (c *streamConn) call(command uint16, fields ...any) {
	c.send(command, fields...)
	c.expect(command | streamResponse)
}

// prefixed returns a text behind its length in two bytes.
func prefixed(text string) string {
	return string(binary.BigEndian.AppendUint16(nil, uint16(len(text)))) + text
}
