package broker

import (
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"

	"amqpd/amqp"
	"amqpd/broker/internal/defs"
	"amqpd/broker/internal/peer"
	"amqpd/cluster/meta"
	"amqpd/exchange"
	"amqpd/policy"
)

// Matching a policy pattern can take milliseconds, so it is done outside shared locks: before a
// declare is proposed, and after a change of policies is committed. Each queue caches its last match.

// policies holds the compiled policies of a virtual host.
type policies struct {
	ordinary, operator *policy.Matcher
	sum                uint64          // meta.View.PoliciesSum
	none               matchedPolicies // the empty match, shared because most names have it
}

// matchedPolicies holds the policy and operator policy of a queue or exchange. Either may be nil.
type matchedPolicies struct {
	by                 *policies // the policies that were searched
	ordinary, operator *policy.Policy
}

// onMatch is a test hook that is called with each name being matched.
var onMatch atomic.Pointer[func(name string)]

// find matches a name against all patterns. Once the node serves clients, it must not be called with a
// shared lock held.
func (ps *policies) find(name string, target policy.Target) *matchedPolicies {
	if f := onMatch.Load(); f != nil {
		(*f)(name)
	}
	return ps.matched(ps.ordinary.Match(name, target), ps.operator.Match(name, target))
}

func (ps *policies) matched(ordinary, operator *policy.Policy) *matchedPolicies {
	if ordinary == nil && operator == nil {
		return &ps.none
	}
	return &matchedPolicies{ps, ordinary, operator}
}

// named resolves a match that a command's proposer made. If the policies have changed since, the
// result's by is nil.
func (ps *policies) named(f meta.Found) *matchedPolicies {
	if f.Policies != ps.sum {
		return &matchedPolicies{}
	}
	return ps.matched(ps.ordinary.Named(f.Ordinary), ps.operator.Named(f.Operator))
}

// names returns the match in the form that commands carry.
func (f *matchedPolicies) names() meta.Found {
	return meta.Found{Policies: f.by.sum, Ordinary: policyName(f.ordinary), Operator: policyName(f.operator)}
}

func policyName(p *policy.Policy) string {
	if p == nil {
		return ""
	}
	return p.Name
}

// appliedPolicies holds a queue's policy names and effective definition, for views.
type appliedPolicies struct {
	ordinary, operator string // names, or "" for none
	effective          policy.Definition
	deliveryLimit      int64
}

func (p *appliedPolicies) show(v *QueueView) {
	v.Policy, v.OperatorPolicy, v.EffectivePolicy, v.DeliveryLimit = p.ordinary, p.operator, p.effective, p.deliveryLimit
}

// settings resolves the queue's arguments, its last matched policies and the node's defaults.
func (r *queueRef) settings() (policy.Settings, appliedPolicies) {
	return r.vhost.b.settingsOf(r.def.Load(), r.policies.Load())
}

func (b *Broker) settingsOf(d *meta.Queue, f *matchedPolicies) (policy.Settings, appliedPolicies) {
	s, effective := policy.Resolve(defs.KindOf(d.Arguments), d.Arguments, f.ordinary, f.operator)
	if s = s.InGeneration(b.Generation()); !b.hasDelivery() {
		s = s.WithoutDelivery()
	}
	if d.DelaysFor != "" {
		s.DeadLetter, s.DeadLetterExchange = true, d.DelaysFor
	}
	return s, appliedPolicies{policyName(f.ordinary), policyName(f.operator), effective, s.DeliveryLimit}
}

// exchangeOf converts a definition to a router's exchange, taking the alternate exchange from its
// argument or policy.
func exchangeOf(d *meta.Exchange, f *matchedPolicies) exchange.Exchange {
	return exchange.Exchange{
		Name: d.Name, Type: d.Type, Durable: d.Durable, AutoDelete: d.AutoDelete, Internal: d.Internal,
		Arguments: d.Arguments, Alternate: policy.ResolveExchange(d.Arguments, f.ordinary).AlternateExchange,
	}
}

// compilePolicies compiles the virtual host's current policies.
func (v *vhost) compilePolicies() {
	ps := v.b.recompile(v.policies.Load(), v.b.state.View(), v.name)
	if idle := ps.ordinary.Idle() + ps.operator.Idle(); idle > 0 {
		v.b.log.Warn("the policy patterns exceed their total size limit: some policies have no effect",
			slog.String("vhost", v.name), slog.Int("policies", idle))
	}
	v.policies.Store(ps)
}

// recompile compiles the policies in view, reusing the patterns of ps, which may be nil.
func (b *Broker) recompile(ps *policies, view *meta.View, vhost string) *policies {
	if ps == nil {
		empty := &policy.Matcher{Generation: b.Generation()}
		ps = &policies{ordinary: empty, operator: empty}
	}
	now := &policies{
		ordinary: ps.ordinary.Renewed(view.Policies(vhost)),
		operator: ps.operator.Renewed(view.OperatorPolicies(vhost)),
		sum:      view.PoliciesSum(vhost),
	}
	now.none.by = now
	return now
}

// PolicyPatterns returns the approximate number of instructions in a virtual host's compiled policy
// patterns.
func (b *Broker) PolicyPatterns(vhost string) int {
	v := b.vhost(vhost)
	if v == nil {
		return 0
	}
	ps := v.policies.Load()
	return ps.ordinary.Size() + ps.operator.Size()
}

// applyPolicies matches and applies the policies of all exchanges and queues. A concurrent caller
// waits, and repeats the work only if the policies changed again.
func (v *vhost) applyPolicies(t *batch) {
	v.applying.Lock()
	defer v.applying.Unlock()
	if !v.policiesChanged.Swap(false) {
		return
	}
	for x := range v.b.state.View().Exchanges(v.name) {
		v.applyPolicy(x)
	}
	v.mu.RLock()
	queues := slices.Collect(maps.Values(v.queues))
	v.mu.RUnlock()
	for _, r := range queues {
		if v.b.ended() {
			return
		}
		r.applyPolicies(t)
	}
}

