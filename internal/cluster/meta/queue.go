package meta

import (
	"cmp"

	"amqpd/amqp"
)

// Queue is the definition of a queue.
type Queue struct {
	// ID is assigned by the state machine and never reused for another queue or exchange, even with
	// the same name or after a restart. 0 means no queue.
	ID uint64

	Vhost, Name string
	Durable     bool // always false if Exclusive is set (amqp-behaviour §4.1)
	AutoDelete  bool
	Exclusive   bool
	Owner       string // connection ID for an exclusive queue; otherwise ""
	Kind        string // "classic", "quorum", "stream"
	Home        string // ID of the node on which the queue was declared; "" if that is not to be preferred as its leader
	Arguments   amqp.Table

	// DelaysFor is the exchange of a delay queue (delay.go), and "" for all other queues. PutQueue ignores it.
	DelaysFor string
}

func (q *Queue) code(c *coder) {
	c.uint64(&q.ID)
	c.name(&q.Vhost)
	c.str(&q.Name)
	c.boolean(&q.Durable)
	c.boolean(&q.AutoDelete)
	c.boolean(&q.Exclusive)
	c.str(&q.Owner)
	c.name(&q.Kind)
	c.name(&q.Home)
	c.table(&q.Arguments)
}

// PutQueue declares a queue. The state machine assigns the ID (Result.QueueID), ignoring the one in
// the command, and makes exclusive queues non-durable. It fails with ErrNotFound if the virtual host
// is missing, ErrExists (with the existing queue's QueueID) if the name is taken, and ErrLimit if the
// virtual host has reached max-queues.
type PutQueue struct {
	Queue Queue
	Found Found
}

// DeleteQueue removes a queue, its bindings and, recursively, any auto-delete exchange that loses its
// last binding (amqp-behaviour §3.3, §4.7). A non-zero ID must match, which protects a newer queue
// with the same name. It fails with ErrNotFound if there is no such queue.
type DeleteQueue struct {
	Vhost, Name string
	ID          uint64
}

// DeleteQueues removes the queues with the given IDs, like DeleteQueue. Missing queues are ignored.
type DeleteQueues struct{ IDs []uint64 }

// SetQueueArguments sets the arguments in Set and removes those in Remove. The caller validates the
// change against the queue's arguments and passes them as Had; if they have changed since, the command
// fails with ErrChanged. A non-zero ID must match. It fails with ErrNotFound if there is no such
// queue.
type SetQueueArguments struct {
	Vhost, Name string
	ID          uint64
	Had, Set    amqp.Table
	Remove      []string
}

// DeleteTransient removes the non-durable queues of node Home, including exclusive ones. These live
// only as long as the node's process. It is not an error if there are none.
type DeleteTransient struct{ Home string }

// AdoptQueues makes a node the home of every queue. A standalone node uses it if its data directory
// predates node IDs or was cloned from another node's.
type AdoptQueues struct{ Home string }

func (c PutQueue) code(k *coder) Command { c.Queue.code(k); c.Found.code(k); return c }

func (c DeleteQueue) code(k *coder) Command {
	k.str(&c.Vhost)
	k.str(&c.Name)
	k.uint64(&c.ID)
	return c
}

func (c DeleteTransient) code(k *coder) Command { k.str(&c.Home); return c }
func (c AdoptQueues) code(k *coder) Command     { k.str(&c.Home); return c }

func (c DeleteQueues) code(k *coder) Command {
	listLength(k, &c.IDs)
	for i := range c.IDs {
		k.uint64(&c.IDs[i])
	}
	return c
}

func (c SetQueueArguments) code(k *coder) Command {
	k.str(&c.Vhost)
	k.str(&c.Name)
	k.uint64(&c.ID)
	k.table(&c.Had)
	k.table(&c.Set)
	k.strs(&c.Remove)
	return c
}

func (c SetQueueArguments) apply(t *txn) error {
	v, q, err := t.queue(c.Vhost, c.Name, c.ID)
	if err != nil {
		return err
	}
	if !q.Arguments.Equal(c.Had) {
		return &Error{Err: ErrChanged, Kind: "queue", Vhost: c.Vhost, Name: c.Name}
	}
	changed := *q
	changed.Arguments = c.Changed()
	if err := argumentsFit("queue", q.Vhost, q.Name, changed.Arguments); err != nil {
		return err
	}
	t.redefine(v, &changed)
	return nil
}

// Changed returns the queue's arguments after the command.
func (c SetQueueArguments) Changed() amqp.Table {
	args := c.Had
	for _, f := range c.Set {
		args = args.With(f.Key, f.Value)
	}
	for _, name := range c.Remove {
		args = args.Without(name)
	}
	return args
}

// redefine replaces the definition of an existing queue.
func (t *txn) redefine(v *vhostState, q *Queue) {
	t.putQueue(v, q)
	t.result.Redefined = append(t.result.Redefined, q)
}

