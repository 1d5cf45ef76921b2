package world

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"runtime/pprof"
	"slices"
	"sync"
	"syscall"
	"testing/synctest"
	"time"

	"amqpd/internal/cluster/meta"
	"amqpd/test/sim/audit"
	"amqpd/test/sim/network"
	"amqpd/test/sim/report"
)

// World is the state of a run.
type World struct {
	plan    *Plan
	options Options
	seams   Seams
	began   time.Time
	report  report.Report

	network   *network.Network
	clients   *network.Host
	nodes     []*node
	processes []*node // the node of each process so far; process 0 is the simulator
	traffic   []*traffic
	replicas  map[uint64]*replicaRecord // by queue
	salvaged  map[string]bool           // the recovered queues that the operator is reading
	promoted  map[string]bool           // the queues for which the operator has begun to force-promote a replica
	auditor   *audit.Auditor
	lastView  *meta.View
	detours   detours
	upgrade   upgrade
	forced    forcedEra
	bins      bins
	attempts  map[string]*attempt // by the address of the client

	secondSite *secondSite // nil unless a flow has a standby

	defining []*definition // those that durably waits for
	lastExit time.Duration // of any node
	closedAt time.Duration // when the cluster answered that it is closed; 0 unless it is

	round         *round
	roundBegan    time.Duration
	previousBegan time.Duration // when the round before it began
	repaired      time.Duration // when the round's last fault ended
	verified      chan struct{} // closed when a lasting fault may end
	stalls        int           // faults that stop the consumers
	mayFork       bool          // this round restores a disk during other faults, or forces a node to boot
	rewoundAt     time.Duration // when the last such round ended
	clockError    time.Duration // how much the timers of two nodes may differ
	ending        bool          // publishers stop, and backlogs are consumed
}

// New returns a world whose nodes have not started yet.
func New(p *Plan, o Options, s Seams) *World {
	w := &World{
		plan: p, options: o, seams: s, began: time.Now(), report: report.Report{Nodes: p.nodes, Events: map[string]int{}},
		processes: []*node{nil}, replicas: map[uint64]*replicaRecord{}, salvaged: map[string]bool{}, promoted: map[string]bool{},
		round: &round{theme: &theme{}},
	}
	w.bins.notKept = map[int]uint64{}
	w.attempts = map[string]*attempt{}
	w.detours = detours{open: map[string][]detour{}, taken: map[string]time.Duration{}}
	w.auditor = audit.New(s.Process, w.violate, w.hurry)
	w.network, w.clients = network.New()
	for i := range p.nodes {
		w.nodes = append(w.nodes, newNode(w, i))
	}
	return w
}

// Host returns the machine of the calling process.
func (w *World) Host() *network.Host {
	if n := w.processes[w.seams.Process()]; n != nil {
		return n.host
	}
	return w.clients
}

// Volume returns the disk of the calling process.
func (w *World) Volume() *Volume { return w.caller().volume }

// Boot identifies the boot of the calling process's machine, and returns the time since.
func (w *World) Boot() (id string, uptime time.Duration) {
	n := w.processes[w.seams.Process()]
	return fmt.Sprint(n, " at ", n.booted), w.now() - n.booted
}

// Run plays the plan, prints the report and exits.
func (w *World) Run() {
	w.logf("%d nodes of generation %s, zones %t, max lag %d, batches of %d, tight stores %t, held upgrade %t, pause_minority %t",
		w.plan.nodes, w.plan.generation, w.plan.zones, w.plan.MaxLag, w.plan.BatchBytes, w.plan.Tight, w.plan.Held, w.plan.pausesMinority)
	for _, f := range w.plan.flows {
		w.logf("  %s", f.describe())
	}
	go collectGarbage()
	for _, n := range w.nodes {
		n.start()
	}
	w.verify(afterRepair)
	w.startTraffic()
	w.verify(afterRepair)
	go w.watch()
	for i, r := range w.plan.rounds {
		if i == 0 || w.plan.alone() && i%3 == 0 { // the checks are strictest while nothing fails
			w.keepBusy(3 * aftermath)
		}
		if i == 0 || i+1 < len(w.plan.rounds) && w.plan.rounds[i+1].has(losesDisk) {
			w.takeSnapshots()
		}
		w.considerFinalizing(i)
		w.play(r)
		if w.forked() { // clients have offsets and sessions that the cluster has forgotten
			break
		}
		if i%5 == 2 {
			w.hurryAll()
			w.verify(whileBusy)
		}
	}
	w.logf("ROUND end")
	w.ending = true
	w.repaired = w.now()
	w.verify(afterRepair)
	w.verify(atEnd)
	w.exit()
}

// collectGarbage collects at fixed times while everything waits, so that it changes the order of nothing.
func collectGarbage() {
	for range time.Tick(15 * time.Second) {
		synctest.Wait()
		runtime.GC()
	}
}

