package broker

import (
	"slices"

	"amqpd/cluster/meta"
	"amqpd/store"
)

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
