package broker

// peakPeriod is the length of a Peak's period in milliseconds. It equals the time between two samples of a chart.
const peakPeriod = 5000

// Peak has the highest counts that a queue had during one period. Each count may be from another moment.
type Peak struct {
	Period   uint32 `json:"p"` // counted since 1970 by the clock of the queue's node
	Ready    uint32 `json:"r"`
	Unacked  uint32 `json:"u"`
	Messages uint32 `json:"m"`
}

// End returns when the peak's period ends, in Unix milliseconds by the steady clock of the queue's node.
func (p Peak) End() int64 { return (int64(p.Period) + 1) * peakPeriod }

// Peaks has the last two periods in which a queue changed, the earlier one first. A queue may fill up and run empty between
// two samples, which would then show nothing. Every node takes its own samples, so a reader cannot reset the peaks. A reader
// that comes once in each period misses none.
type Peaks [2]Peak

// notePeak raises the peak of the current period to the queue's counts. now is in Unix milliseconds. REQUIRES mu.
func (q *localQueue) notePeak(now int64) {
	p := &q.peaks[1]
	if period := uint32(now / peakPeriod); period != p.Period {
		q.peaks = Peaks{*p, {Period: period}}
	}
	ready, unacked := q.core.Ready(), q.core.Unacked()
	letters, _ := q.core.AllLetters()
	p.Ready = max(p.Ready, uint32(ready))
	p.Unacked = max(p.Unacked, uint32(unacked))
	p.Messages = max(p.Messages, uint32(ready+unacked+letters+q.core.Waiting()))
}
