package meta

import (
	"iter"
	"strings"
)

// Vhosts iterates over the virtual hosts in name order.
func (v *View) Vhosts() iter.Seq[*Vhost] {
	return func(yield func(*Vhost) bool) {
		for vhost := range v.vhosts.all() {
			if !yield(vhost.info) {
				return
			}
		}
	}
}

// Vhost looks up a virtual host by name.
func (v *View) Vhost(name string) (*Vhost, bool) {
	if vhost, ok := v.vhosts.get(name); ok {
		return vhost.info, true
	}
	return nil, false
}

// Users iterates over the users in name order.
func (v *View) Users() iter.Seq[*User] { return v.users.all() }

// User looks up a user by name.
func (v *View) User(name string) (*User, bool) { return v.users.get(name) }

// Permission looks up a user's permission in a virtual host. Without one, the user has no access.
func (v *View) Permission(user, vhost string) (*Permission, bool) {
	if vhost, ok := v.vhosts.get(vhost); ok {
		return vhost.permissions.get(user)
	}
	return nil, false
}

// Permissions iterates over the permissions in a virtual host, ordered by user.
func (v *View) Permissions(vhost string) iter.Seq[*Permission] {
	return in(v, vhost, func(vhost *vhostState) iter.Seq[*Permission] { return vhost.permissions.all() })
}

// UserPermissions iterates over a user's permissions, ordered by virtual host.
func (v *View) UserPermissions(user string) iter.Seq[*Permission] {
	return func(yield func(*Permission) bool) {
		for vhost := range v.vhosts.all() {
			if p, ok := vhost.permissions.get(user); ok && !yield(p) {
				return
			}
		}
	}
}

// TopicPermission looks up a user's topic permission for an exchange. Without one, everything is
// allowed (amqp-behaviour §8).
func (v *View) TopicPermission(user, vhost, exchange string) (*TopicPermission, bool) {
	if vhost, ok := v.vhosts.get(vhost); ok {
		return vhost.topicPermissions.items.Get(&TopicPermission{User: user, Exchange: exchange})
	}
	return nil, false
}

// TopicPermissions iterates over a user's topic permissions in a virtual host, ordered by exchange.
func (v *View) TopicPermissions(user, vhost string) iter.Seq[*TopicPermission] {
	return in(v, vhost, func(vhost *vhostState) iter.Seq[*TopicPermission] {
		return vhost.topicPermissionsOf(user)
	})
}

// VhostTopicPermissions iterates over all topic permissions in a virtual host, ordered by user and
// exchange.
func (v *View) VhostTopicPermissions(vhost string) iter.Seq[*TopicPermission] {
	return in(v, vhost, func(vhost *vhostState) iter.Seq[*TopicPermission] {
		return vhost.topicPermissions.all()
	})
}

// Exchange looks up an exchange by name. The default exchange is "".
func (v *View) Exchange(vhost, name string) (*Exchange, bool) {
	if vhost, ok := v.vhosts.get(vhost); ok {
		return vhost.exchanges.get(name)
	}
	return nil, false
}

// Exchanges iterates over the exchanges of a virtual host in name order, including the predeclared
// ones.
func (v *View) Exchanges(vhost string) iter.Seq[*Exchange] { return v.ExchangesFrom(vhost, "") }

// ExchangesFrom is like Exchanges, but starts at the first name that is not less than name. It is for
// pagination.
func (v *View) ExchangesFrom(vhost, name string) iter.Seq[*Exchange] {
	return in(v, vhost, func(vhost *vhostState) iter.Seq[*Exchange] { return vhost.exchanges.from(name) })
}

// Queue looks up a queue by name.
func (v *View) Queue(vhost, name string) (*Queue, bool) {
	if vhost, ok := v.vhosts.get(vhost); ok {
		return vhost.queues.get(name)
	}
	return nil, false
}

// QueueByID looks up a queue by ID.
func (v *View) QueueByID(id uint64) (*Queue, bool) {
	e, ok := v.queuesByID.items.Get(idEntry{id: id})
	return e.queue, ok
}

// Queues iterates over the queues of a virtual host in name order.
func (v *View) Queues(vhost string) iter.Seq[*Queue] { return v.QueuesFrom(vhost, "") }

// QueuesFrom is like Queues, but starts at the first name that is not less than name. It is for
// pagination.
func (v *View) QueuesFrom(vhost, name string) iter.Seq[*Queue] {
	return in(v, vhost, func(vhost *vhostState) iter.Seq[*Queue] { return vhost.queues.from(name) })
}

// QueuesByID iterates over the queues and delay queues of all virtual hosts in declaration order.
func (v *View) QueuesByID() iter.Seq[*Queue] {
	return func(yield func(*Queue) bool) {
		for e := range v.queuesByID.all() {
			if !yield(e.queue) {
				return
			}
		}
	}
}

// Bindings iterates over the bindings of a virtual host, ordered by source, destination type,
// destination and key. Like BindingsFrom and BindingsTo, it omits the implicit bindings of the default
// exchange.
func (v *View) Bindings(vhost string) iter.Seq[*Binding] {
	return in(v, vhost, func(vhost *vhostState) iter.Seq[*Binding] { return vhost.bySource.all() })
}

