package disk

import (
	"io"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
)

const (
	// SectorSize is what a disk writes whole or not at all.
	SectorSize = 512
	// pageSize is what the system takes for clean or not.
	pageSize = 4096
)

// MemoryFS is a file system in memory that can lose power: it knows what was synced and
// what was not, and Crash makes a file system of what a disk might have after it. Files
// are as large as what was written and allocated, and together no larger than Limit.
//
// A sync that fails, which FaultyFS can have it do, is as bad as on Linux: what was written
// reads well, later syncs succeed, and the disk does not have it, nor what is written to the
// same pages from then on, until Reload.
type MemoryFS struct {
	mu      sync.Mutex
	files   map[string]*memoryFile // by name, as the running system sees them
	durable map[string]*memoryFile // by name, as of the last SyncDir
	changes []nameChange           // of names since then, in order
	locks   map[string]string      // held locks and what their owners wrote
	limit   int64                  // bytes of all files together; 0: no limit
	steady  bool                   // the power never fails
}

// nameChange is one change of a directory that is not durable yet.
type nameChange struct {
	dir  string
	name string      // whole path
	file *memoryFile // nil: removed
	from string      // the name that the file had, if it was renamed
}

// memoryFile is the content of a file.
type memoryFile struct {
	data     []byte        // as the running system sees it
	synced   []byte        // as of the last Sync
	unsynced []memoryWrite // since then
	lost     map[int]bool  // pages whose writes do not get to the disk
	hollow   int           // bytes at the end that have no space yet
}

// taken is how much space the file has. One that is written in its hollow part takes all before.
func (f *memoryFile) taken() int { return len(f.data) - f.hollow }

// resize gives the file other bytes, of which the first have space.
func (f *memoryFile) resize(data []byte, taken int) {
	f.data, f.hollow = data, max(len(data)-taken, 0)
}

// arrive puts a write on the disk, but for the pages that are lost.
func (f *memoryFile) arrive(w memoryWrite) {
	if f.lost == nil {
		f.synced = writeInto(f.synced, w.off, w.data)
		return
	}
	f.sectors(w, func(off int, p []byte) { f.synced = writeInto(f.synced, off, p) })
}

// sectors calls do with the sectors of a write that may get to the disk.
func (f *memoryFile) sectors(w memoryWrite, do func(off int, p []byte)) {
	for from := 0; from < len(w.data); {
		to := min(len(w.data), from+SectorSize-(w.off+from)%SectorSize)
		if !f.lost[(w.off+from)/pageSize] {
			do(w.off+from, w.data[from:to])
		}
		from = to
	}
}

// memoryWrite is a piece of data that is not durable yet.
type memoryWrite struct {
	off  int
	data []byte
}

// NewMemoryFS returns an empty file system.
func NewMemoryFS() *MemoryFS {
	return &MemoryFS{files: map[string]*memoryFile{}, durable: map[string]*memoryFile{}, locks: map[string]string{}}
}

// Limit sets how many bytes all files together may have; 0 is no limit. A write that
// would exceed it fails with ENOSPC.
func (m *MemoryFS) Limit(octets int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.limit = octets
}

// Used returns the bytes that all files have together.
func (m *MemoryFS) Used() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.usedLocked()
}

// Free implements FreeTeller.
func (m *MemoryFS) Free(string) (uint64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.limit == 0 {
		return math.MaxInt64, nil
	}
	return uint64(max(m.limit-m.usedLocked(), 0)), nil
}

func (m *MemoryFS) usedLocked() int64 {
	used := int64(0)
	for _, f := range m.files {
		used += int64(f.taken())
	}
	return used
}

// Crash returns a file system as the disk might have it if the power failed now. choose
// decides about everything that is not synced: given how many possibilities there are, it
// returns one of them, from 0 for the least that can be there to the number less one for
// all of it. Changes of names are there up to some point, since file systems keep a
// journal of them; of the data any sectors may be there. The receiver goes on as if
// nothing had happened.
func (m *MemoryFS) Crash(choose func(n int) int) *MemoryFS {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := NewMemoryFS()
	copies := map[*memoryFile]*memoryFile{}
	content := func(f *memoryFile) *memoryFile {
		if copies[f] == nil {
			copies[f] = f.crash(choose)
		}
		return copies[f]
	}
	for _, name := range slices.Sorted(maps.Keys(m.durable)) {
		c.files[name] = content(m.durable[name])
	}
	for _, change := range m.changes[:choose(len(m.changes)+1)] {
		if change.from != "" {
			delete(c.files, change.from)
		}
		if change.file == nil {
			delete(c.files, change.name)
		} else {
			c.files[change.name] = content(change.file)
		}
	}
	c.durable = maps.Clone(c.files)
	return c
}

