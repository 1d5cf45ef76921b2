package broker

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/exchange"
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/tick"
)

// In a cluster a delayed exchange has one shared delay queue, which is replicated. A node has messages in its
// own delay queue only from before it joined, or from a release without shared delay queues. It hands them
// over as dead letters that keep their due time.
//
// A node is removed only while it is down and cannot be asked. Each node therefore records in the cluster's
// definitions whether it still has such messages, and Forget reads that.

const (
	// delayedQuiet is how long a node must hold no delayed message before it records that, so that
	// short delays do not cause a Raft entry per message. A draining or stopping node does not wait.
	delayedQuiet = 10 * time.Second
	// delayedRecordTimeout limits one attempt to update the record, and so what it adds to a stop.
	delayedRecordTimeout = 2 * time.Second
)

// useDelayQueues runs before c is proposed, so that a delayed exchange that c declares has replicas from the start.
func (b *Broker) useDelayQueues(c meta.Command) error {
	put, is := c.(meta.PutExchange)
	if !is || put.Exchange.Type != exchange.DelayedMessage || b.node.Single() {
		return nil
	}
	view := b.state.View()
	switch {
	case put.Exchange.AutoDelete && !view.UsesQueueEnds(): // see deferAutoDeletes
		return b.Apply(meta.Batch{Commands: []meta.Command{meta.AddDelayQueues{}, meta.EndQueues{}}})
	case !view.UsesDelayQueues():
		return b.Apply(meta.AddDelayQueues{})
	}
	return nil
}

// addDelayQueues gives a shared delay queue to exchanges that predate them, or that lost theirs with a node.
func (u *clusterMonitor) addDelayQueues() {
	lacks := func(d *delayedExchange) bool { return d.shared.Load() == nil }
	if slices.ContainsFunc(u.b.delayedExchanges(), lacks) {
		u.b.maintain(meta.AddDelayQueues{})
	}
}

// placeDelayQueues makes finish apply ha-min-in-sync to the delay queues among new queues, before their declare is
// answered. The state machine places them without policies, as all releases do. REQUIRES definitions.
func (b *Broker) placeDelayQueues(added []*meta.Queue, todo *followUp) {
	setsMinimum := func(p meta.Policy) bool { return p.Definition["ha-min-in-sync"] != nil }
	for _, d := range added {
		if d.DelaysFor == "" {
			continue
		}
		v, view := b.vhost(d.Vhost), b.state.View()
		policies := slices.Concat(view.Policies(d.Vhost), view.OperatorPolicies(d.Vhost))
		if v != nil && slices.ContainsFunc(policies, setsMinimum) {
			v.placementsDue.Store(true)
			todo.policiesOf = append(todo.policiesOf, v)
		}
	}
}

// watchDelayed hands over the messages of this node's own delay queues, and keeps the cluster's record of them
// current, until the broker stops.
func (b *Broker) watchDelayed() {
	var lastHeld time.Time
	for due := time.After(monitorInterval); ; due = tick.Next(monitorInterval) {
		self, known := b.state.View().Node(b.node.ID())
		holds := b.unreplicatedDelayed() > 0
		if holds {
			lastHeld = time.Now()
		}
		recent := time.Since(lastHeld) < delayedQuiet && known && !self.Draining && !b.state.View().UsesDelayQueues()
		if holds || !recent {
			_ = b.recordDelayed(b.node.Context(), b.node.ID(), holds) // the next tick retries
		}
		if holds {
			b.handOverDelayed()
		}
		select {
		case <-due:
		case <-b.firstDelayed:
			lastHeld = time.Now()
		case <-b.life.done:
			n := b.unreplicatedDelayed()
			if err := b.recordDelayed(context.Background(), b.node.ID(), n > 0); err != nil {
				b.log.Warn("could not tell the cluster whether this node holds delayed messages", slog.Int("messages", n), slog.Any("error", err))
			}
			return
		}
	}
}

