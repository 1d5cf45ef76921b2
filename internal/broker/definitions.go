package broker

import (
	"sync"
	"sync/atomic"

	"amqpd/amqp"
	"amqpd/internal/broker/bin"
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/broker/declare/match"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/queues/recenthistory"
	"amqpd/internal/cluster/meta"
	"amqpd/store"
)

// A change of definitions has three steps. The agreement commits a command (propose). Every node
// immediately updates its routers, queues and connections (follow). The proposing node then does the
// slow work (finish).

// definitions serializes changes of Broker.state. Its mutex is held while a change is applied to
// the state and to the running objects. "REQUIRES definitions" refers to that mutex.
type definitions struct {
	sync.Mutex
	agreement agreement
	// lsn is the store position after the latest change. Any reply may depend on a change that
	// another client has just made, so it waits until this position is durable.
	lsn atomic.Uint64
	// declared is used only in a cluster.
	declared peer.DeclaredAt
	// operations has its own lock.
	operations operationsSeen
	// declaring is held while a Group checks the limits and commits its queues or exchanges. It is taken before any other lock.
	declaring sync.Mutex
}

// followUp is the work that a change leaves for finish: emptying queues, replaying histories and
// applying policies.
type followUp struct {
	queues     []*localQueue
	retired    []*localQueue
	unbound    []*delayedExchange         // auto-delete ones that have lost their last binding
	replicas   []uint64                   // IDs of removed queues that other nodes led
	bound      []recenthistory.NewBinding // new bindings from exchanges that may keep a history
	policiesOf []*vhost                   // virtual hosts whose policies changed
	late       meta.Objects               // see applyLatePolicies
	vhostFills []*bin.Fill                // of deleted virtual hosts; an element is nil if the bin has no room
	removals   map[deleted]string         // the IDs in the bin, for the audit log
	change     string                     // the ID of the removal that has the lost definitions, or ""
	lsn        store.LSN
}

// Apply changes the definitions on behalf of the node itself. On return the change is durable and in
// effect for queues, connections and policies. An error of package meta means that nothing changed.
// Apply is safe for concurrent use until Stop.
func (b *Broker) Apply(c meta.Command) error { return b.ApplyFor(nodeActor, c) }

// ApplyFor is like Apply, and names who in the audit log.
func (b *Broker) ApplyFor(who Actor, c meta.Command) error {
	t := b.acquire()
	defer b.release(t)
	t.who = who
	return b.change(t, c)
}

// change commits a command, finishes its follow-up work and waits until it is durable.
func (b *Broker) change(t *batch, c meta.Command) error { return b.changeFor(t, c, nil) }

// changeFor is like change. owner is the connection that declares an exclusive queue, or nil.
func (b *Broker) changeFor(t *batch, c meta.Command, owner *conn) error {
	if group := t.who.group; group != nil {
		group.add(c)
		return nil
	}
	todo, err := b.propose(t, c, owner)
	if err != nil {
		return err
	}
	b.finish(t, todo, nil)
	t.publishDeadLetters()
	return nil
}

// finish does the slow part of a change. It empties removed queues and exchanges, applies policies,
// replays histories to new bindings and waits for the store. Then it calls answer, if that is not nil,
// and cancels the consumers of removed queues.
func (b *Broker) finish(t *batch, todo followUp, answer func(ready int)) {
	ready, consumers := b.dropRemoved(t, todo)
	b.applyLatePolicies(t, &todo.late)
	var overflowing []*localQueue
	for _, v := range todo.policiesOf {
		overflowing = append(overflowing, v.applyPolicies(t)...)
		v.placeQueues()
	}
	for _, q := range overflowing {
		q.awaitRouted(func() bool { return !b.life.held.halting.Load() })
	}
	if len(todo.policiesOf) > 0 {
		b.streams.set.Load().AwaitKeepers(keeperWait)
	}
	b.replayAll(t, todo.bound)
	for _, d := range todo.unbound {
		d.endIfUnbound(t)
	}
	b.awaitDurable(max(todo.lsn, t.keptUpTo))
	if answer != nil {
		answer(ready)
	}
	for _, k := range consumers {
		k.cancelled(t)
	}
}

// dropRemoved drops the messages of removed queues and exchanges. It returns the number of ready
// messages dropped and the consumers to cancel.
func (b *Broker) dropRemoved(t *batch, todo followUp) (ready int, consumers []*consumer) {
	for _, fill := range todo.vhostFills {
		t.recordDeletion(fill)
		fill.Finish(true)
	}
	for _, q := range todo.queues {
		n, ks := q.remove(t)
		if q.delays == nil {
			ready += n
		}
		consumers = append(consumers, ks...)
	}
	for _, q := range todo.retired {
		n, ks := q.retire(t)
		ready += n
		consumers = append(consumers, ks...)
	}
	for _, id := range todo.replicas {
		b.mirrors.drop(id)
	}
	return ready, consumers
}

