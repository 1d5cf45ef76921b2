package memory

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Linux counts resident pages on each processor for itself and adds them up late.
// /proc/self/statm tells the sum without what is still there: with 2 processors less
// than a megabyte, with 128 up to a quarter of a gigabyte. /proc/self/smaps_rollup is
// exact, but walks all pages: 40 to 150 ms for each GiB where statm takes 20 µs, and
// what maps memory waits meanwhile. So statm is read each time, and corrected by what
// smaps_rollup said last where the difference can matter.
const (
	matters    = 20               // one part in so many of the memory, as much as an alarm leaves between on and off
	exactEvery = 10 * time.Second // between two exact readings
	exactShare = 100              // they take one part in so many of the time at most
)

// meter reads the resident memory of this process.
type meter struct {
	root fs.FS

	mu         sync.Mutex
	correction int64     // guarded by mu: bytes that statm lacked
	due        time.Time // guarded by mu: of the next exact reading
}

// process is the meter that all share.
var process = &meter{root: os.DirFS("/")}

// Resident is the memory of this process that is in RAM, in bytes.
func Resident() (uint64, error) { return process.read() }

func (m *meter) read() (uint64, error) {
	quick, err := m.statm()
	if err != nil {
		return 0, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if begin := time.Now(); uncounted(m.root) > quick/matters && !begin.Before(m.due) {
		m.correction = 0
		if exact, known := figure(m.root, "proc/self/smaps_rollup", "Rss:"); known {
			m.correction = int64(exact<<10) - int64(quick)
		}
		end := time.Now()
		m.due = end.Add(max(exactEvery, exactShare*end.Sub(begin)))
	}
	return uint64(max(int64(quick)+m.correction, 0)), nil
}

// statm reads the second number of /proc/self/statm, which counts pages.
func (m *meter) statm() (uint64, error) {
	text, err := fs.ReadFile(m.root, "proc/self/statm")
	if err != nil {
		return 0, fmt.Errorf("read resident memory: %w", err)
	}
	fields := strings.Fields(string(text))
	if len(fields) < 2 {
		return 0, fmt.Errorf("read resident memory: /proc/self/statm holds %q", text)
	}
	pages, err := strconv.ParseUint(fields[1], 10, 64)
	if err != nil {
		return 0, fmt.Errorf("read resident memory: %w", err)
	}
	return pages * uint64(os.Getpagesize()), nil
}

// uncounted is how much statm may lack: each processor keeps up to max(32, 2 n) pages
// to itself, of n that are online, for memory with a file and without.
func uncounted(root fs.FS) uint64 {
	n, err := online(root)
	if err != nil {
		return 0
	}
	return 2 * n * max(32, 2*n) * uint64(os.Getpagesize())
}

// online counts the processors in a list such as 0-3,8.
func online(root fs.FS) (n uint64, err error) {
	text, err := fs.ReadFile(root, "sys/devices/system/cpu/online")
	if err != nil {
		return 0, err
	}
	for part := range strings.SplitSeq(strings.TrimSpace(string(text)), ",") {
		low, high, isRange := strings.Cut(part, "-")
		if !isRange {
			high = low
		}
		from, err1 := strconv.ParseUint(low, 10, 32)
		to, err2 := strconv.ParseUint(high, 10, 32)
		if err := errors.Join(err1, err2); err != nil || to < from {
			return 0, fmt.Errorf("list of processors %q: %w", text, err)
		}
		n += to - from + 1
	}
	return n, nil
}
