package broker

import (
	"slices"

	"amqpd/amqp"
	"amqpd/internal/api"
	"amqpd/internal/auth"
	"amqpd/internal/broker/bin"
	"amqpd/internal/cluster/meta"
	"amqpd/store"
)

// BinUser is somebody who lists, undoes or forgets removals.
//
// To see a message, the user needs the read permission on the name of its queue or exchange, and that permission must be unchanged
// since before the message left. To undo or forget a removal, the user also needs configure and write. If the removal's virtual
// host is gone, or its name has gone to a new one, the present permissions say nothing about the old messages. Administrators
// see everything. For a lost definition, the user needs the rights to see and to set such an object by hand (bin_restore.go).
type BinUser struct {
	Who           Actor
	Administrator bool
	Policymaker   bool
	Monitor       bool // the user may see the connections of others
	// Outside means that a token or a directory grants the user's permissions. Nothing says since when, so such a user sees only
	// its own purges and deletions.
	Outside bool
	// Agent returns the user's agent in a virtual host, as Broker.AsUser does.
	Agent func(vhost string) (*Agent, error)
}

// binAccess checks the rights of one request.
type binAccess struct {
	b *Broker
	BinUser
	cluster string
	agents  map[string]*Agent // nil for a virtual host that the user may not enter
	since   map[string]int64  // when the user got its read permission, for the virtual hosts in which that was lately
}

func (b *Broker) binAccess(u BinUser) *binAccess {
	a := &binAccess{b: b, BinUser: u, cluster: b.ClusterID(), agents: map[string]*Agent{}}
	if !u.Administrator && !u.Outside {
		a.since = b.grantTimes(u.Who.User)
	}
	return a
}

// noteGrants tells the bin of the read permissions that a change has added or changed. Every running node does so, because a node
// that applies the change during its start cannot tell it from an old one. REQUIRES definitions.
func (b *Broker) noteGrants(t *batch, before *meta.View, result *meta.Result) {
	for _, s := range result.Settings {
		now, exists := b.state.View().Permission(s.Name, s.Vhost)
		if s.Kind != "permission" || !exists || b.BinTime() == 0 {
			continue
		}
		if was, existed := before.Permission(s.Name, s.Vhost); !existed || was.Read != now.Read {
			t.inGroup(func(g *store.Group) { b.bin.Note(g, bin.Granted, bin.Grant(s.Vhost, s.Name)) })
		}
	}
}

// grantTimes returns when a user got its read permissions, for those that are younger than what a bin keeps.
func (b *Broker) grantTimes(user string) map[string]int64 {
	permissions := slices.Collect(b.state.View().UserPermissions(user))
	facts := make([]bin.Fact, len(permissions))
	for i, p := range permissions {
		facts[i] = bin.Grant(p.Vhost, user)
	}
	times, _ := b.bin.Times(bin.Granted, facts) // a majority has noted each grant, so a silent node does not matter
	since := map[string]int64{}
	for i, at := range times {
		if at != 0 {
			since[permissions[i].Vhost] = at
		}
	}
	return since
}

// may returns an error unless the user has some permissions on a name.
func (a *binAccess) may(vhost string, kind api.RemovedKind, name string, rights ...auth.Access) error {
	if kind == api.RemovedStream {
		kind = api.RemovedQueue
	}
	agent := a.agentIn(vhost)
	if agent == nil {
		return a.refusedIn(vhost)
	}
	return agent.withChannel(func(ch *channel) error {
		for _, right := range rights {
			if e := ch.c.authorize(0, right, string(kind), name); e != nil {
				return e
			}
		}
		return nil
	})
}

// agentIn returns the user's agent in a virtual host, or nil if the user may not enter that.
func (a *binAccess) agentIn(vhost string) *Agent {
	agent, known := a.agents[vhost]
	if !known {
		agent, _ = a.Agent(vhost)
		a.agents[vhost] = agent
	}
	return agent
}

func (a *binAccess) refusedIn(vhost string) error {
	return amqp.AccessRefused(0, "access to vhost '%s' refused for user '%s'", vhost, a.Who.User)
}

// hasItsVhost reports whether the virtual host from which a removal has taken messages still exists.
func (a *binAccess) hasItsVhost(r *bin.Record) bool {
	v, exists := a.b.state.View().Vhost(r.Vhost)
	return exists && v.Birth == r.Birth && r.Cluster == a.cluster && !r.InVhost
}

// sees reports whether the user may know of a removal. The nodes have already hidden the earlier messages of a history.
func (a *binAccess) sees(r *bin.Record) bool {
	isHistory := r.Reason == api.History
	switch {
	case a.Administrator, r.Reason == api.Changed: // each definition of a change is judged by itself
		return true
	case !a.hasItsVhost(r), a.Outside && (isHistory || r.User != a.Who.User), !isHistory && r.At < a.since[r.Vhost]:
		return false
	case isHistory && r.Kind == api.RemovedExchange && !a.readsEveryKey(r):
		return false
	}
	return a.may(r.Vhost, r.Kind, r.Name, read) == nil
}

// readsEveryKey reports whether the read permission on an exchange would cover all its messages. It does not for the default exchange,
// whose messages are meant for any queue, or for a user with a topic permission.
func (a *binAccess) readsEveryKey(r *bin.Record) bool {
	_, isRestricted := a.b.state.View().TopicPermission(a.Who.User, r.Vhost, r.Name)
	return r.Name != defaultExchangeName && !isRestricted
}

// mayChange returns an error unless a user who sees a removal may also undo and forget it.
func (a *binAccess) mayChange(r *bin.Record) error {
	if !a.hasItsVhost(r) || r.Reason == api.Changed { // only an administrator sees the first, and mayRestore judges the second
		return nil
	}
	return a.may(r.Vhost, r.Kind, r.Name, read, configure, write)
}
