package memory

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
	"sync/atomic"
)

// Total returns the memory that this process may use, in bytes, or 0 if it is unknown.
func Total() uint64 { return lastTotal.update(os.DirFS("/")) }

var lastTotal totalCache

// totalCache holds the last total that was read without an error. It stands in while files cannot be read, because
// a lack of descriptors must not look like the removal of a limit.
type totalCache struct{ bytes atomic.Uint64 }

func (c *totalCache) update(root fs.FS) uint64 {
	files := &watchedFS{FS: root}
	n := total(files)
	if files.failed {
		return cmp.Or(c.bytes.Load(), n)
	}
	c.bytes.Store(n)
	return n
}

// watchedFS notes the failures of reads that may work the next time.
type watchedFS struct {
	fs.FS
	failed bool
}

// ReadFile implements fs.ReadFileFS.
func (w *watchedFS) ReadFile(name string) ([]byte, error) {
	text, err := fs.ReadFile(w.FS, name)
	w.failed = w.failed || err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission)
	return text, err
}

func total(root fs.FS) uint64 {
	least, _ := readNumber(root, "proc/meminfo", "MemTotal:")
	least <<= 10 // MemTotal is in KiB
	if least == 0 {
		least = physical()
	}
	for _, l := range limits(root) {
		// This excludes "max" and the huge value that cgroup v1 uses for no limit.
		if n, known := readNumber(root, l.file, l.key); known && n > 0 && (least == 0 || n < least) {
			least = n
		}
	}
	return least
}

// limit is the location of a memory limit: after key in file, or alone in file if key is empty.
type limit struct{ file, key string }

// limits lists the locations of the memory limits of this process's cgroup and its ancestors.
// memory.high counts like memory.max, because a process above it is throttled almost to a halt. cgroup
// v1 has no equivalent; its soft limit applies only when other groups need memory.
//
// In a container the cgroup path may lead outside the mount. The root of the mount, which is then the
// container's own group, is always included last. Groups above it are invisible, except in v1, which
// reports their effective limit in memory.stat.
func limits(root fs.FS) (all []limit) {
	text, err := fs.ReadFile(root, "proc/self/cgroup")
	if err != nil { // a container may have its cgroup mounted without /proc
		text = []byte("0::/\n1:memory:/")
	}
	for line := range strings.Lines(string(text)) {
		// "0::/path" is cgroup v2, and "7:memory:/path" is v1.
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(parts) != 3 {
			continue
		}
		mount, names := "sys/fs/cgroup", []limit{{"memory.max", ""}, {"memory.high", ""}}
		if parts[1] != "" {
			if !strings.Contains(","+parts[1]+",", ",memory,") {
				continue
			}
			mount, names = "sys/fs/cgroup/memory", []limit{{"memory.limit_in_bytes", ""}, {"memory.stat", "hierarchical_memory_limit"}}
		}
		for dir := path.Clean("/" + parts[2]); ; dir = path.Dir(dir) {
			for _, l := range names {
				all = append(all, limit{path.Join(mount, dir, l.file), l.key})
			}
			if dir == "/" {
				break
			}
		}
	}
	return all
}

// readNumber reads the number after key at the start of a line, or the first number in the file if key
// is empty.
func readNumber(root fs.FS, file, key string) (n uint64, known bool) {
	text, err := fs.ReadFile(root, file)
	if err != nil {
		return 0, false
	}
	for line := range strings.Lines(string(text)) {
		if !strings.Contains(line, key) {
			continue
		}
		fields := strings.Fields(line)
		if key != "" {
			if len(fields) == 0 || fields[0] != key {
				continue
			}
			fields = fields[1:]
		}
		if len(fields) == 0 {
			return 0, false
		}
		n, err := strconv.ParseUint(fields[0], 10, 64)
		return n, err == nil
	}
	return 0, false
}
