package bin

import (
	"slices"

	"amqpd/internal/api"
	"amqpd/internal/broker/stats/undelivered"
)

// Fate says how a message has left the broker.
type Fate uint8

// fateNames has the labels of amqpd_messages_dropped_total, "taken" and "acked". A fate is stored as its index, so the list only grows.
var fateNames = [...]string{
	"dropped", "expired", "maxlen", "rejected", "delivery_limit", "duplicate", "taken", "unroutable", "no_exchange", "cycle", "missed_queue",
	api.Acked,
}

// FateNames returns the names of all fates of a history, and the reasons of the other removals that have messages.
func FateNames() []string {
	return append(slices.Clone(fateNames[:]), string(api.Purged), string(api.Discarded), string(api.Deleted), string(api.Undefined), string(api.LimitLowered), string(api.DeadLetters))
}

// String returns the fate's label. A fate that a later release has stored counts as the zero fate.
func (f Fate) String() string {
	if int(f) >= len(fateNames) {
		return fateNames[0]
	}
	return fateNames[f]
}

// FateNamed returns the fate with a label. A label that has no number yet gets the zero fate, which is kept like any other.
func FateNamed(label string) Fate { return Fate(max(slices.Index(fateNames[:], label), 0)) }

// Duplicate is the fate of a message whose deduplication key its queue knew.
var Duplicate = FateNamed("duplicate")

// fateCounts has a number of messages for each fate.
type fateCounts [len(fateNames)]int32

// note counts a message whose fate is stored as a number, which a later release may have written.
func (c *fateCounts) note(stored uint8) {
	if int(stored) >= len(c) {
		stored = 0
	}
	c[stored]++
}

func (c *fateCounts) byName() map[string]int64 {
	counts := map[string]int64{}
	for fate, n := range c {
		if n > 0 {
			counts[fateNames[fate]] = int64(n)
		}
	}
	return counts
}

// The reasons for which several causes opt out.
const (
	madeToBeReplaced = "it is made to be replaced by newer messages"
	promisedBriefly  = "it was promised only for the lifetime of its queue, which belongs to one client or node"
)

// optOuts has the causes whose messages the bin does not keep, each with its reason. The bin keeps those of all other causes.
var optOuts = map[undelivered.Cause]string{
	undelivered.RolledBack:     "its publisher has not committed it, and knows that",
	undelivered.Resent:         "it is a second copy, and the queue has the first",
	undelivered.NodeDown:       "its publisher has got no confirm",
	undelivered.SlowSubscriber: "a subscriber without a queue was promised nothing",
	undelivered.NoRoom:         "the bin has no room either",
	undelivered.Damaged:        "it cannot be read, and is set aside",
	undelivered.Unlogged:       "it is transient",

	undelivered.Retention:       madeToBeReplaced,
	undelivered.RetainedExpired: madeToBeReplaced,

	undelivered.OwnerClosed:         promisedBriefly,
	undelivered.NoMembers:           promisedBriefly,
	undelivered.SessionEnded:        promisedBriefly,
	undelivered.SubscriptionChanged: promisedBriefly,
	undelivered.NodeExpired:         promisedBriefly,
}

// Keeps reports whether the bin keeps the messages that are dropped for a cause.
func Keeps(why undelivered.Cause) bool { return optOuts[why] == "" }
