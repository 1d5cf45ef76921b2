package kv

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime/debug"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"amqpd/internal/plumbing/disk"
)

// ErrDamaged is wrapped by every error about invalid file contents.
var ErrDamaged = errors.New("damaged bbolt file")

func damaged(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrDamaged, fmt.Sprintf(format, args...))
}

const (
	// lockTimeout is how long to wait for another process to release the file. Without a timeout,
	// bbolt waits forever.
	lockTimeout = time.Second
	// growBy is the increment by which a file grows. bbolt's default of 16 MiB is far larger than most
	// of these files.
	growBy = 256 << 10
	// leastMapped is the minimum size of a file's memory mapping.
	leastMapped = 128 << 20
	// unmapEvery is the number of bytes after which a verification releases the pages that it has read.
	unmapEvery = 2 << 20
)

// file is an open bbolt file whose calls cannot crash the process.
type file struct {
	bolt     *bbolt.DB
	os       *os.File // the descriptor that bolt uses
	mapped   int      // the mapping has at least so many bytes
	panicked bool     // bolt may still hold its locks, so it must not be called again
	faulted  bool     // the panic was a fault in the mapping, which is also how a read fails there
}

// openFile opens a file, creating it unless readOnly is set. bbolt reads the freelist of a writable
// file on open, so the caller must have checked it first.
func openFile(path string, readOnly bool, mapped int) (*file, error) {
	f := &file{mapped: max(mapped, leastMapped)}
	err := f.guard(func() (err error) {
		f.bolt, err = bbolt.Open(path, 0o640, &bbolt.Options{
			ReadOnly: readOnly, Timeout: lockTimeout, NoStatistics: true, InitialMmapSize: f.mapped,
			OpenFile: func(name string, flag int, mode os.FileMode) (_ *os.File, err error) {
				f.os, err = disk.OpenFile(name, flag, mode)
				return f.os, err
			},
		})
		return err
	})
	var errno syscall.Errno
	switch {
	case err == nil:
		f.bolt.AllocSize = growBy
		return f, nil
	case f.panicked:
		return nil, errors.Join(err, f.close())
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, fmt.Errorf("%s is locked by another process", path)
	case errors.As(err, &errno): // bbolt does not say which call failed
		return nil, fmt.Errorf("cannot open, lock or map %s: %w", path, errno)
	}
	return nil, damaged("%v", err) // no valid meta page, or the file is too short
}

// openChecked opens a file read-only and verifies its pages.
func openChecked(path string, forWriting bool) (*file, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if info.Size() == 0 { // bbolt would treat it as a new file
		return nil, damaged("it is empty")
	}
	plain, err := disk.OpenToRead(path)
	if err != nil {
		return nil, err
	}
	defer plain.Close()
	if err := readThrough(plain, info.Size()); err != nil {
		return nil, err
	}
	f, err := openFile(path, true, int(info.Size()))
	if err != nil {
		return nil, err
	}
	if err := f.view(func(tx *bbolt.Tx) error { return checkPages(f.os, tx, forWriting) }); err != nil {
		return nil, errors.Join(err, f.close())
	}
	return f, nil
}

// readThrough brings a file into the page cache, or fails with disk.ErrUnreadable. bbolt cannot tell a failed read from
// invalid content, but after this call only a bad block still fails, and that is damage.
func readThrough(f io.ReaderAt, size int64) error {
	_, err := io.Copy(io.Discard, io.NewSectionReader(disk.Around(f), 0, size))
	return err
}

// guard runs do, and converts a panic or a fault in the mapping into ErrDamaged.
func (f *file) guard(do func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			_, f.faulted = r.(interface{ Addr() uintptr })
			f.panicked, err = true, damaged("%v", r)
		}
	}()
	return do()
}

// view runs do in a read-only transaction.
func (f *file) view(do func(*bbolt.Tx) error) error { return f.transact(false, do) }

// update runs do in a read-write transaction, which is durable if update returns nil.
func (f *file) update(do func(*bbolt.Tx) error) error { return f.transact(true, do) }

// transact runs do in a transaction. It avoids bbolt's View and Update, whose rollback after a panic
// reads the damaged file again.
func (f *file) transact(writable bool, do func(*bbolt.Tx) error) error {
	return f.guard(func() error {
		tx, err := f.bolt.Begin(writable)
		if err != nil {
			return err
		}
		err = do(tx)
		unmapPages(f.bolt, f.mapped)
		if err == nil && writable {
			return tx.Commit()
		}
		return errors.Join(err, tx.Rollback())
	})
}

// close closes the file. After a panic, the mapping remains until the process exits.
func (f *file) close() error {
	if !f.panicked {
		return f.bolt.Close()
	}
	_ = syscall.Flock(int(f.os.Fd()), syscall.LOCK_UN) // the mapping would keep the lock
	if err := f.os.Close(); !errors.Is(err, fs.ErrClosed) {
		return err
	}
	return nil
}

// Pair is a key and its value.
type Pair struct{ Key, Value []byte }

// ReadBuckets returns the pairs of the named buckets, in key order, from a file that was written with
// bbolt directly. It modifies nothing and leaves a damaged file in place. Such a file has no
// checksums, so only structural damage is detected.
func ReadBuckets(path string, names ...string) (map[string][]Pair, error) {
	f, err := openChecked(path, false)
	if err != nil {
		return nil, err
	}
	all := map[string][]Pair{}
	err = f.view(func(tx *bbolt.Tx) error {
		for _, name := range names {
			bucket := tx.Bucket([]byte(name))
			if bucket == nil {
				return damaged("the bucket %q is missing", name)
			}
			c := bucket.Cursor()
			var last []byte
			for key, value := c.First(); key != nil; key, value = c.Next() {
				if value == nil || bytes.Compare(key, last) <= 0 {
					return damaged("the key %q is out of order or has no value", key)
				}
				all[name], last = append(all[name], Pair{bytes.Clone(key), bytes.Clone(value)}), key
			}
		}
		return nil
	})
	if err = errors.Join(err, f.close()); err != nil {
		return nil, err
	}
	return all, nil
}
