package clientrate

import "math"

// window is the length of a Meter's two periods in ms.
const window = 4000

// Meter measures a rate over the last one to two windows. The zero value is ready for use.
type Meter struct {
	began             int64 // the first Add
	end               int64 // of the current window
	current, previous uint32
}

// Add counts n messages.
func (m *Meter) Add(now int64, n uint32) {
	if now >= m.end {
		m.advance(now)
	}
	m.current += n
}

func (m *Meter) advance(now int64) {
	if m.began == 0 {
		m.began, m.end = now, now
	}
	skipped := (now - m.end) / window
	m.previous, m.current, m.end = m.current, 0, m.end+(skipped+1)*window
	if skipped > 0 {
		m.previous = 0
	}
}

// Rate returns the messages per second.
func (m *Meter) Rate(now int64) float64 {
	c := *m
	c.Add(now, 0)
	period := max(now-max(c.began, c.end-2*window), 1000)
	return math.Round(float64(c.current+c.previous)*1e5/float64(period)) / 100
}

// slowFactor is how many times slower than the fastest a consumer must be to count as slow.
const slowFactor = 10

// Slow reports whether a consumer that has held a message for heldFor ms is hung or far slower than its queue's
// fastest. Consumers that all take long for each message are not, and neither is one that has just begun.
func (m *Meter) Slow(now, heldFor int64, fastest float64) bool {
	rate := m.Rate(now)
	if rate == 0 {
		return heldFor >= window && fastest >= 0.5 && float64(heldFor)/1000*fastest >= slowFactor
	}
	return now-m.began >= window && rate*slowFactor < fastest
}

// Stamp is a time in tenths of a second, which fits in a delivery's padding. It wraps after 13 years.
type Stamp uint32

// StampOf converts a time.
func StampOf(now int64) Stamp { return Stamp(tenths(now)) }

// Time converts s back, to the time that is nearest to now.
func (s Stamp) Time(now int64) int64 { return (tenths(now) - int64(int32(StampOf(now)-s))) * 100 }

// tenths rounds up, so that a delivery never seems older than its message.
func tenths(ms int64) int64 { return (ms + 99) / 100 }
