package broker

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/broker/declare/refuse"
	"amqpd/internal/broker/limits/quota"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/sessions/topicsub"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/internal/protocol"
	"amqpd/internal/rabbitmq/generation"
)

// queueName replaces an empty name with the queue last declared on the channel (amqp-behaviour §4.3).
func (ch *channel) queueName(id amqp.MethodID, name string) (string, error) {
	if name != "" {
		return stripLines(name), nil
	}
	if ch.lastQueue == "" {
		return "", amqp.NotFound(id, "no previously declared queue")
	}
	return ch.lastQueue, nil
}

// findQueue returns the queue with the given name, or nil. If it is missing, the node first catches up
// where that could help: the node at the other end of a relay may know of a newer queue.
func (c *conn) findQueue(name string) *queueRef {
	if held, current := c.b.node.Lease(); held && !current {
		_ = c.catchUp()
	}
	q := c.vhost.declaredQueue(name)
	switch {
	case q != nil:
		return q
	case c.origin.relayed:
		_ = c.catchUp()
	default:
		_ = c.awaitDefinitions() // if the node pauses, the connection is closed shortly
	}
	return c.vhost.declaredQueue(name)
}

// queue returns a queue that exists and is not exclusive to another connection.
func (ch *channel) queue(id amqp.MethodID, name string) (*queueRef, error) {
	q := ch.c.findQueue(name)
	if q == nil {
		return nil, ch.c.endedQueue(id, name)
	}
	if q.lockedFor(ch.c) {
		return nil, locked(id, q)
	}
	if e := ch.c.authorizeSubscriber(id, topicsub.TopicOf(name, q.def.Load().Arguments)); e != nil { // q may be newer than the caller's check
		return nil, e
	}
	return q, nil
}

// readable is like queue, and also checks the user's read permission.
func (ch *channel) readable(id amqp.MethodID, name string) (*queueRef, error) {
	if e := ch.c.authorize(id, read, "queue", name); e != nil {
		return nil, e
	}
	return ch.queue(id, name)
}

// queueDeclare creates a queue or checks an existing one. The checks run in the order of
// amqp-behaviour §4.1.
func (ch *channel) queueDeclare(m *amqp.QueueDeclare) error {
	const id = amqp.MethodQueueDeclare
	c := ch.c
	if tag, isRetry := retryTag(m); isRetry {
		return ch.retry(tag, m.Arguments)
	}
	name := stripLines(m.Queue)
	if answered, err := ch.declareReplyName(m, name); answered || err != nil {
		return err
	}
	if m.Passive {
		return ch.declarePassive(m, name)
	}
	prefix, hasPrefix := m.Arguments.Get(namePrefixArgument)
	if hasPrefix { // it concerns this declare only, so the queue does not keep it
		m.Arguments = m.Arguments.Without(namePrefixArgument)
	}
	m.Arguments = policy.WithoutUndefinedType(m.Arguments)
	switch {
	case name == "":
		e := refuse.GeneratedName(id, m.Arguments)
		if e == nil {
			name, e = generateQueueName(prefix)
		}
		if e != nil {
			return e
		}
	case exchange.Reserved(name):
		return amqp.AccessRefused(id, "queue name '%s' contains reserved prefix 'amq.*'", name)
	}
	if e := c.authorize(id, configure, "queue", name); e != nil {
		return e
	}
	c.b.stats.churn.queuesDeclared.Add(1)
	if !m.NoWait {
		if err := c.awaitRetiredAs(name); err != nil {
			return err
		}
	}
	return ch.declareNamed(m, name)
}

// declareNamed creates a queue unless an equivalent one exists. It retries if other clients create or
// delete the queue at the same time.
func (ch *channel) declareNamed(m *amqp.QueueDeclare, name string) error {
	c := ch.c
	for {
		if q := c.vhost.queue(name); q != nil {
			if err := ch.equivalent(q, m); err != nil {
				return err
			}
			c.awaitPeersFor(q.name)
			if alive, err := ch.declared(q, m); alive {
				return err
			}
			continue
		}
		err := ch.newQueue(m, name)
		if errors.Is(err, meta.ErrExists) {
			continue
		}
		if err != nil {
			return err
		}
		if q := c.vhost.queue(name); q != nil {
			if alive, err := ch.declared(q, m); alive {
				return err
			}
		}
		// Another client has already deleted it. Report it as it was at creation.
		ch.lastQueue = name
		return ch.answer(m.NoWait, &amqp.QueueDeclareOk{Queue: name})
	}
}

