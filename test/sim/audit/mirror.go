package audit

import (
	"fmt"
	"iter"
	"slices"

	"amqpd/internal/cluster/meta"
	"amqpd/mirror"
	"amqpd/store"
)

// replica is a mirror's replica, since its latest Want.
type replica struct {
	*mirror.Copy
	node     uint8
	process  uint64 // meta.Node.Process
	store    *store.Store
	answered bool // it has taken a part
	unsynced []arrival
}

// arrival says that a record, or the first entry with an origin, is durable when the store is up to lsn.
type arrival struct {
	number uint64
	lsn    store.LSN
}

func (r *replica) String() string { return fmt.Sprint("node ", r.node) }

// mirrors yields the known replicas on the given nodes.
func (q *record) mirrors(nodes meta.NodeSet) iter.Seq[*replica] {
	return func(yield func(*replica) bool) {
		for node := range nodes.All() {
			if r := q.replicas[node]; r != nil && !yield(r) {
				return
			}
		}
	}
}

// Follows is called when a mirror sends a Want.
func (a *Auditor) Follows(c *mirror.Copy, log mirror.Log) {
	q, node := a.queues[c.Queue], a.self().Number
	switch {
	case q == nil:
	case c.Incomplete || q.incomplete.Has(node):
		q.incomplete |= meta.Nodes(node) & q.placement.InSync
		delete(q.replicas, node)
	default:
		q.replicas[node] = &replica{Copy: c, node: node, process: a.self().Process, store: log.(*store.Store)}
		a.changes(q.name)
	}
}

// Deletes is called before a mirror deletes its replica.
func (a *Auditor) Deletes(c *mirror.Copy) {
	q, node := a.queues[c.Queue], a.self().Number
	if q == nil {
		return
	}
	if q.needed.Has(node) && !q.deleted {
		q.failf("a replica stays until it is replaced", "node %d deletes it", node)
	}
	delete(q.replicas, node)
}

// QueueDeleted is called before a node deletes its replica of a deleted queue.
func (a *Auditor) QueueDeleted(id uint64) {
	if q := a.queues[id]; q != nil {
		q.deleted = true
	}
}

// Takes is called before a mirror applies a part. The result is called afterwards, with the end of its store.
func (a *Auditor) Takes(c *mirror.Copy, p *mirror.Part) (taken func(store.LSN)) {
	q, node := a.queues[c.Queue], a.self().Number
	if q == nil || q.term == nil || q.replicas[node] == nil || p.Epoch != q.placement.Epoch {
		return func(store.LSN) {}
	}
	t, r := q.term, q.replicas[node]
	var news []uint64
	if p.Records.Count > 0 {
		news = append(news, p.Records.From)
	}
	for _, e := range p.Entries {
		if !t.hasVersion(r, e.Seq) {
			news = append(news, t.origin(e.Seq))
		}
	}
	return func(end store.LSN) {
		r.answered = true
		for _, number := range news {
			r.unsynced = append(r.unsynced, arrival{number, end})
		}
		if q.term == t {
			t.checkPart(r, p)
		}
	}
}

func (t *term) checkPart(r *replica, p *mirror.Part) {
	const receiptsHold = "a replica has the messages of its receipts"
	if p.Stream {
		t.checkRecords(r, p)
	}
	if t.placement.InSync.Has(r.node) {
		t.checkStored(confirmedInSync, r, t.promised)
		t.checkFlags(r.Core, r.Horizon, r.node)
	}
	for _, receipt := range p.Receipts {
		t.checkHeld(receiptsHold, r, t.stamps[[2]uint64{receipt.Origin, receipt.To}])
	}
	if (p.Level || p.Stream) && !covers(t.receipts, r.Receipts) {
		t.failf(receiptsHold, "%v has a receipt that the leader lacks", r)
	}
}

// checkRecords checks a stream's replica that has taken p.
func (t *term) checkRecords(r *replica, p *mirror.Part) {
	own, leaders := stateOf(r.Stream), stateOf(t.log)
	if p.Records.Commit > leaders.commit {
		t.failf(confirmedInSync, "%v learns the commit %d, and the leader has %d", r, p.Records.Commit, leaders.commit)
	}
	if t.placement.InSync.Has(r.node) && p.Records.From < t.committed {
		t.failf(confirmedInSync, "%v cuts its log at %d, below the commit %d", r, p.Records.From, t.committed)
	}
	last := p.Records.From - 1
	if x, y := own.epochAt(last), leaders.epochAt(last); x != y && x != 0 && y != 0 {
		t.failf("a position names one record", "%d is of epoch %d on %v, and of %d on the leader", last, x, r, y)
	}
}

// hasVersion reports whether a replica has an entry, or one that it replaces.
func (t *term) hasVersion(r *replica, seq uint64) bool {
	origin := t.origin(seq)
	if has(r.Core, origin) {
		return true
	}
	if origin != seq {
		for other := range numbers(r.Core, notIn(t.core)) {
			if t.origin(other) == origin {
				return true
			}
		}
	}
	return has(r.Core, seq)
}

// checkHeld checks that a replica has the leader's records or entries below next. One that is in sync must also have
// some version of those that were replaced since; any other may drop an entry before it gets the successor.
func (t *term) checkHeld(invariant string, r *replica, next uint64) {
	if t.log != nil {
		if end := stateOf(r.Stream).end; end < next {
			t.failf(invariant, "%v ends at %d instead of %d", r, end, next)
		}
		return
	}
	inSync := t.placement.InSync.Has(r.node)
	for seq := range numbers(t.core, notIn(r.Core)) {
		if seq < next || inSync && t.origin(seq) < next && !t.hasVersion(r, seq) {
			t.failf(invariant, "%v lacks %#x, which began as %#x, below %#x", r, seq, t.origin(seq), next)
		}
	}
}

// checkStored is checkHeld for the replica's disk.
func (t *term) checkStored(invariant string, r *replica, next uint64) {
	t.checkHeld(invariant, r, next)
	r.unsynced = slices.DeleteFunc(r.unsynced, func(a arrival) bool { return a.lsn <= r.store.Durable() })
	for _, a := range r.unsynced {
		if a.number < next && (t.log != nil || t.placement.InSync.Has(r.node)) {
			t.failf(invariant, "%v has not synced %#x, below %#x", r, a.number, next)
		}
	}
}
