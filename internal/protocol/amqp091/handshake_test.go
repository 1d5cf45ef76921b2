package amqp091

import "testing"

func TestTuneRefusal(t *testing.T) {
	for _, row := range []struct {
		value, proposed, least uint64
		why                    string
	}{
		{131072, 131072, 4096, ""},
		{4096, 131072, 4096, ""},
		{4095, 131072, 4096, "negotiated frame_max = 4095 is lower than the minimum allowed value (4096)"},
		{131073, 131072, 4096, "negotiated frame_max = 131073 is higher than the maximum allowed value (131072)"},
		{0, 131072, 4096, "negotiated frame_max = 0 (no limit) is higher than the maximum allowed value (131072)"},
		{0, 0, 4096, ""},
		{5000, 0, 4096, ""},
		{5, 0, 4096, "negotiated frame_max = 5 is lower than the minimum allowed value (4096)"},
	} {
		if why := tuneRefusal("frame_max", row.value, row.proposed, row.least); why != row.why {
			t.Errorf("%d of %d: %q, want %q", row.value, row.proposed, why, row.why)
		}
	}
}
