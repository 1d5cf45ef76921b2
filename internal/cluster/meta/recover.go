package meta

import (
	"fmt"
	"slices"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/policy"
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
		if q := (&Queue{ID: id, Kind: "classic", Home: c.Home}); t.recoverQueue(v, q) {
			t.place(v, q, Found{})
		}
	}
	t.skipIDs(c.Last)
	return nil
}

// RecoverStream is RecoverQueues for one stream. Home has the only replica that is known to have its
// records, so it leads, and is the only one in sync. Epoch and Jumps must be above those that any replica
// has seen.
type RecoverStream struct {
	Vhost, Home  string
	ID           uint64
	Epoch, Jumps uint32
}

func (c RecoverStream) code(k *coder) Command {
	k.str(&c.Vhost)
	k.str(&c.Home)
	k.uint64(&c.ID)
	k.uint32(&c.Epoch)
	k.uint32(&c.Jumps)
	return c
}

func (c RecoverStream) describe() Description {
	return Description{"queue.recover", c.Vhost, RecoveredName(c.ID), ""}
}

func (c RecoverStream) apply(t *txn) error {
	v, ok := t.vhost(c.Vhost)
	if !ok {
		return noVhost(c.Vhost)
	}
	kind := policy.Stream.String()
	q := &Queue{ID: c.ID, Kind: kind, Home: c.Home, Arguments: amqp.Table{{Key: "x-queue-type", Value: amqp.LongStr(kind)}}}
	if !t.recoverQueue(v, q) {
		return nil
	}
	home, known := t.next.Node(c.Home)
	if !known {
		t.place(v, q, Found{})
		return nil
	}
	own, s := Nodes(home.Number), q.settings(nil, nil)
	p := &Placement{Queue: q.ID, Version: 1, Epoch: c.Epoch, Jumps: c.Jumps, InSync: own, Target: own, Min: 1, Wish: wishOf(&s)}
	if p.Copies = p.Wish.Copies; home.Alive {
		p.Leader = home.Number
	}
	t.aim(p, t.wanted(q, p))
	t.putPlacement(nil, p)
	t.result.Placed = append(t.result.Placed, p)
	return nil
}

// recoverQueue names q and adds it to v, without a placement. It returns false if q's ID has been assigned
// in the meantime.
func (t *txn) recoverQueue(v *vhostState, q *Queue) bool {
	_, there := t.next.QueueByID(q.ID)
	if last := t.next.queueIDs.last; there || q.ID <= last && Era(q.ID) == Era(last) {
		return false
	}
	q.Vhost, q.Name, q.Durable = v.info.Name, RecoveredName(q.ID), true
	for _, taken := v.queues.get(q.Name); taken; _, taken = v.queues.get(q.Name) {
		q.Name += "+"
	}
	t.skipIDs(q.ID)
	t.putQueue(v, q)
	t.result.Added.Queues = append(t.result.Added.Queues, q)
	return true
}

// Recovery returns a batch of RecoverQueues and RecoverStream commands, with what they need: their virtual host, and
// a home that takes queues. One that is leaving would hand them to a node without their messages.
func (v *View) Recovery(vhost, home string, commands ...Command) Batch {
	var before, after []Command
	if _, exists := v.Vhost(vhost); !exists {
		before = append(before, PutVhost{Vhost: Vhost{Name: vhost}})
	}
	if n, known := v.Node(home); known && (n.Draining || n.Leaving) {
		before = append(before, DrainNode{ID: home})
		switch {
		case n.KeepsMin:
			after = append(after, LeaveKeepingMin{ID: home})
		case n.StandsIn:
			after = append(after, LeaveNode{ID: home})
		}
		after = append(after, DrainNode{ID: home, Draining: n.Draining, Leaving: n.Leaving})
	}
	return Batch{Commands: slices.Concat(before, commands, after)}
}

// RecoveredPrefix begins the name of each recovered queue.
const RecoveredPrefix = "amqpd.recovered."

// RecoveredName returns the name that RecoverQueues gives the queue with an ID.
func RecoveredName(id uint64) string { return fmt.Sprint(RecoveredPrefix, id) }

// Recovered reports whether q was created by RecoverQueues or RecoverStream.
func Recovered(q *Queue) bool {
	return strings.HasPrefix(q.Name, RecoveredPrefix) && strings.HasPrefix(q.Name, RecoveredName(q.ID)) // most need no allocation
}

// The arguments in which a recovered queue keeps the name and the virtual host of the queue that its messages are from.
const (
	originArgument      = "x-amqpd-recovered-from"
	originVhostArgument = "x-amqpd-recovered-from-vhost"
)

// RecordOrigin returns the command that notes in the recovered queue q where its messages are from.
func RecordOrigin(q, origin *Queue) Command {
	vhost, name, recovered := Origin(origin.Arguments)
	if !recovered || !Recovered(origin) {
		vhost, name = origin.Vhost, origin.DeclaredName()
	}
	return SetQueueArguments{Vhost: q.Vhost, Name: q.Name, ID: q.ID, Had: q.Arguments, Set: amqp.Table{
		{Key: originArgument, Value: amqp.LongStr(name)}, {Key: originVhostArgument, Value: amqp.LongStr(vhost)},
	}}
}

// Origin returns what RecordOrigin has noted in the arguments of a recovered queue.
func Origin(arguments amqp.Table) (vhost, name string, known bool) {
	nameValue, _ := arguments.Get(originArgument)
	vhostValue, _ := arguments.Get(originVhostArgument)
	name, known = nameValue.Str()
	vhost, _ = vhostValue.Str()
	return vhost, name, known
}

// skipIDs ensures that no ID up to last is assigned from now on.
func (t *txn) skipIDs(last uint64) {
	n := &t.next.queueIDs
	n.last = max(n.last, last)
	if n.last > n.reserved {
		n.reserved = n.last + idBlock
		t.store(queueIDsKey, n.afterRestart())
	}
}

// Era returns the era of an ID. Each force boot begins a new era. Queues that the other nodes declared without the
// force-booted node's knowledge then have IDs from an earlier era, so new queues cannot be confused with them.
// IDs also grow into the next era by themselves, after four billion declares, and a force boot then skips that era.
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
