package outage

import (
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestTracker_SkipsANodeUntilItAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tracker Tracker
		defer tracker.Close()
		var back atomic.Bool
		fail := func(node string, after time.Duration, want error) {
			t.Helper()
			err := tracker.Do(node, func() error {
				time.Sleep(after)
				return io.EOF
			}, back.Load)
			if !errors.Is(err, want) {
				t.Fatalf("got %v, want %v", err, want)
			}
		}
		fail("a", 0, io.EOF)
		fail("a", time.Second, io.EOF)
		time.Sleep(time.Minute)
		fail("a", 0, ErrSkipped)
		fail("b", 0, io.EOF)
		back.Store(true)
		time.Sleep(2 * probePause)
		back.Store(false)
		fail("a", time.Second, io.EOF) // leaves a probe for Close
	})
}
