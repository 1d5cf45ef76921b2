package broker

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster"
	"amqpd/internal/plumbing/tick"
)

// CatchUpIfSlow waits until a node that the others do not wait for, because it is slow, has every
// definition that any client may have seen. Other nodes return at once.
func (b *Broker) CatchUpIfSlow() {
	if held, current := b.node.Lease(); held && !current {
		_ = b.node.CatchUp()
	}
}

// awaitCatchUp makes an isolated or slow node wait until it knows every definition that any client may have
// seen, or until ctx ends. After a timeout the node continues with the definitions that it has. With
// PauseMinority it returns ErrPaused instead.
func (b *Broker) awaitCatchUp(ctx context.Context) error {
	if _, current := b.node.Lease(); !current && b.node.CatchUpContext(ctx) != nil && b.initial.PauseMinority {
		return ErrPaused
	}
	return nil
}

// awaitCatchUp blocks a publisher as Broker.awaitCatchUp does. Once per read is enough: any definition
// that the client knew of was committed before the read, and a node that holds a lease after the read
// has applied it.
func (c *conn) awaitCatchUp() error {
	if held, current := c.b.node.Lease(); current || !held && !c.b.node.WaitsInIsolation() {
		return nil
	}
	c.who.caller.update()
	c.noteBlocked(false)
	var paused error
	err := c.holdDuring(func(ctx context.Context) { paused = c.b.awaitCatchUp(ctx) })
	if err == nil && paused != nil && c.state != closing {
		return pausedError()
	}
	return err
}

// awaitDefinitions is Broker.awaitCatchUp for a client's method.
func (c *conn) awaitDefinitions() error {
	if _, current := c.b.node.Lease(); !current && c.catchUp() != nil && c.b.initial.PauseMinority {
		return ErrPaused
	}
	return nil
}

// catchUp is Node.CatchUp for a client's method.
func (c *conn) catchUp() (err error) {
	c.who.caller.update()
	c.batch.wait(func() { err = c.b.node.CatchUp() })
	return err
}

// awaitPeers is Node.AwaitPeers for a client's method.
func (c *conn) awaitPeers() {
	if c.b.cluster != nil {
		c.batch.wait(c.b.node.AwaitPeers)
	}
}

// holdDuring holds the current task, or else the client, until wait returns. The context ends if the connection does.
func (c *conn) holdDuring(wait func(context.Context)) error {
	c.endBatch()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if c.tasks.InTask() {
		c.batch.waitOrCancel(func() { wait(ctx) }, cancel)
		return nil
	}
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

// withCurrentDefinitions wraps a handler that depends on definitions. The node catches up first, and
// an error is returned only once it holds on all nodes. A handler that succeeds without a change must
// call awaitPeers itself before it replies.
func withCurrentDefinitions(h handler) handler {
	return func(ch *channel, m amqp.Method) error {
		if ch.c.awaitDefinitions() != nil {
			return pausedError()
		}
		err := h(ch, m)
		if err != nil {
			ch.c.awaitPeers()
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
func pausedError() *amqp.Error { return amqp.ConnectionForced(pausedText).Because(amqp.CauseShutdown) }

const pausedText = "broker forced connection closure with reason 'pause_minority'"

// pauseMinority is the goroutine that pauses the node when an isolation passes its deadline, and
// resumes it once it has caught up. While it is paused, its queues behave like those of a node that is
// down.
func (b *Broker) pauseMinority() {
	for {
		select {
		case <-tick.Next(pauseTick):
		case <-b.life.done:
			return
		}
		switch isolated := b.node.Isolated(); {
		case isolated && !b.Paused() && !b.node.WithinIsolationTimeout():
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
		slog.Int("connections", len(own)), slog.Any("nodes_not_heard", b.node.UnreachableNodes()))
	forceClose(own, pausedError())
}
