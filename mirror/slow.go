package mirror

import (
	"slices"

	"amqpd/internal/cluster/meta"
)

// A confirm takes as long as the slowest awaited replica, so the leader does without one that is much
// slower than the others. It times one wait at a time for each mirror, in or out of sync:
//
//	probe begins ─► late: Min other replicas have the data, and were much faster ─► slow: late for too long
//
// The measure is relative, so nothing changes when all replicas are equally slow. Lateness counts from
// the moment the leader notices it, so a pause of the leader's own process is not held against a mirror.

const (
	// A probe is late after lateFactor times as long as the other replicas take, plus lateMargin. A
	// write that just misses a sync takes twice as long as one that does not.
	lateFactor = 3
	lateMargin = 30
	// slowAfter is how long a mirror may be late, in one probe or in consecutive ones.
	slowAfter = 200
	// onlySlowAfter is how long a queue's only mirror may be late in one probe. Without that mirror
	// there is no failover, so a steady small delay is accepted.
	onlySlowAfter = 300
	// diskSlowAfter is how long the leader's own disk may be late. A handover disturbs consumers, so a
	// single slow sync does not cause one.
	diskSlowAfter = 1000
)

// probe times how long one mirror takes to reach a place.
type probe struct {
	node uint8
	slow bool // the running probe has been late for too long
	fit  bool // the previous probe ended before it was slow

	goal  Place
	began int64 // 0 if no probe is running
	late  int64 // when it was found late; 0 if it is not
	due   int64 // when to check it again; 0 if only an acknowledgement can change the result
	took  int64 // duration of the previous probe
}

// takes returns how long the mirror currently takes.
func (p *probe) takes(now int64) int64 {
	if p.began != 0 {
		return max(p.took, now-p.began)
	}
	return p.took
}

// SetSpeeds makes the leader use the measurements of its node. Call it right after Lead.
func (l *Leader) SetSpeeds(s *Speeds) { l.shared = s }

func (l *Leader) speeds() *Speeds {
	if l.shared == nil {
		l.shared = new(Speeds)
	}
	return l.shared
}

// probe returns the probe of a mirror. The result is valid until the next call.
func (l *Leader) probe(node uint8) *probe {
	for i := range l.probes {
		if l.probes[i].node == node {
			return &l.probes[i]
		}
	}
	l.probes = append(l.probes, probe{node: node})
	return &l.probes[len(l.probes)-1]
}

// has returns the place that a mirror has acknowledged.
func (l *Leader) has(node uint8) Place {
	if f := l.follower(node); f != nil {
		return f.has
	}
	return Place{}
}

// timed returns the mirrors that are probed: the awaited ones, and those that could be.
func (l *Leader) timed() meta.NodeSet {
	nodes := l.awaited()
	for i := range l.followers {
		if f := &l.followers[i]; !nodes.Has(f.node) && l.nearlyCaughtUp(f) {
			nodes |= meta.Nodes(f.node)
		}
	}
	return nodes
}

// startProbes times the wait for goal, on the mirrors that have no running probe.
func (l *Leader) startProbes(now int64, goal Place) {
	l.active = now
	l.speeds().awaited.Store(true)
	for node := range l.timed().All() {
		l.startProbe(l.probe(node), now, goal)
	}
}

func (l *Leader) startProbe(p *probe, began int64, goal Place) {
	if p.began != 0 || l.has(p.node).covers(goal) {
		return
	}
	p.goal, p.began = goal, began
	if l.placement.Min <= 1 { // otherwise another mirror has to answer first
		p.due = began + lateMargin
	}
}

// resumeProbe times the newest wait that began while the mirror's previous probe was running.
func (l *Leader) resumeProbe(p *probe) {
	if n := len(l.published); n > 0 {
		l.startProbe(p, l.published[n-1].at, Place{Next: l.published[n-1].need})
	}
	if n := len(l.changed); n > 0 {
		l.startProbe(p, l.changed[n-1].at, Place{Changes: l.changed[n-1].need})
	}
	if l.unsafe.need != 0 {
		l.startProbe(p, l.unsafe.at, Place{Next: l.unsafe.need})
	}
	if l.held != 0 {
		l.startProbe(p, l.held, Place{Horizon: l.horizon})
	}
}

// checkProbes ends the probes that were answered, and judges the others.
func (l *Leader) checkProbes(now int64) {
	timed := l.timed()
	for i := range l.probes {
		switch p := &l.probes[i]; {
		case !timed.Has(p.node):
			*p = probe{node: p.node}
		case p.began != 0 && l.has(p.node).covers(p.goal):
			l.endProbe(now, p)
		}
	}
	for node := range l.awaited().All() {
		l.resumeProbe(l.probe(node))
	}
	for i := range l.probes {
		if p := &l.probes[i]; p.began != 0 {
			l.judge(now, p)
		}
	}
}

func (l *Leader) endProbe(now int64, p *probe) {
	if p.late == 0 {
		l.speeds().timely(p.node)
	} else {
		l.judge(now, p)
	}
	*p = probe{node: p.node, fit: !p.slow, took: max(now-p.began, 0)}
}