// agreement commits changes of definitions, locally or through Raft, and applies them to this node.
// Other changes may be applied while a proposal waits, so the caller must not hold a queue's lock.
type agreement interface {
	// propose commits a command. On success it is in effect on this node, and the caller must pass the
	// result to Broker.finish. An error of package meta means that nothing changed.
	propose(p proposal) (followUp, error)
}

// proposal is a command with the context that only the proposing node has.
type proposal struct {
	who     Actor
	command meta.Command
	owner   *conn   // the connection that declares an exclusive queue, otherwise nil
	caller  *Caller // if it gives up, the proposal is not sent again
	// internal means that no client is told of the result, so it need not wait for the other nodes.
	internal bool
}

// localAgreement is the agreement of a single node. It writes changes to the message store.
type localAgreement struct{ b *Broker }

func (a localAgreement) propose(p proposal) (todo followUp, err error) {
	a.b.definitions.Lock()
	before := a.b.state.View()
	result, lsn, err := a.b.decide(p.command)
	if err == nil {
		todo = a.b.follow(&applied{command: p.command, before: before, who: p.who, owner: p.owner}, &result, lsn)
		a.b.changeEvents(p.who, p.command, before, &result)
	}
	a.b.definitions.Unlock()
	if err == nil {
		a.b.auditChange(p.who, p.command, a.b.state.View(), &result, &todo)
	}
	return todo, err
}

// decide applies a command to the state machine and writes its durable changes to the store. An error
// means that nothing changed. A command without effect also returns a position to wait for, because
// another client may have just made the same change. REQUIRES definitions.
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
	b.definitions.lsn.Store(uint64(lsn))
	return result, lsn, nil
}

// propose checks a command against the node's limits, adds matching policies and commits it. owner is
// the connection that declares an exclusive queue, or nil.
func (b *Broker) propose(t *batch, c meta.Command, owner *conn) (followUp, error) {
	var caller *Caller
	if mayRemove(c) {
		caller = t.who.caller
	}
	if err := caller.check(); err != nil {
		return followUp{}, err
	}
	for _, c := range defs.Flatten(c, nil) {
		if err := b.table.BeforeChange(c); err != nil {
			return followUp{}, err
		}
		if err := b.useDelayQueues(c); err != nil {
			return followUp{}, err
		}
		b.usePlacementTag(c)
	}
	c, err := b.complete(t.who, c)
	if err != nil {
		return followUp{}, err
	}
	return b.definitions.agreement.propose(proposal{who: t.who, command: c, owner: owner, caller: caller})
}

// complete makes the last checks of a command, and adds the defaults of new virtual hosts and the matching policies. It has no
// side effects, so a Trial uses it too.
func (b *Broker) complete(who Actor, c meta.Command) (meta.Command, error) {
	if err := b.checkParameterLimits(who, c); err != nil {
		return nil, err
	}
	c, err := b.withVhostDefaults(b.state.View(), c)
	if err != nil {
		return nil, err
	}
	if err := b.checkSettingsAreOn(c); err != nil {
		return nil, err
	}
	if !b.node.Allows(peer.FeatureRabbitPBKDF2) {
		c = defs.WithOwnHashes(c)
	}
	return b.withPolicies(c), nil
}

// applied is a change of definitions that has just been applied to the state.
type applied struct {
	command meta.Command // nil if the change came from a snapshot
	before  *meta.View
	// Only the node that has proposed the change knows these two.
	who   Actor
	owner *conn // the connection that declares an exclusive queue
}

