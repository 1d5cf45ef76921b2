package preview

import (
	"cmp"
	"reflect"
	"slices"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/links/shovel"
	"amqpd/internal/policy"
)

// Effect is something that a change does to a queue or an exchange. Worse effects have lower values.
type Effect uint8

// The effects. One object can have several.
const (
	DropsMessages   Effect = iota // a length limit removes messages at once, or waiting dead letters are discarded
	LosesReplicas                 // it has fewer replicas afterwards
	MayDropMessages               // a setting can remove messages that the queue has now, or later ones that were safe
	NotGoverned                   // a policy that is being set matches it, but does not apply
	LeavesPolicy                  // the policy that is being set or deleted applied to it, and no longer does
	GainsReplicas                 // it has more replicas afterwards
	Changes                       // its policies, settings or replicas differ afterwards
	Created                       // the change creates it
	effectCount
)

// Effects has the names of the effects.
var Effects = [effectCount]string{
	"drops_messages", "loses_replicas", "may_drop_messages", "not_governed", "leaves_policy", "gains_replicas", "changes", "created",
}

// effectSet is a bit set of effects.
type effectSet uint16

func (s effectSet) has(e Effect) bool { return s&(1<<e) != 0 }

func (s *effectSet) addIf(applies bool, e Effect) {
	if applies {
		*s |= 1 << e
	}
}

// worst returns the worst effect in s.
func (s effectSet) worst() (e Effect) {
	for e < effectCount && !s.has(e) {
		e++
	}
	return e
}

// Change is a change that has been tried, and what is needed to judge it.
type Change struct {
	*broker.Trial
	Vhosts []string    // the virtual hosts that it can affect
	Only   *meta.Queue // if not nil, the only queue that it can affect
	// Command is the meta.PutPolicy or meta.DeletePolicy of a change of one policy, and otherwise nil.
	Command meta.Command
	// Deletes means that the change deletes queues, exchanges or bindings, which can cut the routes of objects that do not change.
	Deletes bool
	// DeletedExchange is the exchange, if the change is the deletion of one.
	DeletedExchange *meta.Exchange
	// DeletedVhost is the name of the virtual host, if the change is the deletion of one.
	DeletedVhost string
	// SeesLinksOf reports whether the user may know the names of a virtual host's links. Only those two deletions need it.
	SeesLinksOf func(vhost string) bool
	// HTTPAllow has the destinations that this node allows for HTTP shovels.
	HTTPAllow shovel.AllowList
	// Counts returns what a queue holds, or false if its leader has not said so. It may be nil, to leave out the effects on messages.
	Counts func(*meta.Queue) (broker.QueueCounts, bool)
}

// Totals counts all queues, or all exchanges.
type Totals struct {
	Matched, Governed int // by the policies that are being set
	ByEffect          [effectCount]int
}

// Preview is the outcome of a Change. It is not safe for concurrent use.
type Preview struct {
	Queues, Exchanges Totals

	change  Change
	objects []object // worst first, then queues before exchanges, then by virtual host and name
	idle    grouping[idleKey]

	before, after *topology // of the virtual host that is being compared
}

// object is a queue or an exchange on which the change has an effect. It is small, because there may be very many. Entries
// works out the details again for those on a page.
type object struct {
	queue    *meta.Queue // nil for an exchange
	exchange *meta.Exchange
	effects  effectSet
	losses   []loss
	dropped  int64          // messages that are removed at once, as far as they can be counted
	obstacle obstacle       // if it has the effect NotGoverned
	had      *policy.Policy // the policy before the change, or nil
}

func (o *object) name() string {
	if o.queue != nil {
		return o.queue.Name
	}
	return o.exchange.Name
}

func (o *object) vhost() string {
	if o.queue != nil {
		return o.queue.Vhost
	}
	return o.exchange.Vhost
}

