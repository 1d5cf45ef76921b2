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
func (b *Broker) isolated() bool {
	held, _ := b.lease()
	return !held
}

// pacedCluster is a Cluster in which the others do not wait for a slow node, like *cluster.Node.
type pacedCluster interface {
	Lease() (held, current bool)
	CatchUp(ctx context.Context) error
}

// lease reports whether the node has a lease, and whether it also has every definition that any client
// may have seen. A slow node has only the lease.
func (b *Broker) lease() (held, current bool) {
	switch c := b.cluster.(type) {
	case nil:
		return true, true
	case pacedCluster:
		return c.Lease()
	default:
		held = c.Leased()
		return held, held
	}
}

// holdsLease reports whether no other node can have taken over this node's work. That is also true of a slow node.
func (b *Broker) holdsLease() bool {
	held, _ := b.lease()
	return held
}

// CatchUpIfSlow waits until a node that the others do not wait for, because it is slow, has every
// definition that any client may have seen. Other nodes return at once.
func (b *Broker) CatchUpIfSlow() {
	if held, current := b.lease(); held && !current {
		_ = b.catchUp()
	}
}

// mustCatchUp reports whether the broker's own publishes must be put off. That is the case while the
// node is isolated, until the deadline. A slow node catches up during the call instead, because it may
// stay slow for good.
func (b *Broker) mustCatchUp() bool {
	if held, current := b.lease(); held {
		return !current && b.catchUp() != nil
	}
	return b.waitsInIsolation()
}

// waitsInIsolation reports whether an isolated node still holds back publishes. With PauseMinority there
// is no deadline.
func (b *Broker) waitsInIsolation() bool {
	return b.initial.PauseMinority || b.withinIsolationTimeout()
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
	if c, paced := b.cluster.(pacedCluster); paced {
		return c.CatchUp(ctx)
	}
	return b.cluster.Barrier(ctx)
}

// awaitCatchUp makes an isolated or slow node wait until it knows every definition that any client may have
// seen, or until ctx ends. After a timeout the node continues with the definitions that it has. With
// PauseMinority it returns ErrPaused instead.
func (b *Broker) awaitCatchUp(ctx context.Context) error {
	if _, current := b.lease(); !current && b.catchUpContext(ctx) != nil && b.initial.PauseMinority {
		return ErrPaused
	}
	return nil
}

// awaitCatchUp blocks a publisher as Broker.awaitCatchUp does. Once per read is enough: any definition
// that the client knew of was committed before the read, and a node that holds a lease after the read
// has applied it.
func (c *conn) awaitCatchUp() error {
	if held, current := c.b.lease(); current || !held && !c.b.waitsInIsolation() {
		return nil
	}
	c.noteBlocked(false)
	var paused error
	err := c.holdDuring(func(ctx context.Context) { paused = c.b.awaitCatchUp(ctx) })
	if err == nil && paused != nil && c.state != closing {
		return pausedError()
	}
	return err
}

// holdDuring stops reading from the client until wait returns. The context ends if the connection does.
func (c *conn) holdDuring(wait func(context.Context)) error {
	c.endBatch()
	ctx, cancel := context.WithCancel(context.Background())
	over := make(chan struct{})
	go func() {
		defer close(over)
		wait(ctx)
	}()
	err := c.hold(over)
	cancel()
	<-over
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
