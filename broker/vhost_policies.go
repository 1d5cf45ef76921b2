package broker

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"

	"amqpd/amqp"
	"amqpd/broker/auth"
	"amqpd/cluster/meta"
	"amqpd/exchange"
	"amqpd/policy"
)

// Patterns of policies may take milliseconds for a name, so they are tried where nobody waits:
// before a declare is proposed, and after a change of policies is decided. Each queue keeps what
// was found for it last.

// policies are the compiled policies of a virtual host.
type policies struct {
	ordinary, operator *policy.Matcher
	sum                uint64 // meta.View.PoliciesSum
	none               found  // what most names have, once for all of them
}

// found is the policies of a queue or exchange, nil for none.
type found struct {
	by                 *policies // of those
	ordinary, operator *policy.Policy
}

// trying is told of each name that patterns are tried for, in tests.
var trying atomic.Pointer[func(name string)]

// find tries patterns. Nobody calls it with a lock that others need, once the node serves.
func (ps *policies) find(name string, target policy.Target) *found {
	if f := trying.Load(); f != nil {
		(*f)(name)
	}
	return ps.found(ps.ordinary.Match(name, target), ps.operator.Match(name, target))
}

func (ps *policies) found(ordinary, operator *policy.Policy) *found {
	if ordinary == nil && operator == nil {
		return &ps.none
	}
	return &found{ps, ordinary, operator}
}

// named is what somebody has found who proposed a command; by is nil where that was in other
// policies.
func (ps *policies) named(f meta.Found) *found {
	if f.Policies != ps.sum {
		return &found{}
	}
	return ps.found(ps.ordinary.Named(f.Ordinary), ps.operator.Named(f.Operator))
}

// names is what to tell others.
func (f *found) names() meta.Found {
	return meta.Found{Policies: f.by.sum, Ordinary: policyName(f.ordinary), Operator: policyName(f.operator)}
}

func policyName(p *policy.Policy) string {
	if p == nil {
		return ""
	}
	return p.Name
}

// inForce is what policies say of a queue, for views: their names and what they
// come to.
type inForce struct {
	ordinary, operator string // "" for none
	effective          policy.Definition
}

// settings is what arguments and policies mean for the queue, by what was found last.
func (r *queueRef) settings() (policy.Settings, inForce) {
	return settingsOf(r.def.Load(), r.found.Load())
}

func settingsOf(d *meta.Queue, f *found) (policy.Settings, inForce) {
	s, effective := policy.Resolve(kindOf(d.Arguments), d.Arguments, f.ordinary, f.operator)
	return s, inForce{ordinary: policyName(f.ordinary), operator: policyName(f.operator), effective: effective}
}

// exchangeOf is a definition's exchange as routing knows it, its alternate
// exchange resolved from argument and policy.
func exchangeOf(d *meta.Exchange, f *found) exchange.Exchange {
	return exchange.Exchange{
		Name: d.Name, Type: d.Type, Durable: d.Durable, AutoDelete: d.AutoDelete, Internal: d.Internal,
		Arguments: d.Arguments, Alternate: policy.ResolveExchange(d.Arguments, f.ordinary).AlternateExchange,
	}
}

// compilePolicies takes over the policies of the definitions.
func (v *vhost) compilePolicies() {
	ps := v.policies.Load().renewed(v.b.state.View(), v.name)
	if idle := ps.ordinary.Idle() + ps.operator.Idle(); idle > 0 {
		v.b.log.Warn("the patterns of all policies are too large together: some are without effect",
			slog.String("vhost", v.name), slog.Int("policies", idle))
	}
	v.policies.Store(ps)
}

// renewed compiles the policies of a view. Patterns of ps, which may be nil, are compiled already.
func (ps *policies) renewed(view *meta.View, vhost string) *policies {
	if ps == nil {
		ps = &policies{}
	}
	now := &policies{
		ordinary: ps.ordinary.Renewed(view.Policies(vhost)),
		operator: ps.operator.Renewed(view.OperatorPolicies(vhost)),
		sum:      view.PoliciesSum(vhost),
	}
	now.none.by = now
	return now
}

// PolicyPatterns is about how many instructions the patterns of all policies of a
// virtual host compiled to.
func (b *Broker) PolicyPatterns(vhost string) int {
	v := b.vhost(vhost)
	if v == nil {
		return 0
	}
	ps := v.policies.Load()
	return ps.ordinary.Size() + ps.operator.Size()
}

