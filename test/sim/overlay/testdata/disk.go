package disk

import (
	"path/filepath"
	"slices"
)

// SimVolume is a simulated disk.
type SimVolume interface {
	FS
	FreeTeller
	SizeTeller
}

// Simulated returns the disk of the calling process.
var Simulated func() SimVolume

// SimSynced gets each write of the calling process once it is synced, and so is the name of its file.
var SimSynced func(data []byte)

// simNewFile is a file whose directory has not been synced since it was created or renamed.
type simNewFile struct {
	file   *memoryFile
	dir    string
	synced [][]byte
}

func (m *MemoryFS) simNewFile(f *memoryFile) *simNewFile {
	for _, n := range m.simNew {
		if n.file == f {
			return n
		}
	}
	return nil
}

func (m *MemoryFS) simNamed(name string, f *memoryFile) {
	if m.simNewFile(f) == nil {
		m.simNew = append(m.simNew, &simNewFile{file: f})
	}
	m.simNewFile(f).dir = filepath.Dir(name)
}

func (m *MemoryFS) simSyncs(f *memoryFile) {
	n := m.simNewFile(f)
	for _, w := range f.unsynced {
		if n == nil {
			SimSynced(w.data)
		} else {
			n.synced = append(n.synced, w.data)
		}
	}
}

func (m *MemoryFS) simSyncsDir(dir string) {
	m.simNew = slices.DeleteFunc(m.simNew, func(n *simNewFile) bool {
		if n.dir != filepath.Clean(dir) {
			return false
		}
		for _, data := range n.synced {
			SimSynced(data)
		}
		return true
	})
}

// simWrites counts the writes to all disks.
var simWrites int

// simBeginSync returns the end of a sync that begins now. It leaves out what is written meanwhile, as a kernel may.
func simBeginSync(file File) (end func() error) {
	h := file.(*memoryHandle)
	before := simWrites
	return func() error {
		defer h.unlock()
		err := h.lock("fdatasync")
		if err != nil {
			return err
		}
		all := h.f.unsynced
		n := len(all)
		for n > 0 && all[n-1].simNumber > before {
			n--
		}
		h.f.unsynced = all[:n]
		h.m.simSyncs(h.f)
		h.f.sync()
		h.f.unsynced = slices.Clone(all[n:])
		return nil
	}
}

// SimUnsynced calls each with the writes that are not durable yet.
func (m *MemoryFS) SimUnsynced(each func(data []byte)) {
	for _, f := range m.files {
		for _, w := range f.unsynced {
			each(w.data)
		}
	}
	for _, n := range m.simNew {
		for _, data := range n.synced {
			each(data)
		}
	}
}
