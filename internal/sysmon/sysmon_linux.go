package sysmon

import (
	"os"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// monitorSlack is how much later than it has asked for the monitor may wake.
const monitorSlack = 5 * time.Millisecond

// normalSlack is the timer slack with which the process was started.
var normalSlack = sync.OnceValue(func() time.Duration {
	nanoseconds, _ := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	return time.Duration(max(nanoseconds, 0))
})

// Demote gives the monitor the policy SCHED_BATCH and monitorSlack. Call it again every few seconds: the threads that the
// monitor starts inherit both, and Demote gives them the normal ones back. It does nothing if the process was started with
// another policy, or if the system refuses, which only costs speed.
func Demote() {
	if policyOf(os.Getpid()) != unix.SCHED_NORMAL {
		return
	}
	normal := normalSlack()
	for i, id := range threads() {
		switch {
		case i == 1: // the runtime starts the monitor before any other thread
			demoteMonitor(id, normal)
		case policyOf(id) == unix.SCHED_BATCH:
			setSlack(id, normal) // first, because only the policy shows which threads have inherited a slack
			change(id, unix.SCHED_BATCH, unix.SCHED_NORMAL)
		}
	}
}

// givenSlack is the last timer slack that the monitor was given, in nanoseconds.
var givenSlack atomic.Int64

// demoteMonitor leaves the slack normal while there is only one processor, because nothing else runs during a sync then
// until the monitor has seen it.
func demoteMonitor(id int, normal time.Duration) {
	change(id, unix.SCHED_NORMAL, unix.SCHED_BATCH)
	slack := normal
	if runtime.GOMAXPROCS(0) > 1 {
		slack = max(monitorSlack, normal)
	}
	if policyOf(id) == unix.SCHED_BATCH && givenSlack.Swap(int64(slack)) != int64(slack) {
		setSlack(id, slack)
	}
}

// threads returns the IDs of the process's threads, oldest first.
func threads() (ids []int) {
	dir, err := os.Open("/proc/self/task")
	if err != nil {
		return nil
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(0) // unlike ReadDir it keeps the kernel's order
	if len(names) == 0 || names[0] != strconv.Itoa(os.Getpid()) {
		return nil // this /proc belongs to another PID namespace
	}
	for _, name := range names {
		id, err := strconv.Atoi(name)
		if err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// policyOf returns a thread's scheduling policy, or -1 if that cannot be read.
func policyOf(id int) int {
	attr, err := unix.SchedGetAttr(id, 0)
	if err != nil {
		return -1
	}
	return int(attr.Policy)
}

// change replaces one policy of a thread with another, and keeps its nice value.
func change(id int, from, to uint32) {
	attr, err := unix.SchedGetAttr(id, 0)
	if err == nil && attr.Policy == from {
		_ = unix.SchedSetAttr(id, &unix.SchedAttr{Policy: to, Nice: attr.Nice}, 0)
	}
}
