// Package sysmon keeps the Go runtime's monitor thread from preempting other threads.
//
// After a blocking system call, such as a sync, the monitor polls every 20 µs until the process is idle. A node that
// commits all the time thus wakes it thousands of times a second, and on a machine without a free core each wake-up
// interrupts a thread that has real work. Under Linux's policy SCHED_BATCH the monitor keeps its share of the CPU, but
// waits for a free core or the end of a time slice.
package sysmon
