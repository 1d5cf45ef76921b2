// Package must ends a test when a step fails, or when an expected state does not come about.
package must

import (
	"fmt"
	"reflect"
	"time"
)

// Timeout ends the wait for a state that never comes. It says nothing about speed, and so is long enough for a
// machine that is overloaded.
const Timeout = 2 * time.Minute

// T is what testing.T and rapid.T have in common.
type T interface {
	Helper()
	Fatalf(format string, args ...any)
}

// OK fails the test unless err is nil.
func OK(t T, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%v", err)
	}
}

// Eventually waits until holds returns true. what names the expected state.
func Eventually(t T, what string, holds func() bool) {
	t.Helper()
	Await(t, func() (bool, any) { return holds(), what })
}

// Await waits until holds returns true. A failure shows the state that holds returned last.
func Await(t T, holds func() (ok bool, state any)) {
	t.Helper()
	Within(t, Timeout, func() error {
		if ok, state := holds(); !ok {
			return fmt.Errorf("%+v", state)
		}
		return nil
	})
}

// Within waits until check returns nil, and returns how long that took. The last attempt begins after the timeout,
// so a pause of the test's own process cannot fail it.
func Within(t T, timeout time.Duration, check func() error) time.Duration {
	t.Helper()
	for began := time.Now(); ; {
		waited := time.Since(began)
		err := check()
		if err == nil {
			return time.Since(began).Round(time.Millisecond)
		}
		if waited > timeout {
			t.Fatalf("still waiting after %v: %v", timeout, err)
		}
		time.Sleep(min(5*time.Millisecond+waited/10, 100*time.Millisecond)) // a long wait should cost little CPU time
	}
}

// Equal ends the test unless two values are deeply equal.
func Equal[V any](t T, got, want V) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}
