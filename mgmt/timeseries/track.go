package timeseries

import (
	"encoding/binary"
	"slices"
	"unsafe"
)

// point is a metric's value at the end of a step. at counts steps since 1970.
type point struct{ at, value int64 }

// track is the history of one metric at one resolution: its value at the end of each step. Only
// changes are stored, as deltas, so an idle metric costs nothing and a busy one 2 to 4 bytes per step.
//
//	first ── buf: (steps, change) (steps, change) … (to tail) ── last
//
// The two newest points are not encoded, because last is overwritten while its step lasts and rates
// read both.
type track struct {
	first point // the point before buf; all earlier steps had its value
	tail  point // where buf ends: the point before last, or first
	last  point
	buf   []byte
}

// newTrack starts a track in which the metric had value until the end of step at.
func newTrack(at, value int64) track {
	p := point{at, value}
	return track{first: p, tail: p, last: p}
}

// put records value for step at. The step must not precede that of the previous put, and must follow
// that of newTrack.
func (t *track) put(at, value int64) {
	switch {
	case at == t.last.at:
		t.last.value = value
	case value != t.last.value:
		if t.last.at != t.tail.at {
			t.makeRoom()
			t.buf = binary.AppendUvarint(t.buf, uint64(t.last.at-t.tail.at))
			t.buf = binary.AppendVarint(t.buf, t.last.value-t.tail.value)
			t.tail = t.last
		}
		t.last = point{at, value}
	}
}

// makeRoom ensures that buf has room for one more change. It grows buf only a little, because the
// bytes dropped from the front are freed only when buf is reallocated.
func (t *track) makeRoom() {
	const room = binary.MaxVarintLen64 + 2 // the number of steps fits into two bytes
	if cap(t.buf)-len(t.buf) < room {
		t.buf = append(make([]byte, 0, len(t.buf)+len(t.buf)/8+room), t.buf...)
	}
}

// size returns the approximate memory use of the track, in bytes.
func (t *track) size() int { return int(unsafe.Sizeof(*t)) + cap(t.buf) + cap(t.buf)/8 }

// compact frees the dropped bytes of a track that is no longer written to.
func (t *track) compact(dropped int) {
	if dropped > compactAbove {
		t.buf = slices.Clone(t.buf)
	}
}

// compactAbove is how many bytes must be dropped at a time for compact to reallocate buf.
const compactAbove = 32

// next decodes the first change in buf and returns the point that follows p.
func next(p point, buf []byte) (point, []byte) {
	steps, n := binary.Uvarint(buf)
	change, m := binary.Varint(buf[n:])
	return point{p.at + int64(steps), p.value + change}, buf[n+m:]
}

// expire drops the points that are not needed for step oldest and later.
func (t *track) expire(oldest int64) {
	for len(t.buf) > 0 {
		p, rest := next(t.first, t.buf)
		if p.at > oldest {
			return
		}
		t.first, t.buf = p, rest
	}
	t.buf = nil
	if t.last.at <= oldest {
		t.first, t.tail = t.last, t.last
	}
}

// flat reports whether only a single value remains.
func (t *track) flat() bool { return t.first.at == t.last.at }

// value returns the metric's value at the end of step at.
func (t *track) value(at int64) int64 {
	switch {
	case t.last.at <= at:
		return t.last.value
	case t.tail.at <= at:
		return t.tail.value
	}
	p := t.first
	for buf := t.buf; len(buf) > 0; {
		var q point
		if q, buf = next(p, buf); q.at > at {
			break
		}
		p = q
	}
	return p.value
}

// add adds to each element of values the metric's value at that element's time. The first element is
// at Unix time from, and each further one is by seconds later. step is the track's resolution in
// seconds.
func (t *track) add(values []int64, from, by, step int64) {
	p, buf := t.first, t.buf
	q := t.last
	if len(buf) > 0 {
		q, buf = next(p, buf)
	}
	for i := range values {
		at := (from + int64(i)*by) / step
		for q.at <= at && q.at > p.at {
			p = q
			if len(buf) > 0 {
				q, buf = next(p, buf)
			} else {
				q = t.last
			}
		}
		values[i] += p.value
	}
}
