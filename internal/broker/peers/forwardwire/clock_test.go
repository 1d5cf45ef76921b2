package forwardwire

import "testing"

func TestSenderClock(t *testing.T) {
	t.Parallel()
	// 7 s pass here and none for the sender: either this node was frozen, or the sender's machine was suspended.
	for stalled, want := range map[bool]uint32{true: 6990, false: 0} {
		c := SenderClock{Now: 1000}
		c.Report(500_000, false)
		c.Now += 7000
		c.Report(500_000, stalled)
		if got := c.Waited(500_000); got != want {
			t.Errorf("stalled %v: waited %d ms, want %d", stalled, got, want)
		}
	}
}

// A publish at 0.9 ms is reported at 200.0 ms. The receiver reads the report at 1000.9 ms, and the message at 1001.0 ms.
func TestSenderClock_NeverOverstatesAWait(t *testing.T) {
	t.Parallel()
	c := SenderClock{Now: 1000}
	c.Report(200, false)
	c.Now = 1001
	got := c.Waited(0)
	if got != 199 {
		t.Errorf("a wait of 199.2 ms counts as %d", got)
	}
}
