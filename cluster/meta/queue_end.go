package meta

import (
	"fmt"
	"strings"

	"amqpd/amqp"
)

// EndQueues deletes queues because of something that only their leaders know, such as that they have no consumer.
// It skips a queue that is missing or has begun another epoch, because a later leader may know better. Result.Removed
// lists the others. Applying it a second time changes nothing.
type EndQueues struct{ Ends []QueueEnd }

// QueueEnd names a queue in EndQueues.
type QueueEnd struct {
	Queue uint64
	Epoch uint32 // of the placement when the proposer decided; ignored on a standalone node

	// Retire keeps the queue's ID, placement and messages under a reserved name, because it still owes dead letters. Its
	// name and bindings go as in a delete. The Result has the old definition in Removed, and the new one in Added.
	Retire bool
}

// A retired queue is an ordinary record with a name and an argument of its own, so every release can load it.
const (
	RetiredPrefix   = "amq.retired."         // followed by its ID
	retiredArgument = "x-amqpd-retired-from" // its former name
)

// DeclaredName returns the name under which the queue was declared. That is Name, unless it is retired.
func (q *Queue) DeclaredName() string {
	if !strings.HasPrefix(q.Name, RetiredPrefix) {
		return q.Name
	}
	former, _ := q.Arguments.Get(retiredArgument)
	if name, is := former.Str(); is {
		return name
	}
	return q.Name
}

// Retired reports whether the queue has ended for clients, and exists only for its dead letters.
func (q *Queue) Retired() bool { return q.DeclaredName() != q.Name }

// retire implements QueueEnd.Retire.
func (t *txn) retire(v *vhostState, q *Queue) {
	if q.Retired() {
		return
	}
	p, placed := t.next.Placement(q.ID)
	t.dropQueue(v, q)
	retired := *q
	retired.Name = fmt.Sprint(RetiredPrefix, q.ID)
	for _, taken := v.queues.get(retired.Name); taken; _, taken = v.queues.get(retired.Name) {
		retired.Name += "+"
	}
	retired.AutoDelete = false
	retired.Arguments = q.Arguments.Without("x-expires").With(retiredArgument, amqp.LongStr(q.Name))
	t.putQueue(v, &retired)
	if placed {
		t.putPlacement(nil, new(*p))
	}
	t.result.Added.Queues = append(t.result.Added.Queues, &retired)
}

// queueEndsParameter names the global parameter that exists in a cluster after the first EndQueues.
const queueEndsParameter = "internal_queue_ends"

// UsesQueueEnds reports whether the cluster has ever applied EndQueues. A release without it cannot replay the log then.
func (v *View) UsesQueueEnds() bool {
	_, used := v.globals.get(queueEndsParameter)
	return used
}

func (c EndQueues) code(k *coder) Command {
	listLength(k, &c.Ends)
	for i := range c.Ends {
		k.uint64(&c.Ends[i].Queue)
		k.uint32(&c.Ends[i].Epoch)
		k.boolean(&c.Ends[i].Retire)
	}
	return c
}

func (c EndQueues) describe() Description {
	return Description{"queue.delete", "", "", fmt.Sprintf("queues=%d", len(c.Ends))}
}

func (c EndQueues) apply(t *txn) error {
	if t.next.cluster != nil && !t.next.UsesQueueEnds() {
		_ = PutGlobalParameter{Parameter: GlobalParameter{Name: queueEndsParameter, Value: []byte("true")}}.apply(t) // it fails only at the size limit
	}
	for _, end := range c.Ends {
		q, exists := t.next.QueueByID(end.Queue)
		if !exists || !end.current(t.next.Placement(end.Queue)) {
			continue
		}
		v, _ := t.vhost(q.Vhost)
		if end.Retire {
			t.retire(v, q)
		} else {
			t.dropQueue(v, q)
		}
	}
	return nil
}

// current reports whether the queue is still in the epoch of e.
func (e QueueEnd) current(p *Placement, placed bool) bool { return !placed || p.Epoch == e.Epoch }

// AsOf returns the closest command that releases without EndQueues know. It compares the epochs with v, so it misses
// a failover between v and its commit.
func (c EndQueues) AsOf(v *View) (plain DeleteQueues) {
	for _, end := range c.Ends {
		if !end.Retire && end.current(v.Placement(end.Queue)) {
			plain.IDs = append(plain.IDs, end.Queue)
		}
	}
	return plain
}
