package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/kv"
)

// readBolt reads the definitions.db of format 1, a bbolt file that had a block file as its copy. It
// returns the definitions in key order and the LSN that they cover.
func readBolt(fsys disk.FS, dir string) (definitions []kv.Pair, reach LSN, err error) {
	path := filepath.Join(dir, definitionsName)
	if err := fsys.Reload(path); err != nil {
		return nil, 0, err
	}
	if _, system := fsys.(disk.SystemFS); !system { // bbolt can only mmap a real file
		if path, err = temporaryCopy(fsys, path); err != nil {
			return nil, 0, err
		}
		defer os.Remove(path)
	}
	buckets, err := kv.ReadBuckets(path, "definitions", "state")
	if errors.Is(err, kv.ErrDamaged) {
		return nil, 0, fmt.Errorf("%w: definitions of format 1: %w", ErrCorrupt, err)
	}
	for _, p := range buckets["state"] {
		if string(p.Key) == "lsn" && len(p.Value) == 8 {
			reach = LSN(binary.BigEndian.Uint64(p.Value))
		}
	}
	if reach == 0 && len(buckets["definitions"]) > 0 {
		return nil, 0, fmt.Errorf("%w: definitions of format 1 lack their position in the log", ErrCorrupt)
	}
	return buckets["definitions"], reach, err
}

// temporaryCopy copies a file from fsys to the system's temporary directory.
func temporaryCopy(fsys disk.FS, path string) (string, error) {
	from, err := fsys.Open(path)
	if err != nil {
		return "", err
	}
	defer from.Close()
	to, err := os.CreateTemp("", "amqpd-definitions-")
	if err != nil {
		return "", fmt.Errorf("%w %s: no temporary file: %s", errReading, path, err.Error()) // not wrapped, or path would appear to be missing
	}
	_, err = io.Copy(to, io.NewSectionReader(from, 0, math.MaxInt64))
	if err = errors.Join(err, to.Close()); err != nil {
		return "", errors.Join(err, os.Remove(to.Name()))
	}
	return to.Name(), nil
}

// definitionsInBlocks upgrades a directory to format 2. Format 1 brought the copy of the definitions
// up to date before each checkpoint, so the copy and the log together are complete. The bbolt file is
// read only if the copy is missing or damaged. The upgrade is idempotent.
func definitionsInBlocks(fsys disk.FS, dir string) error {
	t := newDefinitionsTable(fsys, dir)
	own, copied := &t.files[0], &t.files[1]
	if t.readRuns(own, everything) == nil && len(own.runs) > 0 {
		return nil // already upgraded before a crash
	}
	own.runs = nil
	if t.readRuns(copied, everything) == nil && len(copied.runs) > 0 {
		return t.copy(own, copied)
	}
	definitions, reach, err := readBolt(fsys, dir)
	switch {
	case errors.Is(err, ErrCorrupt):
		return fmt.Errorf("%s is damaged and has no intact copy; nothing was changed. Take it from a backup, or run "+
			"amqpd check --repair, which keeps only the definitions still in the log: %w", definitionsName, err)
	case err != nil:
		return ignoreMissing(err)
	case reach == 0:
		return fsys.Remove(filepath.Join(dir, definitionsName)) // the file is empty
	}
	each := func(f func(key, value []byte) error) error {
		for _, p := range definitions {
			if err := f(p.Key, p.Value); err != nil {
				return err
			}
		}
		return nil
	}
	return errors.Join(t.write(copied, reach, each), t.write(own, reach, each))
}
