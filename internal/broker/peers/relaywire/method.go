package relaywire

import (
	"encoding/binary"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/message"
	"amqpd/internal/policy"
	"amqpd/internal/protocol/refusal"
)

// FrameMax is the frame size that a relay announces. Any message body fits into one frame, so
// the relay hands it to the client's encoder without assembling it.
const FrameMax = policy.MaxMessage + 1<<20

// TagAndFlag is the size in bytes of the delivery tag and the redelivered flag, which precede the
// envelope in basic.deliver and basic.get-ok.
const TagAndFlag = 8 + 1

// Method is a method from the other node, with its message if it carries one. The slices
// point into the relay's read buffer.
type Method struct {
	Channel            uint16
	ID                 amqp.MethodID
	Args, Header, Body []byte
}

// Parse reads the method at the front of b and returns its size with content. If the method is not
// complete, n is its size as far as it is known. A body takes one frame: see FrameMax.
func (m *Method) Parse(b []byte) (n int, complete bool, err error) {
	method, n, err := frameAt(b, 0, amqp.FrameMethod)
	if method == nil {
		return n, false, err
	}
	m.Channel, m.Header, m.Body = binary.BigEndian.Uint16(b[1:]), nil, nil
	if m.ID, m.Args = amqp.SplitMethod(method); !amqp.HasContent(m.ID) {
		return n, true, nil
	}
	if m.Header, n, err = frameAt(b, n, amqp.FrameHeader); m.Header == nil {
		return n, false, err
	}
	size := message.BodySize(m.Header)
	if size == 0 {
		return n, true, nil
	}
	if m.Body, n, err = frameAt(b, n, amqp.FrameBody); m.Body != nil && len(m.Body) != size {
		return 0, false, peer.ErrBadReply
	}
	return n, m.Body != nil, err
}

// frameAt returns the payload of the frame at b[at:], and the offset of its end. If the frame is not
// complete, the payload is nil, and the end is as far as it is known.
func frameAt(b []byte, at int, want byte) (payload []byte, end int, err error) {
	f, size, err := amqp.ParseFrame(b[at:], FrameMax)
	switch {
	case err != nil:
		return nil, 0, err
	case size == 0:
		return nil, at + int(amqp.FrameSize(b[at:])), nil
	case f.Type != want:
		return nil, 0, peer.ErrBadReply
	}
	return f.Payload, at + size, nil
}

// ConsumerTag returns the consumer tag of a basic.deliver. ok is false if the arguments are too short.
func (m *Method) ConsumerTag() (tag []byte, ok bool) {
	if len(m.Args) == 0 || len(m.Args) < 1+int(m.Args[0])+TagAndFlag+SeqSize {
		return nil, false
	}
	return m.Args[1 : 1+int(m.Args[0])], true
}

// CloseError converts a close method back to an error. cause is from the NoticeCause before the method, or "".
func CloseError(m amqp.ChannelClose, cause amqp.Cause) *amqp.Error {
	_, text, _ := strings.Cut(m.ReplyText, " - ")
	return refusal.Received(&amqp.Error{Code: m.ReplyCode, Text: text, Class: m.ClassID, Method: m.MethodID, Cause: cause})
}