// authorizePassive checks that the user has some permission for a name, in the generations that ask for one. A relay's
// client has passed the check of its own node.
func (c *conn) authorizePassive(id amqp.MethodID, kind, name string) *amqp.Error {
	if !generation.PassiveNeedsPermission.In(c.b.Generation()) || c.origin.relayed ||
		c.authorizeName(id, read, kind, name) == nil || c.authorizeName(id, write, kind, name) == nil {
		return nil
	}
	return c.authorizeName(id, configure, kind, name)
}

// declarePassive checks that a queue exists, and ignores the properties in m.
func (ch *channel) declarePassive(m *amqp.QueueDeclare, name string) error {
	const id = amqp.MethodQueueDeclare
	if e := ch.c.authorizePassive(id, "queue", name); e != nil {
		return e
	}
	q := ch.c.findQueue(name)
	switch {
	case q == nil:
		return ch.c.endedQueue(id, name)
	case q.lockedFor(ch.c) && ch.c.protocol != protocol.AMQP10: // whose management describes any queue
		return locked(id, q)
	}
	ch.c.awaitPeersFor(q.name)
	if alive, err := ch.declared(q, m); alive {
		return err
	}
	return ch.c.endedQueue(id, name)
}

// endedQueue is noQueue for a name that a retired queue may have had.
func (c *conn) endedQueue(id amqp.MethodID, name string) error {
	if err := c.awaitRetiredAs(name); err != nil {
		return err
	}
	return c.noQueue(id, name)
}

// declared sends declare-ok and makes q the channel's last declared queue. alive is false, and nothing
// is sent, if q was deleted.
func (ch *channel) declared(q *queueRef, m *amqp.QueueDeclare) (alive bool, err error) {
	renew := !m.Passive || (ch.c.origin.relayed && m.AutoDelete) // see counters
	_, readyOnly := m.Arguments.Get(protocol.ReadyOnly)
	readyOnly = readyOnly && m.Passive
	ready, consumers, alive, err := ch.counters(q, renew, readyOnly)
	if !alive || err != nil {
		return alive, err
	}
	if here := q.here(); here != nil && !m.NoWait && !readyOnly && !here.countIsFinal(ch.c.batch.now) {
		if err := ch.c.awaitCount(here); err != nil {
			return true, err
		}
		// x-expires counts from the answer. A lower count may be due to dead letters that the wait has not covered.
		after, _, alive, err := ch.counters(q, renew, false)
		if !alive || err != nil {
			return alive, err
		}
		ready = max(ready, after)
	}
	ch.lastQueue = q.name
	return true, ch.answer(m.NoWait, &amqp.QueueDeclareOk{
		Queue: q.name, MessageCount: ready, ConsumerCount: consumers,
	})
}

// newQueue validates and creates a queue. It returns meta.ErrExists if another client was faster.
func (ch *channel) newQueue(m *amqp.QueueDeclare, name string) error {
	c := ch.c
	q, err := c.checkNewQueue(m, name)
	if err != nil {
		return err
	}
	if !m.Exclusive {
		return c.change(meta.PutQueue{Queue: q}, nil)
	}
	q.Owner = c.name
	return c.change(meta.PutQueue{Queue: q}, c)
}

