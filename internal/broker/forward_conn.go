package broker

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/confirm"
	"amqpd/internal/broker/peers/forwardwire"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/plumbing/socket"
)

// This file is a forwarder's connection. It writes the buffered messages, reads acks, and after a
// reconnect resumes at the first unacknowledged message.

// run is the forwarder's goroutine. It connects, sends, and reconnects after a failure until the
// broker stops.
func (f *forwarder) run() {
	for {
		f.reroute()
		conn, err := f.connect()
		if err != nil {
			if f.wait(err) {
				continue
			}
			return
		}
		f.mu.Lock()
		f.conn, f.downSince, f.overflowed = conn, time.Time{}, false
		f.direct, f.nextClock, f.torn = socket.DirectTo(conn), 0, false
		f.skipRerouted()
		f.breakEndedChains()
		f.rewind()
		f.mu.Unlock()
		lost := make(chan error, 1)
		go func() { lost <- f.listen(conn) }()
		f.write(conn)
		_ = conn.Close()
		err = <-lost
		f.resendPostponed()
		f.mu.Lock()
		f.conn = nil
		f.inlineUploads()
		ended := f.ended
		f.mu.Unlock()
		if ended {
			return
		}
		f.b.log.Warn("lost the connection to another node: unacknowledged messages will be resent",
			slog.String("node", f.b.node.NameOf(f.node)), slog.Any("error", err))
		time.Sleep(forwardPause)
	}
}

func (f *forwarder) connect() (net.Conn, error) {
	if f.node == f.b.node.ID() {
		return nil, errNodeDown // the queue is moving to this node
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	f.mu.Lock()
	f.cancelDial = cancel
	ended := f.ended
	f.mu.Unlock()
	if ended {
		return nil, errNodeDown
	}
	return f.b.node.Dial(ctx, f.node, serviceForward)
}

// wait pauses after a failed connection attempt, and nacks messages that have waited for
// remoteTimeout. It returns false if there will be no further attempt.
func (f *forwarder) wait(err error) bool {
	f.mu.Lock()
	f.inlineUploads()
	if f.node == f.b.node.ID() && len(f.chunks) == 0 {
		f.downSince = time.Now() // the queue that was moving here has arrived
	}
	first := f.downSince.IsZero()
	if first {
		f.downSince, f.mayReroute = time.Now(), true // reroute gives internal messages back
		if f.mayReturn() {
			f.b.log.Warn("another node is unreachable: publishes to its queues are buffered",
				slog.String("node", f.b.node.NameOf(f.node)), slog.Any("error", err))
		}
	}
	over := time.Since(f.downSince) > remoteTimeout
	ended := f.ended
	f.mu.Unlock()
	if over {
		f.refuseAll()
	}
	if ended {
		f.refuseAll()
		return false
	}
	if f.stopIfIdle() {
		return false
	}
	if first {
		return true
	}
	time.Sleep(forwardPause)
	return true
}

// mayReturn reports whether the target is another node that is still a cluster member.
func (f *forwarder) mayReturn() bool {
	_, member := f.b.state.View().Node(f.node)
	return member && f.node != f.b.node.ID()
}

// stopIfIdle ends the connection attempts if the node will not return and no message waits for it.
func (f *forwarder) stopIfIdle() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mayReturn() || len(f.chunks)+len(f.holds) > 0 {
		return false
	}
	f.running, f.downSince = false, time.Time{} // take restarts the goroutine
	return true
}

// skipRerouted appends an empty message if the newest ones were rerouted to other nodes. Relays wait
// until the target has seen those numbers (see relay_serve.go). REQUIRES mu.
func (f *forwarder) skipRerouted() {
	if f.last > max(f.acked, f.latest()) {
		f.last++
		f.append(f.last, forwardwire.Ordinary, nil, emptyPayload)
	}
}

