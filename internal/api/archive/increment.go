package archive

import (
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"

	"amqpd/internal/plumbing/seqset"
	"amqpd/internal/plumbing/varint"
)

// An increment is an archive with only what a standby lacks. The standby says in a Request what it holds, so the primary
// keeps no state for it. The manifest says what is still valid of that, and the blocks bring the rest, as far as the
// request's budget and the time allow. So the manifest counts more messages than the blocks have.
//
// A source of an increment is a copy: the entries that one node has for one queue. The blocks of a queue are sequences of
// Record. Those of a stream have the items Restart and Mark too. The sources for retained messages and wills come after
// the copies, and have the same blocks as in a backup.

// Request asks for an increment.
type Request struct {
	Budget      int64           `json:"budget"`                // the bytes of messages that each node may send
	Runs        []string        `json:"runs,omitempty"`        // Increment.Runs of the previous round
	Definitions string          `json:"definitions,omitempty"` // Increment.Definitions of the previous round
	Table       bool            `json:"table,omitempty"`       // also send the retained messages and the wills
	Exclude     string          `json:"exclude,omitempty"`     // a regular expression for the names of queues to leave out
	Held        map[string]Held `json:"held,omitempty"`        // by Copy.Key

	// HoldGate lifts the limit on how long dead letters wait for the snapshots. Without it, a cluster that always needs longer
	// would never get a complete point.
	HoldGate bool `json:"hold_gate,omitempty"`
}

// Held is what a standby has of one copy.
type Held struct {
	Run     string      `json:"run,omitempty"`     // Copy.Run of the previous round
	Entries []byte      `json:"entries,omitempty"` // a packed seqset.Set of the messages and remembered keys
	Notes   []byte      `json:"notes,omitempty"`   // the same for Record.Notes
	Lacking int64       `json:"lacking,omitempty"` // the number of entries that the previous round did not bring
	Stream  *StreamMark `json:"stream,omitempty"`
}

// The limits of a request.
const (
	MaxBudget = 1 << 30
	// MaxHeldWords limits the words in all sets of a request. It allows 500 million entries, for which a node needs 128 MiB.
	MaxHeldWords = 1 << 23
)

// Check returns an error if a node could not serve the request.
func (r *Request) Check() error {
	if r.Budget < 1 || r.Budget > MaxBudget {
		return fmt.Errorf("the budget must be between 1 and %d bytes", MaxBudget)
	}
	if _, err := regexp.Compile(r.Exclude); err != nil {
		return fmt.Errorf("exclude: %w", err)
	}
	left := MaxHeldWords
	for key, held := range r.Held {
		for _, packed := range [][]byte{held.Entries, held.Notes} {
			set, err := seqset.Unpack(packed, left)
			if err != nil {
				return fmt.Errorf("held %.40q: %w", key, err)
			}
			left -= len(set)
		}
	}
	return nil
}

// Increment is the part of a manifest that only an increment has.
type Increment struct {
	ClusterID string `json:"cluster_id"`
	// Lineage is the value of meta.LineageParameter. A node of 0.9.0 sends none.
	Lineage string `json:"lineage,omitempty"`
	// Runs has a random ID for the process of each node that took part.
	Runs []string `json:"runs"`
	// Continued means that a process of Request.Runs took part. Otherwise all disks may have been rolled back since, so
	// that an entry's number names another message, and the nodes have ignored Request.Held.
	Continued bool `json:"continued"`
	// GateHeld means that no message moved between queues while the nodes took their snapshots.
	GateHeld bool `json:"gate_held"`
	// Definitions is the digest of the definitions. The archive has them only if Request.Definitions differs.
	Definitions string `json:"definitions"`
	// Copies describes the first sources of the manifest.
	Copies []Copy `json:"copies"`
	// Unreached names the delayed and retained messages that only a node which is down has, in words for an operator.
	Unreached []string `json:"unreached,omitempty"`
	// DownNodes has the IDs of the nodes that did not take part.
	DownNodes []string `json:"down_nodes,omitempty"`
}

// Copy describes the entries that one node has for a queue, a stream or a delayed exchange.
type Copy struct {
	// Key is the ID of the queue. For the delayed messages that a node holds by itself, Node is set and part of the key.
	Key  string `json:"key"`
	Node string `json:"node,omitempty"`
	Run  string `json:"run,omitempty"`  // of the process that has answered
	Down bool   `json:"down,omitempty"` // no node has answered for the queue, and the fields below are unknown

	Entries int64  `json:"entries,omitempty"` // the number of messages and remembered keys
	Kept    []byte `json:"kept,omitempty"`    // those of Held.Entries that are still valid
	Notes   []byte `json:"notes,omitempty"`   // the same for Held.Notes
	First   uint64 `json:"first,omitempty"`   // the first offset that retention has left in a stream
}

// Record is an entry of a queue in an increment.
type Record struct {
	Rank  Rank
	Seq   uint64    // the entry's number in its queue
	Notes [2]uint64 // the numbers of the notes that have committed or returned the message; 0 stands for none
	Message
}

// Rank orders the records of a queue. Within a rank, their numbers order them.
type Rank uint8

// The ranks.
const (
	RankFront   Rank = iota // a message that was requeued at the front of a quorum queue
	RankMessage             // any other message
	RankKey                 // a remembered key
	RankDamaged             // a message that its node cannot read; the record has only the number
	Ranks
)

// Append appends the record to a block.
func (r *Record) Append(block []byte) []byte {
	block = binary.AppendUvarint(append(block, byte(r.Rank)), r.Seq)
	block = binary.AppendUvarint(block, r.Notes[0])
	block = binary.AppendUvarint(block, r.Notes[1])
	return r.Message.Append(block)
}

// ParseRecords appends the records of a block to list. Their payloads point into the block.
func ParseRecords(list []Record, block []byte) ([]Record, error) {
	for f := varint.NewReader(block); f.Len() > 0; {
		r := Record{Rank: Rank(f.Uint8()), Seq: f.Uvarint(), Notes: [2]uint64{f.Uvarint(), f.Uvarint()}}
		r.Message = parseMessage(&f)
		if f.Failed() || r.Rank >= Ranks || r.Remembered() != (r.Rank == RankKey) {
			return nil, errBlock
		}
		list = append(list, r)
	}
	return list, nil
}

// StreamMark identifies the last chunk that a standby has of a stream. A stream that was rolled back can have another chunk
// at the same offsets, but not one that was written in the same millisecond.
type StreamMark struct {
	First uint64 `json:"first"`
	Next  uint64 `json:"next"`
	Time  int64  `json:"time"`
}

// Item returns the mark as an item of a stream's block.
func (m StreamMark) Item() Item {
	return Item{Kind: Mark, Value: m.First, Data: binary.AppendUvarint(binary.AppendUvarint(nil, m.Next), uint64(m.Time))}
}

// ParseMark undoes StreamMark.Item.
func ParseMark(it Item) (StreamMark, error) {
	r := varint.NewReader(it.Data)
	m := StreamMark{First: it.Value, Next: r.Uvarint(), Time: r.Int63()}
	if r.Failed() {
		return m, errors.New("malformed mark of a stream")
	}
	return m, nil
}
