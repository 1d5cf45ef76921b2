package clientrate

import "testing"

func TestRecent_ForgetsWhatLeavesTheWindow(t *testing.T) {
	var r Recent
	for now, c := range []struct{ total, want uint64 }{{0, 0}, {2, 2}, {3, 3}, {2, 3}, {3, 1}, {3, 0}, {4, 1}} {
		got := r.Observe(int64(now), c.total, 3)
		if got != c.want {
			t.Errorf("at %d: got %d, want %d", now, got, c.want)
		}
	}
}
