package stream

import (
	"container/list"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"amqpd/internal/plumbing/disk"
)

const (
	segmentSuffix  = ".seg"
	indexSuffix    = ".idx"
	unfinished     = "segment.new" // one name for all, so that a crash leaves at most one
	asideSuffix    = ".aside"
	checkpointName = "state.db"

	// idleFiles is the number of segment files that stay open while nobody uses them.
	idleFiles = 256
)

// fitDescriptors limits a number of open files to a fortieth of the process's descriptors. Clients may take all but
// a tenth, and the store needs some of those.
func fitDescriptors(files int) int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return files
	}
	return int(min(uint64(files), limit.Cur/40))
}

// files names the files of all replicas, and keeps the recently used segments open.
type files struct {
	fs      disk.FS
	dir     string
	maxIdle int

	mu    sync.Mutex // never held during disk I/O
	cache map[*segment]*file
	idle  list.List // of *file without users, least recently used first
}

// file is an open segment file.
type file struct {
	disk.File
	of    *segment
	users int
	idle  *list.Element

	reloadedAfter *error // the last failed sync that the flusher has dealt with
}

// SendTo implements disk.Sender, if the file does. After a failed read the segment's chunks are read and checked
// instead, so that a client that connects again gets past a bad sector.
func (f *file) SendTo(socket uintptr, off int64, n int) (int, error) {
	sent, err := f.File.(disk.Sender).SendTo(socket, off, n)
	if errors.Is(err, syscall.EIO) || err == nil && sent == 0 {
		f.of.suspect.Store(true)
	}
	return sent, err
}

// errRemoved means that a file was removed or replaced while it was written, so that no start would find the writes.
var errRemoved = errors.New("another program has removed a segment that is in use")

// checkName returns errRemoved if f, the file of g, has lost its name although g is needed.
func checkName(f disk.File, g *segment) error {
	if named, can := f.(disk.NameChecker); can && named.LostName() && !g.gone.Load() {
		return errRemoved
	}
	return nil
}

func (c *files) folder(number uint64) string {
	return filepath.Join(c.dir, strconv.FormatUint(number, 10))
}

func (c *files) path(number, first uint64, suffix string) string {
	return filepath.Join(c.folder(number), fmt.Sprintf("%020d%s", first, suffix))
}

// replicas lists the numbers that have a folder.
func (c *files) replicas() ([]uint64, error) { return c.numbers(c.dir, c.folder) }

// segments lists the first positions of a replica's segment files, in order.
func (c *files) segments(number uint64) ([]uint64, error) {
	return c.numbers(c.folder(number), func(first uint64) string { return c.path(number, first, segmentSuffix) })
}

