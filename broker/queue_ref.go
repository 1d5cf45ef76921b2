package broker

import (
	"sync/atomic"

	"amqpd/amqp"
	"amqpd/cluster/meta"
	"amqpd/policy"
)

// queueRef is a queue as every node knows it: its definition, and the way to it.
// Routes and bindings lead to it; it stays the same while the queue is there.
type queueRef struct {
	vhost *vhost
	id    uint64
	name  string
	kind  policy.Kind
	// durable: the definition outlives the node, and so do the messages that keeps
	// tells of.
	durable    bool
	autoDelete bool
	// singleActive: one consumer at a time is served.
	singleActive bool
	exclusive    *conn                      // the owner of an exclusive queue, nil otherwise
	def          atomic.Pointer[meta.Queue] // replaced when arguments change
	found        atomic.Pointer[found]      // its policies, as they were found last; never nil

	local  atomic.Pointer[localQueue] // see here
	copied atomic.Bool                // several nodes have it, or are to: all messages go to the log
	place  atomic.Pointer[place]      // nil on a node that runs alone
	via    atomic.Pointer[forwarder]  // who holds what is published to it, see forward_reroute.go; nil: nobody
}

// place is where a queue is.
type place struct {
	node string // ID of the node that leads it, or will when it is back
	led  bool   // the node is there
}

// newQueueRef is the way to a queue. owner is the connection of an exclusive one.
func newQueueRef(v *vhost, d *meta.Queue, f *found, owner *conn) *queueRef {
	s, _ := policy.Resolve(kindOf(d.Arguments), d.Arguments, nil, nil) // no policy says any of this
	r := &queueRef{
		vhost: v, id: d.ID, name: d.Name, kind: s.Kind, durable: d.Durable, autoDelete: d.AutoDelete,
		singleActive: s.SingleActiveConsumer, exclusive: owner,
	}
	r.def.Store(d)
	r.found.Store(f)
	return r
}

// here is the queue itself, nil where another node has it.
func (r *queueRef) here() *localQueue { return r.local.Load() }

// only is the queue for what can be done on its own node alone.
func (r *queueRef) only(id amqp.MethodID) (*localQueue, error) {
	if q := r.here(); q != nil {
		return q, nil
	}
	return nil, amqp.PreconditionFailed(id, "%s is on node '%s'", r.resource(), r.vhost.b.nodeNamed(r.home().node))
}

// home is where the queue is if another node has it.
func (r *queueRef) home() place {
	if p := r.place.Load(); p != nil {
		return *p
	}
	return place{}
}

// resource names the queue as error texts do.
func (r *queueRef) resource() string { return resource("queue", r.vhost.name, r.name) }

// keeps tells whether a message outlives the node in the queue. A quorum queue keeps
// all of them, whatever their delivery mode, and so does one with copies.
func (r *queueRef) keeps(m *batchMessage) bool {
	return r.durable && (m.persistent || r.kind == policy.Quorum) || r.copied.Load()
}

// lockedFor tells whether it is another connection's exclusive queue.
func (r *queueRef) lockedFor(c *conn) bool { return r.def.Load().Exclusive && r.exclusive != c }
