package stream

import (
	"errors"
	"fmt"
	"io"
	"math"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/varint"
)

// A head starts with headMagic, its size (u32) and the CRC-32C of the rest (u32).
const (
	headMagic = "amqdseg1"
	headFixed = len(headMagic) + 8
)

// head is the state of a stream before the first record of a segment. With it, the earlier segments
// are not needed to recover the stream or to start a replica.
type head struct {
	state
	previous     uint64 // first position of the segment before, or 0
	previousSize int64  // size of that segment's file
	epochs       []Epoch
	tracking     tracking
}

func (h *head) encode() []byte {
	b := append(make([]byte, 0, 128), headMagic...)
	b = be.AppendUint64(b, 0)
	b = appendUvarints(b, h.position, h.offset, uint64(h.time), h.lastChunk, uint64(h.jumps),
		h.previous, uint64(h.previousSize), uint64(len(h.epochs)))
	for _, e := range h.epochs {
		b = appendUvarints(b, e.Epoch, e.First)
	}
	b = h.tracking.appendTo(b)
	be.PutUint32(b[headFixed-8:], uint32(len(b)))
	be.PutUint32(b[headFixed-4:], checksum(b[headFixed:]))
	return b
}

// headSize returns the size of the head that b starts with, or 0 if it starts with none.
func headSize(b []byte) int64 {
	if len(b) < headFixed || string(b[:len(headMagic)]) != headMagic {
		return 0
	}
	return int64(be.Uint32(b[headFixed-8:]))
}

var errBadHead = fmt.Errorf("%w: the head of a segment is invalid", errDamaged)

func parseHead(b []byte) (*head, error) {
	if len(b) < headFixed || headSize(b) != int64(len(b)) || be.Uint32(b[headFixed-4:]) != checksum(b[headFixed:]) {
		return nil, errBadHead
	}
	h, d := &head{}, varint.NewReader(b[headFixed:])
	h.position, h.offset, h.time, h.lastChunk = d.Uvarint(), d.Uvarint(), d.Int63(), d.Uvarint()
	jumps := d.Uvarint()
	h.jumps, h.previous, h.previousSize = uint32(jumps), d.Uvarint(), d.Int63()
	for i := range d.Count(1) {
		e := Epoch{Epoch: d.Uvarint(), First: d.Uvarint()}
		if e.First >= h.position || i > 0 && e.First <= h.epochs[i-1].First {
			return nil, errBadHead
		}
		h.epochs = append(h.epochs, e)
	}
	if d.Failed() || len(h.epochs) == 0 || jumps > math.MaxUint32 || !h.tracking.parse(d.Rest(), h.offset) {
		return nil, errBadHead
	}
	return h, nil
}

// readHead returns the head of the segment that begins at first, and its bytes.
func readHead(f disk.File, first uint64) (*head, []byte, error) {
	fixed := make([]byte, headFixed)
	if _, err := readAt(f, fixed, 0); err != nil {
		return nil, nil, err
	}
	size, err := f.Size()
	if err != nil {
		return nil, nil, disk.Unreadable(err)
	}
	if headSize(fixed) > size {
		return nil, nil, errBadHead
	}
	b := make([]byte, headSize(fixed))
	if _, err := readAt(f, b, 0); err != nil {
		return nil, nil, err
	}
	h, err := parseHead(b)
	if err != nil || h.position != first {
		return nil, nil, errBadHead
	}
	return h, b, nil
}

// readAt reads as much of p as the file has. Bad blocks read as zeros.
func readAt(f io.ReaderAt, p []byte, at int64) (int, error) {
	n, err := disk.ReadAround(f, p, at)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return n, err
}

// syncedHead returns the state at the end of the segment files. It shares memory with l. The caller
// holds mu.
func (l *Log) syncedHead() *head {
	h := &head{state: l.synced, tracking: l.syncedTracking, epochs: l.epochs[:l.epochIndex(l.synced.position-1)+1]}
	if i := l.segmentIndex(l.synced.position); i > 0 {
		h.previous, h.previousSize = l.segments[i-1].first, l.segments[i-1].end.place
	}
	return h
}

// Head returns the head of the first segment, from which Set.Create starts another replica.
func (l *Log) Head() ([]byte, error) {
	for {
		l.mu.Lock()
		g := l.segments[0]
		if g.start == 0 { // it has no file yet
			defer l.mu.Unlock()
			return l.syncedHead().encode(), nil
		}
		l.mu.Unlock()
		b, err := l.headOf(g)
		switch {
		case l.deleted.Load():
			return nil, ErrDeleted
		case g.gone.Load():
		case errors.Is(err, errDamaged), isMissing(err):
			return l.substituteHead(g.begin()), nil
		default:
			return b, err
		}
	}
}

func (l *Log) headOf(g *segment) ([]byte, error) {
	f, err := l.set.files.open(l.number, g)
	if err != nil {
		return nil, err
	}
	defer l.set.files.release(f)
	_, b, err := readHead(f.File, g.first)
	return b, err
}

// substituteHead returns a head for a segment that begins at a synced point. It has later sequences and stored
// offsets than the stream had there, which makes no difference once a replica has caught up.
func (l *Log) substituteHead(at point) []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.syncedHead()
	h.position, h.offset, h.time, h.lastChunk = at.position, at.offset, at.time, at.offset
	h.epochs, h.previous, h.previousSize = l.epochs[:l.epochIndex(at.position-1)+1], 0, 0
	return h.encode()
}
