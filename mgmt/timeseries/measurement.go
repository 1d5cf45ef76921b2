package timeseries

import (
	"slices"

	"amqpd/internal/broker"
	"amqpd/mgmt/jsonshape"
)

// Measurement is a metric's value, its rate and, if a window was requested, its samples. It supplies
// the JSON fields KEY and KEY_details (management-api §5.1).
type Measurement struct {
	metric  Metric
	value   int64
	Rate    float64
	noRate  bool // Rate is 0 because it is not known yet
	samples *samples
}

// samples holds a metric's values over a window.
type samples struct {
	Window
	values  []int64 // oldest first
	divisor []int64 // nil unless the metric is a quotient
	gaps    gaps
	peaks   []int64 // of the step before each sample, or noPeak; nil if no peaks are known
	counter bool    // the peaks are increases within one Interval
}

// measure returns the measurement of metric f, whose current value is value. s may be nil. The caller
// keeps the sampler from writing to s.
func (s *series) measure(keep retention, f Metric, value int64, w *Window, now int64) Measurement {
	m := Measurement{metric: f, value: value}
	if s == nil {
		s = &series{}
	}
	row := &metricTable[f]
	if row.per == 0 {
		m.Rate = s.rate(row.sum, value, now)
	}
	if w == nil {
		return m
	}
	m.samples = &samples{Window: *w, values: s.values(keep, row.sum, w, now)}
	// The rate comes from the current value. A new object has no sample yet, but its averages must agree with that rate.
	if m.Rate > 0 && slices.Max(m.samples.values) == 0 {
		m.samples.values[w.n-1] = value
	}
	if row.per != 0 {
		m.samples.divisor = s.values(keep, []Metric{row.per}, w, now)
	}
	return m
}

// values returns the sum of the given metrics at each step of a window.
func (s *series) values(keep retention, sum []Metric, w *Window, now int64) []int64 {
	values := make([]int64, w.n)
	span := keep.choose(now/1000/Interval*Interval - w.first()) // spans reach back from the last sample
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
func (m *Measurement) Number() jsonshape.Value {
	if metricTable[m.metric].per != 0 {
		return jsonshape.Float(float64(m.value) / 1000)
	}
	return jsonshape.Int(m.value)
}

// Details returns the KEY_details object. It is missing while the rate is unknown, as RabbitMQ's is for a new connection.
func (m *Measurement) Details() jsonshape.Value {
	if m.noRate {
		return jsonshape.Missing
	}
	if m.samples == nil {
		return jsonshape.Wrap(rate(m.Rate))
	}
	return jsonshape.Wrap(m)
}

// rate is a KEY_details object without samples.
type rate float64

func (r rate) Write(e *jsonshape.Encoder, cols jsonshape.Columns) {
	e.Begin('{')
	if _, want := cols.Descend("rate"); want {
		e.Member("rate", jsonshape.Float(float64(r)), nil)
	}
	e.End('}')
}

func (r rate) Member(key string) jsonshape.Value {
	if key == "rate" {
		return jsonshape.Float(float64(r))
	}
	return jsonshape.Missing
}

// Write implements jsonshape.Composite.
func (m *Measurement) Write(e *jsonshape.Encoder, cols jsonshape.Columns) {
	e.Begin('{')
	for _, key := range []string{"rate", "samples", "avg_rate", "avg"} {
		if _, want := cols.Descend(key); want {
			e.Member(key, m.Member(key), nil)
		}
	}
	e.End('}')
}

// Member implements jsonshape.Composite.
func (m *Measurement) Member(key string) jsonshape.Value {
	p := m.samples
	switch {
	case key == "rate":
		return jsonshape.Float(m.Rate)
	case key == "samples":
		return jsonshape.Wrap(p)
	case p.n < 2:
	case key == "avg_rate":
		return jsonshape.Float((p.at(p.n-1) - p.at(0)) / float64(int64(p.n-1)*p.step))
	case key == "avg":
		var sum float64
		for i := range p.values {
			sum += p.at(i)
		}
		return jsonshape.Float(sum / float64(p.n))
	}
	return jsonshape.Missing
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
func (p *samples) Write(e *jsonshape.Encoder, _ jsonshape.Columns) {
	e.Begin('[')
	for i := p.n - 1; i >= 0; i-- {
		e.Separate()
		sample := jsonshape.Int(p.values[i])
		if p.divisor != nil {
			sample = jsonshape.Float(p.at(i))
		}
		e.Begin('{')
		e.Member("sample", sample, nil)
		at := p.timeOf(i)
		if i == p.n-1 && p.cut != 0 {
			at = p.cut
		}
		e.Member("timestamp", jsonshape.Int(at*1000), nil)
		switch {
		case p.peaks == nil || p.peaks[i] == noPeak:
		case p.counter:
			e.Member("peak_rate", jsonshape.Float(float64(p.peaks[i])/Interval), nil)
		default:
			e.Member("peak", jsonshape.Int(p.peaks[i]), nil)
		}
		if p.gaps.cover(at) {
			e.Member("gap", jsonshape.Bool(true), nil)
		}
		e.End('}')
	}
	e.End(']')
}

func (p *samples) Member(string) jsonshape.Value { return jsonshape.Missing }

// Stats is a JSON object of several metrics, each with its details, such as message_stats,
// queue_totals and churn_rates.
type Stats []Measurement

// Write implements jsonshape.Composite.
func (s Stats) Write(e *jsonshape.Encoder, cols jsonshape.Columns) {
	e.Begin('{')
	s.members(e, cols)
	e.End('}')
}

// members writes the metrics into an object that is already open.
func (s Stats) members(e *jsonshape.Encoder, cols jsonshape.Columns) {
	for i := range s {
		row := &metricTable[s[i].metric]
		if sub, want := cols.Descend(row.key); want {
			e.Member(row.key, s[i].Number(), sub)
		}
		if sub, want := cols.Descend(row.details); want {
			e.Member(row.details, s[i].Details(), sub)
		}
	}
}

// Member implements jsonshape.Composite.
func (s Stats) Member(key string) jsonshape.Value {
	for i := range s {
		switch row := &metricTable[s[i].metric]; key {
		case row.key:
			return s[i].Number()
		case row.details:
			return s[i].Details()
		}
	}
	return jsonshape.Missing
}

// Group is a set of message_stats counters that all appear as soon as one of them is non-zero
// (management-api §8.9).
type Group []broker.Counter

// The groups of message_stats.
var (
	GroupPublish    = Group{broker.Publish}
	GroupConfirm    = Group{broker.Publish, broker.Confirm, broker.ReturnUnroutable, broker.DropUnroutable}
	GroupDeliver    = Group{broker.Deliver, broker.DeliverNoAck, broker.DeliverGet, broker.Get, broker.GetNoAck, broker.GetEmpty, broker.Redeliver, broker.Ack}
	GroupExchange   = Group{broker.PublishIn, broker.PublishOut}
	GroupUnroutable = Group{broker.ReturnUnroutable, broker.DropUnroutable}
	GroupAll        = slices.Concat(GroupConfirm, GroupDeliver, Group{broker.DiskReads, broker.DiskWrites})
)

// used reports whether any counter of the group is non-zero.
func (g Group) used(counts *broker.Counters) bool {
	for _, c := range g {
		if counts[c] != 0 {
			return true
		}
	}
	return false
}
