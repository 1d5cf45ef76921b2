package timeseries

import (
	"amqpd/mgmt/nodes"
)

// maxSamples limits the number of steps in a window (management-api §5.1).
const maxSamples = 500

// Window selects n samples that are step seconds apart and end at last.
type Window struct {
	last, step int64 // Unix time; seconds
	n          int
	cut        int64 // the Unix time up to which the last step has samples, if that step has not ended; otherwise 0
}

// first returns the Unix time of the oldest sample.
func (w *Window) first() int64 { return w.last - int64(w.n-1)*w.step }

// timeOf returns the Unix time of the i-th sample, where 0 is the oldest.
func (w *Window) timeOf(i int) int64 { return w.first() + int64(i)*w.step }

// indexAfter returns the index of the first sample after Unix time at, or n if there is none.
func (w *Window) indexAfter(at int64) int {
	if at < w.first() {
		return 0
	}
	if at >= w.last { // also keeps the difference below from overflowing in a very long window
		return w.n
	}
	return int((at-w.first())/w.step) + 1
}

// isOlderThan reports whether the window begins clearly more than age seconds before now, in Unix milliseconds. A window of
// that age may begin up to a minute earlier, because it ends at a whole step.
func (w *Window) isOlderThan(age, now int64) bool { return w.first() < now/1000-age-60 }

// Windows holds the sample windows that a query requests. The others are nil (management-api §5.1).
type Windows struct {
	Lengths, Messages, Data, Node *Window
	Now                           int64 // Unix milliseconds; rates are computed up to this time
	// Past lets readers use the week's file. That takes a scan for each object, which a long list cannot afford.
	Past bool
	// WithPeaks asks for peaks at any step, and for a gap before the first sample. A client that knows only RabbitMQ expects neither.
	WithPeaks bool
}

// on returns w for an object on the given node, whose last report may be older than w.Now.
func (w Windows) on(all *nodes.All, node string) Windows {
	w.Now = min(w.Now, all.SaidAt(node).UnixMilli())
	return w
}

// NewWindow returns the window of age seconds up to now, in Unix milliseconds. It returns false if the
// range is invalid or has too many steps.
func NewWindow(age, step, now int64) (*Window, bool) {
	if age <= 0 || step <= 0 || age/step > maxSamples || age/step == maxSamples && age%step != 0 {
		return nil, false
	}
	unit := min(step, Interval)
	if step%Interval == 0 {
		unit = step
	}
	return &Window{last: now / 1000 / unit * unit, step: step, n: int(age/step) + 1}, true
}

// NextEnd returns the end of the step after the window's last one, in Unix milliseconds.
func (w *Window) NextEnd() int64 { return (w.last + w.step) * 1000 }

// EndAt moves a window so that it ends at until, or at now if that is earlier. Both are in Unix milliseconds. The last step
// may then be one that has not ended.
//
// The node keeps peaks by the minute. So a window with longer steps can end at any whole minute, whatever its step is.
func (w *Window) EndAt(until, now int64) {
	if w.step%peakSlot != 0 || w.step > weekAge {
		return
	}
	latest := now / 1000 / Interval * Interval
	w.last = until / 1000 / peakSlot * peakSlot
	if w.last > latest {
		w.last -= (w.last - latest) / w.step * w.step
	}
	if w.last > latest {
		w.cut = latest
	}
}