// BindingsFrom iterates over the bindings from an exchange, ordered by destination type, destination
// and key.
func (v *View) BindingsFrom(vhost, exchange string) iter.Seq[*Binding] {
	return in(v, vhost, func(vhost *vhostState) iter.Seq[*Binding] { return vhost.bindingsFrom(exchange) })
}

// BindingsTo iterates over the bindings to a destination, ordered by source and key. destinationType
// is "queue" or "exchange".
func (v *View) BindingsTo(vhost, destinationType, destination string) iter.Seq[*Binding] {
	return in(v, vhost, func(vhost *vhostState) iter.Seq[*Binding] {
		return vhost.bindingsTo(destinationType, destination)
	})
}

// Policies returns the policies of a virtual host in matching order, by descending priority and then
// descending name, as policy.NewMatcher expects. The slice must not be modified.
func (v *View) Policies(vhost string) []Policy { return v.policies(vhost, false) }

// OperatorPolicies returns the operator policies, in the same order as Policies.
func (v *View) OperatorPolicies(vhost string) []Policy { return v.policies(vhost, true) }

// Policy looks up a policy by name.
func (v *View) Policy(vhost, name string) (*Policy, bool) {
	return findPolicy(v.policies(vhost, false), name)
}

// OperatorPolicy looks up an operator policy by name.
func (v *View) OperatorPolicy(vhost, name string) (*Policy, bool) {
	return findPolicy(v.policies(vhost, true), name)
}

func (v *View) policies(vhost string, operator bool) []Policy {
	if vhost, ok := v.vhosts.get(vhost); ok {
		return *vhost.policyList(operator)
	}
	return nil
}

// Parameters iterates over the parameters of a virtual host, ordered by component and name.
func (v *View) Parameters(vhost string) iter.Seq[*Parameter] {
	return in(v, vhost, func(vhost *vhostState) iter.Seq[*Parameter] { return vhost.parameters.all() })
}

// Parameter looks up a parameter.
func (v *View) Parameter(vhost, component, name string) (*Parameter, bool) {
	if vhost, ok := v.vhosts.get(vhost); ok {
		return vhost.parameters.items.Get(&Parameter{Component: component, Name: name})
	}
	return nil, false
}

// GlobalParameters iterates over the global parameters in name order. It omits the cluster's own
// records, such as RecordDelayed's, which are not definitions.
func (v *View) GlobalParameters() iter.Seq[*GlobalParameter] {
	return func(yield func(*GlobalParameter) bool) {
		for p := range v.globals.all() {
			if !IsOwnRecord(p.Name) && !yield(p) {
				return
			}
		}
	}
}

// IsOwnRecord reports whether the cluster keeps state of its own in the global parameter with a name.
func IsOwnRecord(name string) bool {
	switch name {
	case restartParameter, splitFenceParameter, birthsParameter, restoringParameter, delayQueuesParameter, queueEndsParameter, finalizedParameter:
		return true
	case LastBackupParameter, ClosedParameter:
		return true
	}
	return strings.HasPrefix(name, delayedPrefix) || strings.HasPrefix(name, lostPrefix) || strings.HasPrefix(name, departedPrefix) ||
		strings.HasPrefix(name, ImportRecordPrefix) || strings.HasPrefix(name, bypassedPrefix) || isProgress(name) || IsFindingRecord(name)
}

// GlobalParameter looks up a global parameter.
func (v *View) GlobalParameter(name string) (*GlobalParameter, bool) { return v.globals.get(name) }

// LedBy returns the number of queues that a node leads, without delay queues. A standalone node leads all of them.
func (v *View) LedBy(node string) int {
	if v.cluster == nil {
		return v.Counts().Queues
	}
	for _, m := range v.members() {
		if m.node != nil && m.node.ID == node {
			return m.leads - v.delayQueuesLedBy(m.node.Number)
		}
	}
	return 0
}

// QueueCount returns the number of queues in a virtual host.
func (v *View) QueueCount(vhost string) int {
	if vhost, ok := v.vhosts.get(vhost); ok {
		return vhost.queues.len()
	}
	return 0
}

// in returns the iterator that walk makes for a virtual host, or an empty one if the virtual host does
// not exist.
func in[T any](v *View, vhost string, walk func(*vhostState) iter.Seq[T]) iter.Seq[T] {
	if vhost, ok := v.vhosts.get(vhost); ok {
		return walk(vhost)
	}
	return func(func(T) bool) {}
}

func (v *vhostState) topicPermissionsOf(user string) iter.Seq[*TopicPermission] {
	return func(yield func(*TopicPermission) bool) {
		for p := range v.topicPermissions.from(&TopicPermission{User: user}) {
			if p.User != user || !yield(p) {
				return
			}
		}
	}
}

// ExchangeCount returns the number of exchanges in a virtual host, including the predeclared ones.
func (v *View) ExchangeCount(vhost string) int {
	if host, ok := v.vhosts.get(vhost); ok {
		return host.exchanges.len()
	}
	return 0
}
