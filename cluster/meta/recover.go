package meta

import (
	"fmt"
	"strings"
)

// RecoverQueues re-creates queues whose definitions were lost but whose messages are still on node
// Home. IDs lists them in ascending order; the state has no record of having assigned these IDs. No ID
// up to Last is assigned afterwards. It fails with ErrNotFound if IDs is not empty and the virtual
// host is missing.
type RecoverQueues struct {
	Vhost, Home string
	IDs         []uint64
	Last        uint64
}

func (c RecoverQueues) code(k *coder) Command {
	k.str(&c.Vhost)
	k.str(&c.Home)
	listLength(k, &c.IDs)
	for i := range c.IDs {
		k.uint64(&c.IDs[i])
	}
	k.uint64(&c.Last)
	return c
}

func (c RecoverQueues) apply(t *txn) error {
	v, ok := t.vhost(c.Vhost)
	if !ok && len(c.IDs) > 0 {
		return noVhost(c.Vhost)
	}
	for _, id := range c.IDs {
		_, there := t.next.QueueByID(id)
		if last := t.next.queueIDs.last; there || id <= last && Era(id) == Era(last) { // the ID has been assigned in the meantime
			continue
		}
		name := RecoveredName(id)
		for _, taken := v.queues.get(name); taken; _, taken = v.queues.get(name) {
			name += "+"
		}
		q := &Queue{ID: id, Vhost: v.info.Name, Name: name, Durable: true, Kind: "classic", Home: c.Home}
		t.skipIDs(id)
		t.putQueue(v, q)
		t.place(v, q, Found{})
		t.result.Added.Queues = append(t.result.Added.Queues, q)
	}
	t.skipIDs(c.Last)
	return nil
}

// RecoveredName returns the name that RecoverQueues gives the queue with an ID.
func RecoveredName(id uint64) string { return fmt.Sprintf("amqpd.recovered.%d", id) }

// Recovered reports whether q was created by RecoverQueues.
func Recovered(q *Queue) bool { return strings.HasPrefix(q.Name, RecoveredName(q.ID)) }

// skipIDs ensures that no ID up to last is assigned from now on.
func (t *txn) skipIDs(last uint64) {
	n := &t.next.queueIDs
	n.last = max(n.last, last)
	if n.last > n.reserved {
		n.reserved = n.last + idBlock
		t.store(queueIDsKey, n.afterRestart())
	}
}

// Era returns the number of force boots that preceded the assignment of an ID. Queues that the other
// nodes declared without the force-booted node's knowledge have IDs from an earlier era, so new queues
// cannot be confused with them.
func Era(id uint64) uint64 { return id >> 32 }

// FirstOf returns the ID just below the first ID of an era.
func FirstOf(era uint64) uint64 { return era << 32 }

// LastIDs returns the highest known ID of each era.
func (v *View) LastIDs() map[uint64]uint64 {
	last := map[uint64]uint64{Era(v.queueIDs.last): v.queueIDs.last}
	know := func(id uint64) { last[Era(id)] = max(last[Era(id)], id) }
	for q := range v.QueuesByID() {
		know(q.ID)
	}
	for vhost := range v.Vhosts() {
		for x := range v.Exchanges(vhost.Name) {
			know(x.ID)
		}
	}
	return last
}

// LastID returns the highest ID assigned to a queue or exchange.
func (v *View) LastID() uint64 { return v.queueIDs.last }
