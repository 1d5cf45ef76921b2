package disk

import (
	"errors"
	"io"
	"syscall"
	"time"
)

// The kernel reads a block that is not cached before it changes a part of it, and reports a failure of that read as a
// failed write. A failed write stops a node, and must not be repeated. So a File reads such blocks first.

// edges returns a byte of each block that a write of n bytes at off changes in part, and whose rest may have data. It
// returns -1 for an end of the write that is aligned.
func edges(off int64, n int) [2]int64 {
	at, end := [2]int64{-1, -1}, off+int64(n)
	if n > 0 && off%readBlock != 0 {
		at[0] = off - off%readBlock
	}
	if n > 0 && end%readBlock != 0 && end-end%readBlock != at[0] {
		at[1] = end
	}
	return at
}

// readEdge brings the block of an edge into the page cache. It leaves all errors but those of the device to the write.
func readEdge(f io.ReaderAt, at int64) error {
	if at < 0 {
		return nil
	}
	_, err := f.ReadAt(make([]byte, 1), at)
	if errors.Is(err, syscall.EIO) {
		return Unreadable(err)
	}
	return nil
}

// readEdges reads the blocks that the kernel would read for a write.
func readEdges(f io.ReaderAt, off int64, n int) error {
	for _, at := range edges(off, n) {
		if err := readEdge(f, at); err != nil {
			return err
		}
	}
	return nil
}

// WriteAt is f.WriteAt, except that it does not fail forever next to a bad block. Once that has been bad for grace, it is
// written anew, with the content that readers get of it. Nothing else may write to f meanwhile.
func (b *BadBlocks) WriteAt(f File, p []byte, off int64, grace time.Duration) (int, error) {
	n, err := f.WriteAt(p, off)
	if !errors.Is(err, ErrUnreadable) {
		return n, err
	}
	for _, at := range edges(off, len(p)) {
		if readEdge(f, at) == nil {
			continue
		}
		if err := b.renew(f, at-at%readBlock, grace); err != nil {
			return 0, err
		}
	}
	return f.WriteAt(p, off)
}

// renew writes the block at start as a whole, which needs no read, and keeps the size of f.
func (b *BadBlocks) renew(f File, start int64, grace time.Duration) error {
	size, err := f.Size()
	if err != nil || size <= start {
		return err
	}
	block := make([]byte, readBlock)
	if _, err := b.read(f, block[:min(size-start, readBlock)], start, grace); err != nil {
		return err
	}
	if _, err := f.WriteAt(block, start); err != nil || size >= start+readBlock {
		return err
	}
	return f.Truncate(size)
}
