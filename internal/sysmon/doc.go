// Package sysmon makes the Go runtime's monitor thread cheaper for a process that syncs all the time.
//
// After a blocking system call, such as a sync, the monitor polls every 20 µs until the process is idle. A node that
// commits one message at a time thus wakes it thousands of times a second, which takes a fifth of its CPU time. The runtime
// has no setting for this, but Linux has two:
//
//   - A timer slack of 5 ms stretches the monitor's sleeps. A goroutine in a system call then keeps its processor for up to
//     10 ms, which is less than the 20 ms that it may once the monitor has backed off by itself. Long syncs and clients' cold
//     reads do not rely on the monitor: package disk gives their processors away first.
//   - Under the policy SCHED_BATCH the monitor keeps its share of the CPU, but does not interrupt a thread that has real work.
//
// No other thread keeps either, so they do not delay timers or sockets.
package sysmon
