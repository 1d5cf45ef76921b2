package runtime

// sim schedules the goroutines of the synctest bubble. There is one processor and no preemption, so it needs no
// lock. The runtime's own goroutines stay in the usual run queues, and so cannot change the order of these.
var sim struct {
	on       bool
	random   uint64
	channels uintptr // made so far
	count    int     // of runnable
	runnable [1 << 16]guintptr

	processes [1 << 12]struct {
		frozen bool
		skew   int64  // of the wall clock, in nanoseconds
		held   gQueue // goroutines that became runnable while it was frozen
	}
}

// SimMutant names the rule that this run does without.
var SimMutant string

// SimStart is called by the first goroutine of the bubble.
func SimStart(seed uint64) { sim.on, sim.random = true, seed }

// SimProcess returns the caller's process. 0 is the simulator itself.
func SimProcess() int { return getg().simProcess }

// SimEnter moves the caller, and the goroutines that it starts from now on, into a process.
func SimEnter(process int) {
	getg().simProcess = process
	if sim.processes[process].frozen {
		Gosched()
	}
}

// SimFreeze stops or resumes a process.
func SimFreeze(process int, frozen bool) {
	p := &sim.processes[process]
	p.frozen = frozen
	for !frozen && !p.held.empty() {
		goready(p.held.pop(), 0)
	}
}

// SimSetSkew sets how many nanoseconds the wall clock of a process is ahead.
func SimSetSkew(process int, skew int64) { sim.processes[process].skew = skew }

// SimMaybeYield sometimes lets other goroutines overtake one of a node.
func SimMaybeYield() {
	if gp := getg(); gp.bubble != nil && gp.simProcess != 0 && gp.m.locks == 0 && simRandom()%16 == 0 {
		Gosched()
	}
}

func simEnqueue(gp *g) bool {
	if !sim.on || gp.bubble == nil {
		return false
	}
	sim.runnable[sim.count].set(gp)
	sim.count++
	return true
}

// simNext takes a random runnable goroutine. It uses no random number without a choice, because a garbage
// collection yields a varying number of times.
func simNext() *g {
	for sim.count > 0 {
		i := 0
		if sim.count > 1 {
			i = int(simRandom() % uint64(sim.count))
		}
		gp := sim.runnable[i].ptr()
		sim.count--
		sim.runnable[i] = sim.runnable[sim.count]
		p := &sim.processes[gp.simProcess]
		if !p.frozen {
			return gp
		}
		p.held.pushBack(gp)
		casGToWaiting(gp, _Grunnable, waitReasonSleep)
	}
	return nil
}

func simNow() (sec int64, nsec int32, monotonic int64) {
	gp := getg()
	wall := gp.bubble.now + sim.processes[gp.simProcess].skew
	return wall / 1e9, int32(wall % 1e9), gp.bubble.now
}

// simRandom is SplitMix64.
//
//go:nosplit
func simRandom() uint64 {
	sim.random += 0x9e3779b97f4a7c15
	x := (sim.random ^ sim.random>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
