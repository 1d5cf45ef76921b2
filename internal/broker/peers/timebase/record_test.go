package timebase

import (
	"testing"
	"time"

	"amqpd/internal/plumbing/steady"
)

// A container with a time namespace, or a machine that starts from a memory image, keeps the boot ID but not the uptime.
func TestElapsed_WhenTheUptimeBeginsAgain(t *testing.T) {
	then := steady.Reading{Boot: "a", Uptime: time.Hour}
	now := steady.Reading{Boot: "a", Uptime: time.Second, Wall: int64(24 * time.Hour)}
	if got := elapsed(then, now); got != 24*time.Hour {
		t.Errorf("a day of downtime counts as %v", got)
	}
}
