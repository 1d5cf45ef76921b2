package broker

import (
	"strings"
	"sync"
	"sync/atomic"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/broker/declare/match"
	"amqpd/internal/broker/queues/recenthistory"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/cluster/meta"
)

// vhost is the runtime state of a virtual host: its router, queues and compiled policies. It changes
// only through Broker.propose.
type vhost struct {
	b      *Broker
	name   string
	birth  uint64 // see meta.Vhost
	router *exchange.Router
	// epoch counts queue deletions, which invalidate cached routes without changing the router.
	epoch    atomic.Uint64
	declared atomic.Uint64 // counts new queues, which the default exchange reaches without a change of the router
	policies atomic.Pointer[match.Policies]

	exchangePolicies match.Exchanges
	// applying is a lock for applyPolicies and placeQueues, which may be slow. Its holder waits for other nodes, so it is a
	// channel: the fake clock of testing/synctest would stand still while a second goroutine waited for a sync.Mutex.
	applying        chan struct{}
	policiesChanged atomic.Bool // since applyPolicies last began
	placementsDue   atomic.Bool // placements may lag behind the policies; see placeQueues

	mu      sync.RWMutex
	queues  map[string]*queueRef        // guarded by mu
	delayed map[string]*delayedExchange // guarded by mu: by exchange name

	histories recenthistory.Set

	ledger       ledger
	stored       storedTotals
	exchanges    undelivered.Exchanges
	formerRoutes undelivered.FormerRoutes
	traced       atomic.Bool // see tracing
}

func newVhost(b *Broker, name string) *vhost {
	v := &vhost{b: b, name: name, router: exchange.NewRouter(), queues: make(map[string]*queueRef), applying: make(chan struct{}, 1)}
	if d, exists := b.state.View().Vhost(name); exists {
		v.birth = d.Birth
	}
	v.histories = recenthistory.Set{Vhost: name, Router: v.router, Store: b.store, Node: b.node, Host: historyHost{b}, Failures: &b.peers.noHistoryFrom}
	v.router.UseQueues(v.queueNamed)
	v.router.UseLocality(func(queue string) bool { return v.local(queue) != nil })
	v.router.UseStreams(v.isStream)
	v.router.UseTaps(&b.taps.Taps, name)
	v.compilePolicies()
	v.applyTracing()
	return v
}

// applyTracing copies the tracing flag from the definitions.
func (v *vhost) applyTracing() {
	d, ok := v.b.state.View().Vhost(v.name)
	v.traced.Store(ok && d.Tracing)
}

// generation returns a number that changes whenever a cached route or permission may be stale. It is a
// sum of counters that only grow.
func (v *vhost) generation() uint64 {
	return v.router.Generation() + v.epoch.Load() + v.b.access.epoch.Load()
}

// queue returns the queue with the given name, or nil.
func (v *vhost) queue(name string) *queueRef {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.queues[name]
}

// queueOf returns the queue or shared delay queue with the name of d, or nil.
func (v *vhost) queueOf(d *meta.Queue) *queueRef {
	if d.DelaysFor == "" {
		return v.queue(d.Name)
	}
	if x := v.delayedExchange(d.DelaysFor); x != nil {
		return x.shared.Load()
	}
	return nil
}

// declaredQueue is like queue, but does not find a retired queue by its reserved name.
func (v *vhost) declaredQueue(name string) *queueRef {
	if r := v.queue(name); r != nil && r.name == name {
		return r
	}
	return nil
}

// declaredName returns the former name of the retired queue with the given name, and any other name unchanged.
func (v *vhost) declaredName(name string) string {
	if !strings.HasPrefix(name, meta.RetiredPrefix) {
		return name
	}
	if d, exists := v.b.state.View().Queue(v.name, name); exists {
		return d.DeclaredName()
	}
	return name
}

