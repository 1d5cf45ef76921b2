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

func TestDemote_RestoresAnInheritedSlack(t *testing.T) {
	needsNormalPolicy(t)
	Demote()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	id := unix.Gettid()
	if id == os.Getpid() { // the policy of the first thread stands for the operator's
		t.Run("on another thread", TestDemote_RestoresAnInheritedSlack)
		return
	}
	change(id, unix.SCHED_NORMAL, unix.SCHED_BATCH)
	setSlack(id, monitorSlack)
	awaitSlack(t, monitorSlack, ownSlack)
	Demote()
	awaitSlack(t, normalSlack(), ownSlack)
}

func TestDemote_MonitorHasSlackUnlessThereIsOneProcessor(t *testing.T) {
	needsNormalPolicy(t)
	path := fmt.Sprintf("/proc/%d/timerslack_ns", demoted()[0])
	slackOfMonitor := func(*testing.T) time.Duration {
		text, err := os.ReadFile(path)
		if err != nil { // without CAP_SYS_NICE, only the request can be checked
			return time.Duration(givenSlack.Load())
		}
		slack, _ := time.ParseDuration(strings.TrimSpace(string(text)) + "ns")
		return slack
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	Demote()
	awaitSlack(t, monitorSlack, slackOfMonitor)
	runtime.GOMAXPROCS(1)
	Demote()
	awaitSlack(t, normalSlack(), slackOfMonitor)
}
