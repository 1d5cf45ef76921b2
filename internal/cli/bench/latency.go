package bench

import (
	"sync"
	"time"

	hdr "github.com/HdrHistogram/hdrhistogram-go"
)

// Latency summarises the latencies of a run, in microseconds.
type Latency struct {
	Median int64 `json:"p50_us"`
	P99    int64 `json:"p99_us"`
	P999   int64 `json:"p999_us"`
	Max    int64 `json:"max_us"`
}

// longestLatency is the largest value that a histogram tells from others.
const longestLatency = time.Hour

// histogram collects the latencies of all clients of a run. The zero value is empty.
type histogram struct {
	mu sync.Mutex
	h  *hdr.Histogram // guarded by mu; in microseconds, to three digits
}

func (h *histogram) add(latency time.Duration, count int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.h == nil {
		h.h = hdr.New(1, longestLatency.Microseconds(), 3)
	}
	_ = h.h.RecordValues(min(max(latency, 0), longestLatency).Microseconds(), count) // it is in range
}

// summary returns nil if the histogram is empty.
func (h *histogram) summary() *Latency {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.h == nil {
		return nil
	}
	return &Latency{h.h.ValueAtQuantile(50), h.h.ValueAtQuantile(99), h.h.ValueAtQuantile(99.9), h.h.Max()}
}

// recorder adds one goroutine's latencies to a histogram. Messages that were written together and read together
// have the same one, and take the lock once.
type recorder struct {
	to      *histogram
	latency time.Duration
	count   int64
}

func (r *recorder) add(latency time.Duration) {
	if latency != r.latency {
		r.flush()
	}
	r.latency, r.count = latency, r.count+1
}

func (r *recorder) flush() {
	if r.count > 0 {
		r.to.add(r.latency, r.count)
	}
	r.count = 0
}
