package broker

import (
	"fmt"
	"slices"

	"amqpd/cluster/meta"
	"amqpd/policy"
	"amqpd/queue"
	"amqpd/store"
)

// Definitions change in three steps. The agreement decides about a command (propose); all that runs of
// the definitions follows at once, on every node (follow); and the node that asked for the change does
// what takes longer (finish).

// followUp is what is left of a change for finish: queues to empty, histories to replay, policies to put
// into force.
type followUp struct {
	queues     []*localQueue
	copies     []uint64 // of queues that other nodes have led
	delayed    []*delayedExchange
	bound      []boundLate  // new ones from exchanges that may have a history
	policiesOf []*vhost     // virtual hosts whose policies have changed
	late       meta.Objects // see applyLatePolicies
	lsn        store.LSN
}

// Apply carries out a change of definitions for a caller that is no client: it
// is in force, and durable, when Apply returns. Queues, connections and policies
// follow as they do after a client's change. The error is package meta's; nothing
// was changed then. Safe from any goroutine, until Stop.
func (b *Broker) Apply(c meta.Command) error { return b.ApplyFor(itself, c) }

// ApplyFor is Apply on behalf of somebody, whom the audit log names.
func (b *Broker) ApplyFor(who Actor, c meta.Command) error {
	t := b.borrow()
	defer b.giveBack(t)
	t.who = who
	return b.change(t, c)
}

// change applies a command, ends what it took away, puts changed policies into
// force and waits until the change is durable.
func (b *Broker) change(t *batch, c meta.Command) error { return b.changeFor(t, c, nil) }

// changeFor is change on behalf of a connection that will own an exclusive queue.
func (b *Broker) changeFor(t *batch, c meta.Command, owner *conn) error {
	todo, err := b.propose(t, c, owner)
	if err != nil {
		return err
	}
	b.finish(t, todo, nil)
	t.publishLetters()
	return nil
}

// finish ends a change: queues and exchanges that the definitions no longer
// have are emptied, histories go to what is newly bound, the log is waited for,
// then clients are told.
func (b *Broker) finish(t *batch, todo followUp, answer func(ready int)) {
	ready, consumers := b.empty(t, todo)
	b.applyLatePolicies(t, &todo.late)
	for _, v := range todo.policiesOf {
		v.applyPolicies(t)
		v.placeQueues()
	}
	b.replayAll(t, todo.bound)
	b.awaitDurable(todo.lsn)
	if answer != nil {
		answer(ready)
	}
	for _, k := range consumers {
		k.cancelled(t)
	}
}

// empty drops what queues and exchanges held that the definitions no longer
// have. It returns how many messages were ready, and the consumers to be told.
func (b *Broker) empty(t *batch, todo followUp) (ready int, consumers []*consumer) {
	for _, q := range todo.queues {
		n, ks := q.remove(t)
		ready += n
		consumers = append(consumers, ks...)
	}
	for _, id := range todo.copies {
		b.mirrors.drop(id)
	}
	for _, d := range todo.delayed {
		d.remove()
	}
	return ready, consumers
}

// agreement decides about definitions, and has this node follow what was decided.
// A proposal may meet decisions of others on its way, so nobody holds a queue's
// lock while it waits for one.
type agreement interface {
	// propose has a command carried out. With nil it is in force on this node, and
	// what it took away is the caller's to end, with Broker.finish. An error of package
	// meta says that nothing has changed.
	propose(p proposal) (followUp, error)
}

// proposal is a command with what this node alone knows of it.
type proposal struct {
	who     Actor
	command meta.Command
	owner   *conn // declares an exclusive queue; nil for any other command
}

// alone is the agreement of a node that is in no cluster: the log keeps what it
// decides.
type alone struct{ b *Broker }

func (a alone) propose(p proposal) (todo followUp, err error) {
	a.b.definitions.Lock()
	result, lsn, err := a.b.decide(p.command)
	if err == nil {
		todo = a.b.follow(p.owner, p.command, &result, lsn)
	}
	a.b.definitions.Unlock()
	if err == nil {
		a.b.auditChange(p.who, p.command, &result)
	}
	return todo, err
}

// decide lets the state machine carry out a command and logs what is durable of it;
// an error says that nothing happened. A command that changes nothing waits for the
// log too: somebody else may have made the same change a moment ago. REQUIRES
// definitions.
func (b *Broker) decide(c meta.Command) (meta.Result, store.LSN, error) {
	result, err := b.state.Apply(c)
	if err != nil || len(result.Changes) == 0 {
		return result, b.definedAt(), err
	}
	changes := make([]store.Change, len(result.Changes))
	for i, change := range result.Changes {
		changes[i] = store.Change{Key: change.Key, Value: change.Value}
	}
	lsn := b.store.WriteDefinitions(changes)
	b.defined.Store(uint64(lsn))
	return result, lsn, nil
}

