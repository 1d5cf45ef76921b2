package memory

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/metrics"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Linux counts resident pages per CPU and merges the counts lazily. /proc/self/statm omits the
// unmerged part, which is below a megabyte with 2 CPUs but up to a quarter of a gigabyte with 128.
// /proc/self/smaps_rollup is exact, but walks all pages: it takes 40 to 150 ms per GiB, against 20 µs
// for statm, and blocks memory mapping meanwhile. The meter therefore reads statm every time and,
// where the error could matter, corrects it with the last smaps_rollup reading.
const (
	matters    = 20               // an error matters above 1/20 of the memory, the hysteresis of the alarm
	exactEvery = 10 * time.Second // minimum time between exact readings
	exactShare = 100              // exact readings take at most 1/100 of the time
)

// meter reads the resident memory of this process.
type meter struct {
	root fs.FS

	counted   sync.Once
	uncounted uint64 // the maximum error of statm in bytes, with the CPUs that were online at the first reading

	mu         sync.Mutex
	correction int64     // bytes missing from statm; guarded by mu
	due        time.Time // time of the next exact reading; guarded by mu
}

// process is the shared meter for this process.
var process = &meter{root: os.DirFS("/")}

// Resident returns the resident memory of this process in bytes.
func Resident() (uint64, error) { return process.read() }

func (m *meter) read() (uint64, error) {
	quick, err := m.statm()
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return heldByRuntime(), nil
	}
	if err != nil {
		return 0, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.counted.Do(func() { m.uncounted = uncounted(m.root) })
	begin := time.Now()
	if m.uncounted > quick/matters && !begin.Before(m.due) {
		m.correction = 0
		if exact, known := readNumber(m.root, "proc/self/smaps_rollup", "Rss:"); known {
			m.correction = int64(exact<<10) - int64(quick)
		}
		end := time.Now()
		m.due = end.Add(max(exactEvery, exactShare*end.Sub(begin)))
	}
	return uint64(max(int64(quick)+m.correction, 0)), nil
}

// heldByRuntime returns the bytes that Go has mapped and not given back. That leaves out the program's code and
// mapped files, which the system can drop and read again.
func heldByRuntime() uint64 {
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64() - samples[1].Value.Uint64()
}

// statm returns the resident size from /proc/self/statm, whose second field counts pages.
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

// uncounted returns the maximum error of statm. With n CPUs online, each holds back up to max(32, 2n)
// pages, separately for file-backed and anonymous memory.
func uncounted(root fs.FS) uint64 {
	n, err := online(root)
	if err != nil {
		return 0
	}
	return 2 * n * max(32, 2*n) * uint64(os.Getpagesize())
}

// online returns the number of online CPUs, from a list such as 0-3,8.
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
