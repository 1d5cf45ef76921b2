package broker

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sort"
	"time"

	"amqpd/amqp"
)

// A forwarder's connection: what is kept goes out, answers come in, and both begin anew where the last
// connection ended.

// run connects to the node, sends, and begins anew when the connection is lost, until
// the broker stops.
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
		f.conn, f.awaySince = conn, time.Time{}
		f.passOver()
		f.rewind()
		f.mu.Unlock()
		lost := make(chan error, 1)
		go func() { lost <- f.listen(conn) }()
		f.write(conn)
		_ = conn.Close()
		err = <-lost
		f.mu.Lock()
		f.conn = nil
		ended := f.ended
		f.mu.Unlock()
		if ended {
			return
		}
		f.b.log.Warn("connection to another node is lost; what it has not answered is sent again",
			slog.String("node", f.b.nodeNamed(f.node)), slog.Any("error", err))
		time.Sleep(forwardPause)
	}
}

func (f *forwarder) connect() (net.Conn, error) {
	if f.node == f.b.id {
		return nil, errNodeAway // a queue that was about to be led elsewhere
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	f.mu.Lock()
	f.giveUp = cancel
	ended := f.ended
	f.mu.Unlock()
	if ended {
		return nil, errNodeAway
	}
	return f.b.cluster.Dial(ctx, f.node, serviceForward)
}

// wait lets some time pass before the next try. Messages that have waited for
// too long are refused. false: there is no next try.
func (f *forwarder) wait(err error) bool {
	f.mu.Lock()
	if f.node == f.b.id && len(f.chunks) == 0 {
		f.awaySince = time.Now() // the queue that was about to be led here is
	}
	if f.awaySince.IsZero() {
		f.awaySince = time.Now()
		if f.mayReturn() {
			f.b.log.Warn("another node cannot be reached: what is published to its queues waits",
				slog.String("node", f.b.nodeNamed(f.node)), slog.Any("error", err))
		}
	}
	over := time.Since(f.awaySince) > forwardPatience
	ended := f.ended
	f.mu.Unlock()
	if over {
		f.refuseAll()
	}
	if ended {
		f.refuseAll()
		return false
	}
	if f.rest() {
		return false
	}
	time.Sleep(forwardPause)
	return true
}

// mayReturn tells whether a connection to the node can ever come about.
func (f *forwarder) mayReturn() bool {
	_, member := f.b.state.View().Node(f.node)
	return member && f.node != f.b.id
}

// rest ends the attempts to reach a node that will not return, when nothing is kept for it.
func (f *forwarder) rest() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mayReturn() || len(f.chunks)+len(f.holds) > 0 {
		return false
	}
	f.running, f.awaySince = false, time.Time{} // take begins anew
	return true
}

// passOver adds a message for no queue if the latest ones went to other nodes: relays wait until their node has
// come as far as these (relay_order.go). REQUIRES mu.
func (f *forwarder) passOver() {
	if f.last > max(f.answered, f.latest()) {
		f.last++
		f.append(f.last, forwardPatient, nil, emptyPayload)
	}
}

// emptyPayload is a message without exchange, routing key, properties and body.
var emptyPayload = amqp.AppendHeaderPayload([]byte{0, 0}, 0, &amqp.PropertyList{})

// rewind has everything sent that is not answered, and marks what may have been
// there before. REQUIRES mu, and nobody writes.
func (f *forwarder) rewind() {
	f.piece, f.offset = 0, 0
	for i, c := range f.chunks {
		for at := 0; at < len(c.octets); {
			b := c.octets[at:]
			at += 4 + int(binary.BigEndian.Uint32(b))
			switch number := binary.BigEndian.Uint64(b[4:]); {
			case number <= f.answered: // its chunk is still there because of others
				f.piece, f.offset = i, at
			case number <= f.sent:
				b[4+8] |= forwardAgain
			}
		}
	}
}

// write sends what there is and what comes, until the connection is lost or the
// broker stops.
func (f *forwarder) write(conn net.Conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for !f.ended && f.conn == conn {
		pieces := f.unsent()
		if len(pieces) == 0 {
			f.more.Wait()
			continue
		}
		f.sent = f.last
		f.mu.Unlock()
		_, err := pieces.WriteTo(conn)
		f.mu.Lock()
		if err != nil {
			return
		}
	}
}

