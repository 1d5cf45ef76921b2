package bin

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"amqpd/internal/api"
	"amqpd/internal/broker/stats/undelivered"
)

// notKept is the value in keptAs for the causes whose messages the bin leaves alone.
const notKept api.RemovalReason = ""

// keptAs says for each cause whether the bin keeps its messages, and under which reason. Purges, discards and lowered
// limits have no cause, because a person asks for them, and the bin keeps all of those.
var keptAs = map[undelivered.Cause]api.RemovalReason{
	0: api.Deleted, // a client or an operator has deleted the queue

	// Only for dead letters and due messages. A publish without a route has never entered a queue, and its publisher can ask to get it back.
	undelivered.NoRoute:    api.DeadLetters,
	undelivered.NoExchange: api.DeadLetters,
	undelivered.Cycle:      api.DeadLetters,

	// A wrong policy, a consumer's outage or the deletion of a shovel ends a queue in these ways. So does ordinary use, and
	// therefore the broker offers the bin only the durable queues that still have messages.
	undelivered.QueueExpired: api.Deleted,
	undelivered.AutoDeleted:  api.Deleted,
	undelivered.LinkRemoved:  api.Deleted,

	// A later leader no longer knows who ended the queue, so it assumes that a person did.
	undelivered.Retired: api.Deleted,

	// These messages would meet the same fate again, are duplicates, or cannot be read.
	undelivered.RolledBack: notKept,
	undelivered.Resent:     notKept,
	undelivered.Damaged:    notKept,
	undelivered.Unlogged:   notKept,

	// These messages have not reached a queue on this node.
	undelivered.MissedQueue:    notKept,
	undelivered.NodeDown:       notKept,
	undelivered.SlowSubscriber: notKept,
	undelivered.NoRoom:         notKept,

	// The application has declared that these messages end in this way, and they do so all day.
	undelivered.Retention:           notKept,
	undelivered.RetainedExpired:     notKept,
	undelivered.OwnerClosed:         notKept,
	undelivered.NoMembers:           notKept,
	undelivered.SessionEnded:        notKept,
	undelivered.SubscriptionChanged: notKept,
	undelivered.NodeExpired:         notKept,
}

// ReasonFor returns the reason under which the bin keeps the messages that are dropped for a cause.
func ReasonFor(why undelivered.Cause) (reason api.RemovalReason, isKept bool) {
	return keptAs[why], keptAs[why] != notKept
}

// Record describes one part of a removal. A record is stored as JSON and sent to other nodes, so no field may be renamed.
type Record struct {
	ID     string
	Reason api.RemovalReason
	At     int64  // steady time in Unix milliseconds
	User   string // "" for the node itself

	// Cluster and Birth tell the virtual host from a later one of the same name, which may belong to other people.
	Cluster, Vhost string
	Birth          uint64

	Kind api.RemovedKind
	Name string // of the queue or exchange
	// InVhost means that the object was deleted together with its virtual host.
	InVhost bool `json:",omitempty"`
	// Durable means that the object would have survived a restart, so its deletion is worth keeping even without messages.
	Durable bool `json:",omitempty"`
	// Stale means that another node may have delivered or kept the same messages, or that a restore may have loaded them again.
	// They return flagged as redelivered.
	Stale bool `json:",omitempty"`

	// Replica is the store's number of a deleted stream's replica, or 0 if the stream never had a message.
	Replica uint64 `json:",omitempty"`

	// Steps is as in api.Removal.
	Steps []string `json:",omitempty"`

	// Definitions has the commands that declare the object again; see definitions.go.
	Definitions []byte `json:",omitempty"`
	// Permissions are those of a virtual host. An undo only reports them, because a name may be another user's by then.
	Permissions []api.FormerPermission `json:",omitempty"`
}

// hasDefinitions reports whether the part is of use even when it has no messages.
func (r *Record) hasDefinitions() bool { return r.Reason == api.Deleted && r.Durable }

// isOfTemporaryQueue reports whether the part has the remains of a queue that was not durable, or that has ended by itself.
func (r *Record) isOfTemporaryQueue() bool {
	return r.Reason == api.Deleted && !r.Durable && !r.InVhost
}

// idBytes is the length of an ID before it is written in hexadecimal.
const idBytes = 6

// NewID returns an ID for a removal that only one node knows of.
func NewID() string { return IDOf(rand.Text()) }

// IDOf returns the ID that follows from some facts, so that all nodes which know those facts use the same ID.
func IDOf(facts ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, facts...))
	return hex.EncodeToString(sum[:idBytes])
}

// IsID reports whether a text has the form of an ID.
func IsID(text string) bool {
	decoded, err := hex.DecodeString(text)
	return err == nil && len(decoded) == idBytes
}