// checkNewQueue validates a declare, and returns the definition of its queue.
func (c *conn) checkNewQueue(m *amqp.QueueDeclare, name string) (q meta.Queue, err error) {
	const id = amqp.MethodQueueDeclare
	if strings.HasPrefix(name, meta.RecoveredPrefix) { // such a queue is exempt from the limits of policies
		return meta.Queue{}, amqp.AccessRefused(id, "queue name '%s' contains reserved prefix '%s*'", name, meta.RecoveredPrefix)
	}
	res := resource("queue", c.vhost.name, name)
	args := c.vhost.withDefaultType(m)
	adds := c.vhost.queue(name) == nil // a subscription may replace its queue
	if limit, full := c.vhost.queueLimit(); full && adds {
		return q, refuse.QueueLimit(id, c.vhost.name, name, limit)
	}
	if e := c.b.queueCap(name); e != nil && adds {
		return q, e
	}
	if e := c.authorizeSubscriber(id, topicsub.TopicOf(name, args)); e != nil {
		return q, e
	}
	if err := c.mayDeadLetter(id, args, name); err != nil {
		return q, err
	}
	kind, err := policy.KindOf(args)
	if err != nil {
		return q, refuse.Kind(id, err, res)
	}
	if !c.b.allowsQueueType(kind) {
		return q, amqp.PreconditionFailed(id, "cannot declare %s: queues of type '%s' are disabled on this node", res, kind)
	}
	if ae := policy.CheckArguments(kind, args); ae != nil {
		return q, refuse.Argument(id, ae, res)
	}
	if e := refuse.KindProperties(id, kind, m, res); e != nil {
		return q, e
	}
	if err := c.takeQuota(id, quotaDefinitions, quota.SizeOfQueue(kind.String(), name, args), m.Exclusive); err != nil {
		return q, err
	}
	return meta.Queue{
		Vhost: c.vhost.name, Name: name, Durable: m.Durable && !m.Exclusive, AutoDelete: m.AutoDelete,
		Exclusive: m.Exclusive, Kind: kind.String(), Home: c.b.store.Node(), Arguments: args,
	}, nil
}

// allowsQueueType reports whether new queues may have the given type.
func (b *Broker) allowsQueueType(kind policy.Kind) bool {
	allowed := b.options.Load().QueueTypes
	return allowed == nil || slices.Contains(allowed, kind.String())
}

// mayDeadLetter validates the exchanges to which a queue's arguments make it publish, and checks the
// permissions to use them.
func (c *conn) mayDeadLetter(id amqp.MethodID, args amqp.Table, queue string) error {
	if ae := policy.CheckDeadLetterExchange(args); ae != nil {
		return refuse.Argument(id, ae, resource("queue", c.vhost.name, queue))
	}
	for _, argument := range [...]string{"x-dead-letter-exchange", "x-prepare-check-exchange", meta.OwedExchangeArgument} {
		v, ok := args.Get(argument)
		if !ok {
			continue
		}
		name, _ := v.Str()
		if e := c.authorize(id, read, "queue", queue); e != nil {
			return e
		}
		if e := c.authorize(id, write, "exchange", name); e != nil {
			return e
		}
	}
	return nil
}

func (ch *channel) queuePurge(m *amqp.QueuePurge) error {
	const id = amqp.MethodQueuePurge
	name, err := ch.queueName(id, m.Queue)
	if err != nil {
		return err
	}
	n, err := ch.purgeNamed(name)
	if err != nil {
		return err
	}
	return ch.answer(m.NoWait, &amqp.QueuePurgeOk{MessageCount: uint32(n)})
}

// purgeNamed purges a queue. A purge leaves dead letters alone, so it does nothing to a retired queue. That is no error,
// because scripts purge all queues that they have listed.
func (ch *channel) purgeNamed(name string) (int, error) {
	q, err := ch.readable(amqp.MethodQueuePurge, name)
	e, refused := errors.AsType[*amqp.Error](err)
	switch {
	case refused && e.Code == amqp.CodeNotFound && strings.HasPrefix(name, meta.RetiredPrefix):
		return 0, nil
	case err != nil:
		return 0, err
	}
	return ch.purge(q)
}

// queueDelete deletes a queue. A missing queue is not an error (amqp-behaviour §4.7).
func (ch *channel) queueDelete(m *amqp.QueueDelete) error {
	const id = amqp.MethodQueueDelete
	c := ch.c
	name, err := ch.queueName(id, m.Queue)
	if err != nil {
		return err
	}
	if e := c.authorize(id, configure, "queue", name); e != nil {
		return e
	}
	q := c.findQueue(name)
	if d, exists := c.b.state.View().Queue(c.vhost.name, name); exists && d.Retired() {
		return ch.deleteRetired(d, m)
	}
	if q == nil {
		c.awaitPeers()
		return ch.deletedAlready(name, m)
	}
	if q.lockedFor(c) {
		return locked(id, q)
	}
	if e := q.checkDeleteFlags(id, m); e != nil {
		return e
	}
	if here := ch.find(q); here != nil {
		return ch.deleteHere(here, m)
	}
	return ch.deleteRemote(q, m)
}

