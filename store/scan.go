package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/rollback"
)

// scanBuffer is a scanner's usual read size.
const scanBuffer = 1 << 20

// scanner reads the records of a segment file in order.
type scanner struct {
	f       io.ReaderAt
	segment uint32
	off     uint32 // offset of the next record
	end     uint32 // end of the records, or the file size if the end is unknown

	// skipMessages skips message payloads. Their checksums are verified when they are read, and a
	// wrong length makes the next record invalid.
	skipMessages bool

	trusting bool // accept records with a bad checksum; see guardChecksum

	readSize int // in bytes

	// err is the first failed read. It ends the scan, so that no search takes it for the absence of a record.
	err error

	buf   []byte // buffered file contents, beginning at start
	start uint32
	mem   []byte // backing array of buf; grown for large records
}

func newScanner(f io.ReaderAt, segment, end uint32) *scanner {
	return &scanner{f: f, segment: segment, off: segmentHeaderSize, end: end, readSize: scanBuffer}
}

// scan returns a scanner that honours the store's guard settings.
func (s *Store) scan(f io.ReaderAt, segment, end uint32) *scanner {
	sc := newScanner(f, segment, end)
	sc.trusting = s.o.off(guardChecksum)
	return sc
}

// need fills buf with n bytes starting at off, or with as many as remain before end.
func (s *scanner) need(n int) error {
	if s.err != nil {
		return s.err
	}
	if s.off >= s.start && int(s.off-s.start) <= len(s.buf) {
		s.buf = s.buf[s.off-s.start:]
		s.start = s.off
	} else {
		s.buf, s.start = nil, s.off
	}
	n = min(n, int(s.end-s.off))
	if len(s.buf) >= n {
		return nil
	}
	want := min(max(n, s.readSize), int(s.end-s.off))
	if len(s.mem) < want {
		mem := make([]byte, want)
		copy(mem, s.buf)
		s.mem = mem
	} else {
		copy(s.mem, s.buf)
	}
	got, err := disk.ReadAround(s.f, s.mem[len(s.buf):want], int64(s.off)+int64(len(s.buf)))
	s.buf = s.mem[:len(s.buf)+got]
	if err == nil || errors.Is(err, io.EOF) {
		return nil // the file may be shorter than its allocated size
	}
	s.err = fmt.Errorf("%w log segment %d: %w", errReading, s.segment, err)
	return s.err
}

// next returns the record at off and advances past it. The payload is valid until the next call. If
// there is no valid record, next leaves off unchanged and returns errEnd, errBad or, for a record that
// extends beyond end, errShort.
func (s *scanner) next() (record, error) {
	if err := s.need(recordHeaderSize); err != nil {
		return record{}, err
	}
	k, more, n, err := parseRecordHeader(s.buf, s.segment, int(s.end-s.off)-recordHeaderSize)
	if k >= kindCount && s.hasValidSum(n) { // like a failed read, this is no damage that could be skipped
		s.err = fmt.Errorf("%w log segment %d: record of %v: %w", errReading, s.segment, k, rollback.ErrLaterRelease)
	}
	if s.err != nil {
		return record{}, s.err
	}
	if err != nil {
		if len(s.buf) == 0 || errors.Is(err, errShort) {
			err = errEnd
		}
		return record{}, err
	}
	if k == kindMessage && s.skipMessages {
		r := record{off: s.off, kind: k, more: more}
		s.off += recordHeaderSize + uint32(n)
		return r, nil
	}
	if err := s.need(recordHeaderSize + n); err != nil {
		return record{}, err
	}
	r, err := parseRecord(s.buf, s.segment, s.off, n)
	if err != nil && (err != errSum || !s.trusting) {
		return record{}, err
	}
	s.off += uint32(r.size())
	return r, nil
}

// hasValidSum reports whether the record at off, whose payload has n bytes, matches its checksum.
func (s *scanner) hasValidSum(n int) bool {
	size := recordHeaderSize + n
	if size > int(s.end-s.off) || s.need(size) != nil || len(s.buf) < size {
		return false
	}
	return binary.LittleEndian.Uint32(s.buf) == crc32.Update(s.off, castagnoli, s.buf[4:size])
}

// resync advances off to the next intact record, or to end if there is none.
func (s *scanner) resync() error {
	life := []byte{byte(s.segment), byte(s.segment >> 8), byte(s.segment >> 16)}
	for s.off++; s.off < s.end; {
		if err := s.need(scanBuffer); err != nil {
			return err
		}
		if len(s.buf) < recordHeaderSize {
			break
		}
		// The life field is the last part of a header, so search for it from the first offset at which
		// a header could end.
		i := bytes.Index(s.buf[recordHeaderSize-len(life):], life)
		if i < 0 {
			s.off += uint32(len(s.buf) - recordHeaderSize + 1)
			continue
		}
		s.off += uint32(i)
		if s.atIntactRecord() {
			return nil
		}
		s.off++
	}
	s.off = s.end
	return s.err
}

// atIntactRecord reports whether an intact record starts at off.
func (s *scanner) atIntactRecord() bool {
	if s.need(recordHeaderSize) != nil {
		return false
	}
	_, _, n, err := parseRecordHeader(s.buf, s.segment, int(s.end-s.off)-recordHeaderSize)
	if err != nil || s.need(recordHeaderSize+n) != nil {
		return false
	}
	_, err = parseRecord(s.buf, s.segment, s.off, n)
	return err == nil
}

// marksLater returns the lowest and highest synced LSN in the marks after off, or zeros if there are
// none. It advances off to the end.
func (s *scanner) marksLater() (lowest, highest LSN, err error) {
	found := false
	for {
		if err := s.resync(); err != nil || s.off >= s.end {
			return lowest, highest, err
		}
		for {
			r, err := s.next()
			if err != nil {
				break
			}
			lsn, err := parseMark(r.payload)
			if r.kind != kindMark || err != nil {
				continue
			}
			if !found {
				lowest, found = lsn, true
			}
			lowest, highest = min(lowest, lsn), max(highest, lsn)
		}
	}
}
