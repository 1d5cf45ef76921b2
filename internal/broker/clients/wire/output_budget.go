package wire

import "sync/atomic"

const (
	// The unwritten output of all clients together may take 1/budgetShare of the memory limit, or
	// budgetDefault bytes if there is no limit.
	budgetShare   = 8
	budgetDefault = 512 << 20
	// BudgetStep is the precision, in bytes, with which each output is counted.
	BudgetStep = 64 << 10
)

// Budget counts the unwritten output of all clients. While it is exceeded, connections with more
// than their share get no deliveries and are not read from.
type Budget struct {
	memory  atomic.Uint64 // the node's memory limit in bytes, or 0
	bytes   atomic.Int64
	outputs atomic.Int64 // number of outputs with counted bytes
}

// SetMemoryLimit sets the limit, in bytes, that the budget is a share of.
func (u *Budget) SetMemoryLimit(limit uint64) { u.memory.Store(limit) }

// Usage returns the unwritten bytes, and the number of outputs that have some.
func (u *Budget) Usage() (bytes, outputs int64) { return u.bytes.Load(), u.outputs.Load() }

// limit returns the backlog allowed for one client: high, or its share if the budget is exceeded.
func (u *Budget) limit(high int) int {
	if u == nil {
		return high
	}
	budget := u.size()
	bytes, outputs := u.Usage()
	if bytes < budget {
		return high
	}
	return min(high, max(int(budget/max(outputs, 1)), BudgetStep))
}

func (u *Budget) size() int64 {
	if limit := u.memory.Load(); limit > 0 {
		return int64(limit / budgetShare)
	}
	return budgetDefault
}

// count updates o's part of the total. Call it after every change of o.size.
func (u *Budget) count(o *Output) {
	for u != nil {
		now, was := o.size.Load(), o.counted.Load()
		if near := now-was < BudgetStep && was-now < BudgetStep; near && (now > 0 || was == 0) {
			return
		}
		if o.counted.CompareAndSwap(was, now) {
			u.add(was, now)
		}
	}
}

// forget removes a closed output from the total.
func (u *Budget) forget(o *Output) {
	if u != nil {
		u.add(o.counted.Swap(0), 0)
	}
}

func (u *Budget) add(was, now int64) {
	u.bytes.Add(now - was)
	switch {
	case was == 0 && now > 0:
		u.outputs.Add(1)
	case was > 0 && now == 0:
		u.outputs.Add(-1)
	}
}
