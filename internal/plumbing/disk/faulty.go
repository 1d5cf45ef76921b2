package disk

import (
	"errors"
	"io"
)

// Op describes a file system operation that FaultyFS is about to perform.
type Op struct {
	Kind OpKind
	Name string // the file or directory
	Off  int64  // offset of a read or write; new size for an allocation or truncation
	Len  int    // length of a read or write
}

// Touches reports whether a read or write includes the byte at off.
func (op Op) Touches(off int64) bool { return op.Off <= off && off < op.Off+int64(op.Len) }

// OpKind is the kind of an Op.
type OpKind uint8

// The operations that can fail.
const (
	OpCreate OpKind = iota
	OpOpen
	OpRename // Name is the new name
	OpRemove
	OpSyncDir
	OpRead
	OpWrite
	OpAllocate
	OpTruncate
	OpSync
	OpReload
)

// Changes reports whether the operation modifies the disk or affects what survives a crash.
func (k OpKind) Changes() bool { return k != OpOpen && k != OpRead }

// FaultyFS forwards each operation to another file system after calling Before.
type FaultyFS struct {
	FS
	// Before is called before each operation that can fail. If it returns an error, the operation is
	// skipped and returns that error. Calls may be concurrent.
	//
	// For a read, io.ErrUnexpectedEOF makes it a short one. EIO for all reads of a file is a device that is down, and
	// EIO for those that touch one range (Op.Touches) is a bad sector.
	Before func(Op) error
	// Uncached makes WriteAt read the blocks that it changes in part, as SystemFS does when they have left the page cache.
	Uncached bool
}

// Create implements FS.
func (f *FaultyFS) Create(name string) (File, error) {
	if err := f.Before(Op{Kind: OpCreate, Name: name}); err != nil {
		return nil, err
	}
	return f.wrap(name, f.FS.Create)
}

// Open implements FS.
func (f *FaultyFS) Open(name string) (File, error) {
	if err := f.Before(Op{Kind: OpOpen, Name: name}); err != nil {
		return nil, err
	}
	return f.wrap(name, f.FS.Open)
}

func (f *FaultyFS) wrap(name string, open func(string) (File, error)) (File, error) {
	file, err := open(name)
	if err != nil {
		return nil, err
	}
	return &faultyFile{File: file, fs: f, name: name}, nil
}

// Rename implements FS.
func (f *FaultyFS) Rename(from, to string) error {
	if err := f.Before(Op{Kind: OpRename, Name: to}); err != nil {
		return err
	}
	return f.FS.Rename(from, to)
}

// Reload implements FS.
func (f *FaultyFS) Reload(name string) error {
	if err := f.Before(Op{Kind: OpReload, Name: name}); err != nil {
		return err
	}
	return f.FS.Reload(name)
}

// Remove implements FS.
func (f *FaultyFS) Remove(name string) error {
	if err := f.Before(Op{Kind: OpRemove, Name: name}); err != nil {
		return err
	}
	return f.FS.Remove(name)
}

// SyncDir implements FS.
func (f *FaultyFS) SyncDir(dir string) error {
	if err := f.Before(Op{Kind: OpSyncDir, Name: dir}); err != nil {
		return err
	}
	return f.FS.SyncDir(dir)
}

// faultyFile calls Before for each operation on a file.
type faultyFile struct {
	File
	fs   *FaultyFS
	name string
}

func (f *faultyFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.fs.Before(Op{OpRead, f.name, off, len(p)}); err != nil {
		n := 0
		if errors.Is(err, io.ErrUnexpectedEOF) {
			n, _ = f.File.ReadAt(p[:len(p)/2], off)
		}
		return n, err
	}
	return f.File.ReadAt(p, off)
}

func (f *faultyFile) WriteAt(p []byte, off int64) (int, error) {
	if f.fs.Uncached {
		size, err := f.Size()
		if err == nil {
			err = readEdges(io.NewSectionReader(f, 0, size), off, len(p))
		}
		if err != nil {
			return 0, err
		}
	}
	return f.write(p, off)
}

// gather implements gatherer, with an operation for each part. Like the system's, it reads nothing first.
func (f *faultyFile) gather(parts [][]byte, off int64) (int, error) { return f.write(parts[0], off) }

func (f *faultyFile) write(p []byte, off int64) (int, error) {
	if err := f.fs.Before(Op{OpWrite, f.name, off, len(p)}); err != nil {
		return 0, err
	}
	return f.File.WriteAt(p, off)
}

func (f *faultyFile) Allocate(size int64) error {
	if err := f.fs.Before(Op{Kind: OpAllocate, Name: f.name, Off: size}); err != nil {
		return err
	}
	return f.File.Allocate(size)
}

func (f *faultyFile) Truncate(size int64) error {
	if err := f.fs.Before(Op{Kind: OpTruncate, Name: f.name, Off: size}); err != nil {
		return err
	}
	return f.File.Truncate(size)
}

func (f *faultyFile) Reload() error {
	if err := f.fs.Before(Op{Kind: OpReload, Name: f.name}); err != nil {
		return err
	}
	return f.File.Reload()
}

// Sync also simulates Linux's behaviour after a failed sync, if the underlying file supports that.
func (f *faultyFile) Sync() error {
	if err := f.fs.Before(Op{Kind: OpSync, Name: f.name}); err != nil {
		if below, ok := f.File.(interface{ failSync() }); ok {
			below.failSync()
		}
		return err
	}
	return f.File.Sync()
}
