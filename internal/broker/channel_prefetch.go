package broker

import (
	"encoding/binary"
	"sync/atomic"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/peers/relaywire"
)

// A channel-wide prefetch limit (basic.qos with global) is enforced by the node of the queues, as long
// as there is only one. Once a channel uses several nodes, the client's own node keeps the count, and
// the others deliver only what it allows them:
//
//	client's node                      queue's node
//	              ◄─ NoticeAllowance   a message is waiting
//	counts n      ── RequestAllow ─►   delivers up to n
//	uncounts rest ◄─ NoticeAllowance   the rest, and whether messages are still waiting
//
// Room that is not used comes back at once, so an idle queue holds none.

// allowance is the state of a relay's channel on the queue's node.
type allowance struct {
	metered atomic.Bool  // the client's node keeps the count
	left    atomic.Int64 // deliveries that may still be made
	wanted  atomic.Bool  // a delivery was refused since the last relaywire.RequestAllow
	told    bool         // the client's node knows that; only the reader uses it
}

// share is the state of a relay's channel on the client's node.
type share struct {
	metered  bool  // relaywire.RequestMeter was sent
	wanted   bool  // guarded by out.Mu: the other node waits for room
	reserved int64 // guarded by out.Mu: room that it was given and has neither used nor returned
}

// takeAllowance reserves one delivery on a metered channel, or asks the client's node for room.
func (ch *channel) takeAllowance() bool {
	a := &ch.allowance
	for left := a.left.Load(); left > 0; left = a.left.Load() {
		if a.left.CompareAndSwap(left, left-1) {
			return true
		}
	}
	if !a.wanted.Swap(true) {
		ch.c.post(ch.reportAllowance)
	}
	return false
}

// returnAllowance undoes takeAllowance.
func (ch *channel) returnAllowance() {
	ch.allowance.left.Add(1)
	ch.c.post(ch.reportAllowance)
}

// allow handles a relaywire.RequestAllow.
func (ch *channel) allow(n int64) {
	a := &ch.allowance
	a.told = false
	a.wanted.Store(false)
	a.left.Add(n)
	ch.redispatch()
	ch.reportAllowance()
}

// reportAllowance returns unused room to the client's node, and tells it if more is wanted.
func (ch *channel) reportAllowance() {
	a := &ch.allowance
	rest, wanted := a.left.Swap(0), a.wanted.Load()
	if ch.closing || rest == 0 && wanted == a.told {
		return
	}
	a.told = wanted
	body := append(binary.BigEndian.AppendUint32(nil, uint32(rest)), 0)
	if wanted {
		body[4] = 1
	}
	ch.send(relaywire.Notice{ID: relaywire.NoticeAllowance, Body: body})
}

// shareLimit makes this node keep the count, if the channel has a limit and uses several nodes. local
// means that it is about to consume from a queue on this node.
func (ch *channel) shareLimit(local bool) {
	if ch.limit.Load() == 0 {
		return
	}
	nodes := 0
	if local || ch.rotation.Len() > 0 {
		nodes++
	}
	for range ch.relayChannels() {
		nodes++
	}
	for rc := range ch.relayChannels() {
		if nodes > 1 && !rc.share.metered {
			rc.share.metered = true
			_, _ = rc.call(relaywire.Request{Kind: relaywire.RequestMeter}, false) // a lost relay delivers nothing more
		}
	}
}

// allowRemote gives the room under the limit to one of the nodes that wait for it, chosen at random.
func (ch *channel) allowRemote() {
	o := &ch.c.out
	for rc := range ch.relayChannels() {
		var n int64
		o.Mu.Lock()
		if rc.share.wanted && !rc.isLost() {
			n = ch.reserveRoom()
			rc.share.wanted, rc.share.reserved = n == 0, rc.share.reserved+n
		}
		o.Mu.Unlock()
		if n > 0 {
			rc.send(relaywire.Request{Kind: relaywire.RequestAllow, Body: binary.BigEndian.AppendUint32(nil, uint32(n))})
			rc.flushWithBatch()
			return
		}
	}
}

// reserveRoom counts all room under the limit as used, and returns how much that was.
func (ch *channel) reserveRoom() int64 {
	for {
		limit, counted := ch.limit.Load(), ch.counted.Load()
		if counted >= limit {
			return 0
		}
		if ch.counted.CompareAndSwap(counted, limit) {
			return limit - counted
		}
	}
}

// count counts a delivery from the other node against the limit, unless room was reserved for it.
// REQUIRES out.Mu.
func (rc *relayChannel) count(src *source) {
	switch {
	case !src.counted:
	case rc.share.reserved > 0 && src.subscribed:
		rc.share.reserved--
	default:
		rc.ch.counted.Add(1)
	}
}

// allowed handles a relaywire.NoticeAllowance. REQUIRES out.Mu.
func (rc *relayChannel) allowed(body []byte) error {
	if len(body) != 5 {
		return peer.ErrBadReply
	}
	rc.share.wanted = body[4] != 0
	rc.unreserve(int64(binary.BigEndian.Uint32(body)))
	return nil
}

// unreserve takes back up to n of the room that the other node was given. REQUIRES out.Mu.
func (rc *relayChannel) unreserve(n int64) {
	n = min(n, rc.share.reserved)
	rc.share.reserved -= n
	rc.ch.freeRoom(n)
}

// freeRoom uncounts n deliveries that were not made. No acknowledgement will follow for them, so it has the reader offer
// the room to the waiting consumers. Any goroutine may call it.
func (ch *channel) freeRoom(n int64) {
	if ch.counted.Add(-n) < ch.limit.Load() {
		ch.c.post(func() {
			ch.c.batch.tick()
			ch.redispatch()
		})
	}
}