// unsent takes what is to be written next. The bytes stay as they are until they are
// answered. REQUIRES mu.
func (f *forwarder) unsent() (pieces net.Buffers) {
	for ; f.piece < len(f.chunks); f.piece++ {
		b := f.chunks[f.piece].octets
		if len(b) > f.offset {
			pieces = append(pieces, b[f.offset:])
			f.offset = len(b)
		}
		if f.piece == len(f.chunks)-1 {
			break
		}
		f.offset = 0
	}
	return pieces
}

// listen takes answers until the connection is lost.
func (f *forwarder) listen(conn net.Conn) error {
	err := f.answers(conn)
	f.refusePostponed()
	f.mu.Lock()
	if f.conn == conn {
		f.conn = nil
	}
	f.mu.Unlock()
	f.more.Signal()
	return err
}

func (f *forwarder) answers(conn net.Conn) error {
	buf := make([]byte, 64<<10)
	held := 0
	for {
		n, err := conn.Read(buf[held:])
		held += n
		b := buf[:held]
		for len(b) >= answerHead {
			head := binary.BigEndian.Uint16(b[8:])
			size := answerHead + 8*int(head&answerCount)
			if size > len(buf) {
				return errAnswer
			}
			if len(b) < size {
				break
			}
			if err := f.hear(head&^answerCount, binary.BigEndian.Uint64(b), b[answerHead:size]); err != nil {
				return err
			}
			b = b[size:]
		}
		held = copy(buf, b)
		if err != nil {
			if errors.Is(err, io.EOF) {
				return errNodeAway
			}
			return err
		}
	}
}

// hear takes an answer of any kind.
func (f *forwarder) hear(kind uint16, number uint64, list []byte) error {
	switch kind {
	case answerUpTo:
		return f.answer(number, list)
	case answerPostponed:
		f.postpone(number, list)
	case answerTaken, answerUnknown:
		f.answerLate(number, kind == answerTaken)
	default:
		return errAnswer
	}
	return nil
}

// answer ends the messages up to a number.
func (f *forwarder) answer(upTo uint64, refused []byte) error {
	f.mu.Lock()
	if upTo > f.last || upTo < f.answered {
		f.mu.Unlock()
		return fmt.Errorf("%w: %d, between %d and %d", errAnswer, upTo, f.answered, f.last)
	}
	var over []awaited
	f.answered = upTo
	n := 0
	for ; n < len(f.awaited) && f.awaited[n].from <= upTo; n++ {
		w := f.awaited[n]
		for ; len(refused) > 0 && binary.BigEndian.Uint64(refused) <= w.to; refused = refused[8:] {
			if number := binary.BigEndian.Uint64(refused); number >= w.from {
				w.refuse(number)
			}
		}
		if w.to > upTo {
			f.awaited[n].tag += upTo + 1 - w.from
			f.awaited[n].from = upTo + 1
			break
		}
		over = append(over, w)
	}
	f.awaited = append(f.awaited[:0], f.awaited[n:]...)
	n = 0
	for n < len(f.unconfirmed) && f.unconfirmed[n].number <= upTo {
		n++
	}
	f.unconfirmed = slices.Delete(f.unconfirmed, 0, n)
	f.drop(upTo)
	f.letGo()
	f.mu.Unlock()
	for _, w := range over {
		w.answers.end(1)
	}
	return nil
}

// drop lets go of chunks that are answered, so that nobody writes them any more.
// REQUIRES mu.
func (f *forwarder) drop(upTo uint64) {
	n := 0
	for ; n < len(f.chunks) && f.chunks[n].upTo <= upTo; n++ {
		c := f.chunks[n].octets
		if n > f.piece || n == f.piece && f.offset < len(c) {
			break
		}
		f.octets -= len(c)
		large.Put(c)
	}
	f.chunks = slices.Delete(f.chunks, 0, n)
	if f.piece -= n; f.piece < 0 {
		f.piece, f.offset = 0, 0
	}
	if f.room != nil && f.octets <= forwardHigh/2 {
		close(f.room)
		f.room = nil
	}
}

