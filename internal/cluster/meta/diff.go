package meta

import (
	"bytes"
	"slices"
	"strings"
)

// Diff returns the Result of a single command that would turn old into now. It is for a running node
// that installs a snapshot. The Result has no Changes, because nothing needs to be stored. It omits
// objects that were removed and re-created identically.
func Diff(old, now *View) Result {
	d := &comparison{old: old, now: now}
	for info := range now.Vhosts() {
		d.vhost(info)
	}
	for info := range old.Vhosts() {
		if _, stays := now.Vhost(info.Name); !stays {
			v, _ := old.vhosts.get(info.Name)
			d.Removed.Vhosts = append(d.Removed.Vhosts, info.Name)
			d.objects(v, newVhostState(nil))
			if len(v.policies)+len(v.operatorPolicies) > 0 {
				d.Policies = append(d.Policies, info.Name)
			}
		}
	}
	d.users()
	settings(d, old.globals.tree, now.globals.tree, func(e entry[*GlobalParameter]) (record, Setting) {
		return e.value, Setting{Kind: "global-parameter", Name: e.key}
	})
	d.cluster()
	return d.Result
}

// comparison holds the state of one Diff.
type comparison struct {
	Result
	old, now *View
}

// diffTrees returns the items that are only in old and those that are only in now. Items for which
// same returns false are in both lists.
func diffTrees[T any](old, now tree[T], same func(a, b T) bool) (gone, come []T) {
	for a := range old.all() {
		if b, ok := now.items.Get(a); !ok || !same(a, b) {
			gone = append(gone, a)
		}
	}
	for b := range now.all() {
		if a, ok := old.items.Get(b); !ok || !same(a, b) {
			come = append(come, b)
		}
	}
	return gone, come
}

func sameRecord(a, b record) bool { return bytes.Equal(encodeRecord(a), encodeRecord(b)) }

// settings compares two trees of settings.
func settings[T any](d *comparison, old, now tree[T], of func(T) (record, Setting)) {
	gone, come := diffTrees(old, now, func(a, b T) bool {
		x, _ := of(a)
		y, _ := of(b)
		return sameRecord(x, y)
	})
	for _, item := range gone {
		if _, stays := now.items.Get(item); !stays {
			_, s := of(item)
			s.Cleared = true
			d.setting(s)
		}
	}
	for _, item := range come {
		_, s := of(item)
		d.setting(s)
	}
}

// setting records a changed setting, merging consecutive duplicates.
func (d *comparison) setting(s Setting) {
	if n := len(d.Settings); n == 0 || d.Settings[n-1] != s {
		d.Settings = append(d.Settings, s)
	}
}

// limits compares the limits of a virtual host or user.
func (d *comparison) limits(old, now []Limit, s Setting) {
	if !slices.Equal(old, now) {
		s.Cleared = len(now) < len(old)
		d.setting(s)
	}
}

func (d *comparison) users() {
	for u := range d.now.Users() {
		had, stays := d.old.User(u.Name)
		if !stays {
			had = &User{}
			d.Added.Users = append(d.Added.Users, u.Name)
		} else if !sameRecord(had.unlimited(), u.unlimited()) {
			d.setting(Setting{Kind: "user", Name: u.Name})
		}
		d.limits(had.Limits, u.Limits, Setting{Kind: "user-limit", Name: u.Name})
	}
	for u := range d.old.Users() {
		if _, stays := d.now.User(u.Name); !stays {
			d.Removed.Users = append(d.Removed.Users, u.Name)
		}
	}
}

// unlimited returns a copy of the user without limits.
func (u *User) unlimited() *User {
	plain := *u
	plain.Limits = nil
	return &plain
}

// vhost compares a virtual host in the new view with its old state, if it had one.
func (d *comparison) vhost(info *Vhost) {
	now, _ := d.now.vhosts.get(info.Name)
	old, stays := d.old.vhosts.get(info.Name)
	if !stays {
		old = newVhostState(nil)
		old.info = &Vhost{}
		d.Added.Vhosts = append(d.Added.Vhosts, info.Name)
	} else if !sameRecord(old.info.unlimited(), info.unlimited()) {
		d.setting(Setting{Kind: "vhost", Vhost: info.Name, Name: info.Name})
	}
	d.limits(old.info.Limits, info.Limits, Setting{Kind: "vhost-limit", Vhost: info.Name, Name: info.Name})
	d.objects(old, now)
	d.rules(old, now)
}