// local returns the queue with the given name if this node leads it, or nil.
func (v *vhost) local(name string) *localQueue {
	if r := v.queue(name); r != nil {
		return r.here()
	}
	return nil
}

// queueNamed looks up a queue by routing key for the default exchange.
func (v *vhost) queueNamed(key []byte) (name string, ok bool) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	q, ok := v.queues[string(key)]
	if !ok || q.removed.Load() {
		return "", false
	}
	return q.name, true
}

// named appends the queues with the given names to to, skipping any that were just deleted.
func (v *vhost) named(to []*queueRef, names []string) []*queueRef {
	v.mu.RLock()
	defer v.mu.RUnlock()
	for _, name := range names {
		if q := v.queues[name]; q != nil {
			to = append(to, q)
		}
	}
	return to
}

// route routes t.routing, for a message whose queues depend on more than exchange and key. It also adds
// the message to recent-history exchanges on its path, and notes those with taps. into may be nil.
// The result includes delay queues, and is valid until the batch routes again.
func (v *vhost) route(t *batch, name string, m *batchMessage, into *undelivered.Exchange) ([]*queueRef, error) {
	rm, res := &t.routing, &t.routed
	rm.ContentHeader, rm.Now = m.header, t.now
	for again := true; again; {
		generation := v.router.Generation()
		if err := v.router.Route(name, rm, res); err != nil {
			return nil, exchange.NoExchange(amqp.MethodBasicPublish, name, v.name)
		}
		again = len(res.History) > 0 && exchange.WantsHistory(rm.Headers) && !v.histories.Remember(res.History, m.env, m.forQueue(), m.body, generation)
	}
	m.taps = t.tapRoute(v, rm, res, into)
	return v.routedQueues(t), nil
}

// routedQueues returns the queues of t.routed, including those in which delayed exchanges hold the message.
func (v *vhost) routedQueues(t *batch) []*queueRef {
	t.targets = v.named(t.targets[:0], t.routed.Queues)
	for _, h := range t.routed.Holds {
		if d := v.delayedExchange(h.Exchange); d != nil {
			t.targets = append(t.targets, d.queue())
		}
	}
	return t.targets
}

// withDefaultType returns the arguments of a declare, with the default queue type added if the queue
// could be of any type (amqp-behaviour §4.4).
func (v *vhost) withDefaultType(m *amqp.QueueDeclare) amqp.Table {
	if !m.Durable || m.Exclusive || m.AutoDelete {
		return m.Arguments
	}
	if _, ok := m.Arguments.Get("x-queue-type"); ok {
		return m.Arguments
	}
	kind := v.b.DefaultQueueType(v.name)
	if kind == "" {
		return m.Arguments
	}
	return m.Arguments.With("x-queue-type", amqp.LongStr(kind))
}

// queueLimit returns the virtual host's queue limit and whether it is reached.
func (v *vhost) queueLimit() (limit int64, full bool) {
	return queueLimitOf(v.b.state.View(), v.name, 0)
}

// queueLimitOf is vhost.queueLimit for a virtual host that is about to get more queues than the view has.
func queueLimitOf(view *meta.View, vhost string, more int) (limit int64, full bool) {
	d, ok := view.Vhost(vhost)
	if !ok {
		return 0, false
	}
	limit, limited := d.Limit(meta.MaxQueues)
	return limit, limited && int64(view.QueueCount(vhost)+more) >= limit
}

// exchangeStats returns the counts of an exchange as message_stats.
func exchangeStats(x *undelivered.Exchange) (c Counters) {
	c[PublishIn], c[PublishOut] = x.In.Load(), x.Out.Load()
	c[ReturnUnroutable], c[DropUnroutable] = x.Returned.Load(), x.Dropped.Load()
	return c
}

// exchangePolicy returns the name of an exchange's policy, or "".
func (v *vhost) exchangePolicy(name string) string {
	return match.PolicyName(v.exchangePolicies.Find(v.policies.Load(), name).Ordinary)
}
