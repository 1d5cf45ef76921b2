package store

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"amqpd/internal/plumbing/disk"
)

const (
	segmentSuffix = ".log"
	runSuffix     = ".idx"
	unfinished    = ".new" // suffix of files being written, which are removed at startup
	sparePrefix   = "spare-"
	reserveName   = "reserve" // disk space reserved for checkpoints and startup; see space.go

	sparesMax    = 3  // recycled files kept for future segments
	openFilesMax = 64 // segment files kept open for reading
)

func segmentName(id uint32) string { return fmt.Sprintf("%08x%s", id, segmentSuffix) }

// parseSegmentName is the inverse of segmentName.
func parseSegmentName(name string) (id uint32, ok bool) {
	if _, err := fmt.Sscanf(name, "%08x"+segmentSuffix, &id); err != nil {
		return 0, false
	}
	return id, name == segmentName(id)
}

// segmentFile is an entry in the cache of open segment files.
type segmentFile struct {
	disk.File
	used atomic.Bool // used since the last eviction scan
}

// segmentFiles creates, names, recycles and opens segment files.
//
// A file is durably renamed for its segment before any of that segment's data is written. Its old
// contents belong to another segment and are invalid under the new name.
type segmentFiles struct {
	fs   disk.FS
	dir  string
	full func(error) // called when there is no space for the log; must not block

	mu          sync.Mutex
	spares      []string            // names of reusable files, all of the default size
	begun       uint32              // highest segment whose file was opened for writing
	unallocated uint32              // last segment whose file takes space only as it is written
	prepared    map[uint32]struct{} // later segments whose files are already allocated
	open        map[uint32]*segment // segments whose file was opened by openForRead
	nextName    int                 // counter for naming spares
	overwritten map[string]bool     // names of the spares and future segments whose blocks have been written before
	reserved    bool                // the reserve file exists
	copyOnWrite bool                // the file system is copy-on-write
}

func (s *segmentFiles) path(name string) string { return filepath.Join(s.dir, name) }

// prepare preallocates the file of a future segment. It does nothing if the file exists or the segment
// has been started in the meantime.
func (s *segmentFiles) prepare(id, size uint32) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.prepared[id]; ok || id <= s.begun {
		return nil
	}
	f, err := s.makeLocked(id, size, 1)
	if err != nil {
		return err
	}
	s.prepared[id] = struct{}{}
	return f.Close()
}

// create returns the file for a new segment, allocating it unless it was prepared. If the disk is
// full, it uses the last spare, or else a sparse file that takes space as it is written.
func (s *segmentFiles) create(id, size uint32) (disk.File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, err := s.createLocked(id, size)
	if err == nil {
		s.begun = id
	}
	return f, err
}

// createLocked implements create. The caller holds mu.
func (s *segmentFiles) createLocked(id, size uint32) (disk.File, error) {
	if _, ok := s.prepared[id]; !ok {
		f, err := s.makeLocked(id, size, 1)
		if err == nil && len(s.spares) <= 1 && s.free() < uint64(size) { // the compactor is late to notice
			s.full(syscall.ENOSPC)
		}
		if noSpace(err) {
			s.full(err)
			f, err = s.makeLocked(id, size, 0)
		}
		if noSpace(err) {
			f, err = s.makeSparse(id, size)
			s.unallocated = id
		}
		return f, err
	}
	f, err := s.openForWrite(s.path(segmentName(id)))
	if err != nil {
		return nil, err
	}
	if err := fit(f, size); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	delete(s.prepared, id)
	return f, nil
}

// makeLocked creates the file of segment id with the given size. It reuses a spare if there are more
// than keep. The caller holds mu.
func (s *segmentFiles) makeLocked(id, size uint32, keep int) (disk.File, error) {
	path := s.path(segmentName(id))
	var f disk.File
	var err error
	if n := len(s.spares); n > keep {
		if err = s.fs.Rename(s.path(s.spares[n-1]), path); err != nil {
			return nil, err
		}
		if s.overwritten[s.spares[n-1]] {
			s.overwritten[segmentName(id)] = true
		}
		s.spares = s.spares[:n-1]
		f, err = s.openForWrite(path)
	} else {
		f, err = s.fs.Create(path)
	}
	if err != nil {
		return nil, err
	}
	return s.syncName(f, path, fit(f, size))
}

