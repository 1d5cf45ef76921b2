package lazy

import "testing"

func TestRulesSufficeAndAreNeeded(t *testing.T) {
	for rule, want := range map[without]string{"": "", markLazy: needless, markAwaited: stuck, emptyBatch: stuck, hurryAtBegin: stuck} {
		if got := search(rule); got.Violation != want {
			t.Errorf("without %q: got %q after %q, want %q", rule, got.Violation, got.Trace, want)
		}
	}
}
