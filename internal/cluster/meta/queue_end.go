package meta

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"strings"

	"amqpd/amqp"
)

// EndQueues deletes queues because of something that only their leaders know, such as that they have no consumer.
// It skips a queue that is missing or has begun another epoch, because a later leader may know better. Result.Removed
// lists the others. Applying it a second time changes nothing.
//
// The end of a delay queue is that of its exchange, and is skipped if that has a binding. A standalone node names it by the
// exchange's ID.
type EndQueues struct {
	Ends   []QueueEnd
	Reason string // for the counters of the leaders; "" if a client has asked

	// Parameters, unless 0, makes the command do nothing if View.ParametersSum differs.
	Parameters uint64
}

// QueueEnd names a queue in EndQueues.
type QueueEnd struct {
	Queue uint64
	Epoch uint32 // of the placement when the proposer decided; ignored on a standalone node

	// Retire keeps the queue's ID, placement and messages under a reserved name, because it still owes dead letters. Its
	// name and bindings go as in a delete. The Result has the old definition in Removed, and the new one in Added.
	Retire bool
	// OwedBefore becomes Queue.OwedBefore of a retired queue.
	OwedBefore uint64
	// Bindings, unless 0, spares the queue if View.BindingsSum differs.
	Bindings uint64
}

// A retired queue is an ordinary record with a name and arguments of its own, so every release can load it.
const (
	RetiredPrefix   = "amq.retired."         // followed by its ID
	retiredArgument = "x-amqpd-retired-from" // its former name
	owedArgument    = "x-amqpd-owed-before"
)

// AllOwed is Queue.OwedBefore of a retired queue from a backup, whose messages get new sequence numbers.
const AllOwed = math.MaxInt64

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

// Redeclared returns the definition with which the queue can be declared again after it has ended.
func (q *Queue) Redeclared() Queue {
	again := *q
	again.ID, again.Name = 0, q.DeclaredName()
	if q.Retired() {
		again.Arguments = q.Arguments.Without(retiredArgument).Without(owedArgument)
	}
	return again
}

// OwedBefore returns a sequence number above those of a retired queue's dead letters. It is 0 if the queue was retired
// without its leader, or by one that could not tell.
func (q *Queue) OwedBefore() uint64 {
	value, _ := q.Arguments.Get(owedArgument)
	seq, _ := value.Int()
	return uint64(seq)
}

// retire implements QueueEnd.Retire.
func (t *txn) retire(v *vhostState, q *Queue, owedBefore uint64) {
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
	retired.Arguments = retired.Arguments.With(owedArgument, amqp.Long(int64(owedBefore)))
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
		k.uint64(&c.Ends[i].OwedBefore)
		k.uint64(&c.Ends[i].Bindings)
	}
	k.str(&c.Reason)
	k.uint64(&c.Parameters)
	return c
}

func (c EndQueues) describe() Description {
	return Description{"queue.delete", "", "", fmt.Sprintf("queues=%d", len(c.Ends))}
}

func (c EndQueues) apply(t *txn) error {
	if t.next.cluster != nil && !t.next.UsesQueueEnds() {
		_ = PutGlobalParameter{Parameter: GlobalParameter{Name: queueEndsParameter, Value: []byte("true")}}.apply(t) // it fails only at the size limit
	}
	for _, end := range c.valid(&t.next) {
		q, exists := t.next.QueueByID(end.Queue)
		if !exists {
			q, exists = t.next.standaloneDelayQueue(end.Queue)
		}
		if !exists {
			continue
		}
		v, _ := t.vhost(q.Vhost)
		switch {
		case q.DelaysFor != "":
			_ = DeleteExchange{Vhost: q.Vhost, Name: q.DelaysFor, IfUnused: true}.apply(t) // it fails if there is a new binding
		case end.Retire:
			t.retire(v, q, end.OwedBefore)
		default:
			t.dropQueue(v, q)
		}
	}
	return nil
}

// valid returns the ends for which v still is as their proposer has seen it.
func (c EndQueues) valid(v *View) (ends []QueueEnd) {
	if c.Parameters != 0 && c.Parameters != v.ParametersSum() {
		return nil
	}
	for _, end := range c.Ends {
		p, placed := v.Placement(end.Queue)
		failedOver := placed && p.Epoch != end.Epoch
		rebound := end.Bindings != 0 && end.Bindings != v.BindingsSum(end.Queue)
		if !failedOver && !rebound {
			ends = append(ends, end)
		}
	}
	return ends
}

// ParametersSum returns a checksum of what links are derived from: the parameters of all virtual hosts, and whether a
// restore is running. It is never 0.
func (v *View) ParametersSum() uint64 {
	var k coder
	k.boolean(new(v.Restoring()))
	for vhost := range v.Vhosts() {
		for p := range v.Parameters(vhost.Name) {
			k.buf = append(k.buf, encodeRecord(p)...)
		}
	}
	return nonZeroSum(k.buf)
}

// BindingsSum returns a checksum of the bindings to the queue with the given ID. It is never 0.
func (v *View) BindingsSum(queue uint64) uint64 {
	var keys []byte
	q, exists := v.QueueByID(queue)
	if exists {
		for b := range v.BindingsTo(q.Vhost, destinationQueue, q.Name) {
			keys = fmt.Appendf(keys, "%q%q%q", b.Source, b.Key, b.arguments)
		}
	}
	return nonZeroSum(keys)
}

func nonZeroSum(data []byte) uint64 {
	sum := sha256.Sum256(data)
	return binary.BigEndian.Uint64(sum[:]) | 1
}