// applyLatePolicies matches the policies of objects that started without any, because the policies
// changed during their declare.
func (b *Broker) applyLatePolicies(t *batch, late *meta.Objects) {
	for _, x := range late.Exchanges {
		if v := b.vhost(x.Vhost); v != nil {
			v.applyPolicy(x)
		}
	}
	for _, d := range late.Queues {
		if r := b.queueByID(d.ID); r != nil {
			r.applyPolicies(t)
		}
	}
}

// applyPolicy matches and applies the policy of an exchange.
func (v *vhost) applyPolicy(x *meta.Exchange) {
	ps := v.policies.Load()
	f := ps.find(x.Name, policy.TargetExchange)
	v.b.definitions.Lock()
	defer v.b.definitions.Unlock()
	if now, _ := v.b.state.View().Exchange(v.name, x.Name); now == x && v.policies.Load() == ps {
		v.router.Put(exchangeOf(x, f))
	}
}

// applyPolicies matches and applies the policies of a queue.
func (r *queueRef) applyPolicies(t *batch) {
	for {
		f := r.policies.Load() // load this first, so that a match against newer policies is kept
		ps := r.vhost.policies.Load()
		if f.by == ps || r.policies.CompareAndSwap(f, ps.find(r.name, r.kind.Target())) {
			break
		}
	}
	r.cacheSettings()
	r.configureLog()
	if q := r.here(); q != nil {
		q.configure(t)
	}
}

// withPolicies returns c with the matching policies added to each declare in it.
func (b *Broker) withPolicies(c meta.Command) meta.Command {
	i := policyFinder{b: b, view: b.state.View()}
	switch c := c.(type) {
	case meta.Batch:
		return meta.Batch{Commands: i.all(c.Commands)}
	case meta.Merge:
		return meta.Merge{Commands: i.all(c.Commands)}
	}
	return i.one(c)
}

// checkLocators refuses a new classic queue with a leader locator while some node is not upgraded. That
// node would ignore the locator, and so compute another leader than the others. c must have its policies.
func (b *Broker) checkLocators(c meta.Command) error {
	if b.node.Allows(peer.FeatureRabbitMQ4) {
		return nil
	}
	for _, c := range defs.Flatten(c, nil) {
		put, is := c.(meta.PutQueue)
		if !is {
			continue
		}
		f := &matchedPolicies{}
		if v := b.vhost(put.Queue.Vhost); v != nil {
			f = v.policies.Load().named(put.Found)
		}
		if s, _ := b.settingsOf(&put.Queue, f); s.Kind == policy.Classic && s.LeaderLocator != "" {
			return amqp.PreconditionFailed(amqp.MethodQueueDeclare, "cannot declare %s: a leader locator for a classic queue "+
				"needs all nodes of the cluster to be upgraded", resource("queue", put.Queue.Vhost, put.Queue.Name))
		}
	}
	return nil
}

// policyFinder matches policies for a sequence of commands, which may change the policies themselves.
type policyFinder struct {
	b        *Broker
	view     *meta.View           // includes the policy changes of earlier commands
	policies map[string]*policies // cache by virtual host
}

func (i *policyFinder) all(commands []meta.Command) []meta.Command {
	commands = slices.Clone(commands)
	for n, c := range commands {
		switch c.(type) {
		case meta.PutVhost, meta.DeleteVhost, meta.PutPolicy, meta.DeletePolicy:
			i.view = i.view.After(c)
		default:
			commands[n] = i.one(c)
		}
	}
	return commands
}

func (i *policyFinder) one(c meta.Command) meta.Command {
	switch c := c.(type) {
	case meta.PutQueue:
		c.Found = i.find(c.Queue.Vhost, c.Queue.Name, defs.KindOf(c.Queue.Arguments).Target())
		return c
	case meta.SyncQueue:
		if q, ok := i.view.Queue(c.Vhost, c.Name); ok {
			c.Found = i.find(c.Vhost, c.Name, defs.KindOf(q.Arguments).Target())
		}
		return c
	case meta.PutExchange:
		c.Found = i.find(c.Exchange.Vhost, c.Exchange.Name, policy.TargetExchange)
		return c
	}
	return c
}

func (i *policyFinder) find(vhost, name string, target policy.Target) meta.Found {
	ps := i.policies[vhost]
	if v := i.b.vhost(vhost); ps == nil && v != nil {
		ps = v.policies.Load()
	}
	if ps == nil || ps.sum != i.view.PoliciesSum(vhost) {
		ps = i.b.recompile(ps, i.view, vhost)
	}
	if i.policies == nil {
		i.policies = map[string]*policies{}
	}
	i.policies[vhost] = ps
	return ps.find(name, target).names()
}

// objectKey identifies a queue or exchange that a command declares.
type objectKey struct {
	vhost, name string
	exchange    bool
}

// matchesIn returns the policy matches that c carries, or nil.
func matchesIn(c meta.Command) (list map[objectKey]meta.Found) {
	add := func(x objectKey, f meta.Found) {
		if list == nil {
			list = map[objectKey]meta.Found{}
		}
		list[x] = f
	}
	for _, c := range defs.Flatten(c, nil) {
		switch c := c.(type) {
		case meta.PutQueue:
			add(objectKey{c.Queue.Vhost, c.Queue.Name, false}, c.Found)
		case meta.PutExchange:
			add(objectKey{c.Exchange.Vhost, c.Exchange.Name, true}, c.Found)
		}
	}
	return list
}
