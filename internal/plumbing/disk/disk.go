package disk

import "io"

// FS is a file system. Names are operating system paths. Errors wrap those of packages io/fs and
// syscall, so errors.Is works with syscall.ENOSPC and fs.ErrNotExist.
type FS interface {
	// MkdirAll creates dir and its parents.
	MkdirAll(dir string) error

	// Create creates an empty file, or truncates an existing one.
	Create(name string) (File, error)

	// Open opens an existing file for reading and writing.
	Open(name string) (File, error)

	// Rename renames a file, replacing any existing file of that name. The rename is atomic, and is
	// durable after SyncDir.
	Rename(from, to string) error

	// Remove removes a file. The removal is durable after SyncDir.
	Remove(name string) error

	// Reload is like File.Reload, for a file that is not open. Call it before using a file that
	// another process wrote in place, because that process may have exited after a failed sync.
	Reload(name string) error

	// List returns the names of the files and directories in dir, without the directory, in any order.
	List(dir string) ([]string, error)

	// SyncDir makes the creation, renaming and removal of files in dir durable.
	SyncDir(dir string) error

	// Lock takes an exclusive lock on the file name and writes content to it. The lock is held until
	// the returned closer is closed or the process exits. If another process holds it, the error is a
	// *LockedError with that process's content.
	Lock(name, content string) (io.Closer, error)
}

// File is an open file. ReadAt and WriteAt may run concurrently on different ranges.
//
// WriteAt and Truncate must read a block that they change in part. If that fails, their error wraps ErrUnreadable, no data is
// in doubt, and the call may be repeated.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer

	// Size returns the length of the file.
	Size() (int64, error)

	// Allocate extends the file to size bytes and reserves disk space for all of them.
	Allocate(size int64) error

	// Truncate sets the file's length to size. New bytes read as zeros and use no space until they are
	// written.
	Truncate(size int64) error

	// Sync makes the written data and the file's length durable. After an error, the state of the disk
	// is unknown until Reload. The kernel marks the unwritten pages clean, so reads still return the
	// data and the next Sync succeeds without writing it. On ext4, even rewriting the same bytes does
	// not get them onto the disk.
	Sync() error

	// Reload evicts the file from the page cache, so that later reads come from the disk and later
	// writes reach it. Unsynced data is synced first.
	Reload() error
}

// LockedError means that another process holds the lock.
type LockedError struct {
	Content string // the content written by the lock's holder
}

func (e *LockedError) Error() string { return "locked by " + e.Content }

// These interfaces are optional capabilities of file systems and files. Each is advisory or has a
// fallback, so callers must work without it.
type (
	// FreeTeller is a file system that can report the available bytes on dir's disk.
	FreeTeller interface {
		Free(dir string) (uint64, error)
	}

	// SizeTeller is a file system that can report a file's length without opening it.
	SizeTeller interface {
		Size(name string) (int64, error)
	}

	// PlaceKeeper is a file system that can report whether dir's disk overwrites files in place, so
	// that allocated space can always be written. Copy-on-write file systems, such as btrfs and ZFS,
	// need new space for an overwrite.
	PlaceKeeper interface{ KeepsPlace(dir string) bool }

	// Settler is a file system that can free the space of removed files on request, instead of up to
	// half a minute later.
	Settler interface{ Settle(dir string) error }

	// AheadReader is a file that supports read-ahead hints.
	AheadReader interface{ ReadAhead(off, n int64) }

	// CacheReader is a file with a page cache. ReadCached fills p and returns true, unless that needs the disk.
	// ReadExactly turns off the system's own read-ahead.
	// ReadCold is ReadAt for a range that is known to need the disk.
	CacheReader interface {
		ReadCold(p []byte, off int64) (int, error)
		ReadCached(p []byte, off int64) bool
		ReadExactly()
	}

	// Sender is a file that can write to a socket without copying the bytes through the process. SendTo
	// makes one attempt to send n bytes from off. It returns the number sent, or an error such as
	// syscall.EAGAIN.
	Sender interface {
		SendTo(socket uintptr, off int64, n int) (int, error)
	}

	// NameChecker is a file that can tell whether it was removed, renamed or replaced since it was opened. Writes to
	// such a file succeed, but the next process does not find them.
	NameChecker interface{ LostName() bool }

	// Puncher is a file that supports punching holes. A hole uses no disk space and reads as zeros.
	Puncher interface{ Punch(off, n int64) error }
)
