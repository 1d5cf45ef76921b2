package mover

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	// batchMessages and batchBytes bound a batch. The bytes are estimated from the previous batch.
	batchMessages = 500
	batchBytes    = 16 << 20
	// firstBatch is the number of messages that are taken while their size is unknown.
	firstBatch = 16
	// maxAttempts limits the failed attempts on the head of a queue that has a delivery limit.
	maxAttempts = 5
	// extraBatches bounds the batches beyond the queue's length at the start, so that publishers cannot keep a move going.
	extraBatches = 5
	// requeueTimeout is how long the source may need, after releasing the lock of a dead run, to requeue what that run held.
	requeueTimeout = time.Second
)

var (
	errFull       = errors.New("the rest would exceed the length limit of the queue on the target; raise it with a policy, or consume there")
	errPublishers = errors.New("it still receives messages on the source; stop its publishers")
	errGroupWaits = errors.New("the rest is behind messages of the same groups that wait on the source")
	errAttempts   = fmt.Errorf("%d attempts have failed, and each counts towards its delivery limit on the source; "+
		"remove the cause, then pass --ignore-delivery-limit", maxAttempts)

	// errNumberedCheckpoint refuses a checkpoint that 0.2.0 or an earlier release has stored. Its last batch may be on both
	// brokers, and would be copied again.
	errNumberedCheckpoint = errors.New("an old release of amqpd has left its move unfinished")
)

// move is one run on one queue.
type move struct {
	*Mover
	queue    Queue
	source   *source
	target   *target
	watchdog *time.Timer // aborts the move unless it is reset

	state            amqp.Queue // the source's queue, when no message was held
	copied, doubtful multiset   // see checkpoint.resume
	held, attempts   int        // see checkpoint
	size             int        // of the next batch
	fresh            bool       // the last message taken was not a redelivery, so none of those behind it is
	bytes            int        // at least those in the target's queue, as the target counts them
	measured         int        // the messages in that queue that bytes includes
}

// run moves batches until the queue is empty or there is a reason to stop.
func (v *move) run(ctx context.Context) error {
	if err := v.resume(ctx); err != nil {
		return err
	}
	for quota, extra := v.state.Messages, 0; ; {
		v.watchdog.Reset(stepTimeout)
		onTarget, err := v.target.inspect(v.queue.Name)
		switch {
		case err != nil:
			return err
		case v.state.Consumers > 0:
			return v.stop(ErrConsumers)
		case v.state.Messages == 0:
			return v.finish()
		case ctx.Err() != nil:
			return v.stop(ctx.Err())
		case extra == extraBatches:
			return v.stop(errPublishers)
		case v.queue.DeliveryLimit && v.attempts >= maxAttempts && !v.Persist:
			return errAttempts
		}
		if err := v.measureRoom(ctx, onTarget.Messages); err != nil {
			return v.stop(err)
		}
		n := v.batchSize(onTarget.Messages)
		if n == 0 {
			return v.stop(errFull)
		}
		taken, err := v.step(ctx, n, onTarget)
		if err != nil {
			return err
		}
		if taken == 0 && v.queue.Grouped && v.state.Messages > 0 {
			v.attempts = 0 // no delivery was counted
			return v.stop(errGroupWaits)
		}
		if quota <= 0 || taken == 0 {
			extra++
		}
		quota -= taken
	}
}

// resume takes the locks and reads the checkpoint of an earlier run.
func (v *move) resume(ctx context.Context) error {
	for _, l := range []*link{v.target.link, v.source.link} {
		if err := l.lock(ctx, v.queue.Checkpoint()+".lock"); err != nil {
			return err
		}
	}
	onTarget, err := v.target.inspect(v.queue.Name)
	if err != nil {
		return err
	}
	countsAttempts := v.queue.DeliveryLimit && !v.Persist
	headers, err := v.target.open(v.ToRabbitMQ && !countsAttempts)
	if err != nil {
		return err
	}
	if _, isNumbered := headers["number"]; isNumbered {
		return fmt.Errorf("%w; finish that migration with amqpd 0.9.0, or delete the queue %q on both brokers, "+
			"which may copy one batch twice", errNumberedCheckpoint, v.queue.Checkpoint())
	}
	last := parseCheckpoint(headers)
	for deadline := time.Now().Add(requeueTimeout); ; {
		if v.state, err = v.source.inspect(v.queue.Name); err != nil {
			return err
		}
		if v.state.Consumers == 0 && v.state.Messages >= last.sourceLength || time.Now().After(deadline) {
			break
		}
		if err := pause(ctx, pollInterval); err != nil {
			return err
		}
	}
	v.copied, v.doubtful = last.resume(v.state.Messages, onTarget.Messages)
	if v.ToRabbitMQ {
		v.doubtful.add(v.copied.list()...)
		v.copied = multiset{}
	}
	v.attempts, v.size = last.attempts, firstBatch
	if len(last.batch) > 0 && v.state.Messages != last.sourceLength {
		v.attempts = 0 // that batch has left the source
	}
	if v.state.Messages == last.sourceLength {
		v.held = min(last.held, batchMessages)
	}
	if v.queue.Octets > 0 {
		v.size = sizeFor(v.queue.Octets)
	}
	return nil
}

// sizeFor returns the batch size for messages of the given size.
func sizeFor(bytes int) int { return min(batchMessages, max(1, batchBytes/max(1, bytes))) }

