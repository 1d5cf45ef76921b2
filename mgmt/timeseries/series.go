package timeseries

import (
	"slices"
	"unsafe"
)

// tracks is the history of one metric: one track per retention span.
type tracks []track

// newTracks starts a history in which the metric had value until just before Unix time now.
func newTracks(keep retention, now, value int64) tracks {
	h := make(tracks, len(keep))
	for i, s := range keep {
		h[i] = newTrack(stepOf(now, s.step)-1, value)
	}
	return h
}

// stepOf returns the number of the step that contains Unix time now or ends at it.
func stepOf(now, step int64) int64 { return (now + step - 1) / step }

// entry is one metric of an object: its last sampled value and, if it changed within the longest span,
// its history.
type entry struct {
	value  int64
	tracks tracks
	// offset is the value that a counter had reached before it restarted at 0. The tracks hold
	// value+offset, which never decreases.
	offset int64
	metric Metric
}

// series holds the metrics of one object. A metric that has always been 0 takes no space. Several
// entries for one metric are summed, which only readers make use of. The zero series is ready for use.
// Its owner must exclude readers while put or expire runs.
type series struct{ entries []entry }

// entry returns a metric's entry, or nil if the metric has always been 0.
func (s *series) entry(f Metric) *entry {
	for i := range s.entries {
		if s.entries[i].metric == f {
			return &s.entries[i]
		}
	}
	return nil
}

// start sets f to value, as if it had always had that value.
func (s *series) start(f Metric, value int64) {
	if l := s.entry(f); l != nil {
		l.value, l.tracks, l.offset = value, nil, 0
	} else if value != 0 {
		s.entries = append(s.entries, entry{metric: f, value: value})
	}
}

// update records readings at Unix time now, or as the baseline, and reports whether the history
// changed.
func (s *series) update(keep retention, now int64, readings []Reading) (changed bool) {
	for _, r := range readings {
		if now == baseline {
			s.start(r.metric, r.value)
		} else if s.put(keep, now, r.metric, r.value) {
			changed = true
		}
	}
	return changed
}

// counterDecreased reports whether any counter in readings is below its last sample.
func (s *series) counterDecreased(readings []Reading) bool {
	for _, r := range readings {
		if l := s.entry(r.metric); l != nil && r.value < l.value && !r.metric.gauge() {
			return true
		}
	}
	return false
}

// restartCounters lets the history of each counter that has decreased go on rising. Its process has restarted, and counts from zero.
func (s *series) restartCounters(readings []Reading) {
	for _, r := range readings {
		if l := s.entry(r.metric); l != nil && r.value < l.value && !r.metric.gauge() {
			l.rebase(0)
		}
	}
}

// rebase sets a counter to value without causing a jump in its history.
func (l *entry) rebase(value int64) {
	if l.tracks != nil {
		l.offset += l.value - value
	}
	l.value = value
}

// resume continues a series from an earlier process at Unix time now, using this process's current
// values, and reports whether the history changed. current may be nil.
func (s *series) resume(keep retention, now int64, current *series) (changed bool) {
	for f := range numMetrics {
		var value int64
		if current != nil && current.entry(f) != nil {
			value = current.entry(f).value
		}
		switch l := s.entry(f); {
		case f.gauge():
			changed = s.put(keep, now, f, value) || changed
		case l != nil:
			l.rebase(value)
		default:
			s.start(f, value)
		}
	}
	return changed
}

// put samples f at Unix time now and reports whether its history changed.
func (s *series) put(keep retention, now int64, f Metric, value int64) bool {
	l := s.entry(f)
	if l == nil {
		if value == 0 {
			return false
		}
		// An object soon has all its metrics, so the spare capacity that append leaves would stay unused.
		s.entries = append(append(make([]entry, 0, len(s.entries)+1), s.entries...), entry{metric: f})
		l = &s.entries[len(s.entries)-1]
	}
	if value < l.value && !f.gauge() { // the counting node has restarted
		l.rebase(value)
	}
	changed := value != l.value
	if l.tracks == nil {
		if !changed {
			return false
		}
		l.tracks = newTracks(keep, now, l.value)
	}
	l.value = value
	for i, span := range keep {
		at := max(stepOf(now, span.step), l.tracks[i].last.at) // the clock may have been set back
		l.tracks[i].put(at, value+l.offset)
		l.tracks[i].expire(at - span.age/span.step - 1)
	}
	return changed
}

// expire drops samples older than their span and reports whether any history remains.
func (s *series) expire(keep retention, now int64) bool {
	moved := false
	for i := range s.entries {
		l := &s.entries[i]
		if l.tracks == nil {
			continue
		}
		flat := true
		for j, span := range keep {
			before := len(l.tracks[j].buf)
			l.tracks[j].expire(stepOf(now, span.step) - span.age/span.step - 1)
			l.tracks[j].compact(before - len(l.tracks[j].buf))
			flat = flat && l.tracks[j].flat()
		}
		if flat {
			l.tracks, l.offset = nil, 0
		} else {
			moved = true
		}
	}
	return moved
}

// hasHistory reports whether any metric has history.
func (s *series) hasHistory() bool {
	return slices.ContainsFunc(s.entries, func(l entry) bool { return l.tracks != nil })
}

// hasHistoryOf reports whether any of the given metrics has history. s may be nil.
func (s *series) hasHistoryOf(metrics ...Metric) bool {
	return s != nil && slices.ContainsFunc(s.entries, func(l entry) bool { return l.tracks != nil && slices.Contains(metrics, l.metric) })
}

// size returns the approximate memory use of the series, in bytes.
func (s *series) size() int {
	n := cap(s.entries) * int(unsafe.Sizeof(entry{}))
	for i := range s.entries {
		for j := range s.entries[i].tracks {
			n += s.entries[i].tracks[j].size()
		}
	}
	return n
}

// rateSpan is the shortest period, in milliseconds, over which a rate is computed. Shorter periods
// would jump with every client batch.
const rateSpan = 3000

// rateBase returns the sample time, in Unix milliseconds, from which a rate at now is computed. It is
// between rateSpan and rateSpan plus one Interval ago.
func rateBase(now int64) int64 { return (now - rateSpan) / (Interval * 1000) * (Interval * 1000) }

// at returns the value of f at base, a recent sample time in Unix milliseconds.
func (s *series) at(f Metric, base int64) (sum int64) {
	for i := range s.entries {
		switch l := &s.entries[i]; {
		case l.metric != f:
		case l.tracks == nil:
			sum += l.value
		default:
			sum += l.tracks[0].value(base/(Interval*1000)) - l.offset
		}
	}
	return sum
}

// rate returns the change per second of the sum of the given metrics. That sum is value at now, in
// Unix milliseconds.
func (s *series) rate(sum []Metric, value, now int64) float64 {
	base := rateBase(now)
	var before int64
	for _, f := range sum {
		before += s.at(f, base)
	}
	if value < before && !sum[0].gauge() { // the counting node restarted after the last sample
		return 0
	}
	return float64(value-before) * 1000 / float64(now-base)
}