// follow updates routers, queues and connections after a change of definitions.
// It publishes nothing and waits only for short locks. REQUIRES definitions.
func (b *Broker) follow(c *applied, result *meta.Result, lsn store.LSN) followUp {
	t := b.acquire()
	todo, command := followUp{lsn: lsn}, c.command
	b.closeBereftOwners(command, result.Removed.Queues)
	t.noteEnds(command, result.Removed.Queues)
	b.beginDeletions(t, c, &result.Removed, &todo)
	b.keepChange(t, c, result, &todo)
	b.remove(&result.Removed, &todo)
	for _, name := range result.Policies {
		if v := b.vhost(name); v != nil {
			v.compilePolicies()
			v.policiesChanged.Store(true)
			v.placementsDue.Store(true)
			todo.policiesOf = append(todo.policiesOf, v)
		}
	}
	b.add(&result.Added, match.In(command), c.owner, &todo)
	b.relocateAll(t, result.Placed) // after add, because new replicas need their policies
	b.streams.follow(result, command == nil)
	b.runner.Follow(result, command == nil)
	b.tenants.Follow(result)
	b.entrance.follow(result)
	b.holds.follow(result)
	b.node.FollowHold()
	noteFailover(b.Refusals(), command)
	if _, expires := command.(meta.ExpireNode); expires || len(result.Nodes) > 0 {
		// A node that is down may only be suspended, in which case its sockets stay open.
		b.peers.forwarders.disconnectDown(b.state.View())
		b.peers.relays.disconnectDown(b.state.View())
		b.clients.Follow()
	}
	for _, d := range result.Redefined {
		b.redefine(t, d)
	}
	for _, s := range result.Settings {
		if v := b.vhost(s.Vhost); s.Kind == "vhost" && v != nil {
			v.applyTracing()
		}
	}
	b.noteGrants(t, c.before, result)
	b.noteUsers(t, c.before, result)
	b.release(t)
	if defs.ChangesAccess(result) {
		b.access.epoch.Add(1)
		b.followRights(result)
	}
	b.notifyChange(result)
	return todo
}

// add starts new virtual hosts, exchanges, queues and bindings. by holds the policies that the
// proposer matched. REQUIRES definitions.
func (b *Broker) add(added *meta.Objects, by map[match.Object]meta.Found, owner *conn, todo *followUp) {
	for _, name := range added.Vhosts {
		b.registry.mu.Lock()
		b.registry.vhosts[name] = newVhost(b, name)
		b.registry.mu.Unlock()
	}
	b.addDelayed(added)
	b.placeDelayQueues(added.Queues, todo)
	for _, x := range added.Exchanges {
		if v := b.vhost(x.Vhost); v != nil {
			f := v.policies.Load().Named(by[match.Object{Vhost: x.Vhost, Name: x.Name, Exchange: true}])
			v.router.Put(v.exchangePolicies.Apply(x, f))
			if f.By == nil {
				todo.late.Exchanges = append(todo.late.Exchanges, x)
			}
		}
	}
	for _, d := range added.Queues {
		if v := b.vhost(d.Vhost); v != nil && d.DelaysFor == "" {
			if d.Retired() && v.queue(d.Name) != nil { // retireQueue has listed it
				continue
			}
			f := v.policies.Load().Named(by[match.Object{Vhost: d.Vhost, Name: d.Name}])
			if q := v.addQueue(d, f, owner).here(); q != nil {
				b.stats.churn.queuesCreated.Add(1)
				q.mu.Lock()
				q.touchLocked() // otherwise other nodes show it as idle since this node started
				q.watchMark()   // imported definitions may have one
				q.mu.Unlock()
			}
			if b.state.View().LacksDefaultReplicas(d, b.classicReplicas()) { // it was declared on a node without that default
				v.placementsDue.Store(true)
			}
			if f.By == nil {
				v.placementsDue.Store(true)
				todo.late.Queues = append(todo.late.Queues, d)
			}
		}
	}
	for _, d := range added.Bindings {
		if v := b.vhost(d.Vhost); v != nil {
			if past, replayed := v.histories.Bind(d, toBinding(d)); replayed {
				todo.bound = append(todo.bound, recenthistory.NewBinding{Binding: d, Past: past})
			}
		}
	}
}

// addDelayed starts the delay queues among new objects. It runs before their exchanges route, so that no
// message misses the replicas. REQUIRES definitions.
func (b *Broker) addDelayed(added *meta.Objects) {
	for _, x := range added.Exchanges {
		if v := b.vhost(x.Vhost); v != nil && x.ID != 0 {
			v.addDelayedExchange(x)
		}
	}
	for _, d := range added.Queues {
		if v := b.vhost(d.Vhost); v != nil && d.DelaysFor != "" {
			v.addQueue(d, &match.Result{}, nil)
		}
	}
}

// addQueue creates the reference to a queue, and the queue itself if this node leads it. REQUIRES
// definitions.
func (v *vhost) addQueue(d *meta.Queue, f *match.Result, owner *conn) *queueRef {
	if owner == nil && d.Exclusive && d.Home == v.b.node.ID() {
		owner = v.b.connection(d.Owner)
	}
	r := newQueueRef(v, d, f, owner)
	if d.DelaysFor != "" {
		r.delays = v.delayedExchange(d.DelaysFor)
	}
	if v.b.locate(r) {
		q := newLocalQueue(r, v.b.mirrors.firstCore(r))
		r.local.Store(q)
		v.b.registerExclusive(q)
		q.begin()
	}
	if r.delays != nil {
		r.delays.shared.Store(r)
		return r
	}
	v.mu.Lock()
	v.queues[d.Name] = r
	v.declared.Add(1)
	v.mu.Unlock()
	return r
}