// Kill returns what the next process finds after the end of one: everything that was written,
// synced or not, and no locks. The receiver stays with what is left of the old process.
func (m *MemoryFS) Kill() *MemoryFS {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := NewMemoryFS()
	copies := map[*memoryFile]*memoryFile{}
	content := func(f *memoryFile) *memoryFile {
		if f != nil && copies[f] == nil {
			copies[f] = &memoryFile{slices.Clone(f.data), slices.Clone(f.synced), slices.Clone(f.unsynced), maps.Clone(f.lost), f.hollow}
		}
		return copies[f]
	}
	for name, f := range m.files {
		c.files[name] = content(f)
	}
	for name, f := range m.durable {
		c.durable[name] = content(f)
	}
	for _, change := range m.changes {
		change.file = content(change.file)
		c.changes = append(c.changes, change)
	}
	return c
}

// Steady makes m one that never loses power, so that it need not remember what was not synced.
func (m *MemoryFS) Steady() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.steady = true
}

// Names returns the paths of all files, in order.
func (m *MemoryFS) Names() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.files))
}

// Content returns the bytes of a file, nil if it is not there. Nobody may change them.
func (m *MemoryFS) Content(name string) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	if f := m.files[name]; f != nil {
		return f.data
	}
	return nil
}

// Edit gives a file that is there other bytes, those that change makes of its own, as a disk
// that damages them would: nobody wrote them, and they are on the disk.
func (m *MemoryFS) Edit(name string, change func(data []byte) []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.files[name]
	f.resize(change(f.data), f.taken())
	f.synced, f.unsynced, f.lost = slices.Clone(f.data), nil, nil
}

// crash returns a file with what the disk might have of f.
func (f *memoryFile) crash(choose func(n int) int) *memoryFile {
	data := slices.Clone(f.synced)
	for _, w := range f.unsynced {
		f.sectors(w, func(off int, p []byte) {
			if choose(2) == 1 {
				data = writeInto(data, off, p)
			}
		})
	}
	return &memoryFile{data: data, synced: slices.Clone(data)}
}

// writeInto writes p at off of data, which grows with zeros if need be.
func writeInto(data []byte, off int, p []byte) []byte {
	if n := off + len(p); n > len(data) {
		data = append(data, make([]byte, n-len(data))...)
	}
	copy(data[off:], p)
	return data
}

// MkdirAll does nothing: directories are there.
func (m *MemoryFS) MkdirAll(string) error { return nil }

// Create implements FS.
func (m *MemoryFS) Create(name string) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := &memoryFile{}
	m.files[name] = f
	m.changes = append(m.changes, nameChange{dir: filepath.Dir(name), name: name, file: f})
	return &memoryHandle{m: m, name: name, f: f}, nil
}

// Open implements FS.
func (m *MemoryFS) Open(name string) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.files[name]
	if f == nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return &memoryHandle{m: m, name: name, f: f}, nil
}

// Rename implements FS.
func (m *MemoryFS) Rename(from, to string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.files[from]
	if f == nil {
		return &fs.PathError{Op: "rename", Path: from, Err: fs.ErrNotExist}
	}
	delete(m.files, from)
	m.files[to] = f
	m.changes = append(m.changes, nameChange{dir: filepath.Dir(to), name: to, file: f, from: from})
	return nil
}

// Reload implements FS.
func (m *MemoryFS) Reload(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.files[name]
	if f == nil {
		return &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	f.reload()
	return nil
}

func (f *memoryFile) reload() {
	f.sync()
	f.resize(slices.Clone(f.synced), f.taken())
	f.lost = nil
}

// Remove implements FS.
func (m *MemoryFS) Remove(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.files[name] == nil {
		return &fs.PathError{Op: "remove", Path: name, Err: fs.ErrNotExist}
	}
	delete(m.files, name)
	m.changes = append(m.changes, nameChange{dir: filepath.Dir(name), name: name})
	return nil
}

// List implements FS.
func (m *MemoryFS) List(dir string) ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var names []string
	for name := range m.files {
		if filepath.Dir(name) == filepath.Clean(dir) {
			names = append(names, filepath.Base(name))
		}
	}
	return names, nil
}

// SyncDir implements FS. The changes of other directories before those of dir become
// durable too, as in a journal.
func (m *MemoryFS) SyncDir(dir string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	last := 0
	for i, c := range m.changes {
		if c.dir == filepath.Clean(dir) {
			last = i + 1
		}
	}
	for _, c := range m.changes[:last] {
		if c.from != "" {
			delete(m.durable, c.from)
		}
		if c.file == nil {
			delete(m.durable, c.name)
		} else {
			m.durable[c.name] = c.file
		}
	}
	m.changes = slices.Delete(m.changes, 0, last)
	return nil
}

