package standby

import (
	"encoding/json"
	"slices"
	"time"

	"amqpd/internal/api/archive"
)

// Point describes the state of the primary after one round.
type Point struct {
	Number uint64 `json:"number"`
	// The point has what was confirmed before Began, and nothing that happened after Time. Both are by the standby's clock.
	Began time.Time `json:"began"`
	Time  time.Time `json:"time"`

	Complete bool  `json:"complete"`
	Queues   int64 `json:"queues"`
	Messages int64 `json:"messages"` // on the primary, including those that the point lacks
	Lacking  int64 `json:"lacking"`  // the messages and remembered keys that have not arrived yet

	ClusterID string `json:"cluster_id"`
	Lineage   string `json:"lineage,omitempty"` // see identity.go
	Cluster   string `json:"cluster"`
	Exclude   string `json:"exclude,omitempty"`   // the pattern of the queues whose messages are left out
	Unreached string `json:"unreached,omitempty"` // see archive.Increment
}

// index ends a file, and says what its frames mean. A full file lists its changes against an empty point, so it needs no
// earlier file. readIndexHead relies on the order of the first two fields.
type index struct {
	Point
	Runs      []string                   `json:"runs"`                // see archive.Increment
	Positions map[string]json.RawMessage `json:"positions,omitempty"` // see archive.Manifest

	Digest      string   `json:"digest"`                // of the definitions
	Definitions *frame   `json:"definitions,omitempty"` // nil if they have not changed
	Changes     []change `json:"changes,omitempty"`
	Removed     []string `json:"removed,omitempty"` // the keys of the copies that have ended
}

// facts is what is known of a copy besides its entries.
type facts struct {
	Source  archive.Source `json:"source"` // with the number of messages on the primary
	Node    string         `json:"node,omitempty"`
	Run     string         `json:"run,omitempty"`
	Lacking int64          `json:"lacking,omitempty"`

	// Down means that the queue's node did not answer. The entries are then those of AsOf, in Unix milliseconds, or there
	// are none if that is 0.
	Down bool  `json:"down,omitempty"`
	AsOf int64 `json:"as_of,omitempty"`
	// Doubtful means that the whole primary has restarted while the queue was down, so its numbers may name other messages now.
	Doubtful bool `json:"doubtful,omitempty"`

	First   uint64             `json:"first,omitempty"` // the first offset that retention has left in a stream
	Mark    archive.StreamMark `json:"mark,omitzero"`
	TailSum string             `json:"tail_sum,omitempty"` // the digest of the tail
}

// change is how a copy differs from that of the previous point.
type change struct {
	Key string `json:"key"`
	facts
	Reset  bool    `json:"reset,omitempty"`  // all earlier blocks have ended, and the tail too
	Gone   []byte  `json:"gone,omitempty"`   // a packed set of the entries that have left
	Blocks []block `json:"blocks,omitempty"` // new entries or chunks
	// Tail replaces the earlier tail, unless it is empty. A tail is state without numbers, which the primary sends whole:
	// the stored offsets, sequences and end of a stream, or the entries of a table.
	Tail []block `json:"tail,omitempty"`
}

// block describes a frame with records of a queue, items of a stream, or entries of a table.
type block struct {
	frame
	Plain    int64 `json:"plain"`              // the size of the data before compression
	Messages int64 `json:"messages,omitempty"` // of a stream or a table
	// Of a queue.
	Seqs    [archive.Ranks][]byte `json:"seqs,omitzero"`     // a packed set of the records of each rank
	Details bool                  `json:"details,omitempty"` // see archive.Manifest
	Expires bool                  `json:"expires,omitempty"` // a message has a deadline
	// Of a stream: the offsets before and after its chunks.
	First uint64 `json:"first,omitempty"`
	Next  uint64 `json:"next,omitempty"`
}

// frames returns all frames that the index refers to.
func (x *index) frames() (all []frame) {
	if x.Definitions != nil {
		all = append(all, *x.Definitions)
	}
	for i := range x.Changes {
		for _, b := range slices.Concat(x.Changes[i].Blocks, x.Changes[i].Tail) {
			all = append(all, b.frame)
		}
	}
	return all
}
