package broker

import (
	"encoding/binary"
	"encoding/json"
	"errors"

	"amqpd/amqp"
	"amqpd/protocol"
	"amqpd/queue"
	"amqpd/store"
)

// An extended relay (peer.FeatureReattach) says what AMQP cannot. Each delivery has its sequence number
// after the envelope, and both nodes have messages of their own:
//
//	request, from the client's node   a body frame on channel 0: kind uint8, channel uint16, body
//	notice, to the client's node      a method frame on the channel, with a class that AMQP does not use

// requestKind identifies a request on an extended relay. The comments describe the body.
type requestKind uint8

const (
	requestOrder    requestKind = iota // uint64: see orderAfterPublishes
	requestSettle                      // a queue.Settlement, then pairs of uint64: ranges of delivery tags
	requestDetach                      // JSON: queue IDs; see channel.detachQueues
	requestReattach                    // JSON: a list of claim, answered by a list of claimResult
	requestMeter                       // empty: see allowance
	requestAllow                       // uint32: see allowance
)

// The notices on an extended relay.
const (
	noticeReply     amqp.MethodID = 0xfff0<<16 + iota // the reply to a request
	noticeMoved                                       // uint64: this node no longer leads the queue with that ID
	noticeNotLeader                                   // replaces the reply to a method for a queue that this node does not serve; see find
	noticeAllowance                                   // uint32 and a flag: see allowance
)

// errNotLeader is the result of a method that gets noticeNotLeader.
var errNotLeader = errors.New("this node does not lead the queue")

// seqSize is the size of a sequence number in a delivery, in bytes.
const seqSize = 8

// request is a protocol.Method for relayChannel.send and relayChannel.call.
type request struct {
	kind requestKind
	body []byte
}

func (r request) Append(b []byte, channel uint16) []byte {
	b = appendRequestHead(b, r.kind, channel, len(r.body))
	return append(append(b, r.body...), amqp.FrameEnd)
}

// requestHead is the size of a request's kind and channel, in bytes.
const requestHead = 3

func appendRequestHead(b []byte, kind requestKind, channel uint16, size int) []byte {
	b = amqp.AppendFrameHeader(b, amqp.FrameBody, 0, uint32(requestHead+size))
	return binary.BigEndian.AppendUint16(append(b, byte(kind)), channel)
}

// appendSettle appends a requestSettle.
func appendSettle(b []byte, channel uint16, tags []store.Range, how queue.Settlement) []byte {
	b = append(appendRequestHead(b, requestSettle, channel, 1+16*len(tags)), byte(how))
	for _, r := range tags {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, r.From), r.To)
	}
	return append(b, amqp.FrameEnd)
}

// notice is a protocol.Method for channel.send.
type notice struct {
	id   amqp.MethodID
	body []byte
}

func (n notice) Append(b []byte, channel uint16) []byte {
	b = amqp.AppendFrameHeader(b, amqp.FrameMethod, channel, uint32(4+len(n.body)))
	b = binary.BigEndian.AppendUint32(b, uint32(n.id))
	return append(append(b, n.body...), amqp.FrameEnd)
}

// movedNotice returns the noticeMoved for q.
func movedNotice(q *queueRef) notice {
	return notice{noticeMoved, binary.BigEndian.AppendUint64(nil, q.id)}
}

// toJSON encodes a request or a reply. Their types consist of numbers, strings and slices, so that
// cannot fail.
func toJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return b
}

// serveRequest handles a request on an extended relay.
func (c *conn) serveRequest(payload []byte) error {
	if len(payload) < requestHead {
		return protocol.ErrHangUp
	}
	kind, ch, body := requestKind(payload[0]), c.channels[binary.BigEndian.Uint16(payload[1:])], payload[requestHead:]
	if kind == requestOrder {
		return c.awaitArrival(body)
	}
	if ch == nil || ch.closing { // the other node is about to get channel.close
		return nil
	}
	settles := kind == requestSettle // consecutive settlements share the wait for dead letters
	ch.beginMethod(settles)
	return ch.endMethod(settles, ch.serveRequest(kind, body))
}

func (ch *channel) serveRequest(kind requestKind, body []byte) error {
	var ids []uint64
	var claims []claim
	switch {
	case kind == requestSettle && len(body)%16 == 1 && queue.Settlement(body[0]) <= queue.Fail:
		ch.settleTags(body[1:], queue.Settlement(body[0]))
	case kind == requestDetach && json.Unmarshal(body, &ids) == nil:
		ch.detachQueues(ids)
		ch.send(notice{id: noticeReply})
	case kind == requestReattach && json.Unmarshal(body, &claims) == nil:
		ch.send(notice{noticeReply, toJSON(ch.serveClaims(claims))})
	case kind == requestMeter:
		ch.allowance.metered.Store(true)
		ch.send(notice{id: noticeReply})
	case kind == requestAllow && len(body) == 4:
		ch.allow(int64(binary.BigEndian.Uint32(body)))
	default:
		return protocol.ErrHangUp
	}
	return nil
}

// settleTags settles the deliveries in the encoded ranges of a requestSettle.
func (ch *channel) settleTags(ranges []byte, how queue.Settlement) {
	o := &ch.c.out
	o.Mu.Lock()
	for ; len(ranges) > 0; ranges = ranges[16:] {
		from, to := ch.unacked.between(binary.BigEndian.Uint64(ranges), binary.BigEndian.Uint64(ranges[8:]))
		ch.gatherSpan(from, to, how)
	}
	o.Mu.Unlock()
	ch.settleGathered(how)
}

// withSeq returns an envelope for an extended relay. It is valid until the next call.
func (t *batch) withSeq(env []byte, seq uint64) []byte {
	t.envelope = binary.BigEndian.AppendUint64(append(t.envelope[:0], env...), seq)
	return t.envelope
}
