package store

import (
	"errors"
	"io"
	"path/filepath"
	"slices"

	"amqpd/internal/plumbing/disk"
)

// clockName is the file that says which clock the times in a data directory refer to. The store does not interpret it.
const clockName = "CLOCK"

// HasTimes reports whether Open has found anything that may depend on a clock: a live entry with an expiry or with details,
// or the folder of a stream.
func (s *Store) HasTimes() bool {
	if s.recovered.timed {
		return true
	}
	names, err := s.o.FS.List(filepath.Join(s.o.Dir, StreamsDir))
	return ignoreMissing(err) != nil || slices.ContainsFunc(names, func(name string) bool { return filepath.Ext(name) == "" })
}

// ReadClock returns what WriteClock has written, or nil. The caller must check it for damage.
func (s *Store) ReadClock() (content []byte, err error) {
	const maxSize = 4096
	err = disk.Retry(func() error {
		f, err := disk.Open(s.o.FS, filepath.Join(s.o.Dir, clockName))
		if err != nil {
			return ignoreMissing(err)
		}
		content, err = io.ReadAll(io.NewSectionReader(disk.Around(f), 0, maxSize))
		return errors.Join(err, f.Close())
	})
	return content, err
}

// WriteClock durably replaces the record of the clock. Calls must not overlap.
func (s *Store) WriteClock(content []byte) error {
	return writeWhole(s.o.FS, s.o.Dir, clockName, content)
}
