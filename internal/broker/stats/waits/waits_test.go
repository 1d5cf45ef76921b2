package waits

import (
	"math"
	"testing"
)

const start = 28_000_000 * Step

func (s *Sampler) observeOne(now, ms int64) {
	s.Observe(now, 1, func(int) (int64, bool) { return ms, true })
}

func (s *Sampler) want(t *testing.T, now, median, p95 int64, tolerance float64) {
	t.Helper()
	near := func(got, want int64) bool { return math.Abs(float64(got-want)) <= tolerance*float64(want) }
	if got := s.Quantiles(now); !got.Known || !near(got.Median, median) || !near(got.P95, p95) {
		t.Errorf("%+v, want a median of %d and a 95th percentile of %d", got, median, p95)
	}
}

func TestBuckets(t *testing.T) {
	for ms := int64(0); ms < 1<<longestBits; ms += 1 + ms/100 {
		if got := middleOf(bucketOf(ms)); math.Abs(float64(got-ms)) > float64(ms)/32 {
			t.Fatalf("%d ms count as %d", ms, got)
		}
	}
	if low, high := bucketOf(-5), bucketOf(math.MaxInt64); low != 0 || high != buckets-1 {
		t.Errorf("the extremes are in the buckets %d and %d", low, high)
	}
}

func TestSlowQueue(t *testing.T) {
	var s Sampler
	if s.Quantiles(start).Known {
		t.Error("a queue without deliveries has figures")
	}
	for minute, ms := range []int64{9000, 10, 30, 20, 25, 15} {
		s.observeOne(start+int64(minute)*Step, ms)
	}
	s.want(t, start+5*Step, 20, 30, 0)
	s.want(t, start+10*Step-1, 15, 15, 0)
	if s.Quantiles(start + 10*Step).Known {
		t.Error("the figures outlive the window")
	}
}

// The waits repeat with the size of a batch, or with the number of keys, which a fixed stride would be in step with.
func TestFlood_IsSampledWithoutBias(t *testing.T) {
	for _, period := range []int{64, 100, 1024} {
		var s Sampler
		samples := 0
		for now := int64(start); now < start+minutes*Step; now += 10 {
			s.Observe(now, period, func(i int) (int64, bool) {
				samples++
				return int64(1000 * (i + 1) / period), true
			})
		}
		s.want(t, start+minutes*Step-1, 500, 950, 0.08)
		if samples > minutes*16*samplesPerStride {
			t.Errorf("%d samples", samples)
		}
	}
}

// Most samples of a minute come from its first messages, which must not count for more than the later ones.
func TestSamplesCountForTheSkippedMessages(t *testing.T) {
	var s Sampler
	s.Observe(start, 20_000, func(int) (int64, bool) { return 30, true })
	s.Observe(start+1, 980_000, func(int) (int64, bool) { return 2, true })
	s.want(t, start+1, 2, 2, 0)

	s.observeOne(start+4*Step, 7)
	s.want(t, start+5*Step, 7, 7, 0) // the flood has not made the sampler skip that message
}

func TestLeftOutMessagesDoNotThinTheSamples(t *testing.T) {
	var s Sampler
	s.Observe(start, 100_000, func(int) (int64, bool) { return 9000, false })
	s.observeOne(start, 7)
	s.want(t, start, 7, 7, 0)
}
