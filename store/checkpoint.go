package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"path/filepath"
	"slices"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/varint"
)

// checkpoint is the content of the root file: the segment at which replay starts, the runs that hold
// the entries of earlier segments, and the queue states. The queue states are at least as recent as
// the start of the replay.
type checkpoint struct {
	replay uint32            // the first segment to replay
	base   LSN               // base LSN of that segment, or less if it was not started
	clean  bool              // the store was closed cleanly
	serial uint64            // incremented for each checkpoint
	folded LSN               // definitions up to this LSN are in the table
	ends   map[uint32]uint32 // end offsets of the segments before replay
	runs   []*run
	moved  []movedMessage // only in a checkpoint that was read
}

// movedMessage maps the position of a carried message to its current location.
type movedMessage struct{ pos, now Pos }

// checkpointNames lists the checkpoint files. Two copies are written, one after the other, because
// losing the checkpoint would lose every queue.
var checkpointNames = []string{"checkpoint", "checkpoint.copy"}

const (
	// queuesAtOnce is the number of queues encoded per acquisition of the index lock.
	queuesAtOnce = 512
	rootVersion  = 1
)

// write replaces both copies of the checkpoint in dir and returns the number of bytes written. x must
// include every record before c.replay. A file is renamed into place only after approve, which waits
// until everything in x is synced: a checkpoint must never be ahead of the log.
func (c *checkpoint) write(fsys disk.FS, dir string, x *index, moved iter.Seq[movedMessage], approve func() error) (bytes uint64, err error) {
	for _, name := range checkpointNames {
		err := replaceFile(fsys, filepath.Join(dir, name), func(f disk.File) error {
			w := newBlockWriter(f)
			c.writeRoot(w)
			c.writeSegments(w)
			c.writeRuns(w)
			writeQueues(w, x)
			writeDropped(w, x)
			writeMoved(w, moved)
			n, err := w.finish()
			bytes += uint64(n)
			if err != nil {
				return err
			}
			return approve()
		})
		if err != nil {
			return bytes, err
		}
	}
	return bytes, fsys.SyncDir(dir)
}

func (c *checkpoint) writeRoot(w *blockWriter) {
	w.p = binary.LittleEndian.AppendUint32(w.p, rootVersion)
	w.p = binary.LittleEndian.AppendUint32(w.p, c.replay)
	w.p = binary.LittleEndian.AppendUint64(w.p, uint64(c.base))
	clean := byte(0)
	if c.clean {
		clean = 1
	}
	w.p = append(w.p, clean)
	w.p = binary.LittleEndian.AppendUint64(w.p, c.serial)
	w.p = binary.LittleEndian.AppendUint64(w.p, uint64(c.folded))
	w.flush(blockHeader{typ: blockRoot})
}

func (c *checkpoint) writeSegments(w *blockWriter) {
	for id, end := range c.ends {
		w.p = binary.AppendUvarint(w.p, uint64(id))
		w.p = binary.AppendUvarint(w.p, uint64(end))
	}
	w.flush(blockHeader{typ: blockSegments, count: uint32(len(c.ends))})
}

func (c *checkpoint) writeRuns(w *blockWriter) {
	for _, r := range c.runs {
		for _, v := range [...]uint64{uint64(r.number), uint64(r.first), uint64(r.last), uint64(r.bytes), uint64(r.entries)} {
			w.p = binary.AppendUvarint(w.p, v)
		}
	}
	w.flush(blockHeader{typ: blockRuns, count: uint32(len(c.runs))})
}

// writeQueues writes the queue states, releasing the index lock between batches. A queue created in
// the meantime is recovered by the replay.
func writeQueues(w *blockWriter, x *index) {
	ids := queuesByFirst{}
	x.mu.Lock()
	for id, q := range x.queues {
		ids[q.first] = append(ids[q.first], id)
	}
	x.mu.Unlock()
	for first, some := range ids.batches {
		x.mu.Lock()
		previous, n := uint64(0), uint32(0)
		for _, id := range some {
			q := x.queues[id]
			if q == nil {
				continue
			}
			w.p = binary.AppendUvarint(w.p, id-previous)
			w.p = binary.AppendUvarint(w.p, q.next)
			w.p = binary.AppendUvarint(w.p, q.delivered)
			w.p = q.settled.append(w.p)
			previous = id
			n++
		}
		x.mu.Unlock()
		w.flush(blockHeader{typ: blockQueues, count: n, queue: uint64(first)})
	}
}

// writeDropped writes the tombstones, like writeQueues.
func writeDropped(w *blockWriter, x *index) {
	ids := queuesByFirst{}
	x.eachDropped(func(id uint64, t tombstone) { ids[t.first] = append(ids[t.first], id) })
	for first, some := range ids.batches {
		x.mu.Lock()
		for _, id := range some {
			w.p = binary.AppendUvarint(w.p, id)
			w.p = binary.AppendUvarint(w.p, uint64(x.dropped[id].last))
		}
		x.mu.Unlock()
		w.flush(blockHeader{typ: blockDropped, count: uint32(len(some)), queue: uint64(first)})
	}
}

