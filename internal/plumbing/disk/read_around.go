package disk

import (
	"errors"
	"io"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	// readBlock is the size of a page cache page, which is read or fails as a unit.
	readBlock = 4 << 10
	// A block is bad after badAttempts failed reads, badPause apart, each right after a successful read elsewhere.
	badAttempts = 8
	badPause    = time.Millisecond
)

// deviceReader is a file that can bypass the page cache, which says nothing about the state of the device.
type deviceReader interface {
	// readDevice is ReadAt from the device, for one aligned sector or readBlock.
	readDevice(p []byte, off int64) (int, error)
	// neighbourReadable reports whether the device delivers data of another file.
	neighbourReadable() bool
}

// ReadAround is like f.ReadAt, for checksummed data. It is the one place that tells damage from a failed read.
//
// A block that keeps failing while the device delivers other blocks is damaged: a bad sector, or one that fails a
// btrfs checksum. It reads as zeros, which the caller's checksums reject, so that the data around it is not lost.
// Any other failure wraps ErrUnreadable.
func ReadAround(f io.ReaderAt, p []byte, off int64) (int, error) {
	return new(BadBlocks).read(f, p, off, 0)
}

// Around returns a reader that reads f with ReadAround.
func Around(f io.ReaderAt) io.ReaderAt { return new(BadBlocks).Around(f, 0) }

// BadBlocks remembers since when the blocks of one file have been bad. The zero value knows of none. It is safe for
// concurrent use.
type BadBlocks struct {
	mu    sync.Mutex
	since map[int64]time.Time // by block number
}

// Around returns a reader that reads f like ReadAround, except that a block is ErrUnreadable until it has been bad for
// grace. It is for callers that drop damaged data, and can wait.
func (b *BadBlocks) Around(f io.ReaderAt, grace time.Duration) io.ReaderAt {
	return around{b, f, grace}
}

type around struct {
	bad   *BadBlocks
	f     io.ReaderAt
	grace time.Duration
}

func (a around) ReadAt(p []byte, off int64) (int, error) { return a.bad.read(a.f, p, off, a.grace) }

// Any reports whether a block was found bad, and has not been read since.
func (b *BadBlocks) Any() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.since) > 0
}

// age notes that the block at off is bad, and returns for how long it has been.
func (b *BadBlocks) age(off int64) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.since == nil {
		b.since = map[int64]time.Time{}
	}
	if b.since[off/readBlock].IsZero() {
		b.since[off/readBlock] = time.Now()
	}
	return time.Since(b.since[off/readBlock])
}

// forget notes that n bytes at off were read.
func (b *BadBlocks) forget(off int64, n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for block := off / readBlock; len(b.since) > 0 && block*readBlock < off+int64(n); block++ {
		delete(b.since, block)
	}
}

func (b *BadBlocks) read(f io.ReaderAt, p []byte, off int64, grace time.Duration) (int, error) {
	n, err := f.ReadAt(p, off)
	if !errors.Is(err, syscall.EIO) || errors.Is(err, ErrUnreadable) {
		b.forget(off-off%readBlock, n)
		return n, Unreadable(err)
	}
	failure, early := Unreadable(err), false
	for n, err = 0, nil; n < len(p) && err == nil; {
		at := off + int64(n)
		var got int
		got, err = readOneBlock(f, p[n:min(len(p), n+readBlock-int(at%readBlock))], at)
		if errors.Is(err, errBadBlock) {
			early, err = b.age(at) < grace || early, nil
		}
		n += got
	}
	if early {
		return 0, failure
	}
	return n, Unreadable(err)
}

var errBadBlock = errors.New("bad block")

// readOneBlock reads p, which lies within one block. With errBadBlock, p has zeros in place of the bad sectors.
func readOneBlock(f io.ReaderAt, p []byte, off int64) (int, error) {
	n, err := f.ReadAt(p, off)
	if !errors.Is(err, syscall.EIO) {
		return n, err
	}
	block, skip := make([]byte, readBlock), int(off%readBlock)
	start := off - int64(skip)
	for range badAttempts {
		if !readableElsewhere(f, start) {
			return 0, err
		}
		n, err = readDevice(f, block, start) // the cached read may have failed on a neighbouring block
		if n >= skip+len(p) {
			err = nil
		}
		if !errors.Is(err, syscall.EIO) {
			return copy(p, block[skip:max(n, skip)]), err
		}
		time.Sleep(badPause)
	}
	clear(block)
	if d, can := f.(deviceReader); can { // long-synced sectors may lie next to one whose write failed
		for at := 0; at < readBlock; at += SectorSize {
			_, _ = d.readDevice(block[at:at+SectorSize], start+int64(at))
		}
	}
	return copy(p, block[skip:]), errBadBlock
}

func readDevice(f io.ReaderAt, p []byte, off int64) (int, error) {
	if d, can := f.(deviceReader); can {
		return d.readDevice(p, off)
	}
	return f.ReadAt(p, off)
}

// readableElsewhere reports whether the device delivers a block of f other than the one at bad. Zeros prove nothing,
// because a hole is read without the device. If f has no other data, another file decides.
func readableElsewhere(f io.ReaderAt, bad int64) bool {
	block, failed := make([]byte, readBlock), false
	for _, distance := range []int64{-1, 1, -16, 16, -512, 512, -bad / readBlock} {
		at := bad + distance*readBlock
		if at < 0 || at == bad {
			continue
		}
		n, err := readDevice(f, block, at)
		if hasData(block[:n]) {
			return true
		}
		failed = failed || err != nil && !errors.Is(err, io.EOF)
	}
	d, can := f.(deviceReader)
	return !failed && (!can || d.neighbourReadable())
}

func hasData(p []byte) bool { return slices.ContainsFunc(p, func(b byte) bool { return b != 0 }) }

// WriteOver is like f.WriteAt, for a range with bad blocks. The kernel reads a cache page before modifying part of it,
// which fails there, but it replaces a whole block without reading it. The rest of a bad block becomes zeros.
func WriteOver(f File, p []byte, off int64) error {
	_, err := f.WriteAt(p, off)
	if !errors.Is(err, syscall.EIO) {
		return err
	}
	size, err := f.Size()
	if err != nil {
		return err
	}
	start, end := off-off%readBlock, off+int64(len(p))
	whole := make([]byte, max(end, min(size, (end+readBlock-1)/readBlock*readBlock))-start)
	if _, err := ReadAround(f, whole, start); errors.Is(err, ErrUnreadable) {
		return err
	}
	copy(whole[off-start:], p)
	err = f.Reload()
	for at := 0; err == nil && at < len(whole); at += readBlock {
		_, err = f.WriteAt(whole[at:min(at+readBlock, len(whole))], start+int64(at))
	}
	return err
}
