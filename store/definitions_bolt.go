package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"

	"amqpd/disk"
	"amqpd/kv"
)

// readBolt reads definitions.db of format 1, which was a file of bbolt beside a copy in blocks. It
// returns the definitions in the order of their keys, and up to where in the log they reach.
func readBolt(fsys disk.FS, dir string) (definitions []kv.Pair, reach LSN, err error) {
	path := filepath.Join(dir, definitionsName)
	if err := fsys.Reload(path); err != nil {
		return nil, 0, err
	}
	if _, system := fsys.(disk.SystemFS); !system { // bbolt can only map a file of the system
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

// temporaryCopy copies a file of fsys to the system's folder for temporary files.
func temporaryCopy(fsys disk.FS, path string) (string, error) {
	from, err := fsys.Open(path)
	if err != nil {
		return "", err
	}
	defer from.Close()
	to, err := os.CreateTemp("", "amqpd-definitions-")
	if err != nil {
		return "", fmt.Errorf("%w %s: no temporary file: %s", errReading, path, err.Error()) // unwrapped, or path would count as missing
	}
	_, err = io.Copy(to, io.NewSectionReader(from, 0, math.MaxInt64))
	if err = errors.Join(err, to.Close()); err != nil {
		return "", errors.Join(err, os.Remove(to.Name()))
	}
	return to.Name(), nil
}

// definitionsInBlocks is the upgrade to format 2. A checkpoint of format 1 came after a copy of the
// definitions that reaches as far, so the copy and the log have everything, and the file of bbolt is
// read only if the copy is missing or damaged. It can be done again.
func definitionsInBlocks(fsys disk.FS, dir string) error {
	t := newDefinitionsTable(fsys, dir)
	own, copied := &t.files[0], &t.files[1]
	if t.readRuns(own, everything) == nil && len(own.runs) > 0 {
		return nil // done before a crash
	}
	own.runs = nil
	if t.readRuns(copied, everything) == nil && len(copied.runs) > 0 {
		return t.copy(own, copied)
	}
	definitions, reach, err := readBolt(fsys, dir)
	switch {
	case errors.Is(err, ErrCorrupt):
		return fmt.Errorf("%s is damaged and has no intact copy; nothing was changed. Take it from a backup, or run "+
			"amqpd check --repair, which keeps only the definitions that the log still has: %w", definitionsName, err)
	case err != nil:
		return ignoreMissing(err)
	case reach == 0:
		return fsys.Remove(filepath.Join(dir, definitionsName)) // it is empty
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