func (w *World) play(r *round) {
	w.logf("ROUND %s", r.theme.name)
	w.previousBegan = w.roundBegan
	w.round, w.roundBegan, w.verified = r, w.now(), make(chan struct{})
	r.began = w.now()
	w.mayFork = r.has(forcesBoot) || (r.has(rewinds) && len(r.steps) > 1)
	w.auditor.BeginRound(r.loss())
	w.recordBacklogs()
	mustWork := r.theme.lasts && w.keepsMajority()
	var injected sync.WaitGroup
	for _, s := range r.steps {
		time.Sleep(s.delay)
		w.hurry(w.traffic[rand.N(len(w.traffic))].name)
		if w.plan.alone() { // it has time for more messages, and a whole exchange of packets takes several syncs
			w.hurryAll()
			time.Sleep(rand.N(10 * time.Millisecond))
		}
		time.Sleep(rand.N(3 * time.Millisecond))
		w.report.Steps = append(w.report.Steps, s.number)
		w.report.Events["fault: "+s.fault.name]++
		printReport(report.Report{Steps: w.report.Steps, Flows: w.report.Flows})
		injected.Go(func() {
			n := w.nodes[s.target]
			w.logf("FAULT %d: %s %v", s.number, s.fault.name, n)
			s.fault.inject(incident{w, s, n})
			w.logf("REPAIRED %d: %s %v", s.number, s.fault.name, n)
		})
	}
	if r.theme.lasts {
		time.Sleep(5*time.Second + r.steps[0].span) // until the fault shows
	}
	if mustWork {
		w.verify(whileLasting)
	}
	close(w.verified)
	injected.Wait()
	w.repaired = w.now()
	w.verify(afterRepair)
	r.ended = w.now()
	if w.mayFork {
		w.rewoundAt = w.now()
	}
}

// cameAfter reports whether a round that has a fault with one of the traits is under way, or has ended after the given time.
func (w *World) cameAfter(t traits, since time.Duration) bool {
	return w.round.has(t) || slices.ContainsFunc(w.plan.rounds, func(r *round) bool { return r.ended > since && r.has(t) })
}

// remembers reports whether the cluster is sure to know what it has told clients about something from the given time.
// A restored disk can be part of a majority while other faults keep the nodes away that know better. Nothing may be
// lost even then, but deliveries, decisions and definitions may be forgotten.
func (w *World) remembers(since time.Duration) bool { return !w.mayFork && since > w.rewoundAt }

// pollInterval is how often invariants are checked. It is no round number, so that nothing else runs at that instant.
const pollInterval = 200*time.Millisecond + 1

// watch checks the invariants that always hold, and lets the operator react.
func (w *World) watch() {
	for range time.Tick(pollInterval) {
		w.observeReplicas()
		w.observeBins()
		w.salvage()
		w.verify(always)
	}
}

// verify waits for each invariant of a phase, and ends the run if one does not hold in time.
func (w *World) verify(when phase) { w.verifyThose(func(i invariant) bool { return i.when == when }) }

func (w *World) verifyThose(applies func(invariant) bool) {
	began := w.now()
	for _, i := range invariants {
		if !applies(i) {
			continue
		}
		for err := i.check(w); err != nil; err = i.check(w) {
			if w.now()-began >= i.within {
				w.violate(i.name, "%v", err)
			}
			time.Sleep(pollInterval)
		}
	}
}

// now returns the true time since the start.
func (w *World) now() time.Duration { return time.Since(w.began) }

func (w *World) logf(format string, args ...any) {
	text := fmt.Sprintf(format, args...) // in any case, because ranging over a map uses random numbers
	if w.options.log {
		fmt.Printf("%9.4f %s\n", w.now().Seconds(), text)
	}
}

// violate ends the run.
func (w *World) violate(invariant, format string, args ...any) {
	w.seams.Enter(0) // nothing interrupts the simulator's own process
	var kinds []*fault
	for _, s := range w.round.steps {
		kinds = append(kinds, s.fault)
	}
	w.report.Invariant = invariant
	w.report.Detail = fmt.Sprintf("%s (at %.1f s, %d nodes, %s %v)", fmt.Sprintf(format, args...), w.now().Seconds(), len(w.nodes), w.round.theme.name, kinds)
	if w.options.stacks {
		_ = pprof.Lookup("goroutine").WriteTo(os.Stdout, 2)
	}
	w.exit()
}

// must is for steps that cannot fail on a healthy cluster.
func (w *World) must(err error) {
	if err != nil {
		w.violate("a healthy cluster works", "%v", err)
	}
}

func (w *World) exit() {
	if w.secondSite != nil {
		_ = os.RemoveAll(w.secondSite.dir) // a leftover is small, and in the temporary directory
	}
	w.report.Digest, w.report.Simulated = w.network.Digest, w.now()
	printReport(w.report)
	syscall.Exit(0) // package testing forbids os.Exit(0)
}

func printReport(r report.Report) {
	text, _ := json.Marshal(r) // it has only numbers and strings
	fmt.Fprintf(os.Stderr, "%s%s\n", report.Prefix, text)
}
