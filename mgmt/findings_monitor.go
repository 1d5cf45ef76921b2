package mgmt

import (
	"cmp"
	"sync/atomic"
	"time"

	"amqpd/internal/api/limituse"
	"amqpd/internal/plumbing/steady"
	"amqpd/mgmt/findings"
)

// The cost of a check grows with the number of queues, so a result is reused for a multiple of the time that it took.
const (
	backgroundShare = 300 // for checks that nobody has asked for
	requestShare    = 20
	freeCheck       = 20 * time.Millisecond // a request always repeats a check that is faster
	longestReuse    = 30 * time.Second
	// reusePerObject limits the reuse in the background by the number of queues and virtual hosts. On an overloaded node even a
	// small check takes long, and that must not delay the webhook.
	reusePerObject = 5 * time.Millisecond
)

// findingsMonitor keeps the cluster's findings up to date. Each node has one, so none depends on another to be alive.
type findingsMonitor struct {
	s       *Server
	sampled chan struct{} // has an element if there is a new sample of the rates
	alarmed chan struct{} // has an element if an alarm of this node has gone on or off
	last    atomic.Pointer[checkResult]
	// inherited has the beginnings of the findings that have lasted through this node's restart; see timeline.Recorder.Inherited.
	inherited atomic.Pointer[map[string]int64]

	checking chan struct{} // has an element during a check
	sources  findingSources
}

// checkResult is a report with what the next check needs of it.
type checkResult struct {
	findings.Report
	byKey  map[findings.Key]*findings.Finding
	limits []limituse.Use
	began  time.Time
	cost   time.Duration // without the wait for other nodes
}

func newFindingsMonitor(s *Server) *findingsMonitor {
	mo := &findingsMonitor{s: s, sampled: make(chan struct{}, 1), checking: make(chan struct{}, 1)}
	mo.alarmed = make(chan struct{}, 1)
	mo.sources.routing = findings.NewRoutingWatch(steady.Now().UnixMilli())
	mo.last.Store(&checkResult{Report: findings.Report{Partial: true}})
	mo.inherited.Store(&map[string]int64{})
	return mo
}

// wake tells run of a new sample. Following the sampler, an idle node needs no further timer.
func (mo *findingsMonitor) wake() {
	select {
	case mo.sampled <- struct{}{}:
	default:
	}
}

// AlarmChanged tells the server that an alarm of this node has gone on or off. The server then checks the findings at once,
// so that the timeline also has an alarm that ends before the next sample. AlarmChanged does not wait.
func (s *Server) AlarmChanged() {
	select {
	case s.findings.alarmed <- struct{}{}:
	default:
	}
}

// run checks in the background until the server stops.
func (mo *findingsMonitor) run() {
	for {
		select {
		case <-mo.sampled:
			counts := mo.s.broker.Definitions().Counts()
			mo.notOlderThan(min(backgroundShare*mo.last.Load().cost, time.Duration(counts.Queues+counts.Vhosts)*reusePerObject))
			mo.s.announcer.wake()
		case <-mo.alarmed:
			mo.current()
		case <-mo.s.stopping:
			return
		}
	}
}

// latest returns the result of the last check without waiting.
func (mo *findingsMonitor) latest() *findings.Report { return &mo.last.Load().Report }

// current returns the findings for a request.
func (mo *findingsMonitor) current() *findings.Report {
	return mo.notOlderThan(requestShare * max(mo.last.Load().cost-freeCheck, 0))
}

// notOlderThan checks again unless the last check began within age. Callers that wait together share one check.
func (mo *findingsMonitor) notOlderThan(age time.Duration) *findings.Report {
	oldest := time.Now().Add(-min(age, longestReuse))
	mo.checking <- struct{}{}
	defer func() { <-mo.checking }()
	if !mo.last.Load().began.After(oldest) {
		mo.last.Store(mo.check())
		mo.s.recorder.wake()
	}
	return mo.latest()
}

// check runs the rules on a new snapshot.
func (mo *findingsMonitor) check() *checkResult {
	r, before := &checkResult{began: time.Now()}, mo.last.Load().byKey
	r.Partial = !mo.sources.refresh(mo.s)
	computing := time.Now()
	snapshot := mo.sources.snapshot(mo.s)
	r.At, r.Findings = snapshot.Date, findings.Check(snapshot)
	r.limits = snapshot.Limits
	r.byKey = make(map[findings.Key]*findings.Finding, len(r.Findings))
	mutes, inherited := mo.s.mutes(), *mo.inherited.Load()
	for i := range r.Findings {
		f := &r.Findings[i]
		f.Since = cmp.Or(f.Since, r.At) // a rule may know it
		if known := before[f.Key]; known != nil {
			f.Since = min(f.Since, known.Since)
		}
		if len(inherited) > 0 {
			f.Since = min(f.Since, cmp.Or(inherited[f.ID()], f.Since))
		}
		if len(mutes) > 0 {
			f.MutedUntil = mutes[f.ID()]
		}
		r.byKey[f.Key] = f
	}
	r.cost = time.Since(computing)
	return r
}
