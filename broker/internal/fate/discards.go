package fate

import (
	"math"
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

// byLimits returns the messages that a TTL or a length limit has cost.
func (c *Counts) byLimits() uint64 { return c[Expired] + c[MaxLen] + c[Refused] }

// halfLife is the time after which a message counts half as much towards a queue's loss.
const halfLife = 2 * time.Minute

// minLoss is the weight of lost messages below which a queue has no loss worth reporting.
const minLoss = 5

// Discards describes what a queue has discarded.
type Discards struct {
	All          Counts
	DeadLettered Counts // the part of All

	Lost, Consumed float64 // messages, weighted by their age at the time At
	At             int64   // unix ms
}

// Advance records new totals, and the messages consumed since the last call. Dead letters are a loss only if the queue
// has consumers, because a TTL without any is the usual way to delay messages.
func (d *Discards) Advance(now int64, all, deadLettered Counts, consumed uint64, hasConsumers bool) {
	if all == d.All && consumed == 0 {
		return
	}
	lost := float64(all.byLimits()) - float64(d.All.byLimits())
	if !hasConsumers {
		lost -= float64(deadLettered.byLimits() - d.DeadLettered.byLimits())
	}
	w := d.weight(now)
	*d = Discards{All: all, DeadLettered: deadLettered, Lost: d.Lost*w + max(lost, 0), Consumed: d.Consumed*w + float64(consumed), At: now}
}

func (d *Discards) weight(now int64) float64 {
	return math.Exp2(-float64(max(now-d.At, 0)) / float64(halfLife.Milliseconds()))
}

// LossPercent returns the share of the recent traffic that went to a TTL or a length limit instead of a consumer.
func (d *Discards) LossPercent(now int64) int64 {
	if d.Lost*d.weight(now) < minLoss {
		return 0
	}
	return int64(math.Round(100 * d.Lost / (d.Lost + d.Consumed)))
}
