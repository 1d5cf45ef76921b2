package broker

import (
	"cmp"
	"errors"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/broker/declare/refuse"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
)

// MostInGroup is the number of changes that one Group should have at most, so that other changes can be committed in between.
const MostInGroup = peer.CommandsPerProposal

// Group lets many changes of one kind share a commit. An actor that is in a group (Actor.In) passes the usual checks of
// ApplyFor and of an Agent's methods, but those only add their commands to the group. The change is made by Commit.
//
// Each check sees the definitions without the group's earlier changes, so the changes must not depend on each other. A Group is
// not safe for concurrent use.
type Group struct {
	b        *Broker
	who      Actor
	commands []meta.Command

	reconfigured []*localQueue // their new arguments may make dead letters

	// A conditional delete has no command yet, because its barrier must stand for as short a time as possible.
	doomed    []*localQueue
	condition condition
}

// NewGroup returns an empty group, whose changes the audit log attributes to who.
func (b *Broker) NewGroup(who Actor) *Group { return &Group{b: b, who: who} }

// In returns the actor whose changes go to a group. With nil, they are made at once.
func (a Actor) In(g *Group) Actor {
	a.group = g
	return a
}

func (g *Group) add(c meta.Command) { g.commands = append(g.commands, defs.Flatten(c, nil)...) }

// ErrGroupChanged means that a queue has changed or moved while a Group was deleting it.
var ErrGroupChanged = errors.New("a queue is no longer as it was checked")

// Commit makes the group's changes. On return they are durable and in effect. After an error of package meta or an *amqp.Error,
// nothing has changed. After ErrGroupChanged, some of the queues may be deleted.
func (g *Group) Commit() error {
	if len(g.doomed) > 0 {
		return g.deleteQueues()
	}
	if len(g.commands) == 0 {
		return nil
	}
	switch g.commands[0].(type) {
	case meta.PutQueue, meta.PutExchange: // two groups that were checked at the same time could exceed a limit by a whole group
		g.b.definitions.declaring.Lock()
		defer g.b.definitions.declaring.Unlock()
		if err := g.checkRoom(); err != nil {
			return err
		}
	}
	if err := g.b.ApplyFor(g.who, meta.Batch{Commands: g.commands}); err != nil {
		return err
	}
	return g.forEach(g.reconfigured, (*conn).awaitLetters)
}

// checkRoom fails if the group's queues or exchanges exceed a limit together, although each of them would fit alone.
func (g *Group) checkRoom() error {
	view, caps := g.b.state.View(), g.b.options.Load().Caps
	counts, newQueues := view.Counts(), map[string]int{}
	for _, c := range g.commands {
		switch c := c.(type) {
		case meta.PutQueue:
			q := &c.Queue
			if limit, full := queueLimitOf(view, q.Vhost, newQueues[q.Vhost]); full {
				return refuse.QueueLimit(amqp.MethodQueueDeclare, q.Vhost, q.Name, limit)
			}
			if reached(counts.Queues, caps.Queues) {
				return errQueueCap(q.Name, caps.Queues)
			}
			counts.Queues++
			newQueues[q.Vhost]++
		case meta.PutExchange:
			if reached(counts.Exchanges, caps.Exchanges) {
				return errExchangeCap(c.Exchange.Vhost, c.Exchange.Name, caps.Exchanges)
			}
			counts.Exchanges++
		}
	}
	return nil
}

// deleteQueues deletes no queue unless the condition holds for all.
func (g *Group) deleteQueues() error {
	t := g.b.acquire()
	defer g.b.release(t)
	t.who = g.who
	// The order avoids a deadlock with another deletion of the same queues. A repeated queue would wait at its own barrier.
	slices.SortFunc(g.doomed, func(p, q *localQueue) int { return cmp.Compare(p.id, q.id) })
	d := deletion{condition: g.condition}
	for _, q := range slices.Compact(g.doomed) {
		if err := d.add(q, t.now); err != nil {
			d.liftBarriers(followUp{})
			return q.deleteRefusal(err)
		}
	}
	todo, stay, err := d.commit(t)
	if err != nil {
		return err
	}
	g.b.finish(t, todo, nil)
	if len(stay) > 0 {
		return ErrGroupChanged
	}
	return g.forEach(todo.retired, func(c *conn, q *localQueue) error { return c.awaitRetired(c.batch, q) })
}

// forEach calls f for each queue, on a connection that is in no group.
func (g *Group) forEach(queues []*localQueue, f func(*conn, *localQueue) error) error {
	for _, q := range queues {
		a := Agent{b: g.b, vhost: q.vhost, who: g.who}
		if err := a.withChannel(func(ch *channel) error { return f(ch.c, q) }); err != nil {
			return err
		}
	}
	return nil
}
