package stream

import (
	"errors"
	"io/fs"
)

// A segment's index has a slot for each indexStep bytes of the segment. The slot holds the point after
// the record that crosses that boundary, as four u64 and their CRC-32C. The index is only a hint and
// is never synced: an empty or invalid slot makes a search read further, and the scan fills it again.
const (
	indexStep = 64 << 10
	slotSize  = 36
)

// slots is a run of index slots that starts with number first.
type slots struct {
	first int64
	b     []byte
}

// add notes a record that starts at place from and is followed by after.
func (s *slots) add(from int64, after point) {
	if from/indexStep == after.place/indexStep {
		return
	}
	slot := after.place/indexStep - 1
	if len(s.b) == 0 {
		s.first = slot
	}
	s.b = append(s.b, make([]byte, (slot-s.first)*slotSize-int64(len(s.b)))...)
	at := len(s.b)
	for _, v := range [...]uint64{after.position, after.offset, uint64(after.time), uint64(after.place)} {
		s.b = be.AppendUint64(s.b, v)
	}
	s.b = be.AppendUint32(s.b, checksum(s.b[at:]))
}

// parseSlot returns the point in a slot, and whether it is intact.
func parseSlot(b []byte) (point, bool) {
	p := point{be.Uint64(b), be.Uint64(b[8:]), int64(be.Uint64(b[16:])), int64(be.Uint64(b[24:]))}
	return p, be.Uint32(b[32:]) == checksum(b[:32])
}

// searchIndex returns the last point between from and to that is before the target, or from.
func searchIndex(index []byte, from, to point, before func(point) bool) point {
	for low, high := 0, len(index)/slotSize; low < high; {
		middle := (low + high) / 2
		i := middle
		p, ok := parseSlot(index[i*slotSize:])
		for !ok && i+1 < high {
			i++
			p, ok = parseSlot(index[i*slotSize:])
		}
		if ok && p.place > from.place && p.place < to.place && p.position < to.position && before(p) {
			from, low = p, i+1
		} else {
			high = middle
		}
	}
	return from
}

// readIndex returns the index of a segment of the given size, or as much of it as can be read.
func (c *files) readIndex(number, first uint64, size int64) []byte {
	f, err := c.fs.Open(c.path(number, first, indexSuffix))
	if err != nil {
		return nil
	}
	defer f.Close()
	index := make([]byte, size/indexStep*slotSize)
	n, _ := readAt(f, index, 0)
	return index[:n]
}

// writeIndex writes slots to a segment's index.
func (c *files) writeIndex(number, first uint64, s slots) error {
	if len(s.b) == 0 {
		return nil
	}
	f, err := c.fs.Open(c.path(number, first, indexSuffix))
	if errors.Is(err, fs.ErrNotExist) {
		f, err = c.fs.Create(c.path(number, first, indexSuffix))
	}
	if err != nil {
		return err
	}
	_, err = f.WriteAt(s.b, s.first*slotSize)
	return errors.Join(err, f.Close())
}