func (c PutQueue) apply(t *txn) error {
	q := c.Queue
	replicas := q.takeDefaultReplicas()
	v, ok := t.vhost(q.Vhost)
	if !ok {
		return noVhost(q.Vhost)
	}
	if old, ok := v.queues.get(q.Name); ok {
		t.result.QueueID = old.ID
		return &Error{Err: ErrExists, Kind: "queue", Vhost: q.Vhost, Name: q.Name}
	}
	if limit, ok := v.info.Limit(MaxQueues); ok && int64(v.queues.len()) >= limit {
		return &Error{Err: ErrLimit, Kind: "queue", Vhost: q.Vhost, Name: q.Name, Limit: limit}
	}
	if home, ok := t.next.Node(q.Home); q.Exclusive && t.next.cluster != nil && (!ok || !home.Alive) {
		return noNode(q.Home)
	}
	if err := cmp.Or(nameFits("queue", q.Vhost, q.Name), argumentsFit("queue", q.Vhost, q.Name, q.Arguments)); err != nil {
		return err
	}
	q.ID, q.DelaysFor = t.newID(), ""
	q.Vhost = v.info.Name // share the string
	q.Durable = q.Durable && !q.Exclusive
	t.putQueue(v, &q)
	t.placeWith(v, &q, c.Found, replicas)
	t.result.Created = true
	t.result.QueueID = q.ID
	t.result.Added.Queues = append(t.result.Added.Queues, &q)
	return nil
}

func (c DeleteQueue) apply(t *txn) error {
	v, q, err := t.queue(c.Vhost, c.Name, c.ID)
	if err != nil {
		return err
	}
	t.dropQueue(v, q)
	return nil
}

func (c DeleteQueues) apply(t *txn) error {
	for _, id := range c.IDs {
		if q, ok := t.next.QueueByID(id); ok {
			v, _ := t.vhost(q.Vhost)
			t.dropQueue(v, q)
		}
	}
	return nil
}

func (c DeleteTransient) apply(t *txn) error {
	var toDelete []*Queue
	for q := range t.next.queuesByID.all() {
		if q.queue.Home == c.Home && !q.queue.Durable {
			toDelete = append(toDelete, q.queue)
		}
	}
	for _, q := range toDelete {
		v, _ := t.vhost(q.Vhost)
		t.dropQueue(v, q)
	}
	return nil
}

func (c AdoptQueues) apply(t *txn) error {
	var foreign []*Queue
	for q := range t.next.queuesByID.all() {
		if q.queue.Home != c.Home {
			foreign = append(foreign, q.queue)
		}
	}
	for _, old := range foreign {
		v, _ := t.vhost(old.Vhost)
		q := *old
		q.Home = c.Home
		t.redefine(v, &q)
	}
	return nil
}

// queue looks up a queue by name. If id is not 0, it must match too, and may be that of a delay queue.
func (t *txn) queue(vhost, name string, id uint64) (*vhostState, *Queue, error) {
	v, ok := t.vhost(vhost)
	if !ok {
		return nil, nil, noVhost(vhost)
	}
	q, ok := v.queues.get(name)
	if id != 0 {
		q, ok = t.next.QueueByID(id)
	}
	if !ok || q.Vhost != vhost || q.Name != name {
		return nil, nil, noQueue(vhost, name)
	}
	return v, q, nil
}

func (t *txn) putQueue(v *vhostState, q *Queue) {
	v.indexOf(q).put(t.owner, q.Name, q)
	t.next.queuesByID.put(t.owner, byID(q))
	if q.Durable {
		t.store(queueKey(q), q)
	}
}

func (t *txn) dropQueue(v *vhostState, q *Queue) { t.dropOrphans(v, t.dropQueueAlone(v, q)) }

// dropQueueAlone removes a queue and its bindings, which it returns, but no auto-delete exchange.
func (t *txn) dropQueueAlone(v *vhostState, q *Queue) []*Binding {
	v.indexOf(q).remove(t.owner, q.Name)
	t.next.queuesByID.remove(t.owner, byID(q))
	t.unplace(q)
	t.result.Removed.Queues = append(t.result.Removed.Queues, q)
	if q.Durable {
		t.forget(queueKey(q))
	}
	if q.DelaysFor != "" { // bindings to its name belong to another queue
		return nil
	}
	gone := collect(v.bindingsTo(destinationQueue, q.Name))
	t.dropBindings(v, gone)
	return gone
}

func noQueue(vhost, name string) error {
	return &Error{Err: ErrNotFound, Kind: "queue", Vhost: vhost, Name: name}
}

// idEntry is an item in the tree of all queues by ID.
type idEntry struct {
	id    uint64
	queue *Queue
}

func byID(q *Queue) idEntry { return idEntry{q.ID, q} }

func lessID(a, b idEntry) bool { return a.id < b.id }

// idBlock is the number of queue IDs reserved in the store at a time, so that declaring a transient
// queue needs no write and a durable one needs a single record. A restart skips up to this many IDs.
const idBlock = 1024

// queueIDs is the monotonic counter for queue IDs.
//
// Invariants: last ≤ reserved, every ID ever assigned is ≤ last, and the durable store holds reserved.
type queueIDs struct {
	last     uint64 // the highest ID assigned
	reserved uint64 // the highest ID that can be assigned without a write
}

func (n *queueIDs) code(c *coder) {
	c.uint64(&n.last)
	c.uint64(&n.reserved)
}

// afterRestart returns the counter as it would be loaded from the store.
func (n queueIDs) afterRestart() *queueIDs { return &queueIDs{n.reserved, n.reserved} }

func (t *txn) newID() uint64 {
	n := &t.next.queueIDs
	n.last++
	if n.last > n.reserved {
		n.reserved += idBlock
		t.store(queueIDsKey, n.afterRestart())
	}
	return n.last
}
