package mover

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// A stream goes to RabbitMQ over AMQP 0-9-1, which needs no plugin there. As on the way in, the progress is stored
// with the messages, so it cannot outlive them: RabbitMQ does not sync a stream, and an operator may delete it.
const (
	// headerSourceOffset holds a message's offset on the source.
	headerSourceOffset = "x-amqpd-offset"
	// headerBatch marks the first message of a batch, which is sent only when all before it are committed. It holds
	// OwnStream.LastTime, which tells the source's stream from a later one of the same name.
	headerBatch = "x-amqpd-batch"
)

var errForeignMessages = errors.New("the stream on the target has other messages; --append copies behind them, " +
	"or delete it there and pass --overwrite")

// OwnStream describes a stream of amqpd to copy to RabbitMQ.
type OwnStream struct {
	Vhost, Name string
	End         uint64 // its next offset
	LastTime    int64  // when its last message was stored, in Unix milliseconds
	// OriginEnd and ImportedEnd are the offsets at which its migration to amqpd has ended, on the broker that it came from
	// and on amqpd. Both are 0 if there was none.
	OriginEnd, ImportedEnd uint64
	// Append allows the copy to continue behind messages that others have published on the target.
	Append bool
	// Find returns the position of the first message at or after an offset, or nil if there is none.
	Find func(ctx context.Context, offset uint64) (*Position, error)
}

// Position is where and when a stream has stored a message, and the size of its body.
type Position struct {
	Offset    uint64
	Timestamp int64 // in Unix milliseconds
	Bytes     int   `json:"payload_bytes"`
}

// CopyStream publishes those messages of a stream that the target lacks, in order and at least once. It is safe to
// call again after any failure. The stream keeps its messages.
func (m *Mover) CopyStream(ctx context.Context, s OwnStream) error {
	return m.withTarget(ctx, Queue{Vhost: s.Vhost, Name: s.Name}, func(_ context.Context, to *target, watchdog *time.Timer) error {
		err := to.lock(ctx, to.queue.Checkpoint()+".lock")
		if err != nil {
			return err
		}
		c := &streamReturn{Mover: m, stream: s, target: to, watchdog: watchdog}
		err = c.run(ctx)
		cleanUp := to.reopen()
		if cleanUp == nil {
			cleanUp = to.ExchangeDelete(to.queue.Checkpoint(), false, false)
		}
		return cmp.Or(err, to.explain(cleanUp))
	})
}

// streamReturn is one run of CopyStream.
type streamReturn struct {
	*Mover
	stream   OwnStream
	target   *target
	watchdog *time.Timer // aborts the run unless it is reset
	prefetch int         // estimated from the size of one message
}

func (c *streamReturn) run(ctx context.Context) error {
	oldest, err := c.stream.Find(ctx, 0)
	if err != nil || oldest == nil {
		return err
	}
	c.prefetch = sizeFor(oldest.Bytes)
	tail, err := c.readTail(ctx)
	if err != nil {
		return err
	}
	from, err := c.resume(ctx, tail)
	if err != nil {
		return err
	}
	next, err := c.stream.Find(ctx, from)
	switch {
	case err != nil || next == nil:
		return err
	case tail.foreign && !c.stream.Append:
		return errForeignMessages
	}
	err = c.target.bindExchange()
	if err != nil {
		return err
	}
	err = c.target.begin()
	if err != nil {
		return c.target.explain(err)
	}
	return c.copyFrom(ctx, next.Offset)
}

// consume reads the stream on one of the brokers.
func (c *streamReturn) consume(ctx context.Context, b broker, offset int64) (*consumerFeed, error) {
	return consumeStream(ctx, b, Stream{Vhost: c.stream.Vhost, Name: c.stream.Name}, offset, c.prefetch)
}

// copyFrom copies up to the stream's end. Only the source's answer ends it, because silence may be a slow disk.
func (c *streamReturn) copyFrom(ctx context.Context, from uint64) error {
	f, err := c.consume(ctx, c.sourceBroker(), int64(from))
	if err != nil {
		return err
	}
	defer f.close()
	for progressed := time.Now(); time.Since(progressed) < stepTimeout; {
		c.watchdog.Reset(stepTimeout)
		first, batch, err := f.nextBatch(idleTimeout, batchBytes)
		if err != nil {
			return err
		}
		for len(batch) > 0 && first+uint64(len(batch)) > c.stream.End { // LastTime does not cover these
			batch = batch[:len(batch)-1]
		}
		if len(batch) > 0 {
			err = c.publish(first, batch)
			if err != nil {
				return err
			}
			from = first + uint64(len(batch))
			progressed = time.Now()
			if from < c.stream.End {
				continue
			}
		}
		next, err := c.stream.Find(ctx, from)
		switch {
		case err != nil || next == nil:
			return err
		case next.Offset >= c.stream.End:
			return ErrGrowing
		}
	}
	return errStalled
}

// publish commits messages that have consecutive offsets on the source.
func (c *streamReturn) publish(first uint64, batch []*amqp.Delivery) error {
	for i, d := range batch {
		makeStorable(d)
		d.Headers[headerSourceOffset] = int64(first) + int64(i)
		delete(d.Headers, headerBatch) // of an earlier round trip
	}
	batch[0].Headers[headerBatch] = c.stream.LastTime
	err := c.target.publish(batch)
	if err != nil {
		return err
	}
	err = c.target.endTransaction()
	if err == nil {
		c.Moved(len(batch))
	}
	return err
}

