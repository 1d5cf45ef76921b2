package broker

import (
	"encoding/binary"
	"encoding/json"
	"errors"

	"amqpd/internal/broker/peers/relaywire"
	"amqpd/internal/protocol"
	"amqpd/queue"
)

// errNotLeader is the result of a method that gets relaywire.NoticeNotLeader.
var errNotLeader = errors.New("this node does not lead the queue")

// errSentBack is the result of a method that gets relaywire.SentBack.
var errSentBack = errors.New("the client's node must send the method again")

// movedNotice returns the relaywire.NoticeMoved for q.
func movedNotice(q *queueRef) relaywire.Notice {
	return relaywire.Notice{ID: relaywire.NoticeMoved, Body: binary.BigEndian.AppendUint64(nil, q.id)}
}

// serveRequest handles a request on a relay.
func (c *conn) serveRequest(payload []byte) error {
	if len(payload) < relaywire.RequestHead {
		return protocol.ErrHangUp
	}
	kind, ch, body := relaywire.RequestKind(payload[0]), c.channels[binary.BigEndian.Uint16(payload[1:])], payload[relaywire.RequestHead:]
	if kind == relaywire.RequestOrder {
		return c.awaitArrival(body)
	}
	if ch != nil {
		c.tasks.Join(ch.id)
	}
	if ch == nil || ch.closing || c.state == closing { // the other node is about to get channel.close
		return nil
	}
	settles := kind == relaywire.RequestSettle || kind == relaywire.RequestFlow // consecutive settlements share the wait for dead letters
	ch.beginMethod(settles)
	return ch.endMethod(settles, ch.serveRequest(kind, body))
}

func (ch *channel) serveRequest(kind relaywire.RequestKind, body []byte) error {
	var ids []uint64
	var claims []relaywire.Claim
	switch {
	case kind == relaywire.RequestSettle && len(body)%16 == 1 && queue.Settlement(body[0]) <= queue.Decline:
		ch.settleTags(body[1:], queue.Settlement(body[0]))
	case kind == relaywire.RequestDetach && json.Unmarshal(body, &ids) == nil:
		ch.detachQueues(ids)
		ch.send(relaywire.Notice{ID: relaywire.NoticeReply})
	case kind == relaywire.RequestReattach && json.Unmarshal(body, &claims) == nil:
		ch.send(relaywire.Notice{ID: relaywire.NoticeReply, Body: relaywire.ToJSON(ch.serveClaims(claims))})
	case kind == relaywire.RequestMeter:
		ch.allowance.metered.Store(true)
		ch.send(relaywire.Notice{ID: relaywire.NoticeReply})
	case kind == relaywire.RequestAllow && len(body) == 4:
		ch.allow(int64(binary.BigEndian.Uint32(body)))
	case kind == relaywire.RequestFlow:
		ch.flow(relaywire.ParseFlow(body))
	case kind == relaywire.RequestPause:
		ch.Pause()
	case kind == relaywire.RequestResume:
		ch.Resume()
	case kind == relaywire.RequestAnnotate:
		ch.annotate(relaywire.ParseAnnotate(body))
	default:
		return protocol.ErrHangUp
	}
	return nil
}

// settleTags settles the deliveries in the encoded ranges of a relaywire.RequestSettle.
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

// withSeq returns an envelope for a relay. It is valid until the next call.
func (t *batch) withSeq(env []byte, seq uint64) []byte {
	t.envelope = binary.BigEndian.AppendUint64(append(t.envelope[:0], env...), seq)
	return t.envelope
}