// judge decides whether a running probe is late or slow, and when to check it again.
func (l *Leader) judge(now int64, p *probe) {
	others, mirrors, enough := l.othersTake(now, p)
	if p.due = 0; !enough {
		p.late, p.slow = 0, false
		return
	}
	if p.late == 0 {
		// A distant mirror is measured by its round trip. One that a move waits for only has to keep its own pace.
		usual := max(others, l.speeds().roundTrip(p.node))
		if l.moveAwaits(p.node) && p.took < mirrorTimeout {
			usual = max(usual, p.took)
		}
		if due := p.began + lateFactor*usual + lateMargin; now < due {
			p.due = due
			return
		}
		p.late = now
	}
	if until := l.speeds().busyUntil(p.node); now < until && !p.slow {
		p.late, p.due = 0, until
		return
	}
	// A mirror that is joining or rebuilding is late for this queue only, whatever its node's speed.
	following := l.has(p.node) != Place{}
	left := p.late - now
	switch {
	case mirrors > 0 && following:
		left = slowAfter - l.speeds().late(p.node, p.late, now)
	case mirrors > 0:
		left += slowAfter
	case following && (l.placement.InSync|l.placement.Target).Len() == 2:
		left += onlySlowAfter
	default: // no mirror would be left, so it gets time to reconnect
		left = p.began + mirrorTimeout - now
	}
	if p.slow = p.slow || left <= 0; !p.slow {
		p.due = now + left
	} else if following {
		l.speeds().slow(p.node, p.began, now)
	}
}

// othersTake returns how long a confirm would take without p's mirror, and how many mirrors that time is
// based on. enough is false while fewer than Min other replicas have p's goal.
func (l *Leader) othersTake(now int64, p *probe) (takes int64, mirrors int, enough bool) {
	times := make([]int64, 0, 8)
	for i := range l.probes {
		if other := &l.probes[i]; other != p && l.has(other.node).covers(p.goal) {
			times = append(times, other.took)
		}
	}
	needed := int(l.placement.Min) - 1
	if len(times) < needed {
		return 0, 0, false
	}
	takes, _ = l.speeds().ownDisk(now)
	if mirrors = min(max(needed, 1), len(times)); mirrors > 0 {
		slices.Sort(times)
		takes = max(takes, times[mirrors-1])
	}
	return takes, mirrors, true
}

// mayReturn reports whether an out-of-sync mirror keeps up well enough to be awaited: its disk has
// everything or had the last probe in time, and its node's probation is over. That protects confirms, so it
// does not apply to an idle queue. Nor does it hold up a move.
func (l *Leader) mayReturn(now int64, f *follower) bool {
	if l.probe(f.node).slow {
		return false
	}
	if l.needsMirror(now) {
		return true
	}
	if !l.probe(f.node).fit && f.has.Next < l.log.NextSeq() {
		return false
	}
	if end := min(l.speeds().probationEnd(f.node), l.active+maxProbation); now < end && !l.moveAwaits(f.node) {
		l.recheck(end)
		return false
	}
	return true
}

// needsMirror reports whether the queue is better off with any further mirror, however slow: the in-sync
// set is too small, or has a member that does not answer.
func (l *Leader) needsMirror(now int64) bool {
	for node := range (l.placement.InSync &^ meta.Nodes(l.self)).All() {
		p := l.probe(node)
		if l.follower(node) == nil || p.slow || p.began != 0 && now-p.began >= mirrorTimeout+lateFactor*p.took {
			return true
		}
	}
	return !l.enoughInSync()
}

// leaveSlowDisk hands over to the fastest mirror if this node's disk is much slower than Min in-sync
// mirrors. The next leader can then do without this node.
func (l *Leader) leaveSlowDisk(now int64, fx *Effects) {
	_, since := l.speeds().ownDisk(now)
	if since == 0 || since > l.active+lateMargin || now < l.stay { // the queue does not wait for this sync
		return
	}
	times, fastest := make([]int64, 0, 8), uint8(0)
	for node := range (l.placement.InSync & l.placement.Target &^ meta.Nodes(l.self)).All() {
		if l.has(node) == (Place{}) {
			continue
		}
		takes := l.probe(node).takes(now)
		if fastest == 0 || takes < slices.Min(times) {
			fastest = node
		}
		times = append(times, takes)
	}
	needed := max(int(l.placement.Min), 1)
	if len(times) < needed {
		return
	}
	slices.Sort(times)
	if due := max(since+lateFactor*times[needed-1]+lateMargin, l.speeds().busyUntil(0)); now < due {
		l.recheck(due)
	} else if left := diskSlowAfter - l.speeds().diskLate(now); left > 0 {
		l.recheck(now + left)
	} else {
		l.Move(now, fastest, fx)
	}
}

// recheck asks for a tick at the given time at the latest. The request lasts until the next check.
func (l *Leader) recheck(at int64) {
	if l.recheckAt == 0 || at < l.recheckAt {
		l.recheckAt = at
	}
}
