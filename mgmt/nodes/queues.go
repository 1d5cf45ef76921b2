package nodes

import (
	"cmp"
	"time"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/steady"
)

// Queue returns a queue's current state, or the state that its node last reported. If that node is
// down or has not answered yet, known is false and the counts are zero.
func (a *All) Queue(d *meta.Queue) (v broker.QueueView, known bool) {
	if v, here := a.own.Queue(d.Vhost, d.Name); here && v.ID == d.ID {
		if a.IsCutOff(d) {
			v.State = "down"
		}
		return v, true
	}
	v, ok := a.own.Outline(d)
	if !ok {
		return broker.QueueView{State: "running", Kind: d.Kind, Node: a.own.NodeOf(d)}, true // it has just been deleted
	}
	if a.IsCutOff(d) {
		v.State = "down"
	}
	o := a.homeOf(d)
	if o == nil || v.State == "down" {
		return v, false
	}
	o.mu.RLock()
	defer o.mu.RUnlock()
	if o.snapshot == nil {
		return v, false
	}
	q := o.snapshot.queues[d.ID]
	if awaitsReport(a.own.Definitions(), d.ID, q) {
		return v, false
	}
	if q != nil {
		v.QueueCounts, v.QueueState = q.QueueCounts, q.QueueState
		if q.outdated(a.own.Definitions()) {
			v.Stats = broker.Counters{}
		}
	} else {
		v.LastActive = o.snapshot.Node.Started // it has had no activity
	}
	return v, true
}

// QueueCounts is Queue for the counts alone.
func (a *All) QueueCounts(d *meta.Queue) (counts broker.QueueCounts, known bool) {
	if counts, here := a.own.QueueCounts(d); here {
		return counts, true
	}
	v, known := a.Queue(d)
	return v.QueueCounts, known
}

// IsStale reports whether a queue's node has not answered the last Look, so that Queue returns an older state.
func (a *All) IsStale(d *meta.Queue) bool {
	o := a.homeOf(d)
	if o == nil {
		return false
	}
	o.mu.RLock()
	defer o.mu.RUnlock()
	return o.late || o.failed
}

// AllReport reports whether every other node that counts as up answers.
func (a *All) AllReport() bool {
	for _, o := range a.livePeers() {
		if !o.isReporting() {
			return false
		}
	}
	return true
}

// IsReported reports whether a queue has a leader whose present counts are known. It locks no queue.
func (a *All) IsReported(id uint64) bool {
	view := a.own.Definitions()
	leader, led, placed := view.HomeOf(id)
	if !placed || (led && leader != nil && leader.ID == a.own.ID()) {
		return true
	}
	if !led || leader == nil {
		return false
	}
	o := a.peer(leader.ID, false)
	if o == nil || !o.isReporting() {
		return false
	}
	o.mu.RLock()
	defer o.mu.RUnlock()
	return o.snapshot != nil && !awaitsReport(view, id, o.snapshot.queues[id])
}

// LastReport returns the counts that the latest leader of a queue has last reported, and when. The time is zero if this
// process has had no such report.
func (a *All) LastReport(id uint64) (counts broker.QueueCounts, at time.Time) {
	view := a.own.Definitions()
	p, placed := view.Placement(id)
	for n := range view.Nodes() {
		o := a.peer(n.ID, false)
		if o == nil || !placed || !p.InSync.Has(n.Number) {
			continue
		}
		o.mu.RLock()
		last := cmp.Or(o.snapshot, o.final)
		if last != nil && last.at.After(at) && last.covers(id, n.ID) {
			counts, at = broker.QueueCounts{}, last.at // a queue without activity is not reported
			if q := last.queues[id]; q != nil {
				counts = q.QueueCounts
			}
		}
		o.mu.RUnlock()
	}
	return counts, at
}

// covers reports whether the snapshot of the given node had a queue's counts when it was taken.
func (p *snapshot) covers(id uint64, node string) bool {
	home, _, _ := p.view.HomeOf(id)
	return home != nil && home.ID == node && !awaitsReport(p.view, id, p.queues[id])
}