// deletedAlready answers the delete of a queue that does not exist, or is retired.
func (ch *channel) deletedAlready(name string, m *amqp.QueueDelete) error {
	if err := ch.c.awaitRetiredAs(name); err != nil {
		return err
	}
	return ch.answer(m.NoWait, &amqp.QueueDeleteOk{})
}

// deleteRetired discards a retired queue with its dead letters. That needs no leader.
func (ch *channel) deleteRetired(d *meta.Queue, m *amqp.QueueDelete) error {
	if e := ch.c.authorize(amqp.MethodQueueDelete, configure, "queue", d.Name); e != nil { // d may be newer than the caller's check
		return e
	}
	if m.IfEmpty || m.IfUnused {
		return amqp.PreconditionFailed(amqp.MethodQueueDelete, "%s has dead letters to deliver", resource("queue", d.Vhost, d.Name)).
			Because(amqp.CauseCondition)
	}
	err := ch.c.change(meta.DeleteQueue{Vhost: d.Vhost, Name: d.Name, ID: d.ID}, nil)
	if err != nil && !errors.Is(err, meta.ErrNotFound) {
		return err
	}
	return ch.answer(m.NoWait, &amqp.QueueDeleteOk{})
}

// deleteHere deletes a queue that this node leads.
func (ch *channel) deleteHere(q *localQueue, m *amqp.QueueDelete) error {
	deleted := func(ready int) {
		if !m.NoWait {
			ch.send(&amqp.QueueDeleteOk{MessageCount: uint32(ready)})
		}
	}
	err := ch.deleteIf(q, condition{ifEmpty: m.IfEmpty, ifUnused: m.IfUnused}, deleted)
	switch {
	case errors.Is(err, meta.ErrNotFound) && q.deposed(): // it has had no effect
		return ch.queueDelete(m)
	case errors.Is(err, meta.ErrNotFound):
		return ch.deletedAlready(q.name, m)
	}
	return err
}

// deleteIf is Broker.deleteQueue for a client. It calls deleted, which may be nil, once the queue's dead letters are routed.
func (ch *channel) deleteIf(q *localQueue, c condition, deleted func(ready int)) (err error) {
	if c.ifEmpty { // the outcome depends on whether the dead letters leave
		if err := ch.c.awaitCount(q); err != nil {
			return err
		}
	}
	ch.c.waitApart(func(t *batch) {
		var unrouted error
		q.mu.Lock()
		q.listDue(0, t.now)
		q.mu.Unlock()
		if group := t.who.group; group != nil {
			group.doomed, group.condition = append(group.doomed, q), c
			return
		}
		err = t.b.deleteQueue(q, t, c, func(ready int) {
			unrouted = ch.c.awaitRetired(t, q)
			if unrouted == nil && deleted != nil {
				deleted(ready)
			}
		})
		err = cmp.Or(err, unrouted)
	})
	return q.deleteRefusal(err)
}

// deleteRefusal gives a client the reason why the condition of its delete does not hold. It returns other errors as they are.
func (q *localQueue) deleteRefusal(err error) error {
	switch {
	case errors.Is(err, errNotEmpty):
		return amqp.PreconditionFailed(amqp.MethodQueueDelete, "%s not empty", q.resource()).Because(amqp.CauseCondition)
	case errors.Is(err, errInUse), errors.Is(err, errOwes):
		return amqp.PreconditionFailed(amqp.MethodQueueDelete, "%s in use", q.resource()).Because(amqp.CauseCondition)
	}
	return err
}

// checkDeleteFlags rejects if-empty and if-unused for quorum queues, which support neither. A federation link may
// use them on its own queue, which it could not replace safely otherwise.
func (q *queueRef) checkDeleteFlags(id amqp.MethodID, m *amqp.QueueDelete) *amqp.Error {
	value, _ := q.def.Load().Arguments.Get("x-internal-purpose")
	purpose, _ := value.Str()
	if q.kind != policy.Quorum || purpose == "federation" {
		return nil
	}
	const text = "cannot delete %s. queue.delete operations with %s flag set are not supported by quorum queues"
	switch {
	case m.IfUnused:
		return amqp.NotImplemented(id, text, q.resource(), "if-unused")
	case m.IfEmpty:
		return amqp.NotImplemented(id, text, q.resource(), "if-empty")
	}
	return nil
}

