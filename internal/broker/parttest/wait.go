package parttest

import (
	"testing"
	"time"
)

// Timeout limits every wait of a test.
const Timeout = time.Minute

// Eventually polls until a condition holds.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(Timeout); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("never: %s", what)
		}
	}
}