// queuesByFirst groups queues by their first segment. A checkpoint has that segment in the header of a block, where
// older releases ignore it.
type queuesByFirst map[uint32][]uint64

// batches yields the queues for each block, in ascending order.
func (m queuesByFirst) batches(yield func(first uint32, queues []uint64) bool) {
	for _, first := range slices.Sorted(maps.Keys(m)) {
		slices.Sort(m[first])
		for some := range slices.Chunk(m[first], queuesAtOnce) {
			if !yield(first, some) {
				return
			}
		}
	}
}

func writeMoved(w *blockWriter, moved iter.Seq[movedMessage]) {
	var last movedMessage
	n := uint32(0)
	for m := range moved {
		if n == blockTarget/4 {
			w.flush(blockHeader{typ: blockMoved, count: n})
			last, n = movedMessage{}, 0
		}
		w.p = binary.AppendVarint(w.p, int64(m.pos-last.pos))
		w.p = binary.AppendVarint(w.p, int64(m.now-last.now))
		last = m
		n++
	}
	if n > 0 {
		w.flush(blockHeader{typ: blockMoved, count: n})
	}
}

// readCheckpoint loads the newer copy of the checkpoint into the index. If one copy is damaged, it
// reports the damage and uses the other. It returns nil if neither exists.
func (s *Store) readCheckpoint() (*checkpoint, error) {
	var newest *checkpoint
	var err error
	for _, name := range checkpointNames {
		x := newIndex()
		c, failure := readCheckpointFile(s.o.FS, filepath.Join(s.files.dir, name), x)
		switch {
		case failure == nil && newest == nil:
			s.index.queues, s.index.dropped = x.queues, x.dropped
			newest = c
		case failure == nil && newest.serial < c.serial:
			s.damage(Damage{File: inLog(checkpointNames[0]), What: "older than its copy; no data is lost", remedy: setAside})
			s.index.queues, s.index.dropped = x.queues, x.dropped
			newest = c
		case failure == nil:
		case errors.Is(failure, ErrCorrupt):
			s.damage(Damage{File: inLog(name), What: failure.Error(), remedy: setAside})
			err = failure
		case !errors.Is(failure, fs.ErrNotExist):
			return nil, failure
		}
	}
	if newest == nil && err != nil {
		return nil, fmt.Errorf("%w: both copies of the checkpoint: restore the directory from a backup, "+
			"or run amqpd check --repair: %w", ErrCorrupt, err)
	}
	return newest, nil
}

func readCheckpointFile(fsys disk.FS, path string, x *index) (*checkpoint, error) {
	b, f, err := openBlocks(fsys, path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	c := &checkpoint{ends: map[uint32]uint32{}}
	err = b.each(func(int64) error {
		return c.readBlock(b.blockHeader, new(varint.NewReader(b.payload)), x, b.blocks == 1)
	})
	if err == nil && c.replay == 0 {
		err = b.damaged(0)
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}

// readBlock decodes one block into c and x. The first block must be the root block.
func (c *checkpoint) readBlock(h blockHeader, d *varint.Reader, x *index, first bool) error {
	if first != (h.typ == blockRoot) {
		return errPayload
	}
	switch h.typ {
	case blockRoot:
		if d.Uint32() != rootVersion {
			return errPayload
		}
		c.replay, c.base, c.clean = d.Uint32(), LSN(d.Uint64()), d.Uint8() == 1
		c.serial, c.folded = d.Uint64(), LSN(d.Uint64())
	case blockSegments:
		for n := h.count; n > 0 && !d.Failed(); n-- {
			id := uint32(d.Uvarint())
			c.ends[id] = uint32(d.Uvarint())
		}
	case blockRuns:
		for n := h.count; n > 0 && !d.Failed(); n-- {
			r := &run{number: uint32(d.Uvarint()), first: uint32(d.Uvarint()), last: uint32(d.Uvarint())}
			r.bytes, r.entries = int64(d.Uvarint()), int(d.Uvarint())
			c.runs = append(c.runs, r)
		}
	case blockQueues:
		id := uint64(0)
		for n := h.count; n > 0 && !d.Failed(); n-- {
			id += d.Uvarint()
			x.queues[id] = &queueState{next: d.Uvarint(), delivered: d.Uvarint(), settled: readSettled(d), first: uint32(h.queue)}
		}
	case blockDropped:
		for n := h.count; n > 0 && !d.Failed(); n-- {
			id := d.Uvarint()
			x.dropped[id] = tombstone{first: uint32(h.queue), last: uint32(d.Uvarint())}
		}
	case blockMoved:
		var last movedMessage
		for n := h.count; n > 0 && !d.Failed(); n-- {
			last.pos += Pos(d.Varint())
			last.now += Pos(d.Varint())
			c.moved = append(c.moved, last)
		}
	default:
		return errPayload
	}
	return payloadError(d)
}
