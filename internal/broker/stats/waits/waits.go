// Package waits estimates the median and the 95th percentile of the times that a queue's messages have recently waited.
//
// A [Sampler] takes every message of a slow queue. The more messages it has seen in the current minute, the fewer it takes, and
// each sample then counts for the messages that were skipped. The messages are chosen at random, so neither a message's place in a
// batch nor the turns of a fair queue's keys make it more likely to be chosen. The samples go into a histogram that stores only the
// buckets in use.
//
// All times are milliseconds. Nothing here is stored or replicated, so a new leader begins without samples.
package waits

import (
	"cmp"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
)

const (
	// Step is the length of a minute. Samples expire a whole minute at a time.
	Step = 60_000
	// minutes is the length of the window. It includes the current minute.
	minutes = 5
	// samplesPerStride is the number of samples after which the share of the messages that are taken is halved.
	samplesPerStride = 256

	// A bucket holds the times that agree in their first exactBits bits. So its middle is within about 3 % of each of them.
	exactBits   = 5
	perDoubling = 1 << (exactBits - 1)
	longestBits = 36 // two years
	buckets     = (longestBits - exactBits + 2) * perDoubling
)

// Quantiles describes the times of one window.
type Quantiles struct {
	Known       bool // false if the window has no sample
	Median, P95 int64
}

// Sampler collects one kind of time for one queue. The zero value is ready for use. It is not safe for concurrent use.
type Sampler struct {
	skip   int   // messages to pass over before the next sample
	ends   int64 // the end of the current minute
	taken  int   // samples in the current minute
	random rand.PCG
	cells  []cell // in the order of their keys
}

// cell is one bucket of one minute.
type cell struct {
	key      int64  // minute*buckets + bucket
	messages uint64 // the estimated number
}

// Observe counts n messages. It calls waited with the indexes of those that it takes as samples. waited returns false for a message that
// does not belong in the figures.
func (s *Sampler) Observe(now int64, n int, waited func(i int) (ms int64, ok bool)) {
	if now >= s.ends {
		s.beginMinute(now)
	}
	for ; s.skip < n; s.skip += 1 + s.drawGap() {
		if ms, ok := waited(s.skip); ok {
			s.add(ms)
		}
	}
	s.skip -= n
}

// beginMinute goes back to taking every message, because a flood may have ended.
func (s *Sampler) beginMinute(now int64) {
	s.skip, s.taken, s.ends = 0, 0, (now/Step+1)*Step
	s.random.Seed(uint64(now), s.random.Uint64())
	s.Expire(now)
}

// stride returns the number of messages that the next sample stands for.
func (s *Sampler) stride() uint64 { return 1 << (s.taken / samplesPerStride) }

// drawGap returns the number of messages before the next sample. The distribution is geometric, which gives each message the same chance
// of one in stride without a random number for each.
func (s *Sampler) drawGap() int {
	if s.stride() == 1 {
		return 0
	}
	uniform := float64(s.random.Uint64()>>11+1) / (1 << 53)
	return int(math.Log(uniform) / math.Log1p(-1/float64(s.stride())))
}

func (s *Sampler) add(ms int64) {
	key := (s.ends/Step-1)*buckets + bucketOf(ms)
	i, found := slices.BinarySearchFunc(s.cells, key, func(c cell, key int64) int { return cmp.Compare(c.key, key) })
	if !found {
		s.cells = slices.Insert(s.cells, i, cell{key: key})
	}
	s.cells[i].messages += s.stride()
	s.taken++
}

// bucketOf returns the bucket of a time. A negative time counts as 0. It occurs because each batch reads the clock before it locks the queue.
func bucketOf(ms int64) int64 {
	ms = min(max(ms, 0), 1<<longestBits-1)
	dropped := max(bits.Len64(uint64(ms))-exactBits, 0)
	return int64(dropped)*perDoubling + ms>>dropped
}

// middleOf returns the time that stands for a bucket.
func middleOf(bucket int64) int64 {
	dropped := max(bucket/perDoubling-1, 0)
	return (bucket-dropped*perDoubling)<<dropped + 1<<dropped/2
}

// Expire drops the samples that have left the window, and reports whether any remain.
func (s *Sampler) Expire(now int64) (remain bool) {
	first := (now/Step - minutes + 1) * buckets
	if len(s.cells) > 0 && s.cells[0].key < first {
		s.cells = slices.DeleteFunc(s.cells, func(c cell) bool { return c.key < first })
	}
	return len(s.cells) > 0
}

// Quantiles returns the figures for the window that ends now.
func (s *Sampler) Quantiles(now int64) Quantiles {
	if !s.Expire(now) {
		return Quantiles{}
	}
	var histogram [buckets]uint64
	var total uint64
	for _, c := range s.cells {
		histogram[c.key%buckets] += c.messages
		total += c.messages
	}
	percentile := func(percent uint64) int64 {
		bucket := int64(0)
		for sum := histogram[0]; sum*100 < total*percent; sum += histogram[bucket] {
			bucket++
		}
		return middleOf(bucket)
	}
	return Quantiles{Known: true, Median: percentile(50), P95: percentile(95)}
}
