package broker

import (
	"context"
	"log/slog"
	"time"

	"amqpd/cluster/meta"
)

// Delayed messages are not replicated, and a node is removed only while it is down and cannot be asked.
// Each node therefore records in the cluster's definitions whether it holds any, and Forget reads that.

const (
	// delayedQuiet is how long a node must hold no delayed message before it records that, so that
	// short delays do not cause a Raft entry per message. A draining or stopping node does not wait.
	delayedQuiet = 10 * time.Second
	// delayedRecordTimeout limits one attempt to update the record, and so what it adds to a stop.
	delayedRecordTimeout = 2 * time.Second
)

// watchDelayed keeps the cluster's record of this node's delayed messages current, until the broker
// stops.
func (b *Broker) watchDelayed() {
	tick := time.NewTicker(monitorInterval)
	defer tick.Stop()
	var lastHeld time.Time
	for {
		self, known := b.state.View().Node(b.id)
		if b.Delayed() > 0 {
			lastHeld = time.Now()
		}
		recent := time.Since(lastHeld) < delayedQuiet && known && !self.Draining
		if holds := b.Delayed() > 0; holds || !recent {
			_ = b.recordDelayed(b.life.ending, b.id, holds) // the next tick retries
		}
		select {
		case <-tick.C:
		case <-b.delays.first:
			lastHeld = time.Now()
		case <-b.life.done:
			if err := b.recordDelayed(context.Background(), b.id, b.Delayed() > 0); err != nil {
				b.log.Warn("could not tell the cluster whether this node holds delayed messages", slog.Int("messages", b.Delayed()), slog.Any("error", err))
			}
			return
		}
	}
}

// recordDelayed records whether a node holds delayed messages, if that has changed. It bypasses the
// audit log, because no one changed a definition.
func (b *Broker) recordDelayed(ctx context.Context, node string, holds bool) error {
	if b.state.View().HoldsDelayed(node) == holds {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, delayedRecordTimeout)
	defer cancel()
	e := raftEntry{command: meta.RecordDelayed(node, holds)}
	_, err := b.cluster.Propose(ctx, e.encode())
	return err
}
