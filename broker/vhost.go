package broker

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"amqpd/amqp"
	"amqpd/cluster/meta"
	"amqpd/exchange"
	"amqpd/policy"
)

// vhost is a virtual host at work: what the definitions say, made ready for
// routing. It changes only through Broker.propose.
type vhost struct {
	b      *Broker
	name   string
	router *exchange.Router
	// epoch counts changes that end cached routes and that the router does not
	// see: queues that went.
	epoch    atomic.Uint64
	policies atomic.Pointer[policies]

	applying        sync.Mutex  // held by who puts policies into force, which may take long
	policiesChanged atomic.Bool // since applyPolicies began
	placementsDue   atomic.Bool // placements may not follow the policies, see placeQueues

	mu      sync.RWMutex
	queues  map[string]*queueRef        // guarded by mu
	delayed map[string]*delayedExchange // guarded by mu: of exchanges that delay

	historyMu sync.Mutex
	histories map[string]*history // guarded by historyMu; by exchange

	ledger    ledger
	exchanges exchangeCounters
	traced    atomic.Bool // see tracing
}

func newVhost(b *Broker, name string) *vhost {
	v := &vhost{b: b, name: name, router: exchange.NewRouter(), queues: make(map[string]*queueRef)}
	v.router.UseQueues(v.queueNamed)
	v.compilePolicies()
	v.applyTracing()
	return v
}

// applyTracing takes over whether the definitions want the virtual host traced.
func (v *vhost) applyTracing() {
	d, ok := v.b.state.View().Vhost(v.name)
	v.traced.Store(ok && d.Tracing)
}

// generation changes whenever a cached route or permission may be out of date.
// It is a sum of counters that only grow.
func (v *vhost) generation() uint64 {
	return v.router.Generation() + v.epoch.Load() + v.b.permissionEpoch.Load()
}

// queue returns the queue of that name, nil if there is none.
func (v *vhost) queue(name string) *queueRef {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.queues[name]
}

// local returns the queue of that name if it is on this node, nil otherwise.
func (v *vhost) local(name string) *localQueue {
	if r := v.queue(name); r != nil {
		return r.here()
	}
	return nil
}

// queueNamed is how the default exchange finds a queue by routing key.
func (v *vhost) queueNamed(key []byte) (name string, ok bool) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	q, ok := v.queues[string(key)]
	if !ok {
		return "", false
	}
	return q.name, true
}

// named appends the queues with these names, leaving out what has just gone.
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

// route finds the queues of a message that needs more than exchange and key,
// adds it to the histories on its way and notes the exchanges that are to hold
// it back. The queues are good until the batch's next route.
func (v *vhost) route(t *batch, name string, rm *exchange.Message, res *exchange.Result, m *batchMessage) ([]*queueRef, error) {
	for again := true; again; {
		generation := v.router.Generation()
		if err := v.router.Route(name, rm, res); err != nil {
			return nil, exchange.NoExchange(amqp.MethodBasicPublish, name, v.name)
		}
		again = len(res.History) > 0 && exchange.WantsHistory(rm.Headers) && !v.remember(res.History, m, generation)
	}
	t.holdFor(v, res.Holds, m)
	t.targets = v.named(t.targets[:0], res.Queues)
	return t.targets, nil
}

// withDefaultType adds the default queue type to the arguments
// of a declare that could be of any type (amqp-behaviour §4.4).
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

// queueLimit tells whether the virtual host may not have another queue.
func (v *vhost) queueLimit() (limit int64, full bool) {
	view := v.b.state.View()
	d, ok := view.Vhost(v.name)
	if !ok {
		return 0, false
	}
	limit, limited := d.Limit(meta.MaxQueues)
	return limit, limited && int64(view.QueueCount(v.name)) >= limit
}

// exchangeCounter counts what is published to one exchange. Routes refer to it,
// so that a message finds it without a look-up.
type exchangeCounter struct {
	name    string
	in, out atomic.Uint64
}

// stats returns the counts as message_stats.
func (x *exchangeCounter) stats() (c Counters) {
	c[PublishIn], c[PublishOut] = x.in.Load(), x.out.Load()
	return c
}

// exchangeCounters are those of a virtual host, by exchange; an exchange has one
// from the first publish on.
type exchangeCounters struct {
	mu sync.Mutex
	m  map[string]*exchangeCounter // guarded by mu
}

// exchangeCounter returns the counter of an exchange; with make it makes one
// where there is none.
func (v *vhost) exchangeCounter(name string, make bool) *exchangeCounter {
	e := &v.exchanges
	e.mu.Lock()
	defer e.mu.Unlock()
	x := e.m[name]
	if x == nil && make {
		x = &exchangeCounter{name: name}
		if e.m == nil {
			e.m = map[string]*exchangeCounter{}
		}
		e.m[name] = x
	}
	return x
}

// forgetCounter drops the counter of a deleted exchange.
func (v *vhost) forgetCounter(name string) {
	v.exchanges.mu.Lock()
	defer v.exchanges.mu.Unlock()
	delete(v.exchanges.m, name)
}

// counted lists the counters there are.
func (v *vhost) counted() []*exchangeCounter {
	e := &v.exchanges
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Collect(maps.Values(e.m))
}

// exchangePolicy is the name of the policy of an exchange, "" for none.
func (v *vhost) exchangePolicy(name string) string {
	return policyName(v.policies.Load().ordinary.Match(name, policy.TargetExchange))
}
