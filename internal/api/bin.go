package api

import (
	"encoding/json"
	"slices"
	"time"
)

// RemovalReason says how messages or definitions have come into the bin. The values are stored, and are part of the HTTP API.
type RemovalReason string

// The reasons.
const (
	Purged       RemovalReason = "purged"
	Discarded    RemovalReason = "discarded"     // an operator has chosen the messages, and deleted them
	Deleted      RemovalReason = "deleted"       // their queue, stream, delayed exchange or virtual host was deleted
	History      RemovalReason = "history"       // their queue or exchange has dropped them, or a tool has taken them
	Changed      RemovalReason = "changed"       // they are definitions that a request or an operation has deleted or overwritten
	LimitLowered RemovalReason = "limit-lowered" // a new limit of a stream, or in release 0.10.0 also of a queue, has dropped them at once
	DeadLetters  RemovalReason = "dead-letters"  // only from release 0.10.0: they are dead letters that no queue took
	Reset        RemovalReason = "reset"         // their node was reset, or has joined another cluster
	Undefined    RemovalReason = "undefined"     // a starting node had them, but their queue no longer exists
)

// Acked is the fate of a message that a consumer has acknowledged. Only a history with bin-keeps=all has it.
const Acked = "acked"

// RemovedKind is the type of object from which a removal has taken its messages. The values are stored too.
type RemovedKind string

// The kinds. Those of a queue and an exchange are also the words that permissions use.
const (
	RemovedQueue    RemovedKind = "queue"
	RemovedExchange RemovedKind = "exchange" // a delayed exchange, or for a history any exchange
	RemovedVhost    RemovedKind = "vhost"
	// RemovedDirectory is the data directory that a node had before a reset. Its messages are not counted.
	RemovedDirectory RemovedKind = "directory"
	RemovedStream    RemovedKind = "stream" // its permissions are those of a queue
	// RemovedDefinitions is the kind of a change, whose objects may be of any type.
	RemovedDefinitions RemovedKind = "definitions"
)

// Removal is an item of GET /api/bin.
type Removal struct {
	ID     string        `json:"id"`
	Reason RemovalReason `json:"reason"`
	Kind   RemovedKind   `json:"kind"`
	// Vhost and Queue are "" for the reason Undefined. Queue is the exchange's name for an exchange, and "" for a virtual host.
	Vhost    string `json:"vhost"`
	Queue    string `json:"queue"`
	Messages int64  `json:"messages"`
	Bytes    int64  `json:"bytes"` // of the bodies

	User  string    `json:"user"` // who asked for the removal, or "" if that is not known
	At    time.Time `json:"at"`   // of its newest messages
	Until time.Time `json:"until"`
	Nodes []string  `json:"nodes"` // that keep it

	// NotKept counts the messages that the removal lacks for want of room.
	NotKept int64 `json:"not_kept"`
	// Fates counts the messages of a history by how they have left.
	Fates map[string]int64 `json:"fates"`
	// CompleteSince says how far back a history reaches. The messages that NotKept counts have left before that time. For
	// another removal it is when that began.
	CompleteSince time.Time `json:"complete_since"`

	// Incomplete means that a crash or a failover has interrupted the removal, so the bin has only some of its messages. A history
	// may lack the messages of the second before a crash.
	Incomplete bool `json:"incomplete"`
	// VhostReplaced means that the virtual host was deleted since, and that its name now belongs to a new one.
	VhostReplaced bool `json:"vhost_replaced"`
	// Steps is set for a directory, which no undo can bring back. Its lines say how to get the messages out of that directory.
	Steps []string `json:"steps"`

	// Objects has the definitions that a change has deleted or overwritten, or the links and permissions of a deleted virtual host.
	Objects []ChangedObject `json:"objects"`
	// Added has the first definitions that an operation has added. An undo leaves those alone.
	Added []ChangedObject `json:"added"`
	// Operation is the kind of the operation that has made a change, such as "apply" or "import", or "".
	Operation string `json:"operation"`
	// ByClient means that a change has all that one user has removed over a messaging protocol within a minute.
	ByClient bool `json:"by_client"`
}

