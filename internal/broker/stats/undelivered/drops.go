package undelivered

import (
	"slices"
	"sync/atomic"
)

// Cause is why the broker drops a message unasked, other than the Reasons for which a queue discards one. The zero value
// means that a client asked for it. Only the names leave the process.
type Cause uint8

// The causes for single messages, and then those for which a queue ends with its messages.
const (
	_ Cause = iota

	NoRoute         // an exchange had no queue for it
	NoExchange      // its dead-letter exchange or delayed exchange was gone
	Cycle           // a dead letter would have returned to a queue without a rejection
	RolledBack      // a prepared message came back after it had expired undecided
	MissedQueue     // its queue or requester ended while it was on its way
	Resent          // another node sent it twice
	NodeDown        // its queue's node was down
	SlowSubscriber  // a subscriber without a queue was too far behind
	NoRoom          // an event, a trace, a will, or a replayed or rerouted message found no memory, disk space or quota
	Damaged         // it could not be read
	Unlogged        // a deposed leader had it only in memory
	Retention       // its stream exceeded a limit
	RetainedExpired // a retained message, will or session state expired

	QueueExpired        // x-expires
	AutoDeleted         // the last consumer left, or the last binding of a delayed exchange
	OwnerClosed         // the connection of an exclusive queue closed
	NoMembers           // a shared subscription lost its last member
	SessionEnded        // a session expired, or its client began a new one
	SubscriptionChanged // a client gave a subscription another topic or selector
	LinkRemoved         // its shovel was deleted, or has another source
	NodeExpired         // it was not durable, and the cluster took its node for gone
	Retired             // an earlier leader or process retired it
)

var causeNames = [...]string{
	NoRoute:             "unroutable",
	NoExchange:          "no_exchange",
	Cycle:               "cycle",
	RolledBack:          "rolled_back",
	MissedQueue:         "missed_queue",
	Resent:              "resent",
	NodeDown:            "node_down",
	SlowSubscriber:      "slow_subscriber",
	NoRoom:              "no_room",
	Damaged:             "damaged",
	Unlogged:            "unlogged",
	Retention:           "retention",
	RetainedExpired:     "retained_expired",
	QueueExpired:        "queue_expired",
	AutoDeleted:         "auto_delete",
	OwnerClosed:         "owner_closed",
	NoMembers:           "no_members",
	SessionEnded:        "session_ended",
	SubscriptionChanged: "subscription_changed",
	LinkRemoved:         "link_removed",
	NodeExpired:         "node_expired",
	Retired:             "retired",
}

func (c Cause) String() string { return causeNames[c] }

// CauseNamed undoes Cause.String. It returns 0 for an unknown name.
func CauseNamed(name string) Cause { return Cause(max(slices.Index(causeNames[:], name), 0)) }

// Drops counts dropped messages by Cause. It is safe for concurrent use.
type Drops [len(causeNames)]atomic.Uint64

// Add counts n messages.
func (d *Drops) Add(why Cause, n int) { d[why].Add(uint64(n)) }

// All yields each cause with its count.
func (d *Drops) All(yield func(Cause, uint64) bool) {
	for c := Cause(1); int(c) < len(d); c++ {
		if !yield(c, d[c].Load()) {
			return
		}
	}
}