// propose has a command decided, unless it asks for what no node can do. owner is the
// connection that declares an exclusive queue.
func (b *Broker) propose(t *batch, c meta.Command, owner *conn) (followUp, error) {
	for _, c := range singly(c, nil) {
		if put, ok := c.(meta.PutQueue); ok {
			if kind, known := policy.ParseKind(put.Queue.Kind); known && !queue.Keeps(kind) {
				return followUp{}, fmt.Errorf("queue '%s' in vhost '%s': type %s is not supported", put.Queue.Name, put.Queue.Vhost, kind)
			}
		}
	}
	c, err := b.limitVhosts(c)
	if err != nil {
		return followUp{}, err
	}
	return b.agreement.propose(proposal{who: t.who, command: b.withPolicies(c), owner: owner})
}

// singly lists the commands of a batch but those passed over; any other command
// is the only one.
func singly(c meta.Command, passed []int) []meta.Command {
	switch c := c.(type) {
	case meta.Batch:
		return c.Commands
	case meta.Merge:
		if len(passed) == 0 {
			return c.Commands
		}
		rest, from := make([]meta.Command, 0, len(c.Commands)), 0
		for _, i := range passed {
			rest, from = append(rest, c.Commands[from:i]...), i+1
		}
		return append(rest, c.Commands[from:]...)
	}
	return []meta.Command{c}
}

// follow makes what runs follow a change of the definitions. owner is the connection
// that declares an exclusive queue, command what was decided, nil if that was no command. It
// publishes nothing and waits for nothing but locks that are held shortly. REQUIRES definitions.
func (b *Broker) follow(owner *conn, command meta.Command, result *meta.Result, lsn store.LSN) followUp {
	t := b.borrow()
	todo := followUp{lsn: lsn}
	b.remove(&result.Removed, &todo)
	for _, name := range result.Policies {
		if v := b.vhost(name); v != nil {
			v.compilePolicies()
			v.policiesChanged.Store(true)
			v.placementsDue.Store(true)
			todo.policiesOf = append(todo.policiesOf, v)
		}
	}
	b.add(&result.Added, foundFor(command), owner, &todo)
	b.relocateAll(t, result.Placed) // new copies are made as the policies say
	if len(result.Nodes) > 0 {
		// The process of a node that is away may only stand still, and its connections with it.
		b.forwarders.leave(b.state.View())
		b.relays.leave(b.state.View())
	}
	for _, d := range result.Redefined {
		b.redefine(t, d)
	}
	for _, s := range result.Settings {
		if v := b.vhost(s.Vhost); s.Kind == "vhost" && v != nil {
			v.applyTracing()
		}
	}
	b.postponed.take(t)
	b.giveBack(t)
	if changesAccess(result) {
		b.permissionEpoch.Add(1)
	}
	b.tellChange(result)
	return todo
}

// changesAccess tells whether a change may concern what users may do.
func changesAccess(r *meta.Result) bool {
	return len(r.Added.Users)+len(r.Removed.Users)+len(r.Removed.Vhosts) > 0 ||
		slices.ContainsFunc(r.Settings, func(s meta.Setting) bool {
			return s.Kind == "user" || s.Kind == "permission" || s.Kind == "topic-permission"
		})
}

// add starts what appeared, with the policies that were found for it. REQUIRES definitions.
func (b *Broker) add(added *meta.Objects, by map[declared]meta.Found, owner *conn, todo *followUp) {
	for _, name := range added.Vhosts {
		b.mu.Lock()
		b.vhosts[name] = newVhost(b, name)
		b.mu.Unlock()
	}
	for _, x := range added.Exchanges {
		if v := b.vhost(x.Vhost); v != nil {
			f := v.policies.Load().named(by[declared{x.Vhost, x.Name, true}])
			if v.addExchange(x, f); f.by == nil {
				todo.late.Exchanges = append(todo.late.Exchanges, x)
			}
		}
	}
	for _, d := range added.Queues {
		if v := b.vhost(d.Vhost); v != nil {
			f := v.policies.Load().named(by[declared{d.Vhost, d.Name, false}])
			if q := v.addQueue(d, f, owner).here(); q != nil {
				b.churn.queuesCreated.Add(1)
				q.mu.Lock()
				b.changes.touch(q) // other nodes take it for idle since the start of this one otherwise
				q.mu.Unlock()
			}
			if f.by == nil {
				v.placementsDue.Store(true)
				todo.late.Queues = append(todo.late.Queues, d)
			}
		}
	}
	for _, d := range added.Bindings {
		if v := b.vhost(d.Vhost); v != nil {
			if past, replayed := v.addBinding(d); replayed {
				todo.bound = append(todo.bound, boundLate{d, past})
			}
		}
	}
}

