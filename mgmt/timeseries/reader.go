package timeseries

import (
	"slices"
	"time"

	"amqpd/internal/broker"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/nodes"
)

// Reader reads one object's history over the windows that a request asks for.
type Reader struct {
	sampler *Sampler
	series  *series // nil if the object has no samples
	keep    retention
	gaps    gaps
	past    *past // nil unless a window needs more than the samples in memory
	noRates bool  // the counters have grown over an unknown time
	// If ratesSent is true, the object is a client of another node, and sent has the rates that the other node has measured.
	ratesSent bool
	sent      nodes.Rates
	Windows
}

// readerOf returns a reader for an object in one of the sampler's maps.
func readerOf[K comparable](s *Sampler, b *seriesMap[K], key K, keep retention, w Windows) Reader {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return Reader{sampler: s, series: b.find(key), keep: keep, gaps: s.objectGaps, Windows: w}
}

// Total returns a reader for the cluster-wide totals.
func (s *Sampler) Total(w Windows) Reader {
	return s.recentTotal(w).withPast(func() []string { return []string{totalKey} })
}

func (s *Sampler) recentTotal(w Windows) Reader {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return Reader{sampler: s, series: s.total, keep: retainGlobal, gaps: s.totalGaps, Windows: w}
}

// Node returns a reader for a node.
func (s *Sampler) Node(name string, w Windows) Reader {
	r := readerOf(s, &s.nodes, name, retainGlobal, w.on(s.all, name))
	r.gaps = s.recentTotal(w).gaps // nodes are saved with the totals
	return r.withPast(func() (keys []string) {
		for _, n := range s.all.Nodes() {
			if n.Name == name {
				keys = append(keys, nodePrefix+n.ID)
			}
		}
		return keys
	})
}

// Link returns a reader for the link from one node to another.
func (s *Sampler) Link(from, to string, w Windows) Reader {
	return readerOf(s, &s.links, linkName{from, to}, retainGlobal, w)
}

// Vhost returns a reader for a virtual host.
func (s *Sampler) Vhost(name string, w Windows) Reader {
	return readerOf(s, &s.vhosts, name, retainGlobal, w).withPast(func() []string { return []string{vhostPrefix + name} })
}

// VhostSum returns a reader for the sum of several virtual hosts.
func (s *Sampler) VhostSum(names []string, w Windows) Reader {
	return s.recentVhostSum(names, w).withPast(func() (keys []string) {
		for _, name := range names {
			keys = append(keys, vhostPrefix+name)
		}
		return keys
	})
}

func (s *Sampler) recentVhostSum(names []string, w Windows) Reader {
	s.mu.RLock()
	defer s.mu.RUnlock()
	sum := &series{}
	for _, name := range names {
		if one := s.vhosts.find(name); one != nil {
			sum.entries = append(sum.entries, one.entries...)
		}
	}
	return Reader{sampler: s, series: sum, keep: retainGlobal, gaps: s.objectGaps, Windows: w}
}

// Exchange returns a reader for an exchange.
func (s *Sampler) Exchange(vhost, name string, w Windows) Reader {
	return readerOf(s, &s.exchanges, objectName{vhost, name}, retainBasic, w).withPast(func() []string {
		if x, exists := s.all.Definitions().Exchange(vhost, name); !exists || !x.Durable {
			return nil
		}
		return []string{exchangeKey(objectName{vhost, name})}
	})
}

// Queue returns a reader for a queue that is led by the given node.
func (s *Sampler) Queue(id uint64, node string, w Windows) Reader {
	r := readerOf(s, &s.queues, id, retainBasic, w.on(s.all, node))
	if w.Lengths != nil || w.Messages != nil {
		r.gaps = slices.Concat(r.gaps, s.failoversOf(id).allGaps())
	}
	return r.withPast(func() []string {
		if q, exists := s.all.Definitions().QueueByID(id); exists && !q.Durable {
			return nil
		}
		return []string{queueKey(id)}
	})
}

// Connection returns a reader for a connection to the given node.
func (s *Sampler) Connection(name, node string, w Windows) Reader {
	r, rates := s.client(&s.connections, name, node, w), s.all.ClientRatesOf(node)
	r.ratesSent, r.sent = rates.Known, rates.Connections[name]
	return r
}

// Channel returns a reader for a channel on the given node.
func (s *Sampler) Channel(name, node string, w Windows) Reader {
	r, rates := s.client(&s.channels, name, node, w), s.all.ClientRatesOf(node)
	r.ratesSent, r.sent = rates.Known, rates.Channels[name]
	return r
}

