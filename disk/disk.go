package disk

import "io"

// FS is everything that is asked of a file system. Names are paths as the operating system
// writes them. Errors wrap those of package io/fs and syscall, so that
// errors.Is(err, syscall.ENOSPC) and fs.ErrNotExist work.
type FS interface {
	// MkdirAll makes dir and its parents.
	MkdirAll(dir string) error

	// Create makes an empty file, or empties the one there is.
	Create(name string) (File, error)

	// Open opens an existing file for reading and writing.
	Open(name string) (File, error)

	// Rename gives a file another name, replacing what had it. It is durable after
	// SyncDir, and either done or not done after a crash before that.
	Rename(from, to string) error

	// Remove removes a file. Durable as Rename is.
	Remove(name string) error

	// Reload is File.Reload of a file that nobody has open. It is needed before going on with a
	// file that another process wrote in place: that one may have ended because a sync failed.
	Reload(name string) error

	// List returns the names of the files in dir, without the directory, in any order.
	List(dir string) ([]string, error)

	// SyncDir makes the creation, renaming and removal of files in dir durable.
	SyncDir(dir string) error

	// Lock takes the exclusive lock that the file name stands for, writes content to it and
	// keeps the lock until the returned closer is closed or the process ends. If somebody
	// else has it, the error is a *LockedError with the content that they wrote.
	Lock(name, content string) (io.Closer, error)
}

// File is an open file. ReadAt and WriteAt may run concurrently on different ranges.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer

	// Size returns the length of the file.
	Size() (int64, error)

	// Allocate makes the file size bytes long, with disk space behind each of them.
	Allocate(size int64) error

	// Truncate makes the file size bytes long. New bytes read as zeros and take no space
	// until they are written.
	Truncate(size int64) error

	// Sync returns when everything that WriteAt wrote, and the length, is durable. After an
	// error nobody knows what is, and it takes a Reload to find out: the system takes for clean
	// what the disk does not have. It reads well, the next Sync has nothing to do and succeeds,
	// and on ext4 the same bytes written again do not get to the disk either.
	Sync() error

	// Reload forgets what memory has of the file, so that from then on it is read from the disk,
	// and writes get there. Bytes that were written and not synced are synced first.
	Reload() error
}

// LockedError says that another process has the lock.
type LockedError struct {
	Content string // what the owner wrote
}

func (e *LockedError) Error() string { return "locked by " + e.Content }

// The interfaces below are of file systems and files that can do more. It is advice, or has
// another way around it, so whoever asks does without where it is not there.
type (
	// FreeTeller is a file system that knows how many bytes of the disk of dir may still be
	// taken.
	FreeTeller interface {
		Free(dir string) (uint64, error)
	}

	// PlaceKeeper is a file system that tells whether a file on dir's disk can always be written
	// where it has space already. One that writes what changes to another place, such as btrfs
	// or ZFS, needs more for it.
	PlaceKeeper interface{ KeepsPlace(dir string) bool }

	// Settler is a file system that can be told to give back now, and not half a minute later,
	// the space of what was removed.
	Settler interface{ Settle(dir string) error }

	// AheadReader is a file that can be read ahead of who reads it.
	AheadReader interface{ ReadAhead(off, n int64) }

	// Puncher is a file of which a part can be given back to the system; it reads as zeros
	// then.
	Puncher interface{ Punch(off, n int64) error }
)
