package store

import (
	"errors"
	"fmt"
	"syscall"

	"amqpd/disk"
	"amqpd/store/internal/permuted"
)

// openSegment opens the file of a segment. A sorted one reads as it did before it was sorted.
func openSegment(fsys disk.FS, path string) (disk.File, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	return asSegment(f, path)
}

// openExactly is openSegment with readExactly from the first read on.
func openExactly(fsys disk.FS, path string) (disk.File, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	readExactly(f)
	return asSegment(f, path)
}

// asSegment tells a sorted file from a plain one. It closes f if it fails.
func asSegment(f disk.File, path string) (disk.File, error) {
	header := make([]byte, segmentHeaderSize)
	_, _ = f.ReadAt(header, 0) // permuted.Open meets an error again
	if _, plain := parseSegmentHeader(header); plain {
		return f, nil
	}
	sorted, err := permuted.Open(f)
	if errors.Is(err, syscall.EIO) { // a bad sector is damage of a plain file, but a disk that reads nothing may recover
		_, err = disk.ReadAround(f, make([]byte, readFirst), 0)
	}
	switch {
	case sorted != nil:
		return sorted, nil
	case err == nil || errors.Is(err, permuted.ErrPlain):
		return f, nil
	}
	return nil, errors.Join(fmt.Errorf("%w %s: %w", errReading, path, err), f.Close())
}

func isSorted(f disk.File) bool {
	_, is := f.(*permuted.File)
	return is
}

// readExactly turns off the kernel's read-ahead for a file. That can put megabytes ahead of a commit at the disk,
// and readers know better what comes next.
func readExactly(f disk.File) {
	if c, can := f.(disk.CacheReader); can {
		c.ReadExactly()
	}
}
