package ledger

import "testing"

// Audit runs the part of a test that checks, without a Ledger, that all its messages have survived a fault. If that part
// fails, for example by waiting in vain, Audit says that a message may be lost. The gate never runs such a test again.
func Audit(t testing.TB, check func()) {
	t.Helper()
	failedBefore := t.Failed()
	defer func() {
		if t.Failed() && !failedBefore {
			t.Log("the audit has failed, so a message may be lost or invented")
		}
	}()
	check()
}
