package importplan

import (
	"math"

	"amqpd/internal/policy"
)

// Slowing is a rate that keeps messages in a queue until its TTL or its length limit removes them. Neither setting would
// cost those messages alone, so a change that brings the two together is a risk.
type Slowing struct {
	Key  string // policy.RateKey, or policy.FairMaxRateKey for a rate that each key has
	Rate policy.Rate
}

// Within returns how many messages the rate delivers within a TTL, which is in milliseconds.
func (s Slowing) Within(ttl int64) int64 {
	return int64(min(math.Ceil(float64(s.Rate.Count)*float64(ttl)/float64(s.Rate.Seconds*1000)), Unknown))
}

// rates judges the delivery rate of the queue, and that of its keys.
func (j *judge) rates() {
	j.rate(j.was.DeliveryRate, Slowing{policy.RateKey, j.is.DeliveryRate})
	j.rate(j.was.Fair.MaxRate, Slowing{policy.FairMaxRateKey, j.is.Fair.MaxRate})
}

func (j *judge) rate(was policy.Rate, is Slowing) {
	if is.Rate.Count == 0 {
		return
	}
	slower := is.Rate.Interval() > was.Interval()
	if j.Arrives != nil {
		j.slowedArrival(is, slower)
		return
	}
	j.slowedUntilExpiry(is, slower)
	j.slowedUntilFull(is, slower)
}

// slowedUntilExpiry judges a rate beside a TTL. The messages that the queue holds have the TTL from before the change, and have used
// up an unknown part of it.
func (j *judge) slowedUntilExpiry(s Slowing, slower bool) {
	before, after := j.was.MessageTTL, j.is.MessageTTL
	backlog := sum(j.Holds.Ready, j.Holds.Waiting)
	switch {
	case slower && before >= 0 && backlog > s.Within(before):
		j.addExpiry(s, before, backlog)
	case after >= 0 && (slower || lower(before, after)):
		j.add(Risk{Key: "message-ttl", Limit: after, When: Afterwards, Slowed: s, Fate: j.fate(0)})
	}
}

// slowedArrival judges messages that get the TTL of a queue with a rate. lifetimes has already reported a TTL that is lower than before.
func (j *judge) slowedArrival(s Slowing, slower bool) {
	ttl := j.is.MessageTTL
	backlog := sum(j.Holds.Ready, j.Holds.Waiting, j.Arrives.Messages)
	waitsLonger := slower || j.Holds.Messages() > 0
	if j.affected > 0 && waitsLonger && ttl >= 0 && !lower(j.was.MessageTTL, ttl) && backlog > s.Within(ttl) {
		j.addExpiry(s, ttl, backlog)
	}
}

// addExpiry adds the risk for a backlog that is longer than the rate delivers within the TTL. For the rate of a key the number of
// messages stays open, because it depends on how they are spread over the keys.
func (j *judge) addExpiry(s Slowing, ttl, backlog int64) {
	r := Risk{Key: "message-ttl", Limit: ttl, When: Eventually, Slowed: s}
	if s.Key == policy.RateKey && backlog < Unknown {
		r.Messages = backlog - s.Within(ttl)
	}
	r.Fate = j.fate(r.Messages)
	j.add(r)
}

// slowedUntilFull judges a rate beside a length limit that gives up the oldest messages. A queue that used to refuse messages instead
// is left to overflow.
func (j *judge) slowedUntilFull(s Slowing, slower bool) {
	if !hasLengthLimit(j.is) || j.is.Overflow != policy.DropHead {
		return
	}
	r := Risk{When: Afterwards, Slowed: s}
	switch {
	case j.is.MaxLength >= 0 && (slower || lower(j.was.MaxLength, j.is.MaxLength)):
		r.Key, r.Limit = "max-length", j.is.MaxLength
	case j.is.MaxBytes >= 0 && (slower || lower(j.was.MaxBytes, j.is.MaxBytes)):
		r.Key, r.Limit = "max-length-bytes", j.is.MaxBytes
	default:
		return
	}
	r.Fate = j.fate(0)
	j.add(r)
}