// awaitsReport reports whether a replicated queue has a new leader, which has not said yet what it has inherited. last is
// what that node last reported, or nil.
func awaitsReport(view *meta.View, id uint64, last *queueState) bool {
	p, placed := view.Placement(id)
	return placed && p.Epoch > 1 && (p.InSync|p.Target).Len() > 1 && (last == nil || last.outdated(view))
}

// outdated reports whether the queue has had a new leader since. Each leader counts from zero, so the counts of an
// earlier one would look like a burst of traffic.
func (q *queueState) outdated(view *meta.View) bool {
	p, placed := view.Placement(q.ID)
	return placed && q.Epoch != 0 && q.Epoch < p.Epoch
}

// NodeOf returns the name of the node that leads a queue.
func (a *All) NodeOf(d *meta.Queue) string { return a.own.NodeOf(d) }

// Cursor records which changes a caller of VisitQueues has seen.
type Cursor struct {
	own, others uint64
	peaksFrom   time.Time // on the steady clock; a peak whose period has ended before is no news
}

// peakDelay is how long before the previous visit a peak may have ended and still count, because its node may have
// answered too late for that visit.
const peakDelay = 5 * time.Second

// VisitQueues is [broker.Broker.VisitQueues] for all nodes. Queues of other nodes are as of the last
// Look.
//
// An idle queue keeps its last peaks for ever, and its node reports them anew after a restart of this node or a partition.
// So the peaks from before the first visit, or from long before the previous one, are left out.
func (a *All) VisitQueues(c Cursor, f func(*broker.QueueSample) bool) Cursor {
	now := steady.Now()
	next := Cursor{own: a.own.VisitQueues(c.own, f), others: a.round.Add(1), peaksFrom: cmp.Or(c.peaksFrom, now)}
	if recent := now.Add(-peakDelay); recent.After(next.peaksFrom) {
		next.peaksFrom = recent
	}
	type changed struct {
		*queueState
		peaksFrom int64 // Unix ms, by the clock of the queue's node
	}
	var list []changed
	a.each(func(p *snapshot) {
		peaksFrom := c.peaksFrom.Add(p.ahead()).UnixMilli()
		for _, q := range p.queues {
			if q.round >= c.others {
				list = append(list, changed{q, peaksFrom})
			}
		}
	})
	view := a.own.Definitions()
	for _, q := range list {
		if d, found := view.QueueByID(q.ID); found && !q.outdated(view) {
			s := broker.QueueSample{ID: q.ID, Vhost: d.Vhost, Name: d.Name, QueueCounts: q.QueueCounts, Peaks: peaksAfter(q.Peaks, q.peaksFrom)}
			if !f(&s) {
				break
			}
		}
	}
	return next
}

// peaksAfter clears the counts of the peaks that had ended by a time in Unix ms.
func peaksAfter(peaks broker.Peaks, from int64) broker.Peaks {
	for i, p := range peaks {
		if p.End() <= from {
			peaks[i] = broker.Peak{Period: p.Period}
		}
	}
	return peaks
}

// Heads reads the timestamps of first messages for one response; see [broker.Heads].
type Heads struct {
	all    *All
	own    *broker.Heads
	looked bool
}

// Heads returns a reader for one response.
func (a *All) Heads() *Heads { return &Heads{all: a, own: a.own.Heads()} }

// Timestamp returns the timestamp property of a queue's first message, in Unix seconds. ok is false if
// there is none or it is not known yet.
func (h *Heads) Timestamp(d *meta.Queue) (seconds uint64, ok bool) {
	o := h.all.homeOf(d)
	if o == nil {
		return h.own.Timestamp(d.Vhost, d.Name)
	}
	if !h.looked {
		h.looked = true
		h.all.Look(heads)
	}
	o.mu.RLock()
	defer o.mu.RUnlock()
	if o.snapshot == nil || o.snapshot.queues[d.ID] == nil {
		return 0, false
	}
	q := o.snapshot.queues[d.ID]
	return q.Head, q.Has
}
