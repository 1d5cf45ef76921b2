package audit

import "amqpd/mirror"

// The times for slow replicas that replication.md §5 states. All times in this file are the leader's, in milliseconds.
const (
	slowAfter     = 200
	mirrorTimeout = 1500
	busyTime      = 300
	minProbation  = 1000
	maxProbation  = 16_000
	relapseWindow = 30_000
)

// speed is what the leaders of one process have seen of another node. Events of the same millisecond may have
// happened in either order, so the checks allow both.
type speed struct {
	process uint64
	noticed map[uint64]int64 // by queue: when its current wait was first found late

	lateFrom, lateTo  int64 // the latest series of late waits without a timely one
	timelyAt, busyAt  int64
	slowAt, probation int64
}

func (a *Auditor) speedOf(node uint8) *speed {
	p := pair{a.process(), node}
	if a.speeds[p] == nil {
		a.speeds[p] = &speed{noticed: map[uint64]int64{}}
	}
	return a.speeds[p]
}

// Joined is called when a leader accepts a Want. A node that has restarted has a clean record.
func (a *Auditor) Joined(node uint8, process uint64) {
	if s := a.speedOf(node); s.process != process {
		*s = speed{process: process, noticed: s.noticed}
	}
}

// Busy is called when a node receives or stores a large message.
func (a *Auditor) Busy(node uint8, now int64) { a.speedOf(node).busyAt = now }

// Answered is called when a timed wait for a mirror ends.
func (a *Auditor) Answered(m *mirror.Leader, node uint8, now int64) {
	if _, late, _ := any(m).(leader).SimWait(node); !late {
		a.speedOf(node).timelyAt = now
	}
}

// Judges is called before a leader judges a timed wait, and the result afterwards. A wait that is already late is
// recorded at once: the leaders of a node share their measurements, so another one may act on this wait's delay
// before the judgement has returned.
func (a *Auditor) Judges(m *mirror.Leader, node uint8, now int64) (judged func()) {
	l := any(m).(leader)
	p, _ := l.SimPlacement()
	_, wasLate, wasSlow := l.SimWait(node)
	if wasLate {
		s := a.speedOf(node)
		s.addLate(s.noticed[p.Queue], now)
	}
	return func() {
		began, late, slow := l.SimWait(node)
		if !late {
			return
		}
		s := a.speedOf(node)
		if !wasLate {
			s.noticed[p.Queue] = now
			s.addLate(now, now)
		}
		switch t := a.termOf(m); {
		case t == nil || wasSlow || !slow:
		case now-s.lateFrom < slowAfter && now-began < mirrorTimeout:
			t.failf("a mirror is slow only after 200 ms", "node %d has been late for %d ms", node, now-s.lateFrom)
		case s.busyAt < now && now < s.busyAt+busyTime:
			t.failf("a large message makes no mirror slow", "node %d got one %d ms ago", node, now-s.busyAt)
		}
	}
}

// addLate records that a wait has been late for the given time.
func (s *speed) addLate(from, now int64) {
	if s.lateTo < s.timelyAt && s.timelyAt < now {
		s.lateFrom = from
	}
	overtaken := max(s.lateTo-now, 0) // a leader that has waited for its lock counts this time twice
	s.lateFrom = min(s.lateFrom, from) - overtaken
	s.lateTo = max(s.lateTo, s.timelyAt, now)
}

// FoundSlow is called while a node is slow in a wait that began at the given time.
func (a *Auditor) FoundSlow(node uint8, began, now int64) {
	s := a.speedOf(node)
	switch {
	case began > s.slowAt+relapseWindow:
		s.probation = minProbation
	case began > s.slowAt+s.probation:
		s.probation = min(2*s.probation, maxProbation)
	}
	s.slowAt = now
}

// checkProbation checks the leader's decision on whether a mirror that has caught up returns.
func (t *term) checkProbation(node uint8, now int64, returns bool) {
	p, _ := t.leader.SimPlacement()
	_, _, slow := t.leader.SimWait(node)
	needed, active := t.leader.SimDemand(now)
	if needed && !slow && !returns {
		t.failf("a mirror that is needed returns at once", "not node %d", node)
	}
	moving, idle := p.InSync&^p.Target != 0, now >= active+maxProbation
	s := t.speedOf(node)
	if returns && !needed && !moving && !idle && s.slowAt < now && now < s.slowAt+s.probation {
		t.failf("a slow mirror serves its probation", "node %d returns after %d of %d ms", node, now-s.slowAt, s.probation)
	}
}