// Of compares every queue and exchange before and after a change.
func Of(c Change) *Preview {
	p := &Preview{change: c}
	if c.Only != nil {
		if d, exists := c.After.QueueByID(c.Only.ID); exists {
			p.compareQueue(d, &subjects{})
		}
		return p
	}
	var exchanges []object
	for _, vhost := range c.Vhosts {
		s := subjectsOf(&c, vhost)
		for d := range c.After.Queues(vhost) {
			p.compareQueue(d, s)
		}
		for x := range c.After.Exchanges(vhost) {
			if x.Name != "" { // the default exchange has no settings
				exchanges = p.Exchanges.add(exchanges, p.compareExchange(x, s))
			}
		}
	}
	p.addDeletedBacklogs()
	var byEffect [effectCount][]object
	for _, list := range [][]object{p.objects, exchanges} {
		for i := range list {
			worst := list[i].effects.worst()
			byEffect[worst] = append(byEffect[worst], list[i])
		}
	}
	p.objects = slices.Concat(byEffect[:]...)
	return p
}

// add counts the effects on o, and appends it to list if there are any.
func (t *Totals) add(list []object, o *object) []object {
	if o.effects == 0 {
		return list
	}
	for e := range effectCount {
		if o.effects.has(e) {
			t.ByEffect[e]++
		}
	}
	return append(list, *o)
}

func (p *Preview) compareQueue(d *meta.Queue, s *subjects) {
	before, after := p.change.Queue(d)
	o := &object{queue: d, had: before.Policy}
	s.judge(o, &p.Queues, d.DeclaredName(), after.Settings.Kind.Target(), [2]*policy.Policy{after.Policy, after.OperatorPolicy})
	o.effects.addIf(before.Queue == nil, Created)
	if before.Queue != nil && p.differ(&before, &after) {
		o.effects.addIf(true, Changes)
		o.effects.addIf(after.Replicas > before.Replicas, GainsReplicas)
		o.effects.addIf(s.isLeft(0, before.Policy, after.Policy) || s.isLeft(1, before.OperatorPolicy, after.OperatorPolicy), LeavesPolicy)
		p.findLosses(o, &before, &after)
	} else if before.Queue != nil && p.change.Deletes {
		p.findLosses(o, &before, &after)
	}
	p.findIdleKeys(o, &after)
	p.objects = p.Queues.add(p.objects, o)
}

// differ reports whether a queue runs differently. The cheap comparisons come first.
func (p *Preview) differ(before, after *broker.QueueOutcome) bool {
	switch {
	case nameOf(before.Policy) != nameOf(after.Policy), nameOf(before.OperatorPolicy) != nameOf(after.OperatorPolicy), before.Replicas != after.Replicas:
		return true
	case before.Queue == after.Queue && reflect.DeepEqual(before.Effective, after.Effective):
		return false
	}
	return !reflect.DeepEqual(before.Settings, after.Settings) || !reflect.DeepEqual(p.inForce(before), p.inForce(after))
}

func (p *Preview) inForce(o *broker.QueueOutcome) policy.Definition {
	return policy.InForce(p.change.Generation, o.Queue.Arguments, o.Effective, &o.Settings)
}

func (p *Preview) compareExchange(x *meta.Exchange, s *subjects) *object {
	before, after := p.change.ExchangePolicy(x)
	o := &object{exchange: x, had: before}
	s.judge(o, &p.Exchanges, x.Name, policy.TargetExchange, [2]*policy.Policy{after})
	if _, existed := p.change.Before.Exchange(x.Vhost, x.Name); !existed {
		o.effects.addIf(true, Created)
		return o
	}
	same := nameOf(before) == nameOf(after) && reflect.DeepEqual(policy.InForceOnExchange(x.Arguments, before), policy.InForceOnExchange(x.Arguments, after))
	o.effects.addIf(!same, Changes)
	o.effects.addIf(s.isLeft(0, before, after), LeavesPolicy)
	if !same || p.change.Deletes {
		p.findExchangeLosses(o, before, after)
	}
	return o
}

// nameOf returns the name of a policy, or "" for nil.
func nameOf(p *policy.Policy) string { return cmp.Or(p, &noPolicy).Name }

var noPolicy policy.Policy