// ChangedObject is a definition in a Removal.
type ChangedObject struct {
	Type    string `json:"type"` // such as "binding", "policy" or "topic-permission"
	Vhost   string `json:"vhost"`
	Name    string `json:"name"` // for a binding its destination, and for a permission its user
	Text    string `json:"text"` // names the object for people
	Deleted bool   `json:"deleted"`
	// Was and Is have the object's settings before the change and now. They are set only if the list is for one ID.
	Was json.RawMessage `json:"was,omitempty"`
	Is  json.RawMessage `json:"is,omitempty"`
}

// NeedsTarget reports whether the messages cannot return to where they came from, so that an undo has to name a queue or stream.
func (r *Removal) NeedsTarget() bool {
	return r.Reason == Undefined || (r.Reason == LimitLowered && r.Kind == RemovedStream)
}

// Outlook says whether the bin would keep the messages of a queue if the queue were purged or deleted now.
type Outlook string

// The outlooks.
const (
	HasRoom      Outlook = "room"
	HasNoRoom    Outlook = "no-room"
	KeepsNothing Outlook = "nothing" // the bin is off, or a policy keeps the queue's messages out of it
)

// Undone is the result of POST /api/bin/{id}/undo.
type Undone struct {
	Returned int64 `json:"returned"` // messages that are back in a queue
	Expired  int64 `json:"expired"`  // those of Returned whose TTL had run out, so that their queue dead-letters them at once
	Damaged  int64 `json:"damaged"`  // messages that could not be read
	Declared int   `json:"declared"` // queues, bindings and other definitions that are restored
	Retained int64 `json:"retained"` // retained messages of a virtual host that are back

	RolledBack int64 `json:"rolled_back"` // messages that do not return, because their rollback was confirmed meanwhile
	Duplicates       // these are among Left

	// Left counts the messages that are still in the bin, and Problems says why the undo is not complete. It can be repeated.
	Left     int64    `json:"left"`
	Problems []string `json:"problems"`
	// Skipped describes the definitions that are still in the bin. NeedsAccess counts the users and permissions among those.
	Skipped     []string `json:"skipped"`
	NeedsAccess int      `json:"needs_access"`
	// Continued means that the undo has only continued an interrupted replay, and so has left out the messages that came since.
	Continued bool `json:"continued"`
	// Paused describes the links that are back, and wait to be resumed.
	Paused []string `json:"paused"`
	// Added is as in Removal.
	Added []ChangedObject `json:"added"`
	// Permissions are those of a virtual host that release 0.10.0 has deleted. The undo has not granted them.
	Permissions []FormerPermission `json:"permissions"`
}

// Merge adds the result of a part of the undo.
func (u *Undone) Merge(part *Undone) {
	u.Returned += part.Returned
	u.Expired += part.Expired
	u.Damaged += part.Damaged
	u.Declared += part.Declared
	u.Retained += part.Retained
	u.RolledBack += part.RolledBack
	u.Left += part.Left
	u.Add(part.Duplicates)
	u.Problems, u.Skipped = union(u.Problems, part.Problems), union(u.Skipped, part.Skipped)
}

func union(list, more []string) []string {
	for _, text := range more {
		if !slices.Contains(list, text) {
			list = append(list, text)
		}
	}
	return list
}

// UndoPreview is the result of POST /api/bin/{id}/preview. All fields but Warnings are as in Undone.
type UndoPreview struct {
	Warnings    []string `json:"warnings"` // how the old definitions would cost messages or replicas
	Declared    int      `json:"declared"`
	Skipped     []string `json:"skipped"`
	NeedsAccess int      `json:"needs_access"`
	Paused      []string `json:"paused"`
}

// FormerPermission is what a user was allowed to do in a deleted virtual host.
type FormerPermission struct {
	User      string `json:"user"`
	Configure string `json:"configure"`
	Write     string `json:"write"`
	Read      string `json:"read"`
}
