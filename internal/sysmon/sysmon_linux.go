package sysmon

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// Demote gives the monitor the policy SCHED_BATCH. Call it again every few seconds: the threads that the monitor starts
// inherit that policy, and Demote gives them the normal one back. It does nothing if the process was started with another
// policy, or if the system refuses, which only costs speed.
func Demote() {
	if policyOf(os.Getpid()) != unix.SCHED_NORMAL {
		return
	}
	for i, id := range threads() {
		if i == 1 { // the runtime starts the monitor before any other thread
			change(id, unix.SCHED_NORMAL, unix.SCHED_BATCH)
		} else {
			change(id, unix.SCHED_BATCH, unix.SCHED_NORMAL)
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

// change replaces one policy of a thread with another, and keeps its nice value.
func change(id int, from, to uint32) {
	attr, err := unix.SchedGetAttr(id, 0)
	if err == nil && attr.Policy == from {
		_ = unix.SchedSetAttr(id, &unix.SchedAttr{Policy: to, Nice: attr.Nice}, 0)
	}
}
