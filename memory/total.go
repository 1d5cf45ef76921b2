package memory

import (
	"bufio"
	"bytes"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
)

// Total is the memory this process may use, in bytes; 0: not known.
func Total() uint64 { return total(os.DirFS("/")) }

func total(root fs.FS) uint64 {
	least, _ := figure(root, "proc/meminfo", "MemTotal:")
	least <<= 10 // it is in KiB
	for _, l := range limits(root) {
		// "max", and version 1's huge number for none, never get here.
		if n, known := figure(root, l.file, l.key); known && n > 0 && (least == 0 || n < least) {
			least = n
		}
	}
	return least
}

// limit is where a limit on memory stands: behind a key, or alone in its file.
type limit struct{ file, key string }

// limits lists where a control group says how much memory it may have, for the
// group of this process and for those around it. memory.high counts like memory.max:
// a process beyond it is slowed down until it hardly runs. Version 1 has nothing like
// it; its soft limit is what a group is left with when others want memory.
//
// In a container the path may lead outside of what is mounted; the root of the mount,
// which is then the container's own group, is always the last. Groups around that
// cannot be seen, except in version 1, which adds them up in memory.stat.
func limits(root fs.FS) (all []limit) {
	text, err := fs.ReadFile(root, "proc/self/cgroup")
	if err != nil {
		return nil
	}
	for line := range strings.Lines(string(text)) {
		// "0::/path" is version 2, "7:memory:/path" version 1.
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

// figure reads the number behind a key at the start of a line; without a key, the
// number that the file begins with.
func figure(root fs.FS, file, key string) (n uint64, known bool) {
	text, err := fs.ReadFile(root, file)
	if err != nil {
		return 0, false
	}
	for lines := bufio.NewScanner(bytes.NewReader(text)); lines.Scan(); {
		fields := strings.Fields(lines.Text())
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