// openForWrite opens an existing file for a new segment.
func (s *segmentFiles) openForWrite(path string) (f disk.File, err error) {
	err = retryUnlessShort(func() error {
		f, err = disk.Open(s.fs, path)
		return err
	})
	return f, err
}

// makeSparse creates a segment file without allocating space for it.
func (s *segmentFiles) makeSparse(id, size uint32) (disk.File, error) {
	path := s.path(segmentName(id))
	f, err := s.fs.Create(path)
	if err != nil {
		return nil, err
	}
	return s.syncName(f, path, f.Truncate(int64(size)))
}

// syncName makes the name of the new file f durable. If err is not nil or the sync fails, it removes
// the file.
func (s *segmentFiles) syncName(f disk.File, path string, err error) (disk.File, error) {
	if err == nil {
		err = s.fs.SyncDir(s.dir)
	}
	if err == nil {
		return f, nil
	}
	return nil, errors.Join(err, f.Close(), s.fs.Remove(path))
}

// fit grows or truncates f to size. A spare may date from a run with larger segments.
func fit(f disk.File, size uint32) error {
	have, err := f.Size()
	switch {
	case err != nil:
		return err
	case have < int64(size):
		return f.Allocate(int64(size))
	case have > int64(size):
		return f.Truncate(int64(size))
	}
	return nil
}

// openForRead returns g's file, opening it if necessary. The file may be closed at any time, and
// readers then call openForRead again. The error is fs.ErrNotExist if the segment has no file.
func (s *segmentFiles) openForRead(g *segment) (*segmentFile, error) {
	if f := g.file.Load(); f != nil {
		if !f.used.Load() {
			f.used.Store(true)
		}
		return f, nil
	}
	g.opening.Lock()
	defer g.opening.Unlock()
	for {
		if f := g.file.Load(); f != nil {
			return f, nil
		}
		if f, err := s.tryOpen(g); f != nil || err != nil {
			return f, err
		}
	}
}

// tryOpen opens g's file, or returns nil if keepOpen does.
func (s *segmentFiles) tryOpen(g *segment) (*segmentFile, error) {
	// Opening reads the disk, so it is done without mu, which the committer needs.
	replaced := g.replaced.Load()
	f, err := openExactly(s.fs, s.path(segmentName(g.id)))
	if isShortage(err) { // out of descriptors: free one
		s.mu.Lock()
		s.closeOneLocked()
		s.mu.Unlock()
		f, err = openExactly(s.fs, s.path(segmentName(g.id)))
	}
	if err != nil {
		return nil, err
	}
	if file := s.keepOpen(g, f, replaced); file != nil {
		return file, nil
	}
	return nil, f.Close()
}

// keepOpen makes f the open file of g. It returns nil if g has one, or if its file may have been replaced or recycled
// since g.replaced had the given value.
func (s *segmentFiles) keepOpen(g *segment, f disk.File, replaced uint32) *segmentFile {
	s.mu.Lock()
	defer s.mu.Unlock()
	if g.file.Load() != nil || g.replaced.Load() != replaced {
		return nil
	}
	if len(s.open) >= openFilesMax {
		s.closeOneLocked()
	}
	file := &segmentFile{File: f}
	g.file.Store(file)
	s.open[g.id] = g
	return file
}

// closeOneLocked closes a file that was not used recently. The caller holds mu.
func (s *segmentFiles) closeOneLocked() {
	for range 2 {
		for id, g := range s.open {
			f := g.file.Load()
			if f != nil && f.used.Swap(false) {
				continue
			}
			s.closeLocked(id, g)
			return
		}
	}
}

// closeLocked closes g's file. The data is either synced or no longer needed, so a close error is
// ignored. The caller holds mu.
func (s *segmentFiles) closeLocked(id uint32, g *segment) {
	if f := g.file.Swap(nil); f != nil {
		_ = f.Close()
	}
	delete(s.open, id)
}

// reopen makes readers open g's file again, because it was replaced.
func (s *segmentFiles) reopen(g *segment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closeLocked(g.id, g)
	g.replaced.Add(1)
}