// addExchange starts an exchange and, where it is one that keeps messages, what
// it keeps. REQUIRES definitions.
func (v *vhost) addExchange(x *meta.Exchange, f *found) *delayedExchange {
	var d *delayedExchange
	if x.ID != 0 {
		d = newDelayedExchange(v, x.Name, x.ID, x.Durable)
		v.mu.Lock()
		if v.delayed == nil {
			v.delayed = make(map[string]*delayedExchange)
		}
		v.delayed[x.Name] = d
		v.mu.Unlock()
	}
	v.router.Put(exchangeOf(x, f))
	return d
}

// addQueue starts a queue, or the way to one that another node has. REQUIRES
// definitions.
func (v *vhost) addQueue(d *meta.Queue, f *found, owner *conn) *queueRef {
	if owner == nil && d.Exclusive && d.Home == v.b.id {
		owner = v.b.connection(d.Owner)
	}
	r := newQueueRef(v, d, f, owner)
	if v.b.locate(r) {
		q := newLocalQueue(r, r.newCore(v.b.mirrors.number(r.id)))
		r.local.Store(q)
		v.b.own(q)
		q.begin()
	}
	v.mu.Lock()
	v.queues[d.Name] = r
	v.mu.Unlock()
	return r
}

// remove ends what went. REQUIRES definitions.
func (b *Broker) remove(removed *meta.Objects, todo *followUp) {
	for _, d := range removed.Bindings {
		if v := b.vhost(d.Vhost); v != nil {
			v.removeBinding(d)
		}
	}
	for _, d := range removed.Queues {
		if v := b.vhost(d.Vhost); v != nil {
			v.removeQueue(d, todo)
		}
	}
	for _, x := range removed.Exchanges {
		if v := b.vhost(x.Vhost); v != nil {
			v.removeExchange(x, todo)
		}
	}
	for _, name := range removed.Vhosts {
		b.mu.Lock()
		delete(b.vhosts, name)
		b.mu.Unlock()
		b.closeWhere(func(c *conn) bool { return c.entered != nil && c.entered.name == name }, "vhost '%s' is deleted", name)
	}
	for _, name := range removed.Users {
		b.closeWhere(func(c *conn) bool { return c.enteredAs == name }, "user '%s' is deleted", name)
	}
}

// removeQueue ends a queue, or the way to one that another node has. REQUIRES definitions.
func (v *vhost) removeQueue(d *meta.Queue, todo *followUp) {
	v.mu.Lock()
	r := v.queues[d.Name]
	delete(v.queues, d.Name)
	v.mu.Unlock()
	v.epoch.Add(1)
	v.b.mirrors.forget(d.ID)
	if r == nil {
		return
	}
	if q := r.here(); q != nil {
		v.b.churn.queuesDeleted.Add(1)
		if q.exclusive != nil {
			delete(q.exclusive.exclusives, q)
		}
		q.refuseAll()
		todo.queues = append(todo.queues, q)
	} else if r.copied.Load() || v.b.mirrors.copyOf(d.ID) != nil {
		todo.copies = append(todo.copies, d.ID)
	}
}

// removeExchange ends an exchange. REQUIRES definitions.
func (v *vhost) removeExchange(x *meta.Exchange, todo *followUp) {
	v.router.Remove(x.Name)
	v.forgetHistory(x.Name)
	v.forgetCounter(x.Name)
	if d := v.delayedExchange(x.Name); d != nil {
		v.mu.Lock()
		delete(v.delayed, x.Name)
		v.mu.Unlock()
		todo.delayed = append(todo.delayed, d)
	}
}

// closeWhere forces connections to close; f is called with mu held.
func (b *Broker) closeWhere(f func(*conn) bool, text, name string) {
	var conns []*conn
	b.mu.Lock()
	for c := range b.conns {
		if f(c) {
			conns = append(conns, c)
		}
	}
	b.mu.Unlock()
	forceClose(conns, text, name)
}
