package history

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

// peaksOf calls each for the values of f in w except the first, which only serves as the base of a counter's increase.
func peaksOf(f Metric, w *Window, values []int64, each func(peak)) {
	for i := 1; i < len(values); i++ {
		p := peak{w.first() + int64(i)*w.step, values[i]}
		if !f.gauge() {
			p.value = (values[i] - values[i-1]) * Interval / w.step
		}
		each(p)
	}
}

// summarize appends the summaries of the metrics that changed in the step that ends at Unix time end. A sum such as
// Messages gets its own summary, because the peak of a sum is not the sum of the peaks.
func (s *series) summarize(b []byte, keep retention, end int64) []byte {
	step := keep[keep.choose(weekStep)].step
	w := &Window{last: end, step: step, n: int(weekStep/step) + 1}
	for f := range numMetrics {
		row := &metricTable[f]
		if row.per != 0 || !s.hasHistoryOf(row.sum...) {
			continue
		}
		values := s.values(keep, row.sum, w, end*1000)
		if slices.Min(values) == slices.Max(values) {
			continue
		}
		sum := summary{metric: f, end: end, before: values[0], after: values[w.n-1]}
		if !f.gauge() {
			sum.before, sum.after = 0, sum.after-sum.before
		}
		peaksOf(f, w, values, func(p peak) {
			if sum.peak.at == 0 || f.exceeds(p.value, sum.peak.value) {
				sum.peak = p
			}
		})
		b = sum.appendTo(b)
	}
	return b
}
