package disk

import (
	"io"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
)

const (
	// SectorSize is the unit that a disk writes atomically.
	SectorSize = 512
	// pageSize is the unit that the kernel marks clean or dirty.
	pageSize = 4096
)

// MemoryFS is an in-memory file system that can simulate a power cut. It tracks which data is synced,
// and Crash returns a state that a real disk could be left in. Files use space for what was written or
// allocated, up to a total set by Limit.
//
// A failed sync, injected with FaultyFS, behaves as on Linux. The data can still be read and later
// syncs succeed, but until Reload the disk gets neither that data nor later writes to the same pages.
type MemoryFS struct {
	mu      sync.Mutex
	files   map[string]*memoryFile // by name, as seen by the running system
	durable map[string]*memoryFile // by name, as of the last SyncDir
	changes []nameChange           // directory changes since then, in order
	locks   map[string]string      // held locks and their contents
	limit   int64                  // maximum total size in bytes; 0 means no limit
	steady  bool                   // power cuts are not simulated
}

// nameChange is a directory change that is not durable yet.
type nameChange struct {
	dir  string
	name string      // full path
	file *memoryFile // nil for a removal
	from string      // the old name, for a rename
}

// memoryFile is the content of a file.
type memoryFile struct {
	data     []byte        // contents as seen by the running system
	synced   []byte        // contents as of the last Sync
	unsynced []memoryWrite // writes since the last Sync
	lost     map[int]bool  // pages whose writes do not reach the disk
	sparse   int           // size of the unallocated part at the end
}

// taken returns the space that the file uses. A write into the sparse part allocates everything before
// it.
func (f *memoryFile) taken() int { return len(f.data) - f.sparse }

// resize replaces the file's contents with data, of which the first taken bytes are allocated.
func (f *memoryFile) resize(data []byte, taken int) {
	f.data, f.sparse = data, max(len(data)-taken, 0)
}

// persist applies a write to the synced contents, skipping the lost pages.
func (f *memoryFile) persist(w memoryWrite) {
	if f.lost == nil {
		f.synced = writeInto(f.synced, w.off, w.data)
		return
	}
	f.sectors(w, func(off int, p []byte) { f.synced = writeInto(f.synced, off, p) })
}

// sectors calls do with each sector of a write that can reach the disk.
func (f *memoryFile) sectors(w memoryWrite, do func(off int, p []byte)) {
	for from := 0; from < len(w.data); {
		to := min(len(w.data), from+SectorSize-(w.off+from)%SectorSize)
		if !f.lost[(w.off+from)/pageSize] {
			do(w.off+from, w.data[from:to])
		}
		from = to
	}
}

// memoryWrite is a write that is not durable yet.
type memoryWrite struct {
	off  int
	data []byte
}

// NewMemoryFS returns an empty file system.
func NewMemoryFS() *MemoryFS {
	return &MemoryFS{files: map[string]*memoryFile{}, durable: map[string]*memoryFile{}, locks: map[string]string{}}
}

// Limit sets the maximum total size of all files; 0 means no limit. A write that would exceed it fails
// with ENOSPC.
func (m *MemoryFS) Limit(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.limit = bytes
}

// Used returns the total space used by all files, in bytes.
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

// Crash returns a new file system in a state that a power cut could leave now. choose decides the fate
// of each unsynced change: given n alternatives, it returns a number from 0, which keeps the least, to
// n-1, which keeps everything. Directory changes survive as a prefix, because file systems journal
// them, while any subset of the data sectors may survive. The receiver is unaffected.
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

// Kill returns the file system as the next process would find it after a process crash: with all
// written data, synced or not, and no locks. The old process's goroutines may keep using the receiver.
func (m *MemoryFS) Kill() *MemoryFS {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := NewMemoryFS()
	copies := map[*memoryFile]*memoryFile{}
	content := func(f *memoryFile) *memoryFile {
		if f != nil && copies[f] == nil {
			copies[f] = &memoryFile{slices.Clone(f.data), slices.Clone(f.synced), slices.Clone(f.unsynced), maps.Clone(f.lost), f.sparse}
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

// Steady disables power-cut simulation, so that m need not track unsynced data.
func (m *MemoryFS) Steady() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.steady = true
}

// Names returns the sorted paths of all files.
func (m *MemoryFS) Names() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.files))
}

// Content returns a file's bytes, or nil if it does not exist. The caller must not modify them.
func (m *MemoryFS) Content(name string) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	if f := m.files[name]; f != nil {
		return f.data
	}
	return nil
}

// Edit replaces the contents of an existing file with the result of change, to simulate disk
// corruption. The new contents count as synced.
func (m *MemoryFS) Edit(name string, change func(data []byte) []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.files[name]
	f.resize(change(f.data), f.taken())
	f.synced, f.unsynced, f.lost = slices.Clone(f.data), nil, nil
}

// crash returns a file with contents that a power cut could leave of f.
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

// writeInto writes p to data at off, extending data with zeros if necessary.
func writeInto(data []byte, off int, p []byte) []byte {
	if n := off + len(p); n > len(data) {
		data = append(data, make([]byte, n-len(data))...)
	}
	copy(data[off:], p)
	return data
}

// MkdirAll does nothing, because directories are implicit.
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

// List implements FS. A directory exists while it has a file.
func (m *MemoryFS) List(dir string) ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	names, prefix := map[string]bool{}, strings.TrimSuffix(filepath.Clean(dir), "/")+"/"
	for name := range m.files {
		if below, found := strings.CutPrefix(filepath.Clean(name), strings.TrimPrefix(prefix, "./")); found {
			below, _, _ = strings.Cut(below, "/")
			names[below] = true
		}
	}
	return slices.Collect(maps.Keys(names)), nil
}

// SyncDir implements FS. As with a journal, earlier changes to other directories become durable too.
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

// Lock implements FS. A crash releases all locks.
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
	name   string // the name under which the file was opened
	f      *memoryFile
	closed bool // guarded by m.mu
}

// lock takes the file system's lock, and returns an error if the handle is closed.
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

// roomLocked returns ENOSPC if the files cannot grow by n bytes. The caller holds mu.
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

// Truncate takes effect on the disk immediately. That is the worst case: data may disappear before the
// write that made it obsolete is durable.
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
		f.persist(w)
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

// failSync simulates a failed Sync by marking the dirty pages as lost.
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
