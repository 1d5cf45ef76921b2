package browse

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"amqpd/mirror"
)

// Numbering converts between a queue's sequence numbers and positions, by which operators name messages.
//
// A sequence number would not do. Every queue counts from 1, and one outside a cluster may use a number again
// after a restart. So a position is the sequence number plus a large offset, which is a hash of all that the number
// is unique within. A position of another queue or an earlier run, or a count from the head, then names no message.
// Positions ascend like sequence numbers, and are exact as a float64 for a queue's first 7,000 epochs.
type Numbering struct {
	local      uint64 // the offset in epoch 0, which lasts for one run of one node
	replicated uint64 // the offset in later epochs, whose numbers are never reused
}

// An offset is its minimum plus a hash below offsetRange. The positions of the two kinds cannot overlap.
const (
	offsetRange   = 1 << 46
	minLocal      = 1 << 44
	minReplicated = 1 << 47
)

// NewNumbering returns the numbering of a queue of a cluster. run identifies the leader's process.
func NewNumbering(cluster string, queue uint64, run string) Numbering {
	hash := func(run string) uint64 {
		sum := sha256.Sum256(fmt.Appendf(nil, "%q %d %q", cluster, queue, run))
		return binary.BigEndian.Uint64(sum[:]) % offsetRange
	}
	return Numbering{minLocal + hash(run), minReplicated + hash("")}
}

// Position returns the position of a sequence number. The zero Numbering returns the number itself.
func (n Numbering) Position(seq uint64) uint64 {
	if seq < mirror.FirstNumber(1) {
		return seq + n.local
	}
	return seq + n.replicated
}

// Seq returns the sequence number of a position, or 0, which no message has.
func (n Numbering) Seq(position uint64) uint64 {
	for _, offset := range []uint64{n.local, n.replicated} {
		if position > offset && n.Position(position-offset) == position {
			return position - offset
		}
	}
	return 0
}
