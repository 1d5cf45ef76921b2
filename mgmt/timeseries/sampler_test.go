package timeseries

import (
	"log/slog"
	"math"
	"runtime"
	"slices"
	"testing"

	"amqpd/internal/broker"
	"amqpd/internal/plumbing/testseed"
)

// This test limits the heap used by one queue's history, overhead included.
func TestSampler_MemoryOfAQueue(t *testing.T) {
	for _, c := range []struct {
		name string
		move func(*broker.QueueSample, int)
		most float64
	}{
		{"never used", func(*broker.QueueSample, int) {}, 10},
		{"used, then idle for an hour", func(q *broker.QueueSample, tick int) {
			if tick < 100 {
				busyQueue(q)
			}
		}, 1000},
		{"a message a minute", func(q *broker.QueueSample, tick int) {
			if tick%12 == 0 {
				q.Stats[broker.Publish]++
				q.Stats[broker.DeliverNoAck]++
			}
		}, 2000},
		{"used all the time", func(q *broker.QueueSample, _ int) { busyQueue(q) }, 10_000},
	} {
		count := max(200, int(50_000/c.most)) // enough that the 6 KB of a new thread make no difference
		samples := make([]broker.QueueSample, count)
		queues := seriesMap[uint64]{}
		var readings []Reading
		estimate := 0
		before := heap()
		for k := range 2 * 3600 / Interval {
			now := int64(k+1) * Interval
			for i := range samples {
				q := &samples[i]
				was := *q
				if c.move(q, k); *q == was {
					continue
				}
				readings = queueReadings(readings[:0], q)
				queues.update(retainBasic, uint64(i), now, readings)
			}
			if k%sweepEvery == 0 {
				estimate = queues.expire(retainBasic, now)
			}
		}
		size, guess := float64(heap()-before)/float64(count), float64(estimate)/float64(count)
		t.Logf("%s: %.0f bytes a queue, estimated %.0f", c.name, size, guess)
		if size > c.most {
			t.Errorf("%s: %.0f bytes a queue, want at most %.0f", c.name, size, c.most)
		}
		if size > 500 && math.Abs(size-guess)/size > 0.25 {
			t.Errorf("%s: %.0f bytes a queue were estimated to be %.0f", c.name, size, guess)
		}
		runtime.KeepAlive(queues)
		runtime.KeepAlive(samples)
		runtime.KeepAlive(readings)
	}
}

// traffic draws the numbers of busyQueue.
var traffic = testseed.New()

// busyQueue simulates five seconds of traffic. It changes every metric that a publisher with confirms
// and a consumer with acknowledgements would.
func busyQueue(q *broker.QueueSample) {
	n := uint64(traffic.Int64N(20_000))
	q.Stats[broker.Publish] += n
	q.Stats[broker.Deliver] += n
	q.Stats[broker.Ack] += n
	q.Stats[broker.Redeliver] += n / 100
	q.Ready, q.Unacked = traffic.IntN(1000), traffic.IntN(100)
}

// heap returns the live heap after a garbage collection, in bytes.
func heap() int64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// Within its budget the sampler keeps the full retention. Above it, the sampler repeatedly halves the
// retention, and restores it when there is room.
func TestSampler_KeepsToItsBudget(t *testing.T) {
	s := Sampler{log: slog.New(slog.DiscardHandler), basic: retainBasic}
	for _, c := range []struct{ size, fine, coarse int64 }{
		{1000, 600, 3600}, {1001, 300, 1800}, {1001, 150, 900}, {250, 150, 900}, {249, 300, 1800}, {0, 600, 3600}, {0, 600, 3600},
		{2000, 300, 1800}, {2000, 150, 900}, {2000, 75, 450}, {2000, 37, 360}, {2000, 30, 360}, {2000, 30, 360}, {2000, 30, 360},
	} {
		s.adjustRetention(1000, int(c.size))
		if want := (retention{{5, c.fine}, {60, c.coarse}}); !slices.Equal(s.basic, want) {
			t.Errorf("%d bytes of 1000: %v is kept, want %v", c.size, s.basic, want)
		}
	}
	if rateBase(0) < -1000*s.basic[0].age {
		t.Error("what is kept is too short for a rate")
	}
}