// Lock implements FS. A crash gives all locks back.
func (m *MemoryFS) Lock(name, content string) (io.Closer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if owner, locked := m.locks[name]; locked {
		return nil, &LockedError{Content: owner}
	}
	m.locks[name] = content
	return closerFunc(func() error {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.locks, name)
		return nil
	}), nil
}

type closerFunc func() error

func (f closerFunc) Close() error { return f() }

// memoryHandle is an open file. It stays usable when the file is renamed or removed.
type memoryHandle struct {
	m      *MemoryFS
	name   string // that it was opened under
	f      *memoryFile
	closed bool // guarded by m.mu
}

// lock takes the file system's lock and reports whether the file is open.
func (h *memoryHandle) lock(op string) error {
	h.m.mu.Lock()
	if h.closed {
		return &fs.PathError{Op: op, Path: h.name, Err: fs.ErrClosed}
	}
	return nil
}

func (h *memoryHandle) unlock() { h.m.mu.Unlock() }

func (h *memoryHandle) ReadAt(p []byte, off int64) (int, error) {
	defer h.unlock()
	if err := h.lock("read"); err != nil {
		return 0, err
	}
	if off >= int64(len(h.f.data)) {
		return 0, io.EOF
	}
	n := copy(p, h.f.data[off:])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (h *memoryHandle) WriteAt(p []byte, off int64) (int, error) {
	defer h.unlock()
	if err := h.lock("write"); err != nil {
		return 0, err
	}
	taken := h.f.taken()
	if err := h.m.roomLocked("write", h.name, int(off)+len(p)-taken); err != nil {
		return 0, err
	}
	h.f.resize(writeInto(h.f.data, int(off), p), max(taken, int(off)+len(p)))
	if !h.m.steady {
		h.f.unsynced = append(h.f.unsynced, memoryWrite{int(off), slices.Clone(p)})
	}
	return len(p), nil
}

// roomLocked reports whether the files may grow by n bytes. REQUIRES mu.
func (m *MemoryFS) roomLocked(op, name string, n int) error {
	if n > 0 && m.limit > 0 && m.usedLocked()+int64(n) > m.limit {
		return &fs.PathError{Op: op, Path: name, Err: syscall.ENOSPC}
	}
	return nil
}

func (h *memoryHandle) Size() (int64, error) {
	defer h.unlock()
	if err := h.lock("stat"); err != nil {
		return 0, err
	}
	return int64(len(h.f.data)), nil
}

func (h *memoryHandle) Allocate(size int64) error {
	defer h.unlock()
	if err := h.lock("fallocate"); err != nil {
		return err
	}
	taken := h.f.taken()
	if err := h.m.roomLocked("fallocate", h.name, int(size)-taken); err != nil {
		return err
	}
	h.f.resize(writeInto(h.f.data, int(size), nil), max(taken, int(size)))
	return nil
}

// Truncate takes effect on the disk at once, which is the worst that can happen: data may
// be gone before what made it dispensable is durable.
func (h *memoryHandle) Truncate(size int64) error {
	defer h.unlock()
	if err := h.lock("truncate"); err != nil {
		return err
	}
	taken := h.f.taken()
	if size > int64(len(h.f.data)) {
		h.f.resize(writeInto(h.f.data, int(size), nil), taken)
		return nil
	}
	h.f.resize(h.f.data[:size:size], taken)
	h.f.synced = h.f.synced[:min(int(size), len(h.f.synced))]
	h.f.unsynced = slices.DeleteFunc(h.f.unsynced, func(w memoryWrite) bool { return w.off+len(w.data) > int(size) })
	maps.DeleteFunc(h.f.lost, func(page int, _ bool) bool { return page*pageSize >= int(size) })
	return nil
}

func (h *memoryHandle) Sync() error {
	defer h.unlock()
	if err := h.lock("fdatasync"); err != nil {
		return err
	}
	h.f.sync()
	return nil
}

func (f *memoryFile) sync() {
	for _, w := range f.unsynced {
		f.arrive(w)
	}
	f.unsynced = nil
	f.synced = writeInto(f.synced, len(f.data), nil)
}

func (h *memoryHandle) Reload() error {
	defer h.unlock()
	if err := h.lock("fdatasync"); err != nil {
		return err
	}
	h.f.reload()
	return nil
}

// failSync is Sync when it fails.
func (h *memoryHandle) failSync() {
	h.m.mu.Lock()
	defer h.m.mu.Unlock()
	for _, w := range h.f.unsynced {
		for at := w.off / pageSize; at*pageSize < w.off+len(w.data); at++ {
			if h.f.lost == nil {
				h.f.lost = map[int]bool{}
			}
			h.f.lost[at] = true
		}
	}
	h.f.unsynced = nil
}

func (h *memoryHandle) Close() error {
	defer h.unlock()
	if err := h.lock("close"); err != nil {
		return err
	}
	h.closed = true
	return nil
}