// batchSize returns how many messages to take next, or 0 if the target has no room.
func (v *move) batchSize(targetLength int) int {
	room := batchMessages
	if limit := v.queue.MaxLength; limit != nil {
		room = *limit - targetLength + len(v.copied.list())
	}
	switch {
	case room <= 0:
		return 0
	case v.held > 0 && v.queue.Quorum && !(v.queue.DeliveryLimit && v.Persist):
		// A quorum queue puts requeued messages behind those requeued earlier, so they must be taken
		// together to keep their order. attempts tracks how close they are to a delivery limit.
		return v.held
	case v.queue.DeliveryLimit && !v.fresh:
		return 1
	}
	return min(v.size, v.state.Messages, room)
}

// idle returns the checkpoint for a state in which no committed batch awaits acknowledgement.
func (v *move) idle() checkpoint {
	return checkpoint{earlier: v.copied.list(), sourceLength: v.state.Messages, held: v.held, attempts: v.attempts}
}

// take counts an attempt on the target, and takes up to n messages.
func (v *move) take(n int) ([]amqp.Delivery, error) {
	v.held, v.attempts = n, v.attempts+1
	if err := v.target.commit(nil, v.idle()); err != nil {
		return nil, err
	}
	return v.source.take(n)
}

// step moves one batch of up to n messages, and returns how many have left the source.
func (v *move) step(ctx context.Context, n int, onTarget amqp.Queue) (int, error) {
	targetLength := onTarget.Messages
	taken, err := v.take(n)
	if err != nil {
		return 0, err
	}
	rest, err := v.source.inspect(v.queue.Name)
	if err != nil || len(taken) == 0 {
		v.state, v.held = rest, 0
		return 0, err
	}
	before := v.idle()
	next := checkpoint{sourceLength: rest.Messages + len(taken), held: len(taken), attempts: v.attempts}
	var publish []*amqp.Delivery
	doubled, bytes := 0, 0
	for i := range taken {
		d, f := &taken[i], fingerprintOf(&taken[i])
		if !d.Redelivered || !v.copied.remove(f) {
			if !v.fits(d, targetLength+len(publish)) {
				break
			}
			if d.Redelivered && v.doubtful.remove(f) {
				doubled++
			}
			publish, v.bytes = append(publish, d), v.bytes+v.queue.weight(d)
		}
		next.batch, bytes = append(next.batch, f), bytes+len(d.Body)
	}
	batch := taken[:len(next.batch)]
	if len(batch) == 0 {
		return 0, errFull
	}
	next.earlier = v.copied.list()
	if v.Clustered || v.queue.MaxLength != nil || v.queue.FreeBytes != nil {
		next.targetLength = targetLength + len(publish)
	}
	err = v.commit(ctx, publish, onTarget, before, next)
	if err != nil {
		return 0, err
	}
	v.measured = targetLength + len(publish)
	if doubled > 0 && v.Doubled != nil {
		v.Doubled(v.queue, doubled)
	}
	if len(publish) > 0 {
		v.Moved(len(publish))
	}
	if v.state, err = v.source.acknowledge(batch, len(batch) == len(taken)); err != nil {
		return 0, err
	}
	if v.held = len(taken) - len(batch); v.held > 0 {
		v.state.Messages += v.held // they go back when the channel closes
		return 0, v.stop(errFull)
	}
	v.attempts, v.size, v.fresh = 0, sizeFor(bytes/len(batch)), !batch[len(batch)-1].Redelivered
	return len(batch), nil
}

// commit stores a batch on the target with the checkpoint next. If the target refuses it, the checkpoint is before again.
func (v *move) commit(ctx context.Context, batch []*amqp.Delivery, onTarget amqp.Queue, before, next checkpoint) error {
	err := v.target.commit(batch, next)
	switch {
	case hasCode(err, amqp.PreconditionFailed) || errors.Is(err, errDeleted):
		return errors.Join(err, v.target.retract(before))
	case err == nil && v.ToRabbitMQ:
		return v.checkArrival(context.WithoutCancel(ctx), onTarget, batch) // a signal lets the batch finish
	}
	return err
}

// measureRoom asks for the bytes in the target's queue if it has messages that this run has not counted: those of an earlier
// run, of publishers, or dead letters.
func (v *move) measureRoom(ctx context.Context, length int) (err error) {
	if v.queue.FreeBytes == nil || v.StoredBytes == nil || length <= v.measured {
		return nil
	}
	v.measured = length
	v.bytes, err = v.StoredBytes(ctx, v.queue, length)
	return err
}

// fits reports whether the target's queue can take d without overflowing.
func (v *move) fits(d *amqp.Delivery, targetLength int) bool {
	q := &v.queue
	return (q.MaxLength == nil || targetLength < *q.MaxLength) && (q.FreeBytes == nil || v.bytes+q.weight(d) <= *q.FreeBytes)
}

// stop ends a move between two batches and returns reason. It leaves a checkpoint only if the next run
// needs one. For a queue with a TTL, the next run needs to know that it resumes an interrupted move.
func (v *move) stop(reason error) error {
	interrupted := errors.Is(reason, context.Canceled) || errors.Is(reason, context.DeadlineExceeded)
	if len(v.copied) > 0 || v.attempts > 0 || (interrupted && v.queue.Expiring) {
		return errors.Join(reason, v.target.commit(nil, v.idle()))
	}
	return errors.Join(reason, v.finish())
}

// finish deletes the checkpoint, and then the one that a move in the other direction may have left on the source.
func (v *move) finish() error {
	if v.ToRabbitMQ {
		err := v.target.ExchangeDelete(v.queue.Checkpoint(), false, false)
		if err != nil || v.target.stranded {
			return v.target.explain(err)
		}
	}
	for _, l := range []*link{v.target.link, v.source.link} {
		if _, err := l.QueueDelete(v.queue.Checkpoint(), false, false, false); err != nil {
			return l.explain(err)
		}
	}
	return nil
}
