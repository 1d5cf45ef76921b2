package store

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"amqpd/internal/plumbing/disk"
)

const (
	// blockTarget is the payload size at which a block is ended. A reader holds one block in memory at
	// a time.
	blockTarget = 32 << 10
	// blockBuffer is the I/O size for block files.
	blockBuffer = 256 << 10
)

var errNoBlocks = errors.New("block file is incomplete or damaged")

// blockWriter writes a block file. The caller appends the current block's payload to p and ends the
// block with flush.
type blockWriter struct {
	f      disk.File
	p      []byte // unwritten bytes: finished blocks, then the current block
	open   int    // offset of the current block in p
	off    int64  // file offset of p
	blocks uint32
	err    error
}

func newBlockWriter(f disk.File) *blockWriter {
	w := &blockWriter{f: f}
	w.begin()
	return w
}

// begin makes room for the header of the next block.
func (w *blockWriter) begin() {
	w.open = len(w.p)
	w.p = append(w.p, make([]byte, blockHeaderSize)...)
}

// size returns the length of the current block's payload.
func (w *blockWriter) size() int { return len(w.p) - w.open - blockHeaderSize }

// flush ends the current block.
func (w *blockWriter) flush(h blockHeader) {
	sealBlock(w.p[w.open:], h)
	w.blocks++
	if len(w.p) >= blockBuffer {
		w.write()
	}
	w.begin()
}

// write writes the buffered bytes to the file.
func (w *blockWriter) write() {
	if w.err == nil {
		_, w.err = w.f.WriteAt(w.p, w.off)
	}
	w.off += int64(len(w.p))
	w.p = w.p[:0]
}

// finish writes the end block, syncs the file and returns its length.
func (w *blockWriter) finish() (int64, error) {
	sealBlock(w.p[w.open:], blockHeader{count: w.blocks, typ: blockEnd})
	w.write()
	if w.err != nil {
		return 0, w.err
	}
	return w.off, w.f.Sync()
}

// blockReader reads a block file.
type blockReader struct {
	f      io.ReaderAt
	name   string // used in error messages
	size   int64
	off    int64 // end offset of the current block
	blocks uint32

	blockHeader
	payload []byte // current block's payload; valid until the next call

	buf   []byte // buffered file contents, beginning at start
	start int64
	mem   []byte
}

func newBlockReader(f io.ReaderAt, name string, size int64) *blockReader {
	return &blockReader{f: f, name: name, size: size}
}

// openBlocks opens a block file. The caller closes the returned file.
func openBlocks(fsys disk.FS, path string) (*blockReader, disk.File, error) {
	f, err := disk.Open(fsys, path)
	if err != nil {
		return nil, nil, err
	}
	size, err := f.Size()
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return newBlockReader(f, filepath.Base(path), size), f, nil
}

// each calls f with the offset of every remaining block. An error from f means that the block has a
// valid checksum but is malformed.
func (r *blockReader) each(f func(at int64) error) error {
	for {
		at := r.off
		if ok, err := r.next(); err != nil || !ok {
			return err
		}
		if err := f(at); err != nil {
			return fmt.Errorf("%s at %d: %w: %w", r.name, at, ErrCorrupt, err)
		}
	}
}

// next advances to the next block and reports whether there is one. At the end of an intact file it
// returns false and no error.
func (r *blockReader) next() (bool, error) {
	at := r.off
	head, err := r.fetch(at, blockHeaderSize)
	if err != nil {
		return false, err
	}
	h, n := parseBlockHeader(head)
	if n > blockMax {
		return false, r.damaged(at)
	}
	block, err := r.fetch(at, blockHeaderSize+n)
	if err != nil {
		return false, err
	}
	if !blockIntact(block) {
		return false, r.damaged(at)
	}
	if h.typ == blockEnd {
		if h.count != r.blocks {
			return false, r.damaged(at)
		}
		return false, nil
	}
	r.blockHeader, r.payload = h, block[blockHeaderSize:]
	r.off = at + int64(len(block))
	r.blocks++
	return true, nil
}

// fetch returns n bytes of the file, starting at off.
func (r *blockReader) fetch(off int64, n int) ([]byte, error) {
	if off+int64(n) > r.size {
		return nil, r.damaged(off)
	}
	if off < r.start || off > r.start+int64(len(r.buf)) {
		r.buf, r.start = nil, off
	}
	r.buf = r.buf[off-r.start:]
	r.start = off
	if len(r.buf) >= n {
		return r.buf[:n], nil
	}
	want := int(min(int64(max(n, blockBuffer)), r.size-off))
	mem := r.mem
	if len(mem) < want {
		mem = make([]byte, want)
	}
	have := copy(mem, r.buf)
	switch _, err := disk.ReadAround(r.f, mem[have:want], off+int64(have)); {
	case errors.Is(err, io.EOF):
		return nil, r.damaged(off) // the file has shrunk
	case err != nil:
		return nil, fmt.Errorf("%w %s at %d: %w", errReading, r.name, off, err)
	}
	r.mem, r.buf = mem, mem[:want]
	return r.buf[:n], nil
}

func (r *blockReader) damaged(off int64) error {
	return fmt.Errorf("%s at %d: %w: %w", r.name, off, ErrCorrupt, errNoBlocks)
}
