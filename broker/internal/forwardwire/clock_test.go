package forwardwire

import "testing"

func TestSenderClock(t *testing.T) {
	t.Parallel()
	// 7 s pass here and none for the sender: either this node was frozen, or the sender's machine was suspended.
	for stalled, want := range map[bool]uint32{true: 6992, false: 0} {
		c := SenderClock{Now: 1000}
		c.Report(500_000, false)
		c.Now += 7000
		c.Report(500_000, stalled)
		if got := c.Waited(500_000); got != want {
			t.Errorf("stalled %v: waited %d ms, want %d", stalled, got, want)
		}
	}
}