// unlimited returns a copy of the virtual host without limits.
func (v *Vhost) unlimited() *Vhost {
	plain := *v
	plain.Limits = nil
	return &plain
}

// rules compares permissions, parameters and policies.
func (d *comparison) rules(old, now *vhostState) {
	name := now.info.Name
	stays := func(user string) bool { _, ok := d.now.User(user); return ok }
	settings(d, old.permissions.tree, now.permissions.tree, func(e entry[*Permission]) (record, Setting) {
		return e.value, Setting{Kind: "permission", Vhost: name, Name: e.key}
	})
	settings(d, old.topicPermissions, now.topicPermissions, func(p *TopicPermission) (record, Setting) {
		return p, Setting{Kind: "topic-permission", Vhost: name, Name: p.User}
	})
	d.Settings = slices.DeleteFunc(d.Settings, func(s Setting) bool {
		return s.Cleared && strings.HasSuffix(s.Kind, "permission") && !stays(s.Name)
	})
	settings(d, old.parameters, now.parameters, func(p *Parameter) (record, Setting) {
		return p, Setting{Kind: "parameter", Vhost: name, Name: p.Name}
	})
	before := len(d.Settings)
	for _, operator := range []bool{false, true} {
		settings(d, byName(*old.policyList(operator)), byName(*now.policyList(operator)), func(e entry[*Policy]) (record, Setting) {
			return policyRecord{e.value}, Setting{Kind: policyKinds[operator], Vhost: name, Name: e.key}
		})
	}
	if len(d.Settings) > before {
		d.Policies = append(d.Policies, name)
	}
}

func byName(list []Policy) tree[entry[*Policy]] {
	x := newIndex[*Policy]()
	for i := range list {
		x.put(nil, list[i].Name, &list[i])
	}
	return x.tree
}

// objects compares exchanges, queues and bindings. A binding does not outlive its ends, so if an end
// was replaced, the binding counts as removed and added.
func (d *comparison) objects(old, now *vhostState) {
	type end struct{ kind, name string }
	replaced := map[end]bool{}
	exchangesGone, exchanges := diffTrees(old.exchanges.tree, now.exchanges.tree, func(a, b entry[*Exchange]) bool {
		return sameRecord(a.value, b.value)
	})
	for _, e := range exchangesGone {
		d.Removed.Exchanges = append(d.Removed.Exchanges, e.value)
		replaced[end{destinationExchange, e.key}] = true
	}
	for _, e := range exchanges {
		d.Added.Exchanges = append(d.Added.Exchanges, e.value)
	}
	sameQueue := func(a, b entry[*Queue]) bool { return a.value.ID == b.value.ID }
	delayQueuesGone, delayQueues := diffTrees(old.delayQueues.tree, now.delayQueues.tree, sameQueue)
	for _, e := range delayQueuesGone {
		d.Removed.Queues = append(d.Removed.Queues, e.value)
	}
	queuesGone, queues := diffTrees(old.queues.tree, now.queues.tree, sameQueue)
	for _, e := range queuesGone {
		d.Removed.Queues = append(d.Removed.Queues, e.value)
		replaced[end{destinationQueue, e.key}] = true
	}
	for _, e := range append(queues, delayQueues...) {
		d.Added.Queues = append(d.Added.Queues, e.value)
	}
	for q := range now.queues.all() {
		if had, ok := old.queues.get(q.Name); ok && had.ID == q.ID && !(had.Home == q.Home && had.Arguments.Equal(q.Arguments)) {
			d.Redefined = append(d.Redefined, q)
		}
	}
	bindingsGone, bindings := diffTrees(old.bySource, now.bySource, func(b, _ *Binding) bool {
		return !replaced[end{destinationExchange, b.Source}] && !replaced[end{b.DestinationType, b.Destination}]
	})
	d.Removed.Bindings = append(d.Removed.Bindings, bindingsGone...)
	d.Added.Bindings = append(d.Added.Bindings, bindings...)
}

// cluster compares nodes and placements.
func (d *comparison) cluster() {
	for n := range d.now.Nodes() {
		if had, ok := d.old.Node(n.ID); !ok || *had != *n {
			d.Nodes = append(d.Nodes, n.ID)
		}
	}
	for n := range d.old.Nodes() {
		if _, stays := d.now.Node(n.ID); !stays {
			d.Nodes = append(d.Nodes, n.ID)
		}
	}
	for p := range d.now.Placements() {
		if had, ok := d.old.Placement(p.Queue); !ok || *had != *p {
			d.Placed = append(d.Placed, p)
		}
	}
}
