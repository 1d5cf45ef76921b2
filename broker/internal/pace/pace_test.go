package pace

import "testing"

func TestMeter(t *testing.T) {
	const start, end = 1_700_000_000_000, 1_700_000_030_000
	var m, hung Meter
	for now := int64(start); now < end; now += 10 {
		if got := m.Rate(now); now >= start+1000 && got != 100 {
			t.Fatalf("rate %v after %d ms", got, now-start)
		}
		m.Add(now, 1)
	}
	if got := m.Rate(end + 2*window); got != 0 {
		t.Errorf("rate %v when idle", got)
	}
	if !m.Slow(end, 10, 3000) || !hung.Slow(end, 5000, 100) {
		t.Error("a slow consumer is missed")
	}
	if m.Slow(end, 10, 300) || hung.Slow(end, 100, 1000) || hung.Slow(end, 60_000, 0.25) {
		t.Error("a working consumer counts as slow")
	}
	if got := StampOf(start).Time(end); got != start {
		t.Errorf("the stamp became %d", got)
	}
}