// written adds a file that the committer has finished to the cache of open files.
func (s *segmentFiles) written(g *segment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := g.file.Load(); f != nil {
		readExactly(f.File)
	}
	s.open[g.id] = g
	if len(s.open) > openFilesMax {
		s.closeOneLocked()
	}
}

// recycle disposes of the file of an unneeded segment. The file becomes a spare if it has the default
// size and more spares are wanted, and is removed otherwise.
func (s *segmentFiles) recycle(g *segment, usual uint32) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer g.replaced.Add(1)
	s.closeLocked(g.id, g)
	path := s.path(segmentName(g.id))
	mayHaveHoles := g.trimmed || g.id <= s.unallocated // a spare counts as room for a whole segment
	if g.size != usual || mayHaveHoles || len(s.spares) >= sparesMax || s.copyOnWrite && len(s.spares) > 0 {
		return ignoreMissing(s.fs.Remove(path))
	}
	n := len(s.spares)
	err := s.toSpareLocked(segmentName(g.id))
	if len(s.spares) > n && g.end.Load() > g.size/16*15 {
		s.overwritten[s.spares[n]] = true
	}
	return err
}

// gainsFromZeros reports whether the blocks of a segment that was just created are allocated in place, and may never
// have been written. It forgets the files that are no spares any more.
func (s *segmentFiles) gainsFromZeros(id uint32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	gains := !s.copyOnWrite && s.unallocated != id && !s.overwritten[segmentName(id)]
	maps.DeleteFunc(s.overwritten, func(name string, _ bool) bool { return !slices.Contains(s.spares, name) })
	return gains
}

// cut frees the disk space after the end of a partly filled segment.
func (s *segmentFiles) cut(g *segment) error {
	f, err := openSegment(s.fs, s.path(segmentName(g.id)))
	if err != nil {
		return ignoreMissing(err)
	}
	return errors.Join(f.Truncate(int64(g.end.Load())), f.Close())
}

// replaceFile atomically creates or replaces a file. write must fill and sync it. The rename is
// durable only after SyncDir.
func replaceFile(fsys disk.FS, path string, write func(disk.File) error) error {
	f, err := fsys.Create(path + unfinished)
	if err != nil {
		return err
	}
	if err := errors.Join(write(f), f.Close()); err != nil {
		return errors.Join(err, fsys.Remove(path+unfinished)) // the disk may be full
	}
	return fsys.Rename(path+unfinished, path)
}

// writeWhole atomically and durably creates or replaces a small file.
func writeWhole(fsys disk.FS, dir, name string, content []byte) error {
	err := replaceFile(fsys, filepath.Join(dir, name), func(f disk.File) error {
		if _, err := f.WriteAt(content, 0); err != nil {
			return err
		}
		return f.Sync()
	})
	if err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// adoptUnused turns a segment file that was never written into a spare.
func (s *segmentFiles) adoptUnused(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.spares) >= sparesMax {
		return s.fs.Remove(s.path(name))
	}
	return s.toSpareLocked(name)
}

// toSpareLocked renames a file to make it a spare. The caller holds mu.
func (s *segmentFiles) toSpareLocked(name string) error {
	spare := s.spareName()
	if err := s.fs.Rename(s.path(name), s.path(spare)); err != nil {
		return ignoreMissing(err)
	}
	s.spares = append(s.spares, spare)
	return nil
}

// spareName returns an unused name for a spare. The caller holds mu.
func (s *segmentFiles) spareName() string {
	s.nextName++
	return fmt.Sprintf("%s%d", sparePrefix, s.nextName)
}

// adopt registers the spares left by the previous process.
func (s *segmentFiles) adopt(names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range names {
		s.spares = append(s.spares, name)
		var n int
		if _, err := fmt.Sscanf(name[len(sparePrefix):], "%d", &n); err == nil {
			s.nextName = max(s.nextName, n)
		}
	}
}

func (s *segmentFiles) spareCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.spares)
}

// closeAll closes every file.
func (s *segmentFiles) closeAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, g := range s.open {
		s.closeLocked(id, g)
	}
}
