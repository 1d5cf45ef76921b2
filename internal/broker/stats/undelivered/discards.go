package undelivered

import (
	"math"
	"slices"
	"time"
)

// The reasons for a discard, as indexes into Counts.
const (
	Expired = iota
	MaxLen
	Rejected
	DeliveryLimit
	Duplicate
	Refused
)

// Reasons has the name of each reason.
var Reasons = [...]string{"expired", "maxlen", "rejected", "delivery_limit", "duplicate", "refused"}

// Counts has a number of messages for each reason.
type Counts [len(Reasons)]uint64

// halfLife is the time after which a message counts half as much towards a queue's loss.
const halfLife = 2 * time.Minute

// minLoss is the weight of lost messages below which a queue has no loss worth reporting.
const minLoss = 5

// duplicateShare is the share of a queue's arrivals from which duplicates are a loss. Resends explain some, but not
// nearly all: then different messages have one key.
const duplicateShare = 0.9

// Discards describes what a queue has discarded.
type Discards struct {
	All          Counts
	DeadLettered Counts // the part of All

	// These are numbers of messages, weighted by their age at the time At.
	Lost, Consumed float64
	ByReason       [len(Reasons)]float64 // the parts of Lost, and the duplicates
	Unrouted       float64               // the part of Lost for which the dead-letter exchange had no queue
	Accepted       float64
	At             int64 // unix ms
}

// Advance records new totals, and the messages consumed since the last call. A dead letter is a loss only if a TTL or
// a limit has taken it from the queue's consumers. The others are the usual ways to delay and to retry messages.
func (d *Discards) Advance(now int64, all, deadLettered Counts, consumed uint64, hasConsumers bool) {
	d.age(now)
	d.Consumed += float64(consumed)
	for reason := range all {
		n := float64(all[reason]) - float64(d.All[reason])
		if !hasConsumers || reason == Rejected || reason == DeliveryLimit {
			passedOn := float64(deadLettered[reason] - d.DeadLettered[reason])
			n -= passedOn
			d.Consumed += passedOn
		}
		d.ByReason[reason] += max(n, 0)
		if reason != Duplicate {
			d.Lost += max(n, 0)
		}
	}
	d.All, d.DeadLettered = all, deadLettered
}

// age brings the weighted numbers up to now.
func (d *Discards) age(now int64) {
	w := math.Exp2(-float64(max(now-d.At, 0)) / float64(halfLife.Milliseconds()))
	d.Lost *= w
	d.Consumed *= w
	d.Unrouted *= w
	d.Accepted *= w
	for reason := range d.ByReason {
		d.ByReason[reason] *= w
	}
	d.At = now
}

// Loss returns the share of the recent traffic that was lost, and the main reason: one of Reasons, "unroutable", or ""
// if there is no loss or the leader does not tell.
func (d *Discards) Loss(now int64) (percent int64, reason string) {
	c := *d
	c.age(now)
	if n := c.ByReason[Duplicate]; n >= minLoss && n >= duplicateShare*(n+c.Accepted) {
		return percentOf(n, c.Accepted), Reasons[Duplicate]
	}
	if c.Lost < minLoss {
		return 0, ""
	}
	c.ByReason[Duplicate] = 0
	switch most := slices.Max(c.ByReason[:]); {
	case c.Unrouted > most/2: // the same messages may also count under a limit
		reason = "unroutable"
	case most > 0:
		reason = Reasons[slices.Index(c.ByReason[:], most)]
	}
	return percentOf(c.Lost, c.Consumed), reason
}

// recentWeight is the weight that a single message has after two half-lives.
const recentWeight = 0.25

// HasUnrouted reports whether the dead-letter exchange has had no queue for a message in the last few minutes.
func (d *Discards) HasUnrouted(now int64) bool {
	c := *d
	c.age(now)
	return c.Unrouted >= recentWeight
}

func percentOf(part, rest float64) int64 { return int64(math.Round(100 * part / (part + rest))) }
