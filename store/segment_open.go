package store

import (
	"errors"
	"fmt"

	"amqpd/internal/plumbing/disk"
	"amqpd/store/permuted"
)

// openSegment opens the file of a segment. A sorted one reads as it did before it was sorted.
func openSegment(fsys disk.FS, path string) (disk.File, error) {
	f, err := disk.Open(fsys, path)
	if err != nil {
		return nil, err
	}
	return asSegment(f, path)
}

// openExactly is openSegment with readExactly from the first read on.
func openExactly(fsys disk.FS, path string) (disk.File, error) {
	f, err := disk.Open(fsys, path)
	if err != nil {
		return nil, err
	}
	readExactly(f)
	return asSegment(f, path)
}

// openWhole is openSegment for a stopped node that reads every record. A sorted file is loaded into memory, because
// reading it in the order of the log would take a disk operation for each message.
func openWhole(fsys disk.FS, path string) (disk.File, error) {
	f, err := openSegment(fsys, path)
	if sorted, is := f.(*permuted.File); is {
		if err := sorted.Load(); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	return f, err
}

// asSegment tells a sorted file from a plain one, and never guesses after a failed read. It closes f if it fails.
func asSegment(f disk.File, path string) (disk.File, error) {
	header := make([]byte, segmentHeaderSize)
	if _, err := disk.ReadAround(f, header, 0); errors.Is(err, disk.ErrUnreadable) {
		return nil, errors.Join(fmt.Errorf("%w %s: %w", errReading, path, err), f.Close())
	}
	if _, plain := parseSegmentHeader(header); plain {
		return f, nil
	}
	sorted, err := permuted.Open(f)
	switch {
	case err == nil:
		return sorted, nil
	case errors.Is(err, permuted.ErrPlain):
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
