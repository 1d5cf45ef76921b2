package timeseries

import "slices"

// peak is the highest value of a gauge, or the largest increase of a counter within one Interval.
type peak struct{ at, value int64 }

// noPeak marks a step of a window for which no peak is known.
const noPeak = -1

// exceeds reports whether a is a more notable value of f than b. For free disk space that is the lower one.
func (f Metric) exceeds(a, b int64) bool {
	if f == DiskFree {
		return a < b
	}
	return a > b
}

// peaksOf calls each with the peak of f before each sample of w. The first sample only serves as the base of a counter's
// increase. now is in Unix milliseconds.
func (s *series) peaksOf(keep retention, f Metric, w *Window, now int64, missing gaps, each func(peak)) {
	values := s.values(keep, metricTable[f].sum, w, now)
	var between []int64
	if counter, exists := peakCounters[f]; exists && w.step == Interval && s.hasHistoryOf(counter) {
		between = s.values(keep, []Metric{counter}, w, now)
	}
	missing = missing.within(w.first(), w.last)
	for i := 1; i < len(values); i++ {
		p := peak{w.timeOf(i), values[i]}
		switch {
		case missing.cover(p.at):
			continue
		case !f.gauge():
			p.value = (values[i] - values[i-1]) * Interval / w.step
		case between != nil:
			p.value = max(p.value, between[i]-between[i-1])
		}
		each(p)
	}
}

// minutes has the peak of each minute of a step of the week, or noPeak.
type minutes [peakSlots]int64

var noMinutes = minutes{noPeak, noPeak, noPeak, noPeak, noPeak}

// raise makes value the peak at an index, unless a more notable one is known.
func (f Metric) raise(peaks []int64, i int, value int64) {
	if value != noPeak && (peaks[i] == noPeak || f.exceeds(value, peaks[i])) {
		peaks[i] = value
	}
}

// summarize returns the summaries of the metrics that changed in the step that ends at Unix time end. A sum such as
// Messages gets its own summary, because the peak of a sum is not the sum of the peaks.
func (s *series) summarize(list []summary, keep retention, end int64, missing gaps) []summary {
	step := keep[keep.choose(weekStep)].step
	w := &Window{last: end, step: step, n: int(weekStep/step) + 1}
	for f := range readyPeaks {
		row := &metricTable[f]
		counter, hasCounter := peakCounters[f]
		hasPeaks := hasCounter && s.hasChanged(keep, []Metric{counter}, w)
		if row.per != 0 || (!hasPeaks && !s.hasChanged(keep, row.sum, w)) {
			continue
		}
		ends := s.values(keep, row.sum, &Window{last: end, step: weekStep, n: 2}, end*1000)
		sum := summary{metric: f, end: end, before: ends[0], after: ends[1], peaks: noMinutes}
		if !f.gauge() {
			sum.before, sum.after = 0, sum.after-sum.before
		}
		s.peaksOf(keep, f, w, end*1000, missing, func(p peak) {
			f.raise(sum.peaks[:], int((p.at-w.first()-1)/peakSlot), max(p.value, 0))
		})
		list = append(list, sum)
	}
	return list
}

// hasChanged reports whether the sum of some metrics has more than one value in w.
func (s *series) hasChanged(keep retention, sum []Metric, w *Window) bool {
	if !s.hasHistoryOf(sum...) {
		return false
	}
	values := s.values(keep, sum, w, w.last*1000)
	return slices.Min(values) != slices.Max(values)
}
