package bin

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"amqpd/internal/api"
)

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

	// Bare means that a policy keeps the messages of a deleted queue out of the bin, so the part has only definitions. For a
	// virtual host it says the same of the retained messages.
	Bare bool `json:",omitempty"`
	// Queues has the IDs of the queues that a deletion has ended. A node that was down finds their messages under those numbers.
	Queues []uint64 `json:",omitempty"`

	// Replica is the store's number of a deleted stream's replica, or 0 if the stream never had a message.
	Replica uint64 `json:",omitempty"`

	// Steps is as in api.Removal.
	Steps []string `json:",omitempty"`

	// Definitions has the commands that declare the object again; see definitions.go.
	Definitions []byte `json:",omitempty"`
	// Permissions are those of a virtual host that release 0.10.0 has deleted. An undo only reports them, because that release has
	// not kept the topic permissions which restricted them.
	Permissions []api.FormerPermission `json:",omitempty"`

	// Edits has what one commit has done to the definitions; see change.go. Step tells the commits of one removal apart.
	Edits []Edit `json:",omitempty"`
	Step  uint64 `json:",omitempty"`
	// Operation is the kind of the operation that has made the change, such as "apply", or "".
	Operation string `json:",omitempty"`
	// ByClient means that the change has come over a messaging protocol.
	ByClient bool `json:",omitempty"`
	// IsSpread means that other nodes may have proposed other commits of the change.
	IsSpread bool `json:",omitempty"`
}

// partName tells the parts of a removal apart.
type partName struct {
	kind api.RemovedKind
	name string
	step uint64
}

func (r *Record) name() partName { return partName{r.Kind, r.Name, r.Step} }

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
