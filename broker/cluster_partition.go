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

// isolation is a time in which others may have changed the definitions without this node: it was cut
// off, or stood still, and does not know yet what it has missed.
type isolation struct {
	mu    sync.Mutex
	lease time.Time // that ended before it; guarded by mu
	end   time.Time // of the patience of those who ask; guarded by mu
}

// patience returns until when those who ask about definitions wait. It is counted from the first of
// them, because a node that stood still has not noticed for how long.
func (i *isolation) patience(lease time.Time) time.Time {
	i.mu.Lock()
	defer i.mu.Unlock()
	if !i.lease.Equal(lease) || i.end.IsZero() {
		i.lease, i.end = lease, time.Now().Add(decisionPatience)
	}
	return i.end
}

// isolated tells whether the definitions may have changed without this node. Another one may lead its
// queues by now, so whatever they deliver may come twice.
func (b *Broker) isolated() bool { return b.cluster != nil && !b.cluster.Leased() }

// uninformed tells whether messages have to wait before they are routed: the node is isolated, and the
// patience of that is not over. A node that pauses then goes by nothing that may be old.
func (b *Broker) uninformed() bool { return b.isolated() && (b.o.PauseMinority || b.patient()) }

// patient tells whether those who ask about definitions still wait. REQUIRES that the node is isolated.
func (b *Broker) patient() bool {
	return time.Now().Before(b.isolation.patience(b.cluster.LeaseUntil()))
}

// cutOff tells whether the node has been isolated for longer than anybody waits. Its clients find more on
// other nodes.
func (b *Broker) cutOff() bool { return b.isolated() && !b.patient() }

// catchUp returns when this node knows all that was agreed on before, or has tried to find out for long.
func (b *Broker) catchUp() error { return b.catchUpWhile(context.Background()) }

// catchUpWhile is catchUp for those who wait no longer than ctx.
func (b *Broker) catchUpWhile(ctx context.Context) error {
	if b.cluster == nil {
		return nil
	}
	patience := time.Now().Add(decisionPatience)
	if b.isolated() {
		patience = b.isolation.patience(b.cluster.LeaseUntil())
	}
	ctx, cancel := context.WithDeadline(ctx, patience)
	defer cancel()
	return b.cluster.Barrier(ctx)
}

// inform returns when this node knows all that any client was told about definitions, or ctx ends. Where
// that takes too long, what it knows has to do until it hears of the others again; the error is that
// the node pauses instead.
func (b *Broker) inform(ctx context.Context) error {
	if b.isolated() && b.catchUpWhile(ctx) != nil && b.o.PauseMinority {
		return ErrPaused
	}
	return nil
}

// informPublisher holds a client that publishes, as inform does. The reader calls it once for what one
// Read brought: whatever any client was told before it published was true before that, and a node that
// has a lease later knows it.
func (c *conn) informPublisher() error {
	if !c.b.uninformed() {
		return nil
	}
	c.settleBatch()
	c.heldBack(false)
	ctx, cancel := context.WithCancel(context.Background())
	informed := make(chan struct{})
	var paused error
	go func() {
		defer close(informed)
		paused = c.b.inform(ctx)
	}()
	err := c.hold(informed)
	cancel()
	<-informed
	if err == nil && paused != nil && c.state != closing {
		return pausedClosure()
	}
	return err
}

// spread returns when clients of all nodes find the definitions that this one has: who is told of what
// others are about to change may ask another node next, or is the client of one that knows less.
func (b *Broker) spread() {
	if b.cluster == nil || b.isolated() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), decisionPatience)
	defer cancel()
	b.cluster.Spread(ctx)
}

// informed is a handler of a method that goes by definitions: it begins with what all nodes know, and a
// refusal holds on all of them. A handler that changes nothing calls spread itself before it answers.
func informed(h handler) handler {
	return func(ch *channel, m amqp.Method) error {
		if ch.c.b.inform(context.Background()) != nil {
			return pausedClosure()
		}
		err := h(ch, m)
		if err != nil {
			ch.c.b.spread()
		}
		return err
	}
}

// pauseTick is how often a node that is to pause without a majority looks whether it has one.
const pauseTick = 500 * time.Millisecond

// ErrPaused is what those are told who are no AMQP clients.
var ErrPaused = fmt.Errorf("this node serves no clients: %w", cluster.ErrNoLeader)

// Paused tells whether the node serves no clients, because it does not reach a majority.
func (b *Broker) Paused() bool { return b.paused.Load() }

// pausedClosure is what AMQP clients are told.
func pausedClosure() *amqp.Error { return amqp.ConnectionForced(pausedText) }

const pausedText = "broker forced connection closure with reason 'pause_minority'"

// pauseMinority stops serving clients when the patience of an isolation is over, and serves them again
// when the node has caught up. Until the others are heard its queues are as those of a node that is
// away. It is a goroutine until the broker stops.
func (b *Broker) pauseMinority() {
	tick := time.NewTicker(pauseTick)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-b.done:
			return
		}
		switch isolated := b.isolated(); {
		case isolated && !b.Paused() && !b.patient():
			b.pause()
		case !isolated && b.Paused():
			b.paused.Store(false)
			b.log.Info("this node reaches a majority of its cluster again, and serves clients")
		}
	}
}

// pause ends the connections of this node's clients. Those of other nodes are ended there.
func (b *Broker) pause() {
	b.mu.Lock()
	b.paused.Store(true) // no connection is opened from here on
	b.mu.Unlock()
	var own []*conn
	for _, c := range b.connections() {
		if !c.relayed {
			own = append(own, c)
		}
	}
	b.log.Error("this node does not reach a majority of its cluster, and serves no clients until it does (cluster-partition-handling)",
		slog.Int("connections", len(own)), slog.Any("nodes_not_heard", b.unheard()))
	forceClose(own, pausedText)
}
