package world

import (
	"bytes"
	"io/fs"
	"math/rand/v2"
	"regexp"
	"strings"
	"syscall"
	"time"

	"amqpd/internal/plumbing/disk"
)

// Volume is a node's disk, with its faults. It outlasts the node's processes.
type Volume struct {
	disk.FaultyFS
	files    *disk.MemoryFS
	snapshot *disk.MemoryFS // an earlier state, which an operator may restore

	size      int64         // 0 means no limit
	slowness  time.Duration // added to each sync
	stutter   time.Duration // likewise
	hung      bool          // no write or sync returns
	failsSync bool
	watch     func(disk.Op) // called before each change, unless it is nil
	readError error         // of most reads and opens

	hasFailedReads bool // a block that fails for long counts as damaged
}

func newVolume(size int64) *Volume {
	v := &Volume{size: size}
	v.Before = v.before
	v.mount(disk.NewMemoryFS())
	return v
}

// mount replaces the files. No process may be running.
func (v *Volume) mount(files *disk.MemoryFS) {
	v.files, v.FS = files, files
	v.resize(v.size)
}

func (v *Volume) resize(size int64) {
	v.size = size
	v.files.Limit(size)
}

func (v *Volume) before(op disk.Op) error {
	if v.watch != nil && op.Kind.Changes() {
		v.watch(op)
	}
	for v.hung && op.Kind.Changes() {
		time.Sleep(100 * time.Millisecond)
	}
	switch op.Kind {
	case disk.OpSync, disk.OpSyncDir:
		time.Sleep(500*time.Microsecond + rand.N(1500*time.Microsecond) + v.slowness + v.stutter)
		if v.failsSync {
			return syscall.EIO
		}
	case disk.OpRead, disk.OpOpen:
		if v.readError != nil && rand.N(4) > 0 {
			v.hasFailedReads = true
			return v.readError
		}
	}
	return nil
}

// Free implements disk.FreeTeller.
func (v *Volume) Free(dir string) (uint64, error) {
	free, err := v.files.Free(dir)
	return min(free, 1<<40), err
}

// Size implements disk.SizeTeller.
func (v *Volume) Size(name string) (int64, error) {
	f, err := v.files.Open(name)
	if err != nil {
		return 0, fs.ErrNotExist
	}
	defer f.Close()
	return f.Size()
}

// usage returns the sizes of the files, added up by their names without numbers.
func (v *Volume) usage() map[string]int {
	sizes, number := map[string]int{}, regexp.MustCompile(`[0-9][0-9a-f]*`)
	for _, name := range v.files.Names() {
		sizes[number.ReplaceAllString(strings.TrimPrefix(name, dataDir), "")] += len(v.files.Content(name))
	}
	return sizes
}

// damage flips a bit of a text, in each file that has it.
func (v *Volume) damage(text []byte) {
	for _, name := range v.files.Names() {
		if at := bytes.Index(v.files.Content(name), text); at >= 0 {
			v.files.Edit(name, func(data []byte) []byte {
				data[at+len(text)/2] ^= 1
				return data
			})
		}
	}
}

// setAside returns the contents of the files of streams that the nodes keep for the operator.
func (w *World) setAside() (files [][]byte) {
	for _, n := range w.nodes {
		for _, name := range n.volume.files.Names() {
			if strings.Contains(name, ".aside") {
				files = append(files, n.volume.files.Content(name))
			}
		}
	}
	return files
}

// takeSnapshots copies all disks, and lets the copies age: nodes report their log positions only once a second.
func (w *World) takeSnapshots() {
	for _, n := range w.nodes {
		n.volume.snapshot = n.volume.files.Crash(func(choices int) int { return choices - 1 })
	}
	time.Sleep(3 * time.Second)
}
