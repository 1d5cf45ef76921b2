package cluster

import (
	"errors"
	"path/filepath"
	"strings"

	"amqpd/internal/plumbing/disk"
)

// DamagedSuffix is appended to the names of files that were set aside. ForceBoot may need them. They
// are removed if the log is damaged again after the node has rejoined.
const DamagedSuffix = ".damaged"

// setAside replaces a damaged Raft log with one that contains only keyDamaged, and renames the old log
// files and snapshots. The new file is created first, and skips a number. While any old file keeps its
// name, the sequence therefore has a gap, so a crash midway still leaves a log that counts as damaged.
// Numbers are never reused, so no file overwrites one that was set aside earlier.
func setAside(fs disk.FS, dir string) error {
	numbers, err := raftFiles(fs, dir, logSuffix)
	if err != nil {
		return err
	}
	next := uint32(0)
	if len(numbers) > 0 {
		newest := numbers[len(numbers)-1]
		if err := removeOlder(fs, dir, newest); err != nil {
			return err
		}
		next = newest + 2
	}
	if err := writeDamaged(fs, dir, next); err != nil {
		return err
	}
	if err := fs.SyncDir(dir); err != nil {
		return err
	}
	names, err := fs.List(dir)
	for _, name := range names {
		if path := filepath.Join(dir, name); strings.HasSuffix(name, snapshotSuffix) {
			err = errors.Join(err, fs.Rename(path, path+DamagedSuffix))
		}
	}
	if err = errors.Join(err, fs.SyncDir(dir)); err != nil {
		return err // a node whose log looks undamaged would remove the remaining snapshots
	}
	for _, number := range numbers {
		path := raftFileName(dir, number)
		err = errors.Join(err, fs.Rename(path, path+DamagedSuffix))
	}
	return errors.Join(err, fs.SyncDir(dir))
}

// removeOlder removes files that were set aside earlier, if the newest log file shows that the node
// has rejoined since and so has resynced from the others. A file just created by setAside does not
// show that.
func removeOlder(fs disk.FS, dir string, newest uint32) error {
	r := &salvaged{stable: map[string][]byte{}}
	if err := r.read(fs, raftFileName(dir, newest), newest); err != nil || r.stable[keyCluster] == nil {
		return err
	}
	names, err := fs.List(dir)
	for _, name := range names {
		if strings.HasSuffix(name, DamagedSuffix) {
			err = errors.Join(err, fs.Remove(filepath.Join(dir, name)))
		}
	}
	return err
}

// writeDamaged creates a log file that contains only keyDamaged.
func writeDamaged(fs disk.FS, dir string, number uint32) error {
	f, err := fs.Create(raftFileName(dir, number))
	if err != nil {
		return err
	}
	b := appendSet(beginBatch(nil), keyDamaged, []byte{1})
	endBatch(b, number, 0)
	if _, err = f.WriteAt(b, 0); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}
