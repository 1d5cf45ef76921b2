package broker

import "sync/atomic"

const (
	// The unwritten output of all clients together may take 1/budgetShare of the memory limit, or
	// budgetDefault bytes if there is no limit.
	budgetShare   = 8
	budgetDefault = 512 << 20
	// budgetStep is the precision, in bytes, with which each output is counted.
	budgetStep = 64 << 10
)

// outputBudget counts the unwritten output of all clients. While it is exceeded, connections with more
// than their share get no deliveries and are not read from.
type outputBudget struct {
	memory  atomic.Uint64 // the node's memory limit in bytes, or 0
	bytes   atomic.Int64
	outputs atomic.Int64 // number of outputs with counted bytes
}

// setMemoryLimit sets the limit, in bytes, that the budget is a share of.
func (u *outputBudget) setMemoryLimit(limit uint64) { u.memory.Store(limit) }

// usage returns the unwritten bytes, and the number of outputs that have some.
func (u *outputBudget) usage() (bytes, outputs int64) { return u.bytes.Load(), u.outputs.Load() }

// limit returns the backlog allowed for one client: high, or its share if the budget is exceeded.
func (u *outputBudget) limit(high int) int {
	if u == nil {
		return high
	}
	budget := u.size()
	bytes, outputs := u.usage()
	if bytes < budget {
		return high
	}
	return min(high, max(int(budget/max(outputs, 1)), budgetStep))
}

func (u *outputBudget) size() int64 {
	if limit := u.memory.Load(); limit > 0 {
		return int64(limit / budgetShare)
	}
	return budgetDefault
}

// count updates o's part of the total. Call it after every change of o.size.
func (u *outputBudget) count(o *output) {
	for u != nil {
		now, was := o.size.Load(), o.counted.Load()
		if near := now-was < budgetStep && was-now < budgetStep; near && (now > 0 || was == 0) {
			return
		}
		if o.counted.CompareAndSwap(was, now) {
			u.add(was, now)
		}
	}
}

// forget removes a closed output from the total.
func (u *outputBudget) forget(o *output) {
	if u != nil {
		u.add(o.counted.Swap(0), 0)
	}
}

func (u *outputBudget) add(was, now int64) {
	u.bytes.Add(now - was)
	switch {
	case was == 0 && now > 0:
		u.outputs.Add(1)
	case was > 0 && now == 0:
		u.outputs.Add(-1)
	}
}
