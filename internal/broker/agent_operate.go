package broker

import (
	"errors"
	"fmt"

	"amqpd/amqp"
	"amqpd/internal/api/audit"
	"amqpd/internal/broker/bin"
	"amqpd/internal/broker/queues/browse"
	"amqpd/internal/cluster/meta"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

// PauseQueue stops or resumes the deliveries of a queue or stream. The pause is part of its definition, so it outlasts
// restarts and failovers. It needs the configure permission.
func (a *Agent) PauseQueue(name string, paused bool) error {
	return a.withChannel(func(ch *channel) error {
		const id = amqp.MethodQueueDeclare
		if e := ch.c.authorize(id, configure, "queue", name); e != nil {
			return e
		}
		q := ch.c.vhost.queue(name) // a client's exclusive queue can be paused too
		if q == nil {
			return amqp.NotFound(id, "no %s", resource("queue", ch.c.vhost.name, name))
		}
		for { // it is proposed even if nothing seems to change, because this node's view may be behind
			if err := a.b.change(ch.c.batch, q.def.Load().Pause(paused)); !errors.Is(err, meta.ErrChanged) {
				return err
			}
		}
	})
}

// MessageAction is what an operator does to chosen messages: "delete", "commit", "rollback" or "deliver".
type MessageAction string

var messageActions = map[MessageAction]queue.Action{
	"delete": queue.DeleteMessage, "commit": queue.CommitMessage, "rollback": queue.RollBackMessage, "deliver": queue.DeliverMessage,
}

// ActOnPositions applies an action to messages of a local queue, which are named by Browsed.Position. It returns those
// whose state allowed that, once the change is as safe as a confirmed message. Like a purge it needs the read permission.
// Only a user who may also publish to the queue can decide or delete an undecided message.
func (a *Agent) ActOnPositions(name string, action MessageAction, positions []uint64) (done []uint64, err error) {
	return a.act(name, action, positions, (*localQueue).numbering)
}

func (q *localQueue) numbering() browse.Numbering {
	return browse.NewNumbering(q.b.textParameter(meta.InternalClusterID, ""), q.id, fmt.Sprint(q.b.ID(), q.b.started.UnixNano()))
}

// mayPublishTo reports whether the user may write to the default exchange, or to one that the queue is bound to.
func (c *conn) mayPublishTo(queue string) bool {
	if c.authorize(0, write, "exchange", "") == nil {
		return true
	}
	for b := range c.b.state.View().BindingsTo(c.vhost.name, "queue", queue) {
		if x, err := c.writable(b.Source); err == nil && c.authorizeTopic(0, write, x, b.Key) == nil {
			return true
		}
	}
	return false
}

func (a *Agent) act(name string, action MessageAction, positions []uint64, numbering func(*localQueue) browse.Numbering) (done []uint64, err error) {
	const id = amqp.MethodQueuePurge
	act, known := messageActions[action]
	if !known {
		return nil, amqp.PreconditionFailed(id, "unknown action '%s'", action)
	}
	if act == queue.CommitMessage || act == queue.RollBackMessage { // a switchover would lose the decision
		if err := a.b.entrance.begin(a.vhost.name); err != nil {
			return nil, err
		}
		defer a.b.entrance.end()
	}
	err = a.withChannel(func(ch *channel) error {
		r, err := ch.readable(id, name)
		if err != nil {
			return err
		}
		if r.stream != nil {
			return amqp.PreconditionFailed(id, "%s is a stream, whose messages cannot be changed", r.resource())
		}
		q, err := r.requireLocal(id)
		if err != nil {
			return err
		}
		t, mayDecide := ch.c.batch, ch.c.mayPublishTo(name)
		if !mayDecide && (act == queue.CommitMessage || act == queue.RollBackMessage) {
			return amqp.AccessRefused(id, "a decision needs write access to an exchange of %s", r.resource())
		}
		if err := a.who.caller.check(); err != nil {
			return err
		}
		var fill *bin.Fill
		done, fill = q.act(t, act, positions, numbering(q), mayDecide)
		if len(done) > 0 {
			a.b.Audit(AuditEvent{
				Actor: t.who, Action: "message." + string(action), Vhost: q.vhost.name, Object: name,
				Detail: fmt.Sprintf("messages=%d positions=%v", len(done), done), Facts: audit.Facts{Messages: new(int64(len(done))), Removal: fill.ID()},
			})
		}
		err = q.awaitOperation(t)
		fill.Finish(err == nil)
		return err
	})
	return done, err
}

// awaitOperation waits until an operator's change to messages is on disk and on the replicas. After an error, a failover may
// undo the change.
func (q *localQueue) awaitOperation(t *batch) error {
	t.end()
	q.b.awaitDurable(q.b.store.End())
	if !q.awaitFollowers(t, (*mirror.Leader).AwaitPublished) || !q.awaitChanges(t) || q.deposed() {
		return amqp.PreconditionFailed(amqp.MethodQueuePurge, "the change has reached too few nodes of %s: look at the messages again", q.resource()).
			Because(amqp.CauseUnavailable)
	}
	return nil
}

// act applies an action to messages. The caller must finish the fill, which has the deleted ones.
func (q *localQueue) act(t *batch, action queue.Action, positions []uint64, n browse.Numbering, mayDecide bool) (done []uint64, fill *bin.Fill) {
	q.lockToRead(t)
	defer q.mu.Unlock()
	if q.gone {
		return nil, nil
	}
	var entries []store.Entry
	paused := q.core.Paused()
	q.core.SetPaused(paused || action == queue.DeleteMessage) // or deleting the first message of a group would deliver the next chosen one
	for _, position := range positions {
		seq := n.Seq(position)
		_, undecided := q.core.Waits(seq)
		withThis := q.core.AppendMessage(entries, seq)
		if (mayDecide || !undecided) && q.core.Act(t.now, action, seq, &t.fx) {
			done, entries = append(done, position), withThis
		}
	}
	if action == queue.DeleteMessage {
		fill = q.discardInto(t, nil, entries)
	}
	q.core.SetPaused(paused)
	q.core.Dispatch(t.now, &t.fx)
	t.perform(q)
	q.awaitSafe(t)
	return done, fill
}
