package server

import (
	"os"
	"runtime/debug"

	"amqpd/internal/budget"
	"amqpd/internal/config"
)

// memoryBudget returns the memory limit in bytes, or 0 for none. A node that owns its process also
// sizes the buffers and configures the garbage collector for it.
func (p *process) memoryBudget(c *config.Config) uint64 {
	limit := c.MemoryBytes()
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
