package clientrate

import "cmp"

// A worker is overdue after overdueFactor times its usual time for a job, but not before minSilence. If no worker of its
// queue has finished a job yet, a long job looks like a hang, so it gets firstJob. Times are in ms.
const (
	overdueFactor = 4
	minSilence    = 10_000
	firstJob      = 120_000
	minHold       = 300_000 // before one delivery counts as forgotten while others are settled
	fading        = 8       // a long job is forgotten after this many times its length in shorter ones
)

// Jobs learns how long a worker takes from one settlement to the next. Idle time does not count. The zero value is
// ready for use.
type Jobs struct {
	since      int64  // the last settlement, or the delivery that ended its idleness
	longest    int64  // the usual time multiplied by fading; 0 until a job has ended
	held, peak uint32 // deliveries now, and at most
}

// Take notes a delivery.
func (j *Jobs) Take(now int64) {
	if j.held == 0 {
		j.since = now
	}
	j.held++
}

// Finish notes that n deliveries are settled. Those from before a failover had no Take, and teach nothing.
func (j *Jobs) Finish(now int64, n uint32) {
	if j.held > 0 {
		took := max(now-j.since, 0)
		j.longest = max(j.longest-took, took*fading, fading)
	}
	j.peak = max(j.peak, j.held)
	j.held -= min(n, j.held)
	j.since = now
}

// Abandon notes that n deliveries have gone back to the queue with their channel.
func (j *Jobs) Abandon(n int) { j.held -= min(uint32(max(n, 0)), j.held) }

// Holds reports whether the worker has deliveries that it has not settled.
func (j *Jobs) Holds() bool { return j.held > 0 }

// usual returns the longest time that a job has taken lately, or 0 if none has ended.
func (j *Jobs) usual() int64 { return j.longest / fading }

// Holders describes the clients that hold a queue's unacknowledged messages. Nodes exchange it, so its fields keep their
// names.
type Holders struct {
	Consumers int // that hold messages
	// Worst is the consumer that has held a message for longest, among the slow ones if there are any.
	Worst  Identity
	Gotten int      // messages that were taken with basic.get
	Getter Identity // the client that holds those, unless several may
	// SilentSince is the time since which none of these clients has settled a message, or 0 if that is not known.
	SilentSince int64
}

// Review judges the workers of one queue: call Compare for all, and then Judge for those that hold deliveries. Its
// results are times, which stay right while nothing happens, or 0.
type Review struct {
	Now int64

	Slow        int   // workers that are overdue, or far slower than the fastest
	StuckAt     int64 // from when all that hold deliveries are overdue, and the others idle
	ForgottenAt int64 // from when a worker has held one delivery for longer than all its jobs should take
	SilentSince int64 // since when none of those that hold deliveries has settled one

	fastest float64 // messages per second
	usual   int64   // of the slowest worker, for those that have finished nothing
	active  int64   // until when the queue makes progress, judging by the latest settlements
}

// Compare adds a worker to those that the others are measured against.
func (r *Review) Compare(j *Jobs, m *Meter) {
	r.usual = max(r.usual, j.usual())
	if j.usual() > 0 {
		r.active = max(r.active, j.since+allowance(j.usual()))
	} else if m.Rate(r.Now) > 0 { // it needs no acknowledgements
		r.active = max(r.active, r.Now+minSilence)
	}
	if j.usual() < window { // a Meter cannot measure longer jobs
		r.fastest = max(r.fastest, m.Rate(r.Now))
	}
}

// Judge rates a consumer whose oldest delivery is from heldSince, and reports whether it counts as Slow.
func (r *Review) Judge(j *Jobs, m *Meter, heldSince int64) (slow bool) {
	usual := cmp.Or(j.usual(), r.usual)
	due := max(j.since, heldSince) + allowance(usual)
	r.StuckAt = max(r.StuckAt, r.active, due)
	r.SilentSince = max(r.SilentSince, j.since, heldSince)
	slow = r.Now >= due || m.Slow(r.Now, r.Now-heldSince, r.fastest)
	if slow {
		r.Slow++
	}
	forgotten := heldSince + max(overdueFactor*usual*int64(max(j.peak, j.held)), minHold)
	r.ForgottenAt = min(cmp.Or(r.ForgottenAt, forgotten), forgotten)
	return slow
}

// JudgeGetters is like Judge for the clients of basic.get, who count as one worker.
func (r *Review) JudgeGetters(j *Jobs) {
	if j.held > 0 {
		due := j.since + allowance(j.usual())
		r.StuckAt = max(r.StuckAt, r.active, due)
		r.ForgottenAt = min(cmp.Or(r.ForgottenAt, due), due)
		r.SilentSince = max(r.SilentSince, j.since)
	}
}

// allowance returns for how long a worker may settle nothing.
func allowance(usual int64) int64 {
	if usual == 0 {
		return firstJob
	}
	return max(overdueFactor*usual, minSilence)
}
