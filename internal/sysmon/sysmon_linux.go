package sysmon

import (
	"os"
	"runtime"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// monitorSlack is how much later than it has asked for the monitor may wake.
const monitorSlack = time.Millisecond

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
	slack := max(monitorSlack, normalSlack())
	if runtime.GOMAXPROCS(0) == 1 { // then nothing runs during a sync until the monitor has seen it
		slack = normalSlack()
	}
	for i, id := range threads() {
		if i == 1 { // the runtime starts the monitor before any other thread
			change(id, unix.SCHED_NORMAL, unix.SCHED_BATCH, slack)
		} else {
			change(id, unix.SCHED_BATCH, unix.SCHED_NORMAL, normalSlack())
		}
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

// change gives a thread that has the policy from another policy and timer slack. It keeps the thread's nice value.
func change(id int, from, to uint32, slack time.Duration) {
	attr, err := unix.SchedGetAttr(id, 0)
	if err != nil || attr.Policy != from {
		return
	}
	err = unix.SchedSetAttr(id, &unix.SchedAttr{Policy: to, Nice: attr.Nice}, 0)
	if err == nil {
		setSlack(id, slack)
	}
}
