package store

import (
	"encoding/binary"

	"amqpd/internal/plumbing/budget"
	"amqpd/internal/plumbing/varint"
)

// Until its segment is indexed, an enqueue record is the only record of its entries on the disk, and one damaged bit in
// it would cost all their messages. So the index keeps the payloads that this process writes, and the compactor builds
// the run from those. It reads the file only of a segment that was replayed, or whose payloads exceeded the limit.

const (
	// maxEnqueued limits the payloads of all segments, in bytes. An entry takes 2 to 20, and two or three segments
	// usually await indexing.
	maxEnqueued   = 64 << 20
	enqueuedShare = 16 // of the memory limit
	enqueuedBlock = 32 << 10
)

// enqueuedCopies holds the payloads of enqueue records. It is guarded by index.mu.
type enqueuedCopies struct {
	segments map[uint32]*enqueuedCopy
	bytes    int // the capacity of all blocks
}

// enqueuedCopy holds those of one segment.
type enqueuedCopy struct {
	blocks  [][]byte // of whole payloads, each behind its length
	givenUp bool
}

func (c *enqueuedCopies) add(segment uint32, payload []byte) {
	to := c.segments[segment]
	if to == nil {
		to = new(enqueuedCopy)
		c.segments[segment] = to
	}
	if to.givenUp {
		return
	}
	last, need := len(to.blocks)-1, binary.MaxVarintLen32+len(payload)
	if last < 0 || cap(to.blocks[last])-len(to.blocks[last]) < need {
		size := max(need, enqueuedBlock)
		if c.bytes+size > budget.Fit(maxEnqueued, enqueuedShare) {
			c.forget(segment)
			c.segments[segment] = &enqueuedCopy{givenUp: true}
			return
		}
		to.blocks = append(to.blocks, make([]byte, 0, size))
		c.bytes += size
		last++
	}
	to.blocks[last] = append(binary.AppendUvarint(to.blocks[last], uint64(len(payload))), payload...)
}

func (c *enqueuedCopies) forget(segment uint32) {
	if own := c.segments[segment]; own != nil {
		for _, block := range own.blocks {
			c.bytes -= cap(block)
		}
		delete(c.segments, segment)
	}
}

// enqueuedIn returns the complete copy for a sealed segment, which no longer changes, or nil.
func (x *index) enqueuedIn(segment uint32) *enqueuedCopy {
	x.mu.Lock()
	defer x.mu.Unlock()
	if own := x.enqueued.segments[segment]; own != nil && !own.givenUp {
		return own
	}
	return nil
}

// forgetEnqueued frees the copy for a segment that is indexed.
func (x *index) forgetEnqueued(segment uint32) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.enqueued.forget(segment)
}

// each calls f with the payloads in the order of the log.
func (c *enqueuedCopy) each(f func(payload []byte) error) error {
	for _, block := range c.blocks {
		for d := varint.NewReader(block); !d.Done(); {
			if err := f(d.Prefixed()); err != nil {
				return err
			}
		}
	}
	return nil
}
