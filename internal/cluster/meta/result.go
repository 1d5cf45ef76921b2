package meta

import "amqpd/internal/policy"

// Change is one write to the durable store: the new record for Key, or a deletion if Value is nil. The
// changes of one Result must be written atomically and in order, since a later one may overwrite an
// earlier one.
type Change struct {
	Key   string // human-readable; see the table in record.go
	Value []byte // owned by the receiver
}

// Result describes the effects of a command. Its objects are shared with the state and must not be
// modified.
type Result struct {
	// Changes lists the writes to the durable store. It is empty for transient objects and for
	// commands that changed nothing.
	Changes []Change

	// Created is set if the object is new. It is false for an update, a removal, or a binding that
	// already existed.
	Created bool

	// QueueID is the ID of the declared queue, or of the existing one if PutQueue fails with
	// ErrExists.
	QueueID uint64

	// Added and Removed list all objects that were created and deleted, including indirectly: deleting
	// a queue also lists its bindings and any auto-deleted exchanges. An object that is updated in
	// place is in neither list.
	Added, Removed Objects

	// Redefined lists the new definitions of the queues whose arguments or home changed.
	Redefined []*Queue

	// Settings lists all other objects that were set or cleared, except those deleted along with their
	// virtual host or user.
	Settings []Setting

	// Passed lists the indexes of the commands that a Merge skipped, in ascending order.
	Passed []int

	// Unchanged lists the indexes of the commands of a Batch or Merge that had no effect, in ascending order. It includes Passed.
	Unchanged []int

	// Policies lists the virtual hosts whose policies or operator policies changed, without
	// duplicates.
	Policies []string

	// Placed lists the new and changed placements in order; if a queue appears twice, the later entry
	// wins. Placements of deleted queues are removed implicitly.
	Placed []*Placement

	// Nodes lists the IDs of the nodes that were added, changed or removed.
	Nodes []string

	// Links is set if a link was assigned or released.
	Links bool
}

// effects counts what the commands have done so far, in no particular unit.
func (r *Result) effects() int {
	n := len(r.Changes) + len(r.Redefined) + len(r.Placed) + len(r.Nodes)
	for _, o := range [...]*Objects{&r.Added, &r.Removed} {
		n += len(o.Vhosts) + len(o.Users) + len(o.Exchanges) + len(o.Queues) + len(o.Bindings)
	}
	return n
}

// Objects lists objects by kind, in the order in which they were added or removed.
type Objects struct {
	Vhosts    []string
	Users     []string
	Exchanges []*Exchange
	Queues    []*Queue
	Bindings  []*Binding
}

// Setting identifies a changed object that is not an exchange, queue or binding.
type Setting struct {
	Kind    string // the part of Description.Action before the dot: "vhost", "permission", "policy", ...
	Vhost   string // "" for objects outside any virtual host
	Name    string // as in Description.Object: the user of a permission, or the owner of a limit
	Cleared bool
}

// Policy is a policy or operator policy.
type Policy = policy.Policy
