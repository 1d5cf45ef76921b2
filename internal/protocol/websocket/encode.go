package websocket

import (
	"encoding/binary"
	"math"
	"slices"
	"unicode/utf8"

	"amqpd/internal/protocol"
)

// raw is output that is ready for the socket.
type raw []byte

func (r raw) Append(b []byte, _ uint16) []byte { return append(b, r...) }

// closeFrame ends the output.
type closeFrame struct {
	code   uint16
	reason string
	after  protocol.Method // the inner codec's last frame, or nil
}

func (f closeFrame) Append(b []byte, _ uint16) []byte {
	return append(binary.BigEndian.AppendUint16(appendHeader(b, opClose, 2+len(f.reason)), f.code), f.reason...)
}

// maxHeader is the size in bytes of the longest header that a server sends.
const maxHeader = 10

// appendHeader appends the header of a final frame.
func appendHeader(b []byte, op byte, size int) []byte {
	switch {
	case size < size16:
		return append(b, finalBit|op, byte(size))
	case size <= math.MaxUint16:
		return binary.BigEndian.AppendUint16(append(b, finalBit|op, size16), uint16(size))
	}
	return binary.BigEndian.AppendUint64(append(b, finalBit|op, size64), uint64(size))
}

// wrap turns what the inner encoder has appended to b[:from] into messages. split is as in Options.
func (c *codec) wrap(b []byte, from int, split func([]byte) int) []byte {
	if c.silent {
		return b[:from]
	}
	first := func(frames []byte) []byte {
		if split == nil {
			return frames
		}
		return frames[:split(frames)]
	}
	var header [maxHeader]byte
	headers := 0
	for rest := b[from:]; len(rest) > 0; {
		size := len(first(rest))
		headers, rest = headers+len(appendHeader(header[:0], 0, size)), rest[size:]
	}
	b = slices.Grow(b, headers)
	rest := b[from+headers : len(b)+headers]
	copy(rest, b[from:])
	for b = b[:from]; len(rest) > 0; {
		frame, op := first(rest), byte(opBinary)
		if c.server.Text && utf8.Valid(frame) {
			op = opText
		}
		if b, rest = appendHeader(b, op, len(frame)), rest[len(frame):]; len(rest) == 0 {
			return b[:len(b)+len(frame)] // the last frame is in its place
		}
		b = append(b, frame...)
	}
	return b
}

// AppendDelivery implements protocol.Encoder.
func (c *codec) AppendDelivery(b []byte, channel uint16, d *protocol.Delivery) []byte {
	return c.wrap(c.inner.AppendDelivery(b, channel, d), len(b), nil)
}

// AppendConfirm implements protocol.Encoder.
func (c *codec) AppendConfirm(b []byte, channel uint16, confirm protocol.Confirm) []byte {
	return c.wrap(c.inner.AppendConfirm(b, channel, confirm), len(b), c.server.Split)
}

// AppendReturn implements protocol.Encoder.
func (c *codec) AppendReturn(b []byte, channel uint16, r protocol.Return) []byte {
	return c.wrap(c.inner.AppendReturn(b, channel, r), len(b), c.server.Split)
}

// AppendHeartbeat implements protocol.Encoder.
func (c *codec) AppendHeartbeat(b []byte) []byte {
	return c.wrap(c.inner.AppendHeartbeat(b), len(b), nil)
}

// AppendMethod implements protocol.Encoder.
func (c *codec) AppendMethod(b []byte, channel uint16, m protocol.Method) []byte {
	if c.silent {
		return b
	}
	switch m := m.(type) {
	case raw:
		return m.Append(b, channel)
	case closeFrame:
		if m.after != nil {
			b = c.AppendMethod(b, channel, m.after)
		}
		c.silent = true
		return m.Append(b, channel)
	}
	return c.wrap(c.inner.AppendMethod(b, channel, m), len(b), c.server.Split)
}

// Unsent implements protocol.Encoder. It does not look into the messages, so all deliveries count as sent.
func (*codec) Unsent([][]byte) map[uint16]uint64 { return nil }
