package server

import (
	"os"
	"runtime/debug"
	"time"

	"amqpd/internal/config"
	"amqpd/internal/plumbing/budget"
)

// memoryBudget returns the memory limit in bytes, or 0 for none. A node that owns its process also
// sizes the buffers and configures the garbage collector for it.
func (p *process) memoryBudget(c *config.Config) uint64 {
	limit := c.MemoryBytes()
	p.memoryLimit.Store(limit)
	if limit == 0 {
		p.log.Warn("no memory alarm: cannot determine the system's memory size; set memory-limit to a size")
	} else if limit < config.EmptyNodeMemory {
		p.log.Warn("memory-limit is below what an empty node needs, so publishers will be blocked", "limit", limit, "needed", config.EmptyNodeMemory)
	}
	if p.owner != nil {
		budget.SetLimit(limit)
		boundHeap(limit, os.Getenv("GOMEMLIMIT"))
	}
	return limit
}

// memorySizeInterval is how often the size of the memory is read again. A unit or pod can be resized while it runs.
const memorySizeInterval = 3 * time.Second

// followMemorySize applies a change of that size. It does not wait for a reload, which may hang on a disk.
func (p *process) followMemorySize() {
	if p.halted {
		return
	}
	p.settings.TryLocked(func(c *config.Config) {
		limit, before := c.MemoryBytes(), p.memoryLimit.Load()
		if limit != 0 && limit != before {
			p.log.Info("the size of the memory has changed", "memory_limit", limit, "before", before)
			p.tune(c)
		}
	})
}

// binaryResident is about what the program's own code and data add to the runtime's memory, in bytes.
const binaryResident = 32 << 20

// boundHeap sets the garbage collector's soft limit to 90 % of limit, or lower to leave room for the
// binary, so that garbage alone does not raise the alarm.
//
// GOGC keeps its default of 100: the message path does not allocate, so rarer
// collections would gain little and cost up to twice the memory. GOMEMLIMIT in the environment takes
// precedence.
func boundHeap(limit uint64, environment string) {
	if environment == "" && limit > 0 {
		debug.SetMemoryLimit(int64(min(limit/10*9, limit-min(binaryResident, limit/4))))
	}
}
