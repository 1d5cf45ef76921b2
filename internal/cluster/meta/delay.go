package meta

import (
	"iter"
	"slices"
	"strings"

	"amqpd/internal/policy"
)

// A delay queue holds the messages of a delayed exchange in a cluster. It has an ID and a placement like any
// queue, so it fails over and moves like one. But it is not among its virtual host's queues: it cannot be
// named, bound, listed or exported, and no limit applies to it. Of its exchange's policy, only ha-min-in-sync
// does; see View.Aims. It lives as long as its exchange.

const (
	// delayQueuePrefix, followed by the exchange's name, is the name of a delay queue in logs and reports.
	delayQueuePrefix = "amq.delayed."
	// delayQueuesParameter names the global parameter that exists after the first AddDelayQueues.
	delayQueuesParameter = "internal_delay_queues"
)

// AddDelayQueues gives a delay queue to each delayed exchange that has none, and to all that are declared
// from now on. Every node must know this command. It does nothing on a standalone node.
type AddDelayQueues struct{}

func (c AddDelayQueues) code(*coder) Command { return c }

func (AddDelayQueues) describe() Description { return Description{Action: "exchange.replicate"} }

func (AddDelayQueues) apply(t *txn) error {
	if t.next.cluster == nil {
		return nil
	}
	marker := PutGlobalParameter{Parameter: GlobalParameter{Name: delayQueuesParameter, Value: []byte("true")}}
	if err := marker.apply(t); err != nil {
		return err
	}
	for _, info := range slices.Collect(t.next.Vhosts()) {
		v, _ := t.vhost(info.Name)
		for x := range v.exchanges.all() {
			t.addDelayQueue(v, x)
		}
	}
	return nil
}

// DelayQueueOf returns the definition of the delay queue of x, without an ID.
func DelayQueueOf(x *Exchange) *Queue {
	return &Queue{Vhost: x.Vhost, Name: delayQueuePrefix + x.Name, Durable: x.Durable, Kind: policy.Classic.String(), DelaysFor: x.Name}
}

// addDelayQueue gives x a delay queue if it should have one and does not.
func (t *txn) addDelayQueue(v *vhostState, x *Exchange) {
	if x.Type != delayedMessage || !t.next.UsesDelayQueues() {
		return
	}
	if _, has := v.delayQueue(x.Name); has {
		return
	}
	q := DelayQueueOf(x)
	q.ID = t.newID()
	t.putQueue(v, q)
	t.place(v, q, Found{})
	t.result.Added.Queues = append(t.result.Added.Queues, q)
}

func (v *vhostState) delayQueue(exchange string) (*Queue, bool) {
	return v.delayQueues.get(delayQueuePrefix + exchange)
}

// indexOf returns the index that q belongs in.
func (v *vhostState) indexOf(q *Queue) *index[*Queue] {
	if q.DelaysFor != "" {
		return &v.delayQueues
	}
	return &v.queues
}

// allQueues iterates over the queues and then the delay queues.
func (v *vhostState) allQueues() iter.Seq[*Queue] {
	return func(yield func(*Queue) bool) {
		for q := range v.queues.all() {
			if !yield(q) {
				return
			}
		}
		v.delayQueues.all()(yield)
	}
}

// AllQueues is like Queues, followed by the virtual host's delay queues.
func (v *View) AllQueues(vhost string) iter.Seq[*Queue] { return in(v, vhost, (*vhostState).allQueues) }

// UsesDelayQueues reports whether a new delayed exchange gets a delay queue.
func (v *View) UsesDelayQueues() bool {
	_, set := v.globals.get(delayQueuesParameter)
	return set && v.cluster != nil
}

// DefersAutoDelete reports whether x outlasts its last binding although it is auto-delete, because it may hold delayed
// messages. The leader of its delay queue deletes it, with EndQueues, once that is empty.
func (v *View) DefersAutoDelete(x *Exchange) bool {
	return x.AutoDelete && x.Type == delayedMessage && (v.cluster == nil || v.UsesQueueEnds())
}

// standaloneDelayQueue returns the delay queue of the exchange with the given ID, on a node that defines none.
func (v *View) standaloneDelayQueue(id uint64) (*Queue, bool) {
	if v.cluster != nil || id == 0 {
		return nil, false
	}
	for vhost := range v.Vhosts() {
		for x := range v.Exchanges(vhost.Name) {
			if x.ID == id {
				return DelayQueueOf(x), true
			}
		}
	}
	return nil, false
}

// delayQueuesLedBy returns the number of delay queues that a node leads.
func (v *View) delayQueuesLedBy(number uint8) (n int) {
	for _, id := range v.summary().delayQueues {
		p, placed := v.Placement(id)
		if placed && p.Leader == number {
			n++
		}
	}
	return n
}

func (l *load) delayQueue(value []byte) (string, error) {
	q := &Queue{}
	if err := l.decode(value, q); err != nil {
		return "", err
	}
	q.DelaysFor = strings.TrimPrefix(q.Name, delayQueuePrefix)
	return queueKey(q), l.addQueue(q)
}
