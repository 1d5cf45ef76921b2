package match

import (
	"slices"

	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// Attach returns c with the matching policies added to each declare in it. compiled returns the policies that a
// virtual host has compiled already, or nil.
// With spread, a new queue that has no locator is placed as if it had the locator balanced.
func Attach(c meta.Command, view *meta.View, generation int, spread bool, compiled func(vhost string) *Policies) meta.Command {
	i := finder{generation: generation, spread: spread, compiled: compiled, view: view}
	switch c := c.(type) {
	case meta.Batch:
		return meta.Batch{Commands: i.all(c.Commands)}
	case meta.Merge:
		return meta.Merge{Commands: i.all(c.Commands)}
	}
	return i.one(c)
}

// finder matches policies for a sequence of commands, which may change the policies themselves.
type finder struct {
	generation int
	spread     bool
	compiled   func(vhost string) *Policies
	view       *meta.View           // includes the policy changes of earlier commands, except for those in pending
	pending    []meta.Command       // wait until a command needs the view, because each is costly to apply
	policies   map[string]*Policies // cache by virtual host
}

func (i *finder) all(commands []meta.Command) []meta.Command {
	commands = slices.Clone(commands)
	for n, c := range commands {
		switch c.(type) {
		case meta.PutVhost, meta.DeleteVhost, meta.PutPolicy, meta.DeletePolicy:
			i.pending = append(i.pending, c)
		default:
			commands[n] = i.one(c)
		}
	}
	return commands
}

// current returns the view with all earlier commands.
func (i *finder) current() *meta.View {
	for _, c := range i.pending {
		i.view = i.view.After(c)
	}
	i.pending = nil
	return i.view
}

func (i *finder) one(c meta.Command) meta.Command {
	switch c := c.(type) {
	case meta.PutQueue:
		c.Found = i.find(c.Queue.Vhost, c.Queue.DeclaredName(), defs.KindOf(c.Queue.Arguments).Target())
		if i.spread && takesDefaultLocator(&c.Queue, i.policies[c.Queue.Vhost].Named(c.Found)) {
			c.Queue.Home = "" // every release gives a queue without a home to the node that leads the fewest
		}
		return c
	case meta.SyncQueue:
		if q, ok := i.current().Queue(c.Vhost, c.Name); ok {
			c.Found = i.find(c.Vhost, q.DeclaredName(), defs.KindOf(q.Arguments).Target())
		}
		return c
	case meta.PutExchange:
		c.Found = i.find(c.Exchange.Vhost, c.Exchange.Name, policy.TargetExchange)
		return c
	}
	return c
}

func (i *finder) find(vhost, name string, target policy.Target) meta.Found {
	ps := i.policies[vhost]
	if ps == nil {
		ps = i.compiled(vhost)
	}
	if view := i.current(); ps == nil || ps.Sum != view.PoliciesSum(vhost) {
		ps = Compile(ps, i.generation, view, vhost)
	}
	if i.policies == nil {
		i.policies = map[string]*Policies{}
	}
	i.policies[vhost] = ps
	return ps.Find(name, target).names()
}

// Object identifies a queue or exchange that a command declares.
type Object struct {
	Vhost, Name string
	Exchange    bool
}

// In returns the policy matches that c carries, or nil.
func In(c meta.Command) (list map[Object]meta.Found) {
	add := func(x Object, f meta.Found) {
		if list == nil {
			list = map[Object]meta.Found{}
		}
		list[x] = f
	}
	for _, c := range defs.Flatten(c, nil) {
		switch c := c.(type) {
		case meta.PutQueue:
			add(Object{c.Queue.Vhost, c.Queue.Name, false}, c.Found)
		case meta.PutExchange:
			add(Object{c.Exchange.Vhost, c.Exchange.Name, true}, c.Found)
		}
	}
	return list
}
