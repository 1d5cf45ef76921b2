package queue

import (
	"slices"
	"sort"
)

// A JMS client often makes a consumer for each reply, which selects it by its correlation ID. Each would read the whole
// backlog. So a scan leaves a summary of the property that it has looked for, with which later ones skip the entries that
// cannot match. That is sound because an entry's message never changes, and numbers are not reused.

const (
	// summaryFrom is the number of entries from which a queue gets a summary.
	summaryFrom = 256
	// A block is a Bloom filter with 16 bits for each entry. It wrongly claims about one hash in 1,400.
	blockEntries = 512
	blockBits    = 16 * blockEntries
	blockProbes  = 8
)

// summary covers all entries below end. It outlives the views.
type summary struct {
	property string
	end      uint64
	blocks   []*summaryBlock // in the order of their entries
}

// summaryBlock holds the hashes of the entries from first to last.
type summaryBlock struct {
	first, last uint64
	entries     int
	bits        [blockBits / 64]uint64
}

// bitOf returns the place of a hash's i-th bit.
func bitOf(hash, i uint64) (word, mask uint64) {
	bit := (hash + i*(hash>>32|1)) % blockBits
	return bit / 64, 1 << (bit % 64)
}

func (b *summaryBlock) mayHave(hash uint64) bool {
	for i := range uint64(blockProbes) {
		word, mask := bitOf(hash, i)
		if b.bits[word]&mask == 0 {
			return false
		}
	}
	return true
}

// add records the hash of an entry that follows all earlier ones.
func (m *summary) add(seq, hash uint64) {
	if len(m.blocks) == 0 || m.blocks[len(m.blocks)-1].entries == blockEntries {
		m.blocks = append(m.blocks, &summaryBlock{first: seq})
	}
	b := m.blocks[len(m.blocks)-1]
	b.last = seq
	b.entries++
	for i := range uint64(blockProbes) {
		word, mask := bitOf(hash, i)
		b.bits[word] |= mask
	}
}

// skip returns the first number at or after from whose entry may have one of the hashes.
func (m *summary) skip(from uint64, wanted []uint64) uint64 {
	start := sort.Search(len(m.blocks), func(i int) bool { return m.blocks[i].last >= from })
	for _, b := range m.blocks[start:] {
		if slices.ContainsFunc(wanted, b.mayHave) {
			return max(from, b.first)
		}
	}
	return max(from, m.end)
}

// outlived reports whether most of its entries have left a queue that has live ones. Dropping it then keeps it below
// five bytes an entry, and two blocks.
func (m *summary) outlived(live int) bool {
	return live == 0 || len(m.blocks) > 2+2*live/blockEntries
}

// summaryFor returns the summary that serves v's scan, or nil. A queue keeps one, for the property that was asked for last.
func (q *Queue) summaryFor(v *view) *summary {
	switch {
	case v.probe == nil:
		return nil
	case q.summary != nil && q.summary.property == v.probe.Property():
	case v.cursor > 0 || q.ring.live < summaryFrom:
		return nil
	default:
		q.summary = &summary{property: v.probe.Property()}
	}
	return q.summary
}

// extendSummary adds the entries of a step, up to the first that could not be read.
func (s *Scan) extendSummary() {
	m, end := s.summary, s.end
	for _, e := range s.Entries {
		if e.Seq < m.end {
			continue
		}
		if !e.hashed {
			end = e.Seq
			break
		}
		m.add(e.Seq, e.hash)
		m.end = e.Seq + 1
	}
	m.end = max(m.end, end)
}
