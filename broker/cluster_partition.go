package broker

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"amqpd/amqp"
	"amqpd/cluster"
)

// isolation is a period in which this node has no lease, because it was partitioned or suspended. The
// cluster may have changed definitions that the node does not know yet.
type isolation struct {
	mu    sync.Mutex
	lease time.Time // guarded by mu: expiry of the last lease, which identifies the period
	until time.Time // guarded by mu: when requests stop waiting for the cluster
}

// deadline returns the time at which requests stop waiting for the cluster. It counts from the first
// request of the period, because a suspended node has not seen the time pass.
func (i *isolation) deadline(lease time.Time) time.Time {
	i.mu.Lock()
	defer i.mu.Unlock()
	if !i.lease.Equal(lease) || i.until.IsZero() {
		i.lease, i.until = lease, time.Now().Add(commitTimeout)
	}
	return i.until
}

// isolated reports whether the node has no lease, so that its definitions may be stale. Another node
// may then lead its queues, and any delivery may be repeated there.
func (b *Broker) isolated() bool { return b.cluster != nil && !b.cluster.Leased() }

// mustCatchUp reports whether publishes must wait before they are routed. That is the case while the
// node is isolated, until the deadline. With PauseMinority there is no deadline.
func (b *Broker) mustCatchUp() bool {
	return b.isolated() && (b.initial.PauseMinority || b.withinIsolationTimeout())
}

// withinIsolationTimeout reports whether requests still wait for the cluster. The node must be
// isolated.
func (b *Broker) withinIsolationTimeout() bool {
	return time.Now().Before(b.peers.isolation.deadline(b.cluster.LeaseUntil()))
}

// cutOff reports whether the node has been isolated past the deadline. Its clients are better served
// by other nodes.
func (b *Broker) cutOff() bool { return b.isolated() && !b.withinIsolationTimeout() }

// catchUp waits until this node has applied all changes committed before the call, or until
// commitTimeout.
func (b *Broker) catchUp() error { return b.catchUpContext(context.Background()) }

// catchUpContext is like catchUp, but also ends with ctx.
func (b *Broker) catchUpContext(ctx context.Context) error {
	if b.cluster == nil {
		return nil
	}
	deadline := time.Now().Add(commitTimeout)
	if b.isolated() {
		deadline = b.peers.isolation.deadline(b.cluster.LeaseUntil())
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	return b.cluster.Barrier(ctx)
}

// awaitCatchUp makes an isolated node wait until it knows every definition that any client may have
// seen, or until ctx ends. After a timeout the node continues with the definitions that it has. With
// PauseMinority it returns ErrPaused instead.
func (b *Broker) awaitCatchUp(ctx context.Context) error {
	if b.isolated() && b.catchUpContext(ctx) != nil && b.initial.PauseMinority {
		return ErrPaused
	}
	return nil
}

// awaitCatchUp blocks a publisher as Broker.awaitCatchUp does. Once per read is enough: any definition
// that the client knew of was committed before the read, and a node that holds a lease after the read
// has applied it.
func (c *conn) awaitCatchUp() error {
	if !c.b.mustCatchUp() {
		return nil
	}
	c.endBatch()
	c.noteBlocked(false)
	ctx, cancel := context.WithCancel(context.Background())
	informed := make(chan struct{})
	var paused error
	go func() {
		defer close(informed)
		paused = c.b.awaitCatchUp(ctx)
	}()
	err := c.hold(informed)
	cancel()
	<-informed
	if err == nil && paused != nil && c.state != closing {
		return pausedError()
	}
	return err
}

// awaitPeers waits until all nodes have applied the definitions that this node has. A client that gets
// a reply here may use another node next, and must find the same definitions there.
func (b *Broker) awaitPeers() {
	if b.cluster == nil || b.isolated() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), commitTimeout)
	defer cancel()
	b.cluster.Spread(ctx)
}

// withCurrentDefinitions wraps a handler that depends on definitions. The node catches up first, and
// an error is returned only once it holds on all nodes. A handler that succeeds without a change must
// call awaitPeers itself before it replies.
func withCurrentDefinitions(h handler) handler {
	return func(ch *channel, m amqp.Method) error {
		if ch.c.b.awaitCatchUp(context.Background()) != nil {
			return pausedError()
		}
		err := h(ch, m)
		if err != nil {
			ch.c.b.awaitPeers()
		}
		return err
	}
}

// pauseTick is how often a node with PauseMinority checks for a majority.
const pauseTick = 500 * time.Millisecond

// ErrPaused is the error that callers other than AMQP clients get from a paused node.
var ErrPaused = fmt.Errorf("this node serves no clients: %w", cluster.ErrNoLeader)

// Paused reports whether the node refuses clients because it cannot reach a majority.
func (b *Broker) Paused() bool { return b.peers.paused.Load() }

// pausedError returns the error with which a paused node closes connections.
func pausedError() *amqp.Error { return amqp.ConnectionForced(pausedText) }

const pausedText = "broker forced connection closure with reason 'pause_minority'"

// pauseMinority is the goroutine that pauses the node when an isolation passes its deadline, and
// resumes it once it has caught up. While it is paused, its queues behave like those of a node that is
// down.
func (b *Broker) pauseMinority() {
	tick := time.NewTicker(pauseTick)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-b.life.done:
			return
		}
		switch isolated := b.isolated(); {
		case isolated && !b.Paused() && !b.withinIsolationTimeout():
			b.pause()
		case !isolated && b.Paused():
			b.peers.paused.Store(false)
			b.log.Info("this node reaches a majority of its cluster again and resumes serving clients")
		}
	}
}

// pause closes the connections of this node's clients. Relays are closed by their own nodes.
func (b *Broker) pause() {
	b.registry.mu.Lock()
	b.peers.paused.Store(true) // enter refuses connections from now on
	b.registry.mu.Unlock()
	var own []*conn
	for _, c := range b.connections() {
		if !c.origin.relayed {
			own = append(own, c)
		}
	}
	b.log.Error("this node cannot reach a majority of its cluster and serves no clients until it can (cluster-partition-handling)",
		slog.Int("connections", len(own)), slog.Any("nodes_not_heard", b.unreachableNodes()))
	forceClose(own, pausedText)
}