// applyPolicies finds the policies of everything in the virtual host and puts them into force.
// Who comes while somebody else does that waits, and has nothing left to do but what has
// changed since.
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

// applyLatePolicies finds the policies of what began without them, because they changed while it was
// being declared.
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

// applyPolicy finds the policy of an exchange and puts it into force.
func (v *vhost) applyPolicy(x *meta.Exchange) {
	ps := v.policies.Load()
	f := ps.find(x.Name, policy.TargetExchange)
	v.b.definitions.Lock()
	defer v.b.definitions.Unlock()
	if now, _ := v.b.state.View().Exchange(v.name, x.Name); now == x && v.policies.Load() == ps {
		v.router.Put(exchangeOf(x, f))
	}
}

// applyPolicies finds the policies of a queue and puts them into force.
func (r *queueRef) applyPolicies(t *batch) {
	for {
		f := r.found.Load() // before the policies: what somebody has found in newer ones stays
		ps := r.vhost.policies.Load()
		if f.by == ps || r.found.CompareAndSwap(f, ps.find(r.name, r.kind.Target())) {
			break
		}
	}
	if q := r.here(); q != nil {
		q.configure(t)
	}
}

// withPolicies is a command that declares something, with the policies that were found for it.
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

// policyFinder finds policies for commands that are carried out one after the other.
type policyFinder struct {
	b        *Broker
	view     *meta.View           // with the policies of the commands before
	policies map[string]*policies // of virtual hosts, as they were needed last; nil: of none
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
		c.Found = i.find(c.Queue.Vhost, c.Queue.Name, kindOf(c.Queue.Arguments).Target())
		return c
	case meta.SyncQueue:
		if q, ok := i.view.Queue(c.Vhost, c.Name); ok {
			c.Found = i.find(c.Vhost, c.Name, kindOf(q.Arguments).Target())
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
		ps = ps.renewed(i.view, vhost)
	}
	if i.policies == nil {
		i.policies = map[string]*policies{}
	}
	i.policies[vhost] = ps
	return ps.find(name, target).names()
}

// declared is something that a command declares.
type declared struct {
	vhost, name string
	exchange    bool
}

// foundFor lists what the proposer of a command has found; nil for nothing.
func foundFor(c meta.Command) (list map[declared]meta.Found) {
	add := func(x declared, f meta.Found) {
		if list == nil {
			list = map[declared]meta.Found{}
		}
		list[x] = f
	}
	for _, c := range singly(c, nil) {
		switch c := c.(type) {
		case meta.PutQueue:
			add(declared{c.Queue.Vhost, c.Queue.Name, false}, c.Found)
		case meta.PutExchange:
			add(declared{c.Exchange.Vhost, c.Exchange.Name, true}, c.Found)
		}
	}
	return list
}

// kindOf is the kind of queue that arguments make.
func kindOf(arguments amqp.Table) policy.Kind {
	kind, err := policy.KindOf(arguments)
	if err != nil {
		return policy.Classic
	}
	return kind
}

// tellIdlePatterns logs the patterns that match nothing: an earlier release took larger
// ones.
func (b *Broker) tellIdlePatterns() {
	tell := func(object string, patterns ...string) {
		if err := auth.CheckPatterns(patterns...); err != nil {
			b.log.Warn("kept, without effect", slog.String("object", object), slog.Any("why", err))
		}
	}
	view := b.state.View()
	for v := range view.Vhosts() {
		for _, p := range view.Policies(v.Name) {
			tell(fmt.Sprintf("policy '%s' in vhost '%s'", p.Name, v.Name), p.Pattern)
		}
		for _, p := range view.OperatorPolicies(v.Name) {
			tell(fmt.Sprintf("operator policy '%s' in vhost '%s'", p.Name, v.Name), p.Pattern)
		}
		for p := range view.Permissions(v.Name) {
			tell(fmt.Sprintf("permission of user '%s' in vhost '%s'", p.User, v.Name), p.Configure, p.Write, p.Read)
		}
		for p := range view.VhostTopicPermissions(v.Name) {
			tell(fmt.Sprintf("topic permission of user '%s' for exchange '%s' in vhost '%s'", p.User, p.Exchange, v.Name), p.Write, p.Read)
		}
	}
}
