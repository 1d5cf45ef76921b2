package mgmt

import (
	"slices"

	"amqpd/broker"
)

// Measurement is a metric's value, its rate and, if a window was requested, its samples. It supplies
// the JSON fields KEY and KEY_details (management-api §5.1).
type measured struct {
	metric  figure
	value   int64
	rate    float64
	samples *samples
}

// samples holds a metric's values over a window.
type samples struct {
	window
	values  []int64 // oldest first
	divisor []int64 // nil unless the metric is a quotient
	gaps    gaps
}

// measure returns the measurement of metric f, whose current value is value. s may be nil. The caller
// keeps the sampler from writing to s.
func (s *series) measure(keep retention, f figure, value int64, w *window, now int64) measured {
	m := measured{metric: f, value: value}
	if s == nil {
		s = &series{}
	}
	row := &metricTable[f]
	if row.per == 0 {
		m.rate = s.rate(row.sum, value, now)
	}
	if w == nil {
		return m
	}
	m.samples = &samples{window: *w, values: s.values(keep, row.sum, w, now)}
	if row.per != 0 {
		m.samples.divisor = s.values(keep, []figure{row.per}, w, now)
	}
	return m
}

// values returns the sum of the given metrics at each step of a window.
func (s *series) values(keep retention, sum []figure, w *window, now int64) []int64 {
	values := make([]int64, w.n)
	span := keep.choose(now/1000/tick*tick - w.first()) // spans reach back from the last sample
	for i := range s.entries {
		switch l := &s.entries[i]; {
		case !slices.Contains(sum, l.metric):
		case l.tracks != nil:
			l.tracks[span].add(values, w.first(), w.step, keep[span].step)
		default:
			for i := range values {
				values[i] += l.value
			}
		}
	}
	return values
}

// Number returns the metric's current value.
func (m *measured) number() value {
	if metricTable[m.metric].per != 0 {
		return fraction(float64(m.value) / 1000)
	}
	return integer(m.value)
}

// Details returns the KEY_details object.
func (m *measured) details() value {
	if m.samples == nil {
		return of(rate(m.rate))
	}
	return of(m)
}

// rate is a KEY_details object without samples.
type rate float64

func (r rate) write(e *encoder, cols columns) {
	e.begin('{')
	if _, want := cols.descend("rate"); want {
		e.member("rate", fraction(float64(r)), nil)
	}
	e.end('}')
}

func (r rate) member(key string) value {
	if key == "rate" {
		return fraction(float64(r))
	}
	return missing
}

func (m *measured) write(e *encoder, cols columns) {
	e.begin('{')
	for _, key := range []string{"rate", "samples", "avg_rate", "avg"} {
		if _, want := cols.descend(key); want {
			e.member(key, m.member(key), nil)
		}
	}
	e.end('}')
}

func (m *measured) member(key string) value {
	p := m.samples
	switch {
	case key == "rate":
		return fraction(m.rate)
	case key == "samples":
		return of(p)
	case p.n < 2:
	case key == "avg_rate":
		return fraction((p.at(p.n-1) - p.at(0)) / float64(int64(p.n-1)*p.step))
	case key == "avg":
		var sum float64
		for i := range p.values {
			sum += p.at(i)
		}
		return fraction(sum / float64(p.n))
	}
	return missing
}

// at returns the i-th value, where 0 is the oldest.
func (p *samples) at(i int) float64 {
	v := float64(p.values[i])
	switch {
	case p.divisor == nil:
		return v
	case p.divisor[i] == 0:
		return 0
	}
	return v / float64(p.divisor[i]) / 1000
}

// Write writes the samples, newest first.
func (p *samples) write(e *encoder, _ columns) {
	e.begin('[')
	for i := p.n - 1; i >= 0; i-- {
		e.separate()
		sample := integer(p.values[i])
		if p.divisor != nil {
			sample = fraction(p.at(i))
		}
		e.begin('{')
		e.member("sample", sample, nil)
		at := p.first() + int64(i)*p.step
		e.member("timestamp", integer(at*1000), nil)
		if p.gaps.cover(at) {
			e.member("gap", boolean(true), nil)
		}
		e.end('}')
	}
	e.end(']')
}

func (p *samples) member(string) value { return missing }

// Stats is a JSON object of several metrics, each with its details, such as message_stats,
// queue_totals and churn_rates.
type stats []measured

func (s stats) write(e *encoder, cols columns) {
	e.begin('{')
	s.members(e, cols)
	e.end('}')
}

// members writes the metrics into an object that is already open.
func (s stats) members(e *encoder, cols columns) {
	for i := range s {
		row := &metricTable[s[i].metric]
		if sub, want := cols.descend(row.key); want {
			e.member(row.key, s[i].number(), sub)
		}
		if sub, want := cols.descend(row.details); want {
			e.member(row.details, s[i].details(), sub)
		}
	}
}

func (s stats) member(key string) value {
	for i := range s {
		switch row := &metricTable[s[i].metric]; key {
		case row.key:
			return s[i].number()
		case row.details:
			return s[i].details()
		}
	}
	return missing
}

// Group is a set of message_stats counters that all appear as soon as one of them is non-zero
// (management-api §8.9).
type group []broker.Counter

// The groups of message_stats.
var (
	groupPublish  = group{broker.Publish}
	groupConfirm  = group{broker.Publish, broker.Confirm, broker.ReturnUnroutable, broker.DropUnroutable}
	groupDeliver  = group{broker.Deliver, broker.DeliverNoAck, broker.DeliverGet, broker.Get, broker.GetNoAck, broker.GetEmpty, broker.Redeliver, broker.Ack}
	groupExchange = group{broker.PublishIn, broker.PublishOut}
	groupAll      = slices.Concat(groupConfirm, groupDeliver, group{broker.DiskReads, broker.DiskWrites})
)

// used reports whether any counter of the group is non-zero.
func (g group) used(counts *broker.Counters) bool {
	for _, c := range g {
		if counts[c] != 0 {
			return true
		}
	}
	return false
}
