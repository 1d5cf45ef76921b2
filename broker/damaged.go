package broker

import (
	"context"
	"log/slog"

	"amqpd/queue"
	"amqpd/store"
)

// Messages that cannot be read back. One whose bytes are gone for good is
// dropped: its entry is settled and its reference given back, so that the queue
// drains. One that the disk does not give now stays with nobody until the next
// start. Each is told of once, when it is met. Where the queue has copies, other
// nodes are asked first (damaged_fetch.go).

// unreadable logs a message that cannot be read, with where it is, and reports
// whether it is lost for good; then it counts as damaged.
func (b *Broker) unreadable(err error, where ...slog.Attr) (lost bool) {
	if lost = store.Lost(err); lost {
		b.damaged.Add(1)
	}
	b.log.LogAttrs(context.Background(), slog.LevelError, "message cannot be read",
		append(where, slog.Bool("lost", lost), slog.Any("error", err))...)
	return lost
}

// unreadable reports a message of the queue that cannot be read, and whether it is
// lost. The queue has forgotten it already if taken says so.
func (q *localQueue) unreadable(d *queue.Delivery, taken bool, err error) (lost bool) {
	lost = q.b.unreadable(err, slog.String("vhost", q.vhost.name), slog.String("queue", q.name),
		slog.Uint64("seq", d.Seq), slog.Any("position", d.Pos))
	if taken && !lost {
		q.b.damaged.Add(1)
	}
	return lost || taken
}

// undelivered says what becomes of a delivery whose message cannot be read: it is lost, or stays with
// nobody, perhaps until another node has given it. REQUIRES mu.
func (q *localQueue) undelivered(d *queue.Delivery, noAck bool, err error) (lost bool) {
	taken := noAck && !d.Stays
	if q.leader != nil && !taken && store.Lost(err) {
		q.askFor(d, err)
		return false
	}
	return q.unreadable(d, taken, err)
}

// readGot reads a message that basic.get has taken; false: it cannot be read, and is not served.
// REQUIRES mu.
func (q *localQueue) readGot(t *batch, d *queue.Delivery, noAck bool) (payload []byte, ok bool) {
	payload, err := t.reader.Read(d.Pos)
	if err != nil {
		payload, err = q.heldOf(d.Seq, err)
	}
	if err != nil && q.undelivered(d, noAck, err) && !noAck {
		q.core.Lose(t.now, nil, []store.Range{{From: d.Seq, To: d.Seq}}, &t.fx)
	}
	return payload, err == nil
}

// DamagedMessages is how many messages were dropped since the start because their
// bytes could not be read back.
func (b *Broker) DamagedMessages() uint64 { return b.damaged.Load() }
