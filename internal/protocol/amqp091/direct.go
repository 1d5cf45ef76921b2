package amqp091

import (
	"encoding/binary"
	"slices"

	"amqpd/amqp"
)

// The body frames of a large message are read straight into its buffer, and not collected in the broker's read buffer.
// Smaller frames and bodies are not worth a system call each. Sizes are in bytes.
const (
	directFrame = 32 << 10
	directBody  = 256 << 10
	quoted      = 16 // of a broken frame, in the error
	frameHead   = amqp.FrameOverhead - 1
)

// openFrame is a body frame whose head has been consumed.
type openFrame struct {
	ch      *channel
	payload []byte // its place in the channel's assembler
	filled  int
}

// wanted reports whether the open frame's message is still being assembled. If not, its memory may have another owner.
func (c *conn) wanted() bool { return c.state == running && !c.frame.ch.closing }

// beginFrame opens the incomplete frame in b if it qualifies, and returns the number of bytes consumed.
func (c *conn) beginFrame(b []byte) (used int) {
	if len(b) < frameHead || b[0] != amqp.FrameBody || c.state != running {
		return 0
	}
	ch, size := c.channels[binary.BigEndian.Uint16(b[1:])], int(binary.BigEndian.Uint32(b[3:]))
	if size < directFrame || ch == nil || ch.closing || ch.content.Content().Header.BodySize < directBody {
		return 0
	}
	payload := ch.content.Space(size)
	if payload == nil {
		return 0
	}
	c.frame = openFrame{ch, payload, copy(payload, b[frameHead:])}
	return len(b)
}

// continueFrame consumes more of the open frame, and handles it once it is complete.
func (c *conn) continueFrame(b []byte) (used int, err error) {
	used = min(len(b), len(c.frame.payload)-c.frame.filled)
	copy(c.Space(), b)
	if c.Filled(used); used == len(b) {
		return used, nil
	}
	f, wanted := c.frame, c.wanted()
	c.frame = openFrame{}
	if end := b[used]; end != amqp.FrameEnd {
		broken := &amqp.FrameError{Kind: amqp.BadEnd, Type: amqp.FrameBody, Size: uint32(len(f.payload)), End: end}
		if wanted {
			broken.Payload = slices.Clone(f.payload[:quoted])
		}
		return len(b), c.frameError(broken)
	}
	if wanted {
		if err = f.ch.contentFrame(&amqp.Frame{Type: amqp.FrameBody, Channel: f.ch.id, Payload: f.payload}); err != nil {
			err = c.fail(f.ch.id, err)
		}
	}
	return used + 1, err
}

// Space implements [protocol.DirectDecoder].
func (c *conn) Space() []byte {
	if c.frame.ch == nil || !c.wanted() {
		return nil
	}
	return c.frame.payload[c.frame.filled:]
}

// Filled implements [protocol.DirectDecoder].
func (c *conn) Filled(n int) { c.frame.filled += n }
