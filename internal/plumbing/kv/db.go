package kv

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/bbolt"

	"amqpd/internal/plumbing/disk"
)

// Limits for one transaction. bbolt splits pages only on commit, so a transaction's cost is quadratic
// in its number of changes.
const (
	txChanges = 4096
	txBytes   = 4 << 20
)

// Suffixes of the auxiliary files next to a DB's file.
const (
	damagedSuffix = ".damaged"
	markerSuffix  = ".opening"
)

// fatalOpenings is the number of consecutive processes that must die while verifying a file before it
// counts as damaged. A single process may have been killed for another reason.
const fatalOpenings = 2

// Options configures a DB.
type Options struct {
	Log *slog.Logger // receives damage reports and the start and end of failures; may be nil
	// MayWrite, if not nil, is called before each write, and an error from it fails the write. It
	// keeps expendable state from using up the last space on a disk.
	MayWrite func() error
	// Mapped is the size in bytes that the file may reach, if that is above 128 MiB. Pages that are read
	// beyond this size stay in the resident memory of the process.
	Mapped int
}

// DB is a key-value store in one file. It is safe for concurrent use; calls are serialized.
//
// The file is opened by the first call that needs it, and is created, with its directory, by the first
// write. No error is permanent: the next call tries again. After an error that wraps ErrDamaged, the
// DB is empty.
type DB struct {
	path string
	o    Options

	mu      sync.Mutex
	file    *file // nil while the file is closed
	summary summary
	failing bool // a failure was logged, and no write has succeeded since
	tried   bool // verifyPatiently was called
	closed  bool
}

// New returns a DB for the file at path, without accessing the disk.
func New(path string, o Options) *DB {
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	return &DB{path: path, o: o}
}

// Check verifies the file of a DB that is not open, without modifying it.
func Check(path string) error {
	_, err := verify(path)
	return err
}

// Write sets each key to its value, or deletes it if the value is nil. If a key appears more than
// once, the last change wins. Write sorts changes and commits them in that order, using several
// transactions if there are many. On success all changes are durable; on error any prefix of them may
// be.
func (db *DB) Write(changes []Pair) error {
	slices.SortStableFunc(changes, func(a, b Pair) int { return bytes.Compare(a.Key, b.Key) })
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.o.MayWrite != nil {
		if err := db.o.MayWrite(); err != nil {
			return db.failed(err)
		}
	}
	if err := db.open(true); err != nil {
		return db.failed(err)
	}
	for len(changes) > 0 {
		n := 0
		for size := 0; n < min(len(changes), txChanges) && size < txBytes; n++ {
			size += len(changes[n].Value)
		}
		var after summary
		err := db.file.update(func(tx *bbolt.Tx) (err error) {
			after, err = apply(tx, changes[:n], db.summary)
			return err
		})
		if err != nil {
			err = db.explain(err)
			db.drop() // after a failed commit, the file must be verified again
			return db.failed(err)
		}
		db.summary, changes = after, changes[n:]
	}
	if db.failing {
		db.failing = false
		db.o.Log.Info("the file can be written again", "file", db.path)
	}
	return nil
}

// Ascend calls f with the pairs whose key is at least from, in ascending order, until f returns false.
// The key and value are valid only during the call, and f must not use the DB.
func (db *DB) Ascend(from []byte, f func(key, value []byte) bool) error {
	return db.scan(func(c *bbolt.Cursor) ([]byte, []byte) { return c.Seek(from) }, (*bbolt.Cursor).Next, f)
}

// Descend is like Ascend, for the pairs whose key is less than before, in descending order.
func (db *DB) Descend(before []byte, f func(key, value []byte) bool) error {
	return db.scan(func(c *bbolt.Cursor) ([]byte, []byte) {
		if key, _ := c.Seek(before); key == nil {
			return c.Last()
		}
		return c.Prev()
	}, (*bbolt.Cursor).Prev, f)
}