// emptyPayload is a message without exchange, routing key, properties and body.
var emptyPayload = amqp.AppendHeaderPayload([]byte{0, 0}, 0, &amqp.PropertyList{})

// rewind moves the write position to the first unacknowledged message, and flags those that may have
// been sent before. REQUIRES mu, with no write in progress.
func (f *forwarder) rewind() {
	f.chunk, f.offset = 0, 0
	for i, c := range f.chunks {
		for at := 0; at < len(c.bytes); {
			b := c.bytes[at:]
			at += 4 + int(binary.BigEndian.Uint32(b))
			switch number := binary.BigEndian.Uint64(b[4:]); {
			case number <= f.acked: // acknowledged, but its chunk also holds newer messages
				f.chunk, f.offset = i, at
			case number <= f.sent:
				b[4+8] |= forwardwire.Resent
			}
		}
	}
}

// write sends buffered messages as they come, until the connection fails or the broker stops.
func (f *forwarder) write(conn net.Conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for !f.ended && f.conn == conn {
		pieces := f.unsent()
		if len(pieces) == 0 {
			f.more.Wait()
			continue
		}
		if !f.torn {
			pieces = f.withClock(pieces, &f.nextClock)
		}
		f.sent, f.writing, f.torn = f.last, true, false
		f.mu.Unlock()
		err := socket.WriteAll(conn, &pieces)
		f.mu.Lock()
		f.writing = false
		f.drop(f.acked) // the ack may have been faster than this goroutine
		if err != nil {
			return
		}
	}
}

// writeNow writes a few small messages without blocking, which saves waking the goroutine. It returns false if that is
// needed after all. Only take calls it, on an idle link. REQUIRES mu.
func (f *forwarder) writeNow() bool {
	const most = 4 << 10 // bytes
	if f.conn == nil || !f.direct.Possible() || f.writing || f.now >= f.nextClock || f.chunk != len(f.chunks)-1 {
		return false
	}
	rest := f.chunks[f.chunk].bytes[f.offset:]
	if len(rest) > most {
		return false
	}
	n := f.direct.WriteNow([][]byte{rest})
	f.sent, f.offset, f.torn = f.last, f.offset+n, n < len(rest)
	return !f.torn
}

// unsent returns the bytes to write next and advances the write position. The bytes do not change
// until they are acknowledged. REQUIRES mu.
func (f *forwarder) unsent() (pieces net.Buffers) {
	for ; f.chunk < len(f.chunks); f.chunk++ {
		b := f.chunks[f.chunk].bytes
		if len(b) > f.offset {
			pieces = append(pieces, b[f.offset:])
			f.offset = len(b)
		}
		if f.chunk == len(f.chunks)-1 {
			break
		}
		f.offset = 0
	}
	return pieces
}

// listen reads acks until the connection fails.
func (f *forwarder) listen(conn net.Conn) error {
	f.missed = nil
	err := forwardwire.ReadAcks(conn, f.handleAck)
	if errors.Is(err, io.EOF) {
		err = errNodeDown
	}
	f.mu.Lock()
	if f.conn == conn {
		f.conn = nil
	}
	f.mu.Unlock()
	f.more.Signal()
	return err
}

// handleAck dispatches an ack by its kind.
func (f *forwarder) handleAck(kind uint16, number uint64, list []byte) error {
	switch kind {
	case forwardwire.AckUpTo:
		f.applyMissed(number)
		return f.ack(number, list)
	case forwardwire.AckMissed:
		for ; len(list) > 0; list = list[8:] {
			f.missed = append(f.missed, binary.BigEndian.Uint64(list))
		}
	case forwardwire.AckPostponed:
		f.postpone(number, list)
	case forwardwire.AckBlocked:
		return f.block(number, list)
	case forwardwire.AckReplicated, forwardwire.AckUnknown:
		f.lateAck(number, kind == forwardwire.AckReplicated)
	default:
		return peer.ErrBadReply
	}
	return nil
}

