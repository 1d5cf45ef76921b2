package broker

import (
	"context"
	"time"

	"amqpd/amqp"
	"amqpd/internal/api/archive"
	"amqpd/internal/broker/backup"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/stream"
	"amqpd/store"
)

// restoreCommitWait is how long Restore waits for a stream's replicas.
const restoreCommitWait = 30 * time.Second

// streamSnapshot returns the snapshot of a stream. REQUIRES mu.
func (q *localQueue) streamSnapshot() backup.Snapshot {
	return backup.OfStream(q.id, q.resource(), q.led.log, func() bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		return q.gone
	})
}

// restoreStream is Restore for a block of a stream.
func (b *Broker) restoreStream(ctx context.Context, to RestoreTarget, block []byte) error {
	items, err := backup.ParseStreamBlock(block, uint64(to.Jump), uint64(to.Floor))
	if err != nil {
		return amqp.PreconditionFailed(0, "%v", err)
	}
	if err := b.awaitRoomToRestore(ctx); err != nil {
		return err
	}
	what := archive.Source{Vhost: to.Vhost, Name: to.Name, Stream: true}
	var r *queueRef
	if v := b.vhost(to.Vhost); v != nil {
		r = v.queue(to.Name)
	}
	if r == nil || r.stream == nil {
		return amqp.NotFound(0, "no %s", what)
	}
	q := r.here()
	if q == nil || r.minority() {
		return peer.Unavailable(what.String() + " has no leader here, or too few replicas in sync")
	}
	room, fits := b.store.AwaitRoom(store.Need{Bytes: len(block), Largest: len(block)}, store.Briefly)
	if !fits {
		return peer.Unavailable("the disk has no room for the messages")
	}
	defer room.Release()
	ctx, cancel := context.WithTimeout(ctx, restoreCommitWait)
	defer cancel()
	continues := true
	if !q.commit(ctx, func(w *stream.Writer) {
		if !to.Append {
			items, continues = backup.ItemsAfter(items, q.led.log.Stats().EndOffset, to.Again)
		}
		for _, it := range items {
			backup.RestoreItem(w, it, !to.Append)
		}
	}) {
		return peer.Unavailable(what.String() + " did not confirm the messages")
	}
	if !continues {
		return amqp.PreconditionFailed(0, "%s has other messages at these offsets; stop its publishers", what)
	}
	return nil
}