func (db *DB) scan(first, next func(*bbolt.Cursor) ([]byte, []byte), f func(key, value []byte) bool) error {
	db.mu.Lock()
	defer db.mu.Unlock()
	if err := db.open(false); err != nil || db.summary.size == 0 {
		return db.failed(err)
	}
	err := db.file.view(func(tx *bbolt.Tx) error {
		c := tx.Bucket(pairsBucket).Cursor()
		for key, sealed := first(c); key != nil; key, sealed = next(c) {
			if value, _, err := unseal(key, sealed); err != nil || !f(key, value) {
				return err
			}
		}
		return nil
	})
	return db.failed(db.explain(err))
}

// explain returns the real cause of a transaction's error. After a fault in the mapping, only a new verification can say
// whether the file is damaged.
func (db *DB) explain(err error) error {
	if !db.file.faulted {
		return err
	}
	db.drop()
	_, err = db.verifyMarked()
	return cmp.Or(err, disk.Unreadable(syscall.EIO))
}

// Size returns the total size of all keys and values, as of the last successful call.
func (db *DB) Size() int64 {
	db.mu.Lock()
	defer db.mu.Unlock()
	return int64(db.summary.size)
}

// Clear deletes all pairs by removing the file.
func (db *DB) Clear() error {
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.closed {
		return fs.ErrClosed
	}
	db.drop()
	if err := os.Remove(db.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return db.failed(err)
	}
	db.summary = summary{}
	return nil
}

// Close closes the file. Later calls fail.
func (db *DB) Close() {
	db.mu.Lock()
	defer db.mu.Unlock()
	db.closed = true
	db.drop()
}

// drop closes the file if it is open. Every commit was synced, so a close error is ignored.
func (db *DB) drop() {
	if db.file != nil {
		_ = db.file.close()
		db.file = nil
	}
}

// open verifies and opens the file unless it is already open. A missing file is created only if create
// is set.
func (db *DB) open(create bool) (err error) {
	if db.closed {
		return fs.ErrClosed
	}
	if db.file != nil {
		return nil
	}
	switch _, err = os.Stat(db.path); {
	case err == nil:
		if db.summary, err = db.verifyPatiently(); err == nil {
			db.file, err = openFile(db.path, false, db.o.Mapped)
		}
		return err
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if db.summary = (summary{}); !create {
		return nil
	}
	if err := disk.Mkdir(filepath.Dir(db.path), 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if db.file, err = openFile(db.path, false, db.o.Mapped); err != nil {
		_ = os.Remove(db.path) // a partial file would look damaged
	}
	return err
}

// verifyPatiently is verifyMarked, whose first call waits for a device that does not answer. Most callers read their file
// once, at the start, and begin anew without it.
func (db *DB) verifyPatiently() (s summary, err error) {
	err = disk.RetryWhile(func(waited time.Duration, err error) bool {
		return !db.tried && waited < disk.RetryTimeout && errors.Is(err, syscall.EIO)
	}, func() (err error) {
		s, err = db.verifyMarked()
		return err
	})
	db.tried = true
	return s, err
}

// verifyMarked verifies the file while a marker exists next to it. The marker grows by one byte per
// attempt. It is not synced, because it only has to outlive the process, and failing to write it is
// ignored, so that the file stays readable on a full disk.
func (db *DB) verifyMarked() (summary, error) {
	marker := db.path + markerSuffix
	defer os.Remove(marker)
	attempts, _ := os.ReadFile(marker)
	if len(attempts) >= fatalOpenings {
		return summary{}, damaged("the process ended %d times while reading it", len(attempts))
	}
	_ = disk.WriteFile(marker, append(attempts, '.'), 0o640)
	return verify(db.path)
}

// failed logs err, sets the file aside if it is damaged, and returns err.
func (db *DB) failed(err error) error {
	if err == nil || db.closed {
		return err
	}
	if errors.Is(err, ErrDamaged) {
		db.drop()
		db.summary = summary{}
		if os.Rename(db.path, db.path+damagedSuffix) == nil {
			db.o.Log.Warn("a damaged file was set aside, and its content is lost; messages and definitions are not affected",
				"file", db.path, "kept_as", db.path+damagedSuffix, "error", err)
			return err
		}
	}
	if !db.failing {
		db.failing = true
		db.o.Log.Warn("a file is temporarily unusable; messages and definitions are not affected", "file", db.path, "error", err)
	}
	return err
}
