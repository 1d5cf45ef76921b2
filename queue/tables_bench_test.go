package queue

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"amqpd/internal/policy"
	"amqpd/store"
)

func heapInUse() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // the second one empties the pools
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// bytesEach runs fill at one and at ten million, and reports the memory of the queue that it returns.
func bytesEach(b *testing.B, fill func(n int) *Queue) {
	for _, n := range []int{1e6, 1e7} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			useProductionEnds(b)
			for b.Loop() {
				before := heapInUse()
				q := fill(n)
				b.ReportMetric(float64(heapInUse()-before)/float64(n), "B/each")
				b.ReportMetric(float64(q.Footprint())/float64(n), "B/estimated")
			}
		})
	}
}

// BenchmarkDelayedMemory holds messages with random delays of up to a day.
func BenchmarkDelayedMemory(b *testing.B) {
	bytesEach(b, func(n int) *Queue {
		q, fx, rnd := New(1, true, classic()), new(Effects), rand.New(rand.NewPCG(1, 2))
		for i := range n {
			now := int64(1e12 + i/1000)
			q.Offer(now, &Message{Pos: store.Pos(1 + 150*i), TTL: -1, Size: 100, Persistent: true, Due: now + 1 + rnd.Int64N(864e5)}, fx)
			fx.Reset()
		}
		return q
	})
}

// BenchmarkDelayedRelease delivers and acknowledges ten million messages that become due in random order. Nearly every
// step misses the processor's caches.
func BenchmarkDelayedRelease(b *testing.B) {
	const n = 10_000_000
	useProductionEnds(b)
	q, fx := New(1, true, classic()), new(Effects)
	for i, place := range rand.New(rand.NewPCG(1, 2)).Perm(n) {
		q.Offer(1, &Message{Pos: store.Pos(1 + 150*i), TTL: -1, Size: 100, Persistent: true, Due: int64(2 + place/batch)}, fx)
		fx.Reset()
	}
	c := &Consumer{Gate: new(openGate)}
	if err := q.Subscribe(1, c, fx); err != nil {
		b.Fatal(err)
	}
	var rs []store.Range
	for now := int64(2); b.Loop(); now++ {
		if q.Tick(now, fx); len(fx.Deliver) != batch {
			b.Fatalf("%d messages were due; the queue lasts for -benchtime %dx", len(fx.Deliver), n/batch)
		}
		rs = rs[:0]
		for _, d := range fx.Deliver {
			rs = appendSeq(rs, d.Seq)
		}
		q.Settle(now, c, rs, Ack, fx)
		fx.Reset()
	}
	perMessage(b)
}

// BenchmarkRememberedKeyMemory consumes each message before the next one arrives, which spreads the notes most.
func BenchmarkRememberedKeyMemory(b *testing.B) {
	bytesEach(b, func(n int) *Queue {
		s := classic()
		s.CacheTTL = 1e9
		q, fx := New(1, true, s), new(Effects)
		for i := range n {
			now := int64(1e12 + i/1000)
			q.Offer(now, &Message{Pos: store.Pos(1 + 150*i), TTL: -1, Size: 100, Key: keyOf(uint64(i + 1))}, fx)
			q.SetDurable(now, q.NextSeq(), fx)
			q.Get(now, true, fx)
			fx.Reset()
		}
		return q
	})
}

// BenchmarkDetailedFlow publishes, delivers and acknowledges messages with keys, or in 100,000 groups or fair keys behind a
// backlog.
func BenchmarkDetailedFlow(b *testing.B) {
	for _, name := range []string{"keys", "groups", "fair"} {
		b.Run(name, func(b *testing.B) {
			useProductionEnds(b)
			s := policy.NewSettings(policy.Classic)
			s.CacheSize = 1e6
			if name == "fair" {
				s.Fair.By = "key"
			}
			q, fx, n := New(1, true, s), new(Effects), uint64(0)
			publish := func(count int) {
				for range count {
					m := Message{Pos: 1, TTL: -1, Size: 16, Persistent: true}
					if n++; name == "keys" {
						m.Key = keyOf(n)
					} else {
						m.Group = 1 + n%100_000
					}
					q.Offer(1, &m, fx)
				}
				q.SetDurable(1, q.NextSeq(), fx)
			}
			publish(200_000)
			fx.Reset()
			c := &Consumer{Prefetch: batch}
			c.Gate = new(openGate)
			if err := q.Subscribe(1, c, fx); err != nil {
				b.Fatal(err)
			}
			var rs []store.Range
			b.ReportAllocs()
			for b.Loop() {
				rs = rs[:0]
				for _, d := range fx.Deliver {
					rs = appendSeq(rs, d.Seq)
				}
				fx.Reset()
				publish(batch)
				q.Settle(1, c, rs, Ack, fx)
			}
			perMessage(b)
		})
	}
}

// BenchmarkBegin restores three million delayed messages or remembered keys, and builds the tables.
func BenchmarkBegin(b *testing.B) {
	const n = 3_000_000
	rnd := rand.New(rand.NewPCG(1, 2))
	for name, entry := range map[string]func(seq uint64) store.Entry{
		"delayed": func(seq uint64) store.Entry {
			return store.Entry{Seq: seq, Pos: store.Pos(150 * seq), Size: 100, Due: 1e12 + rnd.Int64N(864e5)}
		},
		"keys": func(seq uint64) store.Entry { return store.Entry{Seq: seq, Key: keyOf(seq), Expiry: 1e12} },
	} {
		b.Run(name, func(b *testing.B) {
			useProductionEnds(b)
			for b.Loop() {
				q, some := New(1, true, classic()), make([]store.Entry, 4000)
				for first := 1; first <= n; first += len(some) {
					for i := range some {
						some[i] = entry(uint64(first + i))
					}
					q.Restore(some, 0)
				}
				q.Begin(1, new(Effects))
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/n, "ns/entry")
		})
	}
}