// ack completes the messages up to upTo. refused lists the nacked ones among them, as big-endian
// uint64s.
func (f *forwarder) ack(upTo uint64, refused []byte) error {
	f.mu.Lock()
	if upTo > f.last || upTo < f.acked {
		f.mu.Unlock()
		return fmt.Errorf("%w: %d, between %d and %d", peer.ErrBadReply, upTo, f.acked, f.last)
	}
	var over []*confirm.Acks
	f.acked = upTo
	n := 0
	for ; n < len(f.waiting) && f.waiting[n].from <= upTo; n++ {
		w := f.waiting[n]
		for ; len(refused) > 0 && binary.BigEndian.Uint64(refused) <= w.to; refused = refused[8:] {
			if number := binary.BigEndian.Uint64(refused); number >= w.from {
				w.refuse(number)
			}
		}
		if w.to > upTo {
			f.waiting[n].tag += upTo + 1 - w.from
			f.waiting[n].from = upTo + 1
			break
		}
		over = append(over, w.acks)
	}
	f.waiting = append(f.waiting[:0], f.waiting[n:]...)
	f.drop(upTo)
	f.releaseUploads(upTo)
	f.releaseHolds()
	f.mu.Unlock()
	f.window.Done(upTo)
	confirm.EndAll(over)
	return nil
}

// drop frees the acknowledged chunks that have been written completely. REQUIRES mu.
func (f *forwarder) drop(upTo uint64) {
	n := 0
	for ; n < len(f.chunks) && f.chunks[n].upTo <= upTo; n++ {
		c := f.chunks[n].bytes
		if n > f.chunk || n == f.chunk && (f.writing || f.offset < len(c)) {
			break
		}
		f.bytes -= len(c)
		f.chunks[n].free()
	}
	f.chunks = slices.Delete(f.chunks, 0, n)
	if f.chunk -= n; f.chunk < 0 {
		f.chunk, f.offset = 0, 0
	}
	if f.bytes <= forwardLimit()/2 {
		f.releasePublishers()
	}
}

// refuseAll nacks all unacknowledged messages, because the node is down.
func (f *forwarder) refuseAll() {
	f.mu.Lock()
	f.inlineUploads()
	f.returnUnconfirmed()
	f.b.stats.drops.Add(undelivered.NodeDown, f.unretried())
	var refused []byte
	for _, w := range f.waiting {
		for n := w.from; n <= w.to; n++ {
			refused = binary.BigEndian.AppendUint64(refused, n)
		}
	}
	if k := len(f.chunks); k > 0 {
		f.chunk, f.offset = k-1, len(f.chunks[k-1].bytes)
	}
	last := f.last
	for i := range f.waiting {
		f.waiting[i].acks.Unknown.Store(true)
	}
	f.mu.Unlock()
	_ = f.ack(last, refused)
}

// unretried returns the number of unacknowledged messages that no source will send again. REQUIRES mu.
func (f *forwarder) unretried() (n int) {
	for _, c := range f.chunks {
		for number, one := range forwardwire.Messages(c.bytes) {
			hasQueues := binary.BigEndian.Uint16(one[forwardwire.FlagsAt+1:]) > 0 // see skipRerouted
			n += oneIf(number > f.acked && hasQueues)
		}
	}
	f.eachAwaited(f.last, func(w *ackRange, _ uint64, _ int, _ []byte) { n -= oneIf(w.retried) })
	return n
}

// end tells the forwarder to stop, without waiting.
func (f *forwarder) end() {
	f.mu.Lock()
	f.ended = true
	f.disconnect()
	f.mu.Unlock()
	f.more.Broadcast()
}

// disconnect closes the connection or aborts the dial. REQUIRES mu.
func (f *forwarder) disconnect() {
	if f.conn != nil {
		_ = f.conn.Close()
	}
	if f.cancelDial != nil {
		f.cancelDial()
	}
}
