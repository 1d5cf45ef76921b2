package gather

import "time"

// Time is the length of a pause.
const Time = time.Millisecond

const (
	period     = 20 * time.Millisecond // over which a rate is measured
	keptRate   = 0.9                   // the part of its rate that a client must keep, on average over a trial
	maxPeriods = 50                    // of a trial; the client may be able to go faster by then
	maxBackoff = 256                   // periods between two trials

	minReads  = 3 * int(period/Time) // in a period; with fewer, pauses save little
	smallRead = 16                   // messages; larger reads begin no trial
	largeRead = 256                  // messages in a read that needs no pause
)

// Trial is the state of one connection. The zero value is ready for use.
type Trial struct {
	began           time.Time // of this period
	messages, reads int       // in this period

	unpaused float64 // the rate before the trial; 0 outside one
	paused   float64 // the sum of the rates of its periods
	periods  int

	wait, backoff int // periods until the next trial, and after its failure
}

// Pause ends a read with some messages, and returns the time until the next. No trial begins below minRate messages a second.
func (t *Trial) Pause(messages int, minRate float64) time.Duration {
	if messages == 0 {
		return 0
	}
	t.messages, t.reads = t.messages+messages, t.reads+1
	if took := time.Since(t.began); took >= period {
		t.judge(float64(t.messages)/took.Seconds(), minRate)
		t.began, t.messages, t.reads = time.Now(), 0, 0
	}
	if t.unpaused > 0 && messages < largeRead {
		return Time
	}
	return 0
}

// Interrupt ends the pauses for at least a period, because the client waits for a reply.
func (t *Trial) Interrupt() { t.unpaused, t.wait = 0, max(t.wait, 1) }

// judge begins or ends a trial at the end of a period.
func (t *Trial) judge(rate, minRate float64) {
	switch {
	case t.unpaused > 0:
		t.review(rate, minRate)
	case t.wait > 0:
		t.wait--
	case rate >= minRate && t.reads >= minReads && t.messages < t.reads*smallRead:
		t.unpaused, t.paused, t.periods = rate, 0, 0
	}
}

// review adds a period to the trial.
func (t *Trial) review(rate, minRate float64) {
	t.paused += rate
	t.periods++
	switch {
	case t.paused < keptRate*t.unpaused*float64(t.periods), rate < minRate/2:
		t.unpaused, t.wait, t.backoff = 0, t.backoff, min(2*t.backoff+1, maxBackoff)
	case t.periods == maxPeriods:
		t.unpaused = 0
	default:
		t.backoff /= 2
	}
}