// streamTail is what the last messages of the target's stream say about the progress.
type streamTail struct {
	originEnd uint64         // see OwnStream
	imported  *amqp.Delivery // the last message of the migration to amqpd, if the source still has it

	atOrigin bool           // the target has imported, and no batch behind it
	copied   *amqp.Delivery // the last of the newest batch, up to its first gap
	next     uint64         // the source's offset after copied
	lastTime int64          // headerBatch of that batch
	foreign  bool           // the stream ends with a message that did not come from the source
}

// addBatch takes the target's next messages into account, and returns the offset after them.
func (t *streamTail) addBatch(first uint64, batch []*amqp.Delivery) uint64 {
	for i, d := range batch {
		t.add(first+uint64(i), d)
	}
	return first + uint64(len(batch))
}

func (t *streamTail) add(offset uint64, d *amqp.Delivery) {
	sourceOffset, marked := d.Headers[headerSourceOffset].(int64)
	lastTime, begins := d.Headers[headerBatch].(int64)
	t.foreign = !marked
	switch {
	case offset+1 == t.originEnd && t.isImported(d):
		t.atOrigin = true
		t.copied = nil
		t.foreign = false
	case marked && begins:
		t.atOrigin = false
		t.lastTime = lastTime
		fallthrough
	case marked && t.copied != nil && uint64(sourceOffset) == t.next:
		t.copied = d
		t.next = uint64(sourceOffset) + 1
	}
}

// isImported reports whether d is the original of the last imported message, and not a copy that has its offset by chance.
func (t *streamTail) isImported(d *amqp.Delivery) bool {
	offset, marked := d.Headers[headerSourceOffset].(int64)
	if t.imported == nil {
		return !marked
	}
	original, wasMarked := t.imported.Headers[headerSourceOffset].(int64)
	return marked == wasMarked && offset == original && bytes.Equal(d.Body, t.imported.Body)
}

// readTail reads ever more of the end of the target's stream, until that shows the progress or the stream's beginning.
func (c *streamReturn) readTail(ctx context.Context) (*streamTail, error) {
	q, err := c.target.inspect(c.stream.Name)
	if err != nil {
		return nil, err
	}
	var imported *amqp.Delivery
	if c.stream.ImportedEnd > 0 {
		imported, _, err = c.sourceMessage(ctx, c.stream.ImportedEnd-1)
		if err != nil {
			return nil, err
		}
	}
	tail := &streamTail{originEnd: c.stream.OriginEnd, imported: imported, foreign: q.Messages > 0}
	end, err := c.scanLastChunk(ctx, uint64(q.Messages), tail)
	for start, window := end, uint64(batchMessages); err == nil && start > 0 && !tail.atOrigin && tail.copied == nil; window *= 16 {
		start = end - min(end, window)
		err = c.scan(ctx, start, end, tail)
	}
	return tail, err
}

// scanLastChunk adds the target's last messages to tail, and returns the offset after them. RabbitMQ does not tell where
// a stream ends, and its count of messages lags, so a pause ends the scan. One that ends early costs duplicates.
func (c *streamReturn) scanLastChunk(ctx context.Context, count uint64, tail *streamTail) (end uint64, err error) {
	f, err := c.consume(ctx, c.targetBroker(), lastChunk)
	if err != nil {
		return 0, err
	}
	defer f.close()
	for deadline := time.Now().Add(dialTimeout); time.Now().Before(deadline); { // publishers must not keep the scan going
		timeout := idleTimeout
		switch {
		case count > 0 && end == 0:
			timeout = dialTimeout
		case count > 0 && end == count:
			timeout = quietTime
		}
		first, batch, err := f.nextBatch(timeout, batchBytes)
		if len(batch) == 0 {
			return end, err
		}
		end = tail.addBatch(first, batch)
	}
	return end, nil
}

// scan adds the target's messages between two offsets to tail.
func (c *streamReturn) scan(ctx context.Context, from, end uint64, tail *streamTail) error {
	f, err := c.consume(ctx, c.targetBroker(), int64(from))
	if err != nil {
		return err
	}
	defer f.close()
	for from < end {
		c.watchdog.Reset(stepTimeout)
		first, batch, err := f.nextBatch(stepTimeout, batchBytes)
		if len(batch) == 0 {
			return cmp.Or(err, errStalled)
		}
		from = tail.addBatch(first, batch)
	}
	return nil
}

// resume returns the source's offset from which to copy. It believes the target only if the source has the same message.
func (c *streamReturn) resume(ctx context.Context, tail *streamTail) (uint64, error) {
	switch {
	case tail.atOrigin && tail.imported != nil:
		return c.stream.ImportedEnd, nil
	case tail.copied == nil:
		return 0, nil
	}
	d, stored, err := c.sourceMessage(ctx, tail.next-1)
	if d == nil || stored > tail.lastTime || !bytes.Equal(d.Body, tail.copied.Body) {
		return 0, err
	}
	return tail.next, nil
}

// sourceMessage returns the source's message at an offset, or nil, and the time at which it was stored.
func (c *streamReturn) sourceMessage(ctx context.Context, offset uint64) (*amqp.Delivery, int64, error) {
	at, err := c.stream.Find(ctx, offset)
	if err != nil || at == nil || at.Offset != offset {
		return nil, 0, err
	}
	f, err := c.consume(ctx, c.sourceBroker(), int64(offset))
	if err != nil {
		return nil, 0, err
	}
	defer f.close()
	first, batch, err := f.nextBatch(stepTimeout, 1)
	switch {
	case err == nil && len(batch) == 0:
		return nil, 0, errStalled
	case err != nil || first != offset:
		return nil, 0, err
	}
	return batch[0], at.Timestamp, nil
}