// client returns a reader for a connection or channel. A client of another node may be old although this node has no
// samples of that client yet; see sampleAllClients. Unless the client's node sends the rates, the rates are unknown until
// there are enough samples.
func (s *Sampler) client(b *seriesMap[string], name, node string, w Windows) Reader {
	r := Reader{sampler: s, keep: retainBasic, Windows: w.on(s.all, node), noRates: node != s.all.OwnName()}
	s.mu.RLock()
	defer s.mu.RUnlock()
	r.gaps = s.objectGaps
	if sampled := (*b)[name]; sampled != nil {
		r.series, r.noRates = &sampled.series, rateBase(r.Now) < int64(sampled.discovered)*1000
		if sampled.discovered != 0 {
			r.gaps = gaps{{To: int64(sampled.discovered)}}
		}
	}
	return r
}

// MeasureFrom is like Measure, but takes the current value from readings. It also
// supports metrics that are quotients.
func (r *Reader) MeasureFrom(f Metric, readings []Reading, w *Window) Measurement {
	current := func(f Metric) int64 {
		for _, r := range readings {
			if r.metric == f {
				return r.value
			}
		}
		return 0
	}
	var value int64
	if row := &metricTable[f]; row.per == 0 {
		value = current(f)
	} else if count := current(row.per); count != 0 {
		value = current(row.sum[0]) / count
	}
	return r.Measure(f, value, w)
}

// Measure returns the measurement of metric f, whose current value is value.
func (r *Reader) Measure(f Metric, value int64, w *Window) Measurement {
	r.sampler.mu.RLock()
	defer r.sampler.mu.RUnlock()
	return r.measure(f, value, w)
}

// measure is Measure for a caller that holds the sampler's lock.
func (r *Reader) measure(f Metric, value int64, w *Window) Measurement {
	m := r.series.measure(r.keep, f, value, w, r.Now)
	switch {
	case r.ratesSent:
		m.Rate = r.sent[metricTable[f].key]
	case r.noRates:
		m.Rate, m.noRate = 0, true
	}
	if m.samples != nil {
		m.samples.gaps = r.gaps
		if r.past != nil {
			r.extend(f, m.samples)
		}
	}
	return m
}

// HasHistory reports whether metric f has changed within the retention period.
func (r *Reader) HasHistory(f Metric) bool {
	r.sampler.mu.RLock()
	defer r.sampler.mu.RUnlock()
	return r.series.hasHistoryOf(metricTable[f].sum...) || r.past.has(f)
}

// SteadyRise returns the least by which metric f has risen in each of the last three steps, of that many seconds. After one
// burst it is not positive.
func (r *Reader) SteadyRise(f Metric, step int64) int64 {
	w, _ := NewWindow(3*step, step, r.Now-time.Second.Milliseconds()) // the latest sample may be under way
	values := r.Measure(f, 0, w).samples.values
	return min(values[1]-values[0], values[2]-values[1], values[3]-values[2])
}

// MeasureAll measures several readings over one window.
func (r *Reader) MeasureAll(readings []Reading, w *Window) Stats {
	r.sampler.mu.RLock()
	defer r.sampler.mu.RUnlock()
	all := make(Stats, len(readings))
	for i, m := range readings {
		all[i] = r.measure(m.metric, m.value, w)
	}
	return all
}

// MessageStats returns the object's message_stats. It includes the groups with a non-zero counter and,
// if samples were requested, those that changed before a restart. It is missing if no group qualifies.
func (r *Reader) MessageStats(counts *broker.Counters, groups ...Group) jsonshape.Value {
	r.sampler.mu.RLock()
	defer r.sampler.mu.RUnlock()
	moved := func(c broker.Counter) bool {
		return r.Messages != nil && (r.series.hasHistoryOf(Metric(c)) || r.past.has(Metric(c)))
	}
	var all Stats
	for _, g := range groups {
		if !g.used(counts) && !slices.ContainsFunc(g, moved) {
			continue
		}
		for _, c := range g {
			all = append(all, r.measure(Metric(c), int64(counts[c]), r.Messages))
		}
	}
	if all == nil {
		return jsonshape.Missing
	}
	return jsonshape.Wrap(all)
}

// Fields returns a metric's two top-level fields, KEY and KEY_details.
func Fields[T any](f Metric, get func(T) Measurement) []jsonshape.Field[T] {
	return []jsonshape.Field[T]{
		{metricTable[f].key, func(t T) jsonshape.Value { m := get(t); return m.Number() }},
		{metricTable[f].details, func(t T) jsonshape.Value { m := get(t); return m.Details() }},
	}
}

// ZeroFields returns the two fields of a metric that only RabbitMQ's runtime has.
func ZeroFields[T any](key string, get func(T) Measurement) []jsonshape.Field[T] {
	fields := Fields(Zero, get)
	fields[0].Key, fields[1].Key = key, key+"_details"
	return fields
}