// refuseAll answers everything in the place of the node, which is away.
func (f *forwarder) refuseAll() {
	f.mu.Lock()
	returned := f.giveBack()
	var refused []byte
	for n := f.answered + 1; n <= f.last; n++ {
		refused = binary.BigEndian.AppendUint64(refused, n)
	}
	if k := len(f.chunks); k > 0 {
		f.piece, f.offset = k-1, len(f.chunks[k-1].octets)
	}
	last := f.last
	for i := range f.awaited {
		f.awaited[i].answers.absent.Store(true)
	}
	f.mu.Unlock()
	_ = f.answer(last, refused)
	for _, c := range returned {
		c.out.flush()
	}
}

// end has the forwarder stop soon.
func (f *forwarder) end() {
	f.mu.Lock()
	f.ended = true
	f.leave()
	f.mu.Unlock()
	f.more.Broadcast()
}

// leave ends the connection, or the attempt at one. REQUIRES mu.
func (f *forwarder) leave() {
	if f.conn != nil {
		_ = f.conn.Close()
	}
	if f.giveUp != nil {
		f.giveUp()
	}
}

// A forwarder does not keep messages whose answer the other node has postponed, lest they use up the room of
// all other queues. It keeps who waits for them.

// postpone has those who wait for some messages wait for a ticket, too. ranges are pairs of first and last number.
func (f *forwarder) postpone(ticket uint64, ranges []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.postponed == nil {
		f.postponed = map[uint64][]awaited{}
	}
	for ; len(ranges) >= 16; ranges = ranges[16:] {
		from, to := binary.BigEndian.Uint64(ranges), binary.BigEndian.Uint64(ranges[8:])
		first := sort.Search(len(f.awaited), func(i int) bool { return f.awaited[i].to >= from })
		for _, w := range f.awaited[first:] {
			if w.from > to {
				break
			}
			skipped := max(from, w.from) - w.from
			w.from, w.to, w.tag = w.from+skipped, min(w.to, to), w.tag+skipped
			w.answers.left.Add(1)
			f.postponed[ticket] = append(f.postponed[ticket], w)
		}
	}
}

// answerLate ends the wait for a ticket. Unless its messages are taken, nobody knows whether their queue has them.
func (f *forwarder) answerLate(ticket uint64, taken bool) {
	f.mu.Lock()
	waiting := f.postponed[ticket]
	delete(f.postponed, ticket)
	f.mu.Unlock()
	for _, w := range waiting {
		if !taken {
			w.giveUp()
		}
		w.answers.end(1)
	}
}

// refusePostponed ends all tickets: they count on one connection only.
func (f *forwarder) refusePostponed() {
	f.mu.Lock()
	tickets := slices.Sorted(maps.Keys(f.postponed))
	f.mu.Unlock()
	for _, ticket := range tickets {
		f.answerLate(ticket, false)
	}
}

// unconfirmed is a mandatory message that is on its way to its only queue, and whose publisher hears no
// confirm of it. It is returned if the queue's node stays away.
type unconfirmed struct {
	number uint64
	ch     *channel
}

// giveBack returns the unconfirmed messages that the node has not answered, and the connections that
// are to be flushed. REQUIRES mu.
func (f *forwarder) giveBack() (to []*conn) {
	left := f.unconfirmed
	f.unconfirmed = nil
	for _, c := range f.chunks {
		for b := c.octets; len(b) > 0 && len(left) > 0; b = b[4+binary.BigEndian.Uint32(b):] {
			one := b[4 : 4+binary.BigEndian.Uint32(b)]
			number := binary.BigEndian.Uint64(one)
			for len(left) > 0 && left[0].number < number { // it went to another node
				left = left[1:]
			}
			if len(left) == 0 || left[0].number != number {
				continue
			}
			var m batchMessage
			m.take(one[forwardHead+8*int(binary.BigEndian.Uint16(one[9:])):])
			ch := left[0].ch
			o := &ch.c.out
			o.mu.Lock()
			if !o.closed && !ch.ended {
				ch.writeReturn(&m)
				if !slices.Contains(to, ch.c) {
					to = append(to, ch.c)
				}
			}
			o.mu.Unlock()
		}
	}
	return to
}

// forget leaves those to others that go to another node, which are in ascending order. REQUIRES mu.
func (f *forwarder) forget(left []leftover) {
	f.unconfirmed = slices.DeleteFunc(f.unconfirmed, func(u unconfirmed) bool {
		for len(left) > 0 && left[0].number < u.number {
			left = left[1:]
		}
		return len(left) > 0 && left[0].number == u.number
	})
}
