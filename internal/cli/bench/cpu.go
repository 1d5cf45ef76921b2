package bench

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"time"
)

// clockTick is the unit of CPU time in /proc, which is the same on all of Linux's platforms.
const clockTick = 10 * time.Millisecond

// cpuTime returns the user and system time that the broker's processes have used.
func (b *Broker) cpuTime() (total time.Duration, err error) {
	for _, pid := range b.pids {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			return 0, fmt.Errorf("cannot read the CPU time of process %d: %w", pid, err)
		}
		fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:]) // the name before that may have spaces
		for _, field := range fields[min(11, len(fields)):min(13, len(fields))] {
			ticks, _ := strconv.ParseInt(string(field), 10, 64)
			total += time.Duration(ticks) * clockTick
		}
	}
	return total, nil
}