// wakeDelayWatcher tells watchDelayed that one of the node's own delay queues is no longer empty.
func (b *Broker) wakeDelayWatcher() {
	select {
	case b.firstDelayed <- struct{}{}:
	default:
	}
}

// unreplicatedDelayed returns the number of messages in the node's own delay queues.
func (b *Broker) unreplicatedDelayed() (messages int) {
	for _, d := range b.delayedExchanges() {
		n, _ := d.own.delayed()
		messages += n
	}
	return messages
}

// handOverDelayed moves messages from the node's own delay queues to the shared ones, for as long as those
// take them. It adds to every replica's disk, so it pauses during an alarm.
func (b *Broker) handOverDelayed() {
	t := b.acquire()
	defer b.release(t)
	for _, d := range b.delayedExchanges() {
		for !b.life.held.halting.Load() && b.alarms.Active() == 0 && d.own.expireEarly(t) {
			t.end()
			d.own.awaitRouted(func() bool { return !b.life.held.halting.Load() })
		}
	}
}

// expireEarly makes dead letters of the next messages to hand over, and reports whether it did.
func (q *localQueue) expireEarly(t *batch) bool {
	to := q.delays.shared.Load()
	if to == nil || !to.home().led || to.minority() {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gone || q.letters.retries[0] != nil || q.letters.retries[to.id] != nil {
		return false
	}
	t.tick()
	q.core.ExpireEarly(t.now, batchMessages, &t.fx)
	expired := t.fx.Died.All > 0
	t.perform(q)
	return expired
}

// handOver sends m, which leaves the node's own delay queue, to the shared one if it is not due yet or was
// already on its way there. It returns false if m is to be released instead.
func (t *batch) handOver(d *deadLetter, m *batchMessage) bool {
	to := d.q.delays.shared.Load()
	// The batch may have read the clock before the timer found the message due, so only a new reading proves it early.
	early := d.to == 0 && d.Expiry > t.now && d.Expiry > t.b.clock()
	switch {
	case to == nil && early:
		d.result = stuck
	case to != nil && (early || d.to == to.id):
		m.setDue(d.Expiry)
		if d.to != 0 {
			t.addRetry(*m)
		} else {
			m.prepareInternal()
			t.addRouted(*m, []*queueRef{to})
		}
	default:
		return false
	}
	return true
}

// recordDelayed records whether a node holds delayed messages, if that has changed. It bypasses the
// audit log, because no one changed a definition.
func (b *Broker) recordDelayed(ctx context.Context, node string, holds bool) error {
	if b.state.View().HoldsDelayed(node) == holds {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, delayedRecordTimeout)
	defer cancel()
	e := defs.Entry{Command: meta.RecordDelayed(node, holds)}
	_, err := b.cluster.Propose(ctx, e.Encode())
	return err
}

// serviceDelayed returns the number of messages that a node holds for a delayed exchange.
const serviceDelayed = "delayed"

// delayedCountTimeout limits a request to serviceDelayed.
const delayedCountTimeout = time.Second

// exchangeName identifies an exchange in a request to another node.
type exchangeName struct{ Vhost, Name string }

func (b *Broker) countDelayed(x exchangeName) int {
	n, _, _ := b.DelayedBy(x.Vhost, x.Name)
	return n
}

// DelayedInCluster is like DelayedBy, but adds the messages on the other nodes that answer.
func (b *Broker) DelayedInCluster(vhost, exchange string) (messages int, ok bool) {
	if messages, _, ok = b.DelayedBy(vhost, exchange); !ok || b.node.Single() {
		return messages, ok
	}
	var elsewhere atomic.Int64
	var asking sync.WaitGroup
	for n := range b.state.View().Nodes() {
		if n.Alive && n.ID != b.node.ID() {
			asking.Go(func() {
				held, _ := peer.Ask[int](b.node, n.ID, serviceDelayed, delayedCountTimeout, exchangeName{vhost, exchange})
				elsewhere.Add(int64(held))
			})
		}
	}
	asking.Wait()
	return messages + int(elsewhere.Load()), true
}
