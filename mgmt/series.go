package mgmt

import (
	"slices"
	"unsafe"
)

// history is the past of one figure, a track for every span of its retention.
type history []track

// newHistory begins before second now with the value that the figure has had.
func newHistory(keep retention, now, value int64) history {
	h := make(history, len(keep))
	for i, s := range keep {
		h[i] = newTrack(stepOf(now, s.step)-1, value)
	}
	return h
}

// stepOf is the number of the step that ends at second now or contains it.
func stepOf(now, step int64) int64 { return (now + step - 1) / step }

// line is one figure of an object: what it was when it was sampled last and,
// when it moved within the longest span, how it came there.
type line struct {
	value int64
	past  history
	// offset is what a counter had reached before it began again at 0. past holds value+offset,
	// so that it never falls.
	offset int64
	figure figure
}

// series is what is remembered of one object's figures. A figure that has
// always been 0 takes no room. Several lines of one figure count as their sum,
// which only readers make use of. The zero series is ready for use; whoever owns
// it sees to it that nobody reads while put or forget runs.
type series struct{ lines []line }

// line finds a figure, nil where it has always been 0.
func (s *series) line(f figure) *line {
	for i := range s.lines {
		if s.lines[i].figure == f {
			return &s.lines[i]
		}
	}
	return nil
}

// start takes f as having been value for as long as anybody remembers.
func (s *series) start(f figure, value int64) {
	if l := s.line(f); l != nil {
		l.value, l.past, l.offset = value, nil, 0
	} else if value != 0 {
		s.lines = append(s.lines, line{figure: f, value: value})
	}
}

// note takes down figures, at unix second now or as having always been so, and reports
// whether a past has changed.
func (s *series) note(keep retention, now int64, readings []reading) (changed bool) {
	for _, r := range readings {
		if now == always {
			s.start(r.figure, r.value)
		} else if s.put(keep, now, r.figure, r.value) {
			changed = true
		}
	}
	return changed
}

// fell reports whether a counter is lower in readings than it was.
func (s *series) fell(readings []reading) bool {
	for _, r := range readings {
		if l := s.line(r.figure); l != nil && r.value < l.value && !r.figure.gauge() {
			return true
		}
	}
	return false
}

// rebase has a counter go on from value without a step in its past.
func (l *line) rebase(value int64) {
	if l.past != nil {
		l.offset += l.value - value
	}
	l.value = value
}

// resume continues a series of an earlier process at unix second now, with what the figures are
// in this one, and reports whether a past has changed. current may be nil.
func (s *series) resume(keep retention, now int64, current *series) (changed bool) {
	for f := range numFigures {
		var value int64
		if current != nil && current.line(f) != nil {
			value = current.line(f).value
		}
		switch l := s.line(f); {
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

// put samples f at unix second now, and reports whether its past has changed.
func (s *series) put(keep retention, now int64, f figure, value int64) bool {
	l := s.line(f)
	if l == nil {
		if value == 0 {
			return false
		}
		s.lines = append(s.lines, line{figure: f})
		l = &s.lines[len(s.lines)-1]
	}
	if value < l.value && !f.gauge() { // the node that counts has restarted
		l.rebase(value)
	}
	changed := value != l.value
	if l.past == nil {
		if !changed {
			return false
		}
		l.past = newHistory(keep, now, l.value)
	}
	l.value = value
	for i, span := range keep {
		at := max(stepOf(now, span.step), l.past[i].last.at) // the clock may have been set back
		l.past[i].put(at, value+l.offset)
		l.past[i].forget(at - span.age/span.step - 1)
	}
	return changed
}

// forget drops what no span reaches any more and tells whether any past is left.
func (s *series) forget(keep retention, now int64) bool {
	moved := false
	for i := range s.lines {
		l := &s.lines[i]
		if l.past == nil {
			continue
		}
		flat := true
		for j, span := range keep {
			before := len(l.past[j].buf)
			l.past[j].forget(stepOf(now, span.step) - span.age/span.step - 1)
			l.past[j].pack(before - len(l.past[j].buf))
			flat = flat && l.past[j].flat()
		}
		if flat {
			l.past, l.offset = nil, 0
		} else {
			moved = true
		}
	}
	return moved
}

// hasPast reports whether any figure has a past.
func (s *series) hasPast() bool {
	return slices.ContainsFunc(s.lines, func(l line) bool { return l.past != nil })
}

// moved reports whether one of the figures has a past. The series may be nil.
func (s *series) moved(figures ...figure) bool {
	return s != nil && slices.ContainsFunc(s.lines, func(l line) bool { return l.past != nil && slices.Contains(figures, l.figure) })
}

// bytes is about what the series takes.
func (s *series) octets() int {
	n := cap(s.lines) * int(unsafe.Sizeof(line{}))
	for i := range s.lines {
		for j := range s.lines[i].past {
			n += s.lines[i].past[j].octets()
		}
	}
	return n
}

// rateSpan is the least time a rate is taken over, in milliseconds: shorter ones
// jump with every batch of a client.
const rateSpan = 3000

// rateBase is the sampled moment, in unix milliseconds, that a rate at now is
// taken from: between rateSpan and a tick more ago.
func rateBase(now int64) int64 { return (now - rateSpan) / (tick * 1000) * (tick * 1000) }

// at returns what f was at unix millisecond base, a moment when samples are taken
// and not long ago.
func (s *series) at(f figure, base int64) (sum int64) {
	for i := range s.lines {
		switch l := &s.lines[i]; {
		case l.figure != f:
		case l.past == nil:
			sum += l.value
		default:
			sum += l.past[0].value(base/(tick*1000)) - l.offset
		}
	}
	return sum
}

// rate is the change per second of figures that together are value at unix
// millisecond now.
func (s *series) rate(sum []figure, value, now int64) float64 {
	base := rateBase(now)
	var before int64
	for _, f := range sum {
		before += s.at(f, base)
	}
	if value < before && !sum[0].gauge() { // the node that counts has restarted since the last sample
		return 0
	}
	return float64(value-before) * 1000 / float64(now-base)
}
