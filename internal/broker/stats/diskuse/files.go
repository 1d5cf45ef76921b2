package diskuse

import (
	"cmp"
	"io/fs"
	"math"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"amqpd/store"
)

// FileKinds lists the kinds of files in a data directory.
var FileKinds = []string{"messages", "streams", "transient", "definitions", "history", "other"}

// kindOf has the kinds of the entries at the top of a data directory, by name without extensions.
var kindOf = map[string]string{
	"log": "messages", store.StreamsDir: "streams", "spill": "transient",
	"definitions": "definitions", "consensus": "definitions", store.HistoryDir: "history",
}

// A measurement is good for minAge, or for ageFactor times as long as it took.
const (
	minAge    = time.Second
	ageFactor = 100
	blockSize = 512 // the unit of Stat_t.Blocks in bytes
)

// Files measures a data directory. The zero value is ready to use, and it is safe for concurrent use.
type Files struct {
	mu      sync.Mutex
	sizes   map[string]int64
	volume  Volume
	staleAt time.Time
}

// Sizes returns the allocated bytes by kind. The result must not be changed.
func (f *Files) Sizes(dir string) map[string]int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	began := time.Now()
	if began.Before(f.staleAt) {
		return f.sizes
	}
	f.sizes = map[string]int64{}
	_ = fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil { // files come and go during the walk
			top, _, _ := strings.Cut(path, "/")
			top, _, _ = strings.Cut(top, ".")
			f.sizes[cmp.Or(kindOf[top], "other")] += allocated(entry)
		}
		return nil
	})
	f.volume = MeasureVolume(dir)
	f.staleAt = began.Add(max(minAge, ageFactor*time.Since(began)))
	return f.sizes
}

func allocated(entry fs.DirEntry) int64 {
	info, err := entry.Info()
	if err != nil {
		return 0
	}
	return info.Sys().(*syscall.Stat_t).Blocks * blockSize
}

// Volume returns the volume as of the last call of Sizes, with the limit of its alarm.
func (f *Files) Volume(limit uint64) Volume {
	f.mu.Lock()
	defer f.mu.Unlock()
	return Volume{f.volume.Used, f.volume.Free, int64(min(limit, math.MaxInt64))}
}

// Expire makes the next call of Sizes measure again.
func (f *Files) Expire() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.staleAt = time.Time{}
}

// MeasureVolume returns the size of the volume that has a directory, or the zero Volume if that is not known.
func MeasureVolume(dir string) Volume {
	var s syscall.Statfs_t
	if syscall.Statfs(dir, &s) != nil {
		return Volume{}
	}
	unit := blockUnit(&s)
	return Volume{Used: int64(s.Blocks-s.Bfree) * unit, Free: int64(s.Bavail) * unit}
}
