package sysmon

import (
	"os"
	"runtime"
	"slices"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// occupy holds more threads than a test usually has, until the test ends, and returns their IDs.
func occupy(t *testing.T) []int {
	ids := make([]int, 64)
	var started sync.WaitGroup
	for i := range ids {
		started.Add(1)
		go func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			ids[i] = unix.Gettid()
			started.Done()
			<-t.Context().Done()
		}()
	}
	started.Wait()
	return ids
}

// demoted calls Demote until no thread has started meanwhile, and returns the threads with SCHED_BATCH.
func demoted() []int {
	for {
		before := len(threads())
		Demote()
		ids := slices.DeleteFunc(threads(), func(id int) bool { return policyOf(id) != unix.SCHED_BATCH })
		if len(threads()) == before {
			return ids
		}
	}
}

func needsNormalPolicy(t *testing.T) {
	t.Helper()
	if policyOf(os.Getpid()) != unix.SCHED_NORMAL {
		t.Skip("the test was started with another scheduling policy")
	}
}

func TestDemote(t *testing.T) {
	needsNormalPolicy(t)
	main := os.Getpid()
	monitor := demoted()
	workers := occupy(t)
	if len(monitor) != 1 || slices.Contains(workers, monitor[0]) {
		t.Fatalf("demoted %v; goroutines run on %v", monitor, workers)
	}

	workers = slices.DeleteFunc(workers, func(id int) bool { return id == main })
	change(workers[0], unix.SCHED_NORMAL, unix.SCHED_BATCH)
	if got := demoted(); !slices.Equal(got, monitor) {
		t.Errorf("with a thread that has inherited the policy: %v, want %v", got, monitor)
	}

	change(main, unix.SCHED_NORMAL, unix.SCHED_BATCH)
	defer change(main, unix.SCHED_BATCH, unix.SCHED_NORMAL)
	defer change(monitor[0], unix.SCHED_BATCH, unix.SCHED_NORMAL)
	if !slices.Contains(demoted(), main) {
		t.Error("the operator's policy was replaced")
	}
}
