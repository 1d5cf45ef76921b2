package broker

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/queues/streamread"
	"amqpd/internal/broker/stats/clientrate"
	"amqpd/internal/stream"
)

// kickLater kicks p when the batch ends, so that the acknowledgements of one read cause one kick.
func (t *batch) kickLater(p *streamread.Pump) {
	if n := len(t.pumps); n == 0 || t.pumps[n-1] != p {
		t.pumps = append(t.pumps, p)
	}
}

// streamReader is one stream as read by a consumer of 0-9-1 or a subscription of the stream protocol.
type streamReader struct {
	ref    *streamRef
	c      *conn
	pump   *streamread.Pump
	filter *stream.Filter // or nil
	memory int64          // bytes of its consumer, or 0 in the stream protocol
	cursor streamread.Cursor
	member *streamread.Member // nil outside a group
	right  readRight

	deleted  func()                    // called by the connection's reader after the stream's deletion
	describe func(*StreamConsumerView) // fills in what only the owner knows

	consumed atomic.Uint64 // messages delivered
	next     atomic.Uint64 // the offset after the last of them

	rateMu sync.Mutex
	rate   clientrate.Meter // of consumed; guarded by rateMu
}

// start lists the reader with its stream and its connection, and joins its group.
func (k *streamReader) start(id amqp.MethodID) error {
	r := k.ref
	k.cursor.Init(r.reading, k.filter, k.pump.Kick)
	if !r.reading.Attach(&k.cursor, k.member, k) {
		return k.c.noQueue(id, r.name)
	}
	k.c.out.Mu.Lock()
	k.c.lists.readers = append(k.c.lists.readers, k)
	k.c.out.Mu.Unlock()
	return nil
}

// unlist undoes start, except that a member stays in its group until leave. It may be called twice.
func (k *streamReader) unlist() {
	k.ref.reading.Detach(&k.cursor)
	k.c.out.Mu.Lock()
	k.c.lists.readers = slices.DeleteFunc(k.c.lists.readers, func(other *streamReader) bool { return other == k })
	k.c.out.Mu.Unlock()
}

// count records that n messages were delivered, which end before the offset next.
func (k *streamReader) count(n, next uint64) {
	k.consumed.Add(n)
	k.next.Store(next)
	k.rateMu.Lock()
	k.rate.Add(k.c.b.clock(), uint32(n))
	k.rateMu.Unlock()
	k.ref.reading.CountDelivered(n)
}

// handoverTimeout is how long a client may take to give up its turn, or to answer that it has one.
const handoverTimeout = time.Minute

// evict closes the connection of a member that holds up its group.
func (k *streamReader) evict() {
	k.c.codec.Close(amqp.ConnectionForced("a member of group '%s' of %s did not complete a handover within %d s",
		k.member.Group(), k.ref.resource(), int(handoverTimeout.Seconds())).Because(amqp.CauseConsumerTimeout))
}

// handoverDeadline limits how long a group waits for a client.
type handoverDeadline struct{ timer *time.Timer }

// start makes the connection's reader call expired after handoverTimeout, unless the wait has already begun.
func (d *handoverDeadline) start(expired func(), c *conn) {
	if d.timer == nil {
		d.timer = time.AfterFunc(handoverTimeout, func() { c.post(expired) })
	}
}

// stop ends the wait.
func (d *handoverDeadline) stop() {
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
	}
}