// Some arguments of an existing queue can be changed; the table in package policy says which. The new
// arguments are validated like those of a declare, and take effect immediately.

// SetQueueArguments sets the arguments in set, deletes those in remove, and keeps the rest. Setting an
// argument to its current value is always allowed. For a durable queue the change is on disk on
// return. The errors are 404, 403 and 405 as for a declare, and 406 for an immutable argument or an
// invalid value. The queue goes on accepting declares with the arguments that it had.
func (a *Agent) SetQueueArguments(name string, set amqp.Table, remove []string) error {
	return a.withConfigurable(name, func(c *conn, q *queueRef) error {
		err := c.setArguments(q, set, remove)
		here := q.here()
		if err != nil || here == nil {
			return err
		}
		if group := a.who.group; group != nil {
			group.reconfigured = append(group.reconfigured, here)
			return nil
		}
		return c.awaitLetters(here)
	})
}

// withConfigurable calls f with a queue, if the agent's user may configure it.
func (a *Agent) withConfigurable(name string, f func(*conn, *queueRef) error) error {
	return a.withChannel(func(ch *channel) error {
		const id = amqp.MethodQueueDeclare
		if e := ch.c.authorize(id, configure, "queue", name); e != nil {
			return e
		}
		q, err := ch.queue(id, name)
		if err != nil {
			return err
		}
		return f(ch.c, q)
	})
}

// setArguments validates a change against the queue's current arguments and proposes it, and starts
// over if those changed in the meantime. Only the proposer validates, because other nodes may run a
// release with a different argument table.
func (c *conn) setArguments(q *queueRef, set amqp.Table, remove []string) error {
	for {
		change, err := changedArguments(c, q, set, remove)
		if err != nil || len(change.Set)+len(change.Remove) == 0 {
			return err
		}
		err = c.b.change(c.batch, change)
		if !errors.Is(err, meta.ErrChanged) {
			return err
		}
	}
}

// changedArguments returns the command for the arguments that differ from q's.
func changedArguments(by *conn, q *queueRef, set amqp.Table, remove []string) (meta.SetQueueArguments, error) {
	const id = amqp.MethodQueueDeclare
	d := q.def.Load()
	c, fixed := defs.ChangeArguments(d, q.kind, set, remove)
	if fixed != nil {
		advice := ""
		if q.kind == policy.Stream {
			advice = "; to change the retention of a stream, set a policy with max-age or max-length-bytes, which wins over the arguments"
		}
		return c, amqp.PreconditionFailed(id, "invalid arg '%s' for %s: it cannot be changed%s", fixed[0], q.resource(), advice)
	}
	checked := c
	checked.Had, _ = policy.Usable(q.kind, d.DeclaredArguments()) // a mark, or a stored value that is ignored, does not block a change
	args := checked.Changed()
	if err := by.mayDeadLetter(id, args, q.name); err != nil {
		return c, err
	}
	if ae := policy.CheckArguments(q.kind, args); ae != nil {
		return c, refuse.Argument(id, ae, q.resource())
	}
	// Only an operator's change is remembered. An MQTT client changes the expiry of its session's queue, which nobody declares.
	if by.agent != nil && by.b.node.Allows(peer.FeatureFormerArguments) {
		c = c.Remembering(q.kind)
	}
	return c, nil
}

// redefine applies a changed queue definition. REQUIRES definitions.
func (b *Broker) redefine(t *batch, d *meta.Queue) {
	v := b.vhost(d.Vhost)
	if v == nil {
		return
	}
	if r := v.queue(d.Name); r != nil && r.id == d.ID {
		r.def.Store(d)
		r.cacheSettings()
		r.configureLog(t.who)
		if r.stream != nil {
			r.stream.followPause()
		}
		if q := r.here(); q != nil {
			q.configure(t)
		}
	}
}
