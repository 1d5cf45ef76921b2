//go:build amd64 || arm64

package sysmon

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// ownSlack returns the timer slack of the caller's thread.
func ownSlack(t *testing.T) time.Duration {
	t.Helper()
	nanoseconds, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	return time.Duration(nanoseconds)
}

// awaitSlack waits for a signal to have set the slack that get returns.
func awaitSlack(t *testing.T, want time.Duration, get func(*testing.T) time.Duration) {
	t.Helper()
	for end := time.Now().Add(time.Minute); get(t) != want; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("the timer slack is %v, want %v", get(t), want)
		}
	}
}

func TestSetSlack_ChangesAnotherThread(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	id := unix.Gettid()
	for _, slack := range []time.Duration{1234 * time.Microsecond, normalSlack()} {
		go setSlack(id, slack)
		awaitSlack(t, slack, ownSlack)
	}
}

func TestDemote_OnlyTheMonitorKeepsItsSlack(t *testing.T) {
	needsNormalPolicy(t)
	monitor := demoted()[0]
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if unix.Gettid() == os.Getpid() { // the policy of the first thread stands for the operator's
		t.Run("on another thread", TestDemote_OnlyTheMonitorKeepsItsSlack)
		return
	}

	change(unix.Gettid(), unix.SCHED_NORMAL, unix.SCHED_BATCH, monitorSlack)
	awaitSlack(t, monitorSlack, ownSlack)
	Demote()
	awaitSlack(t, normalSlack(), ownSlack)

	path := fmt.Sprintf("/proc/%d/timerslack_ns", monitor)
	_, err := os.ReadFile(path)
	if err != nil || runtime.GOMAXPROCS(0) == 1 { // reading it takes CAP_SYS_NICE
		return
	}
	awaitSlack(t, monitorSlack, func(*testing.T) time.Duration {
		text, _ := os.ReadFile(path)
		slack, _ := time.ParseDuration(strings.TrimSpace(string(text)) + "ns")
		return slack
	})
}
