package store

import (
	"testing"

	"amqpd/internal/plumbing/race"
)

// skipUnderRace skips a test that gains nothing from the race detector.
func skipUnderRace(t *testing.T) {
	t.Helper()
	if race.Enabled() {
		t.Skip("runs without the race detector")
	}
}