// numbers returns, in order, the numbers whose path is in dir. Other files are ignored.
func (c *files) numbers(dir string, path func(uint64) string) ([]uint64, error) {
	var names []string
	err := disk.Retry(func() (err error) {
		names, err = c.fs.List(dir)
		return disk.Unreadable(err)
	})
	var numbers []uint64
	for _, name := range names {
		digits, _, _ := strings.Cut(name, ".")
		if n, err := strconv.ParseUint(digits, 10, 64); err == nil && filepath.Base(path(n)) == name {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers, ignoreMissing(err)
}

// size returns the size of a segment's file.
func (c *files) size(number, first uint64) (size int64, err error) {
	err = disk.Retry(func() error {
		size, err = c.sizeOf(c.path(number, first, segmentSuffix))
		return disk.Unreadable(err)
	})
	return size, err
}

func (c *files) sizeOf(path string) (int64, error) {
	if teller, can := c.fs.(disk.SizeTeller); can {
		return teller.Size(path)
	}
	f, err := c.fs.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return f.Size()
}

// open returns the file of a segment, which stays open until it is released.
func (c *files) open(number uint64, g *segment) (*file, error) {
	if f := c.use(g, nil); f != nil {
		return f, nil
	}
	opened, err := c.fs.Open(c.path(number, g.first, segmentSuffix))
	if outOfDescriptors(err) {
		c.closeIdle(0)
		opened, err = c.fs.Open(c.path(number, g.first, segmentSuffix))
	}
	if err != nil {
		return nil, disk.Unreadable(err)
	}
	opened = disk.MayBeCold(opened)
	f := c.use(g, opened)
	if f.File != opened {
		_ = opened.Close() // another goroutine was faster
	}
	return f, nil
}

// use adds a user to the cached file of g. If there is none, it caches opened unless that is nil.
func (c *files) use(g *segment, opened disk.File) *file {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.cache[g]
	switch {
	case f == nil && opened == nil:
		return nil
	case f == nil:
		f = &file{File: opened, of: g}
		c.cache[g] = f
	case f.idle != nil:
		c.idle.Remove(f.idle)
		f.idle = nil
	}
	f.users++
	return f
}

func (c *files) release(f *file) {
	c.mu.Lock()
	if f.users--; f.users == 0 {
		f.idle = c.idle.PushBack(f)
		if c.obsolete(f) {
			c.idle.MoveToFront(f.idle)
		}
	}
	c.mu.Unlock()
	c.closeIdle(c.maxIdle)
}

// obsolete reports whether f gets no new users. The caller holds mu.
func (c *files) obsolete(f *file) bool { return f.of.gone.Load() || c.cache[f.of] != f }

// forget closes the file of a segment that is gone or has a new file, at once or when its last user releases it.
func (c *files) forget(g *segment) {
	if f := c.use(g, nil); f != nil {
		c.mu.Lock()
		delete(c.cache, g)
		c.mu.Unlock()
		c.release(f)
	}
}

// closeIdle closes the idle files beyond keep, and the obsolete ones.
func (c *files) closeIdle(keep int) {
	for {
		c.mu.Lock()
		oldest := c.idle.Front()
		if oldest == nil || c.idle.Len() <= keep && !c.obsolete(oldest.Value.(*file)) {
			c.mu.Unlock()
			return
		}
		f := c.idle.Remove(oldest).(*file)
		if c.cache[f.of] == f {
			delete(c.cache, f.of)
		}
		c.mu.Unlock()
		_ = f.Close() // whatever was written to it is synced or abandoned
	}
}

// createSegment atomically creates a segment with the content that write gives it. If replacing is not
// nil, it is called with the segment's path just before the new file gets that name.
func (c *files) createSegment(number, first uint64, write func(io.WriterAt) error, replacing func(path string) error) error {
	path := c.path(number, first, segmentSuffix)
	if err := c.fs.MkdirAll(c.folder(number)); err != nil {
		return err
	}
	temporary := filepath.Join(c.folder(number), unfinished)
	f, err := c.fs.Create(temporary)
	if err != nil {
		return err
	}
	if err = write(f); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil && replacing != nil {
		err = replacing(path)
	}
	if err == nil {
		err = c.fs.Rename(temporary, path)
	}
	if err != nil {
		return errors.Join(err, c.fs.Remove(temporary))
	}
	return c.syncNames(number, true)
}

// syncNames makes the name of a new segment durable, and those of its folders if they may be new.
func (c *files) syncNames(number uint64, newFolder bool) error {
	err := c.fs.SyncDir(c.folder(number))
	if err == nil && newFolder {
		err = c.fs.SyncDir(c.dir)
	}
	return err
}

// removeSegment removes a segment's index and then its file.
func (c *files) removeSegment(number, first uint64) error {
	if err := ignoreMissing(c.fs.Remove(c.path(number, first, indexSuffix))); err != nil {
		return err
	}
	return ignoreMissing(c.fs.Remove(c.path(number, first, segmentSuffix)))
}

// removeFolder removes a replica's folder. With aside, its files move to a folder that is ignored.
func (c *files) removeFolder(number uint64, aside bool) error {
	folder := c.folder(number)
	names, err := c.fs.List(folder)
	if err == nil && aside {
		err = c.fs.MkdirAll(folder + asideSuffix)
	}
	for i := 0; i < len(names) && err == nil; i++ {
		if name := filepath.Join(folder, names[i]); aside {
			err = c.fs.Rename(name, filepath.Join(folder+asideSuffix, names[i]))
		} else {
			err = c.fs.Remove(name)
		}
	}
	if err == nil {
		err = c.fs.Remove(folder)
	}
	return ignoreMissing(err)
}

func isMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) }

func noSpace(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

func ignoreMissing(err error) error {
	if isMissing(err) {
		return nil
	}
	return err
}

func outOfDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// isShortage reports whether err is a lack that may pass, rather than a fault of the disk. EBUSY comes
// from disk.File.Reload while sendfile holds pages of the file.
func isShortage(err error) bool {
	return noSpace(err) || errors.Is(err, syscall.EBUSY) || outOfDescriptors(err)
}
