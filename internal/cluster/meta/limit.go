package meta

import (
	"cmp"
	"slices"
)

// Limit is a resource limit of a virtual host or user.
type Limit struct {
	Name  string // one of the names below
	Value int64  // negative means no limit
}

// Names of limits (management-api §15).
const (
	MaxConnections = "max-connections" // for a virtual host or a user
	MaxQueues      = "max-queues"      // for a virtual host; enforced by this package
	MaxChannels    = "max-channels"    // for a user

	MaxStoredBytes = "max-stored-bytes" // for a virtual host
	MaxPublishRate = "max-publish-rate" // for a virtual host or a user; messages a second
)

// PutVhostLimit sets one limit of a virtual host, or fails with ErrNotFound. Lowering max-queues below
// the current number of queues removes none.
type PutVhostLimit struct {
	Vhost string
	Limit Limit
}

// DeleteVhostLimit clears one limit of a virtual host, or all of them if Name is "". It fails with
// ErrNotFound if the virtual host is missing. Clearing an unset limit is not an error.
type DeleteVhostLimit struct{ Vhost, Name string }

// PutUserLimit sets one limit of a user, or fails with ErrNotFound.
type PutUserLimit struct {
	User  string
	Limit Limit
}

// DeleteUserLimit clears one limit of a user, or all of them if Name is "". It fails with ErrNotFound
// if the user is missing. Clearing an unset limit is not an error.
type DeleteUserLimit struct{ User, Name string }

func (l *Limit) code(c *coder) {
	c.name(&l.Name)
	c.int64(&l.Value)
}

func (c PutVhostLimit) code(k *coder) Command {
	k.str(&c.Vhost)
	c.Limit.code(k)
	return c
}

func (c DeleteVhostLimit) code(k *coder) Command {
	k.str(&c.Vhost)
	k.str(&c.Name)
	return c
}

func (c PutUserLimit) code(k *coder) Command {
	k.str(&c.User)
	c.Limit.code(k)
	return c
}

func (c DeleteUserLimit) code(k *coder) Command {
	k.str(&c.User)
	k.str(&c.Name)
	return c
}

func (c PutVhostLimit) apply(t *txn) error {
	return t.changeVhostLimits(c.Vhost, false, func(old []Limit) []Limit { return withLimit(old, c.Limit) })
}

func (c DeleteVhostLimit) apply(t *txn) error {
	return t.changeVhostLimits(c.Vhost, true, func(old []Limit) []Limit { return withoutLimit(old, c.Name) })
}

func (c PutUserLimit) apply(t *txn) error {
	return t.changeUserLimits(c.User, false, func(old []Limit) []Limit { return withLimit(old, c.Limit) })
}

func (c DeleteUserLimit) apply(t *txn) error {
	return t.changeUserLimits(c.User, true, func(old []Limit) []Limit { return withoutLimit(old, c.Name) })
}

func (t *txn) changeVhostLimits(vhost string, clears bool, change func([]Limit) []Limit) error {
	v, ok := t.vhost(vhost)
	if !ok {
		return noVhost(vhost)
	}
	info := *v.info
	info.Limits = change(info.Limits)
	v.info = &info
	t.store(vhostKey(info.Name), &info)
	t.setting(Setting{"vhost-limit", vhost, vhost, clears})
	return nil
}

func (t *txn) changeUserLimits(user string, clears bool, change func([]Limit) []Limit) error {
	old, ok := t.next.users.get(user)
	if !ok {
		return noUser(user)
	}
	changed := *old
	changed.Limits = change(old.Limits)
	t.putUser(&changed)
	t.setting(Setting{"user-limit", "", user, clears})
	return nil
}

func limitInForce(limits []Limit, name string) (int64, bool) {
	for _, l := range limits {
		if l.Name == name {
			return l.Value, l.Value >= 0
		}
	}
	return 0, false
}

// withLimit returns a copy of limits that includes l, sorted by name.
func withLimit(limits []Limit, l Limit) []Limit {
	with := withoutLimit(limits, l.Name)
	at, _ := slices.BinarySearchFunc(with, l, func(a, b Limit) int { return cmp.Compare(a.Name, b.Name) })
	return slices.Insert(with, at, l)
}

// withoutLimit returns a copy of limits without the named limit, or nil if name is "".
func withoutLimit(limits []Limit, name string) []Limit {
	if name == "" {
		return nil
	}
	var without []Limit
	for _, l := range limits {
		if l.Name != name {
			without = append(without, l)
		}
	}
	return without
}
