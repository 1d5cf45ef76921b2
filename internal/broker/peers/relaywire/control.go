package relaywire

import (
	"encoding/binary"
	"encoding/json"

	"amqpd/amqp"
	"amqpd/queue"
	"amqpd/store"
)

// RequestKind identifies a request on a relay. The comments describe the body.
type RequestKind uint8

// The requests. The names in the comments are those of package broker.
const (
	RequestOrder    RequestKind = iota // uint64: see orderAfterPublishes
	RequestSettle                      // a queue.Settlement, then pairs of uint64: ranges of delivery tags
	RequestDetach                      // JSON: queue IDs; see channel.detachQueues
	RequestReattach                    // JSON: a list of Claim, answered by a list of ClaimResult
	RequestMeter                       // empty: see allowance
	RequestAllow                       // uint32: see allowance

	RequestFlow     // limit uint64, serial uint64, flags, consumer tag
	RequestPause    // empty: see protocol.CreditChannel
	RequestResume   // likewise
	RequestAnnotate // delivery tag uint64, table: see channel.annotate
)

// The notices on a relay.
const (
	NoticeReply     amqp.MethodID = 0xfff0<<16 + iota // the reply to a request
	NoticeMoved                                       // uint64: this node no longer leads the queue with that ID
	NoticeNotLeader                                   // replaces the reply to a method for a queue that this node does not serve; see find
	NoticeAllowance                                   // uint32 and a flag: see allowance
	NoticeReport                                      // serial uint64, available uint32, consumer tag: the answer to a RequestFlow
	NoticeFailures                                    // varint: protocol.Delivery.Failures of the delivery that follows, if it is for a link and not 0
	NoticeRefused                                     // JSON: replaces the reply to a method whose error leaves the channel open
	NoticeConsumer                                    // a protocol.ConsumerEvent, consumer tag
	NoticeCause                                       // the amqp.Cause of the channel.close that follows
)

// SeqSize is the size of a sequence number in a delivery, in bytes.
const SeqSize = 8

// Request is a protocol.Method that the client's node sends.
type Request struct {
	Kind RequestKind
	Body []byte
}

// Append appends the request's frame to b.
func (r Request) Append(b []byte, channel uint16) []byte {
	b = appendRequestHead(b, r.Kind, channel, len(r.Body))
	return append(append(b, r.Body...), amqp.FrameEnd)
}

// RequestHead is the size of a request's kind and channel, in bytes.
const RequestHead = 3

func appendRequestHead(b []byte, kind RequestKind, channel uint16, size int) []byte {
	b = amqp.AppendFrameHeader(b, amqp.FrameBody, 0, uint32(RequestHead+size))
	return binary.BigEndian.AppendUint16(append(b, byte(kind)), channel)
}

// AppendSettle appends a RequestSettle.
func AppendSettle(b []byte, channel uint16, tags []store.Range, how queue.Settlement) []byte {
	b = append(appendRequestHead(b, RequestSettle, channel, 1+16*len(tags)), byte(how))
	for _, r := range tags {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, r.From), r.To)
	}
	return append(b, amqp.FrameEnd)
}

// Notice is a protocol.Method that the queue's node sends.
type Notice struct {
	ID   amqp.MethodID
	Body []byte
}

// SentBack returns a NoticeNotLeader that only asks for the method again: the queue need not have moved.
func SentBack() Notice { return Notice{ID: NoticeNotLeader, Body: []byte{1}} }

// IsSentBack reports whether body is that of SentBack.
func IsSentBack(body []byte) bool { return len(body) > 0 }

// Append appends the notice's frame to b.
func (n Notice) Append(b []byte, channel uint16) []byte {
	b = amqp.AppendFrameHeader(b, amqp.FrameMethod, channel, uint32(4+len(n.Body)))
	b = binary.BigEndian.AppendUint32(b, uint32(n.ID))
	return append(append(b, n.Body...), amqp.FrameEnd)
}

// ToJSON encodes a request or a reply. Their types consist of numbers, strings and slices, so that
// cannot fail.
func ToJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return b
}