// remove stops removed objects and closes the connections of removed virtual hosts and users. REQUIRES
// definitions.
func (b *Broker) remove(removed *meta.Objects, todo *followUp) {
	b.noteFormerRoutes(removed)
	for _, d := range removed.Bindings {
		if v := b.vhost(d.Vhost); v != nil {
			v.histories.Unbind(d, toBinding(d))
			todo.noteUnbound(v.delayedExchange(d.Source))
		}
	}
	for _, d := range removed.Queues {
		if v := b.vhost(d.Vhost); v != nil {
			v.removeQueue(d, todo)
			b.linkWatchers.deletions.Notify(d.ID)
		}
	}
	for _, x := range removed.Exchanges {
		if v := b.vhost(x.Vhost); v != nil {
			v.removeExchange(x, todo)
		}
	}
	for _, name := range removed.Vhosts {
		b.registry.mu.Lock()
		delete(b.registry.delaying, b.registry.vhosts[name])
		delete(b.registry.vhosts, name)
		b.registry.mu.Unlock()
		b.closeWhere(func(c *conn) bool { return c.login.entered != nil && c.login.entered.name == name }, "vhost '%s' is deleted", name)
	}
	for _, name := range removed.Users {
		b.closeWhere(func(c *conn) bool { return c.login.enteredAs == name }, "user '%s' is deleted", name)
	}
}

// removeQueue unlists a queue and leaves its messages, if they are on this node, to todo. REQUIRES
// definitions.
func (v *vhost) removeQueue(d *meta.Queue, todo *followUp) {
	if retired, stays := v.b.state.View().QueueByID(d.ID); stays && retired.Retired() {
		v.retireQueue(retired, todo)
		return
	}
	r := v.queueOf(d)
	if d.DelaysFor == "" {
		v.mu.Lock()
		delete(v.queues, d.Name)
		v.mu.Unlock()
	} else if r != nil {
		r.delays.shared.Store(nil)
	}
	v.b.mirrors.forget(d.ID)
	if r == nil {
		return
	}
	r.removed.Store(true)
	v.epoch.Add(1)
	if r.stream != nil {
		r.stream.end()
	}
	if q := r.here(); q != nil {
		if q.delays == nil {
			v.b.stats.churn.queuesDeleted.Add(1)
		}
		if q.exclusive != nil {
			delete(q.exclusive.exclusive.queues, q)
		}
		if q.retireInMemory() {
			todo.retired = append(todo.retired, q)
			return
		}
		q.markDeleted()
		todo.queues = append(todo.queues, q)
	} else if r.replicated.Load() || v.b.mirrors.followerOf(d.ID) != nil {
		todo.replicas = append(todo.replicas, d.ID)
	}
}

// removeExchange unlists an exchange and leaves its delayed messages to todo. REQUIRES definitions.
func (v *vhost) removeExchange(x *meta.Exchange, todo *followUp) {
	v.router.Remove(x.Name)
	v.histories.Forget(x.Name)
	v.exchanges.Forget(x.Name)
	v.exchangePolicies.Forget(x.Name)
	if d := v.delayedExchange(x.Name); d != nil {
		v.mu.Lock()
		delete(v.delayed, x.Name)
		v.mu.Unlock()
		d.own.removed.Store(true)
		d.own.markDeleted()
		todo.queues = append(todo.queues, d.own)
	}
}

// closeWhere closes the connections for which f returns true. f is called with registry.mu held.
func (b *Broker) closeWhere(f func(*conn) bool, text, name string) {
	var conns []*conn
	b.registry.mu.Lock()
	for c := range b.registry.conns {
		if f(c) {
			conns = append(conns, c)
		}
	}
	b.registry.mu.Unlock()
	forceClose(conns, amqp.ConnectionForced(text, name))
}

// awaitPeersFor waits until all nodes know the named queue, exchange or binding.
func (c *conn) awaitPeersFor(name string) {
	if c.b.node.Spreading(&c.b.definitions.declared, name) {
		c.batch.wait(c.b.node.AwaitPeers)
	}
}

// change is Broker.changeFor for a client's method. The caller must wait for Broker.definedAt before it replies, as
// channel.answer does. A task on a single node does not wait here, so that methods with no-wait share a sync.
func (c *conn) change(command meta.Command, owner *conn) (err error) {
	if c.b.cluster != nil || !c.tasks.InTask() {
		c.waitApart(func(t *batch) { err = c.b.changeFor(t, command, owner) })
		return err
	}
	todo, err := c.b.propose(c.batch, command, owner)
	if err == nil {
		todo.lsn = 0
		c.b.finish(c.batch, todo, nil)
	}
	return err
}
