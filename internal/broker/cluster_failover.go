package broker

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
)

// A node that is down may only be paused, with its clients still connected. What lives as long as its
// process, the exclusive and non-durable queues, is therefore deleted later than its leaderships move.

// defaultNetTickTime is the default of Options.NetTickTime.
const defaultNetTickTime = time.Minute

// failover returns the commands with which the Raft leader deals with a process that is down.
func (b *Broker) failover() cluster.Failover {
	return cluster.Failover{
		ExpireAfter: b.initial.NetTickTime,
		Suspend: func(id string, process uint64) []byte {
			e := defs.Entry{Command: meta.SuspendNode{ID: id, Process: process}}
			return e.Encode()
		},
		Expire: func(id string, process uint64) []byte {
			b.runner.NodeGone(id)
			if !b.state.View().HoldsTransient(id, process) {
				return nil
			}
			e := defs.Entry{Command: meta.ExpireNode{ID: id, Process: process}}
			return e.Encode()
		},
	}
}

// closeBereftOwners closes the connections whose exclusive queues the cluster has deleted because it took
// this process for gone. AMQP has no other way to tell them. command is nil for a snapshot. Call it
// before the queues are removed. REQUIRES definitions.
func (b *Broker) closeBereftOwners(command meta.Command, removed []*meta.Queue) {
	switch command.(type) {
	case meta.ExpireNode, meta.FenceNode, nil:
	default:
		return
	}
	owners := map[*conn]bool{}
	for _, d := range removed {
		if v := b.vhost(d.Vhost); v != nil && d.Exclusive {
			if r := v.queue(d.Name); r != nil && r.exclusive != nil {
				owners[r.exclusive] = true
			}
		}
	}
	if len(owners) > 0 {
		b.log.Warn("closing connections whose exclusive queues were deleted while this node was unreachable", slog.Int("connections", len(owners)))
		forceClose(slices.Collect(maps.Keys(owners)),
			amqp.ConnectionForced("its exclusive queues were deleted while node '%s' was unreachable", b.initial.NodeName).Because(amqp.CauseUnavailable))
	}
}

// outlastingAbsentNodes wraps the handler of queue.declare for a non-durable queue whose node does not
// answer. A client that declares an exclusive queue takes the name over once that node is fenced, because
// it is usually the owner that has reconnected. A declare of another queue waits until the node is back or
// the queue is deleted, as it does in RabbitMQ.
func outlastingAbsentNodes(h handler) handler {
	return func(ch *channel, method amqp.Method) error {
		m, c := method.(*amqp.QueueDeclare), ch.c
		if c.b.node.Single() || c.origin.relayed {
			return h(ch, m)
		}
		for {
			q := c.vhost.queue(stripLines(m.Queue))
			before := c.b.state.View()
			err := h(ch, m)
			if q == nil || !blamesNode(q, m, err) {
				return err
			}
			var again bool
			if err := c.holdDuring(func(ctx context.Context) { again = c.b.outlast(ctx, q, before) }); err != nil {
				return err
			}
			if c.life.ending.Load() || ch.closing {
				return nil
			}
			if !again {
				return err
			}
			c.batch.tick()
		}
	}
}

// blamesNode reports whether a declare may have failed only because q's node is down.
func blamesNode(q *queueRef, m *amqp.QueueDeclare, err error) bool {
	var e *amqp.Error
	switch {
	case q.durable || !errors.As(err, &e):
		return false
	case q.def.Load().Exclusive:
		return e.Code == amqp.CodeResourceLocked && m.Exclusive && !m.Passive
	}
	return e.Code == amqp.CodeNotFound && !q.replicated.Load()
}

// outlast waits for the fate of a non-durable queue on another node, and deletes an exclusive one whose
// node is fenced. It returns true if the queue is deleted or its node has come back since the view before.
func (b *Broker) outlast(ctx context.Context, q *queueRef, before *meta.View) (changed bool) {
	home, _, _ := before.HomeOf(q.id)
	for wasDown, began := home != nil && !home.Alive, time.Now(); ; {
		n, _, _ := b.state.View().HomeOf(q.id)
		switch {
		case n == nil:
			return b.node.CatchUpContext(ctx) == nil // until the queue is unlisted too
		case n.ID == b.node.ID() || b.node.CutOff():
			return false
		case n.Alive && (wasDown || time.Since(began) > peer.CommitTimeout):
			return wasDown
		case n.Alive:
			if serving, _ := b.node.AskServing(n.ID); serving {
				return false
			}
		case q.def.Load().Exclusive:
			return b.Apply(meta.ExpireNode{ID: n.ID, Process: n.Process, Queue: q.id}) == nil
		default:
			wasDown = true
		}
		select {
		case <-time.After(peer.AbsentPause):
		case <-ctx.Done():
			return false
		}
	}
}

// dropTransientExchanges deletes the non-durable exchanges if all nodes were stopped. They are in the
// Raft log like all definitions, and would otherwise outlive the cluster's processes.
func (b *Broker) dropTransientExchanges() error {
	view := b.state.View()
	self, known := view.Node(b.node.ID())
	if !known || len(view.TransientExchanges()) == 0 || b.node.OthersMayServe(view) {
		return nil
	}
	_, err := b.definitions.agreement.propose(proposal{who: nodeActor, command: meta.RestartCluster{ID: b.node.ID(), Process: self.Process}})
	return err
}
