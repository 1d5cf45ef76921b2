package node

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"amqpd/test/internal/system"
)

// MB is a megabyte, in bytes.
const MB = 1 << 20

// Footprint is a snapshot of a process's resource usage.
type Footprint struct {
	RSS        int64 // resident memory in bytes
	Goroutines int
	Files      int // open file descriptors
}

func (f Footprint) String() string {
	return fmt.Sprintf("%d MB, %d goroutines, %d files", f.RSS/MB, f.Goroutines, f.Files)
}

// procFile returns the path of a file that describes a process. It skips the test if the system has none.
func procFile(t testing.TB, pid int, name string) string {
	t.Helper()
	system.NeedsProc(t)
	return fmt.Sprintf("/proc/%d/%s", pid, name)
}

// RSS returns the resident memory of the process in bytes.
func (n *Node) RSS() int64 {
	n.t.Helper()
	return memoryStatus(n.t, n.Pid(), rssLine)
}

// Peak returns the peak resident memory of the process, in bytes, since it started or since ResetPeak.
func (n *Node) Peak() int64 {
	n.t.Helper()
	return memoryStatus(n.t, n.Pid(), peakLine)
}

// PeakMemory returns the peak resident memory of process pid, in bytes.
func PeakMemory(t testing.TB, pid int) int64 {
	t.Helper()
	return memoryStatus(t, pid, peakLine)
}

// ResetPeak resets Peak to the current resident memory.
func (n *Node) ResetPeak() {
	n.t.Helper()
	if err := os.WriteFile(procFile(n.t, n.Pid(), "clear_refs"), []byte("5"), 0); err != nil {
		n.t.Fatalf("amqpd has exited: %v", err)
	}
}

// CPU returns the user and system CPU time that the node has used.
func (n *Node) CPU() time.Duration {
	n.t.Helper()
	return ProcessorTime(n.t, n.cmd.Process.Pid)
}

// ProcessorTime returns the user and system CPU time that process pid has used.
func ProcessorTime(t testing.TB, pid int) time.Duration {
	t.Helper()
	system.NeedsProc(t)
	// This is the ID that clock_getcpuclockid(3) returns on Linux. The times in /proc/PID/stat have steps of 10 ms.
	clock := int32(^pid<<3 | 2)
	var used unix.Timespec
	if err := unix.ClockGettime(clock, &used); err != nil {
		t.Fatalf("the broker has exited: %v", err)
	}
	return time.Duration(used.Nano())
}

// Written returns the number of bytes that the process has written to files and sockets.
func (n *Node) Written() int64 {
	n.t.Helper()
	written, _ := n.writes()
	return written
}

// WriteCalls returns how many system calls that took.
func (n *Node) WriteCalls() int64 {
	n.t.Helper()
	_, calls := n.writes()
	return calls
}

func (n *Node) writes() (written, calls int64) {
	n.t.Helper()
	text, err := os.ReadFile(procFile(n.t, n.Pid(), "io"))
	if err != nil {
		n.t.Fatalf("amqpd has exited: %v", err)
	}
	var read int64
	if _, err := fmt.Sscanf(string(text), "rchar: %d\nwchar: %d\nsyscr: %d\nsyscw: %d", &read, &written, &read, &calls); err != nil {
		n.t.Fatalf("cannot parse /proc/PID/io %q: %v", text, err)
	}
	return written, calls
}

// Profile records a CPU profile for the duration span, writes it to a file for `go tool pprof`, and
// returns the file's path.
func (n *Node) Profile(span time.Duration) string {
	n.t.Helper()
	file := filepath.Join(n.t.TempDir(), "cpu.pprof")
	text := n.profileWithin(fmt.Sprintf("profile?seconds=%d", int(span.Seconds())), span+Patience)
	if err := os.WriteFile(file, text, 0o600); err != nil {
		n.t.Fatal(err)
	}
	return file
}

// status returns the size, in bytes, on the matching line of /proc/PID/status.
func memoryStatus(t testing.TB, pid int, line *regexp.Regexp) int64 {
	t.Helper()
	status, err := os.ReadFile(procFile(t, pid, "status"))
	if err != nil {
		t.Fatalf("amqpd has exited: %v", err)
	}
	m := line.FindSubmatch(status)
	if m == nil {
		t.Fatalf("amqpd has exited: its status has no %v:\n%s", line, status)
	}
	kib, _ := strconv.ParseInt(string(m[1]), 10, 64)
	return kib << 10
}

// DiskUsage returns the disk space used by the data directory, in bytes.
func (n *Node) DiskUsage() int64 {
	n.t.Helper()
	total := int64(0)
	err := filepath.WalkDir(n.data, func(_ string, d fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = d.Info()
		}
		if err == nil {
			total += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
		if errors.Is(err, fs.ErrNotExist) { // the node may delete files during the walk
			return nil
		}
		return err
	})
	if err != nil {
		n.t.Fatal(err)
	}
	return total
}

var (
	rssLine       = regexp.MustCompile(`VmRSS:\s+(\d+) kB`)
	peakLine      = regexp.MustCompile(`VmHWM:\s+(\d+) kB`)
	holderLine    = regexp.MustCompile(`^\d+: (\d+) \[`)
	totalLine     = regexp.MustCompile(`(?m)^# (HeapInuse|HeapIdle|HeapReleased|Sys|MaxRSS) = .*`)
	liveLine      = regexp.MustCompile(`(?s)\n# HeapAlloc = (\d+).*\n# HeapObjects = (\d+)`)
	goroutineLine = regexp.MustCompile(`goroutine profile: total (\d+)`)
)

// Files returns the number of file descriptors that the process has open.
func (n *Node) Files() int {
	n.t.Helper()
	list, err := os.ReadDir(procFile(n.t, n.Pid(), "fd"))
	if err != nil {
		n.t.Fatalf("amqpd has exited: %v", err)
	}
	return len(list)
}

// Goroutines returns the number of goroutines in the process, as reported by pprof.
func (n *Node) Goroutines() int {
	n.t.Helper()
	m := goroutineLine.FindSubmatch(n.profile("goroutine?debug=1"))
	if m == nil {
		n.t.Fatal("the goroutine profile has no total")
	}
	total, _ := strconv.Atoi(string(m[1]))
	return total
}

// Stacks returns the stack traces of all goroutines of the process.
func (n *Node) Stacks() string {
	n.t.Helper()
	return string(n.profile("goroutine?debug=1"))
}

// profile fetches one of the process's profiles.
func (n *Node) profile(name string) []byte {
	n.t.Helper()
	return n.profileWithin(name, Patience)
}

func (n *Node) profileWithin(name string, timeout time.Duration) []byte {
	n.t.Helper()
	client := http.Client{Timeout: timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	r, err := client.Get("http://" + n.Pprof + "/debug/pprof/" + name)
	if err != nil {
		n.t.Fatalf("pprof: %v", err)
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		n.t.Fatalf("pprof: %v", err)
	}
	return body
}

// heap describes the four largest allocation sites and the heap totals.
func (n *Node) heap() string {
	n.t.Helper()
	type holder struct {
		size  int
		stack string
	}
	var holders []holder
	profile := string(n.profile("heap?gc=1&debug=1"))
	for record := range strings.SplitSeq(profile, "\n\n") {
		if m := holderLine.FindStringSubmatch(record); m != nil {
			size, _ := strconv.Atoi(m[1])
			holders = append(holders, holder{size, record})
		}
	}
	slices.SortFunc(holders, func(a, b holder) int { return b.size - a.size })
	var text strings.Builder
	for _, h := range holders[:min(len(holders), 4)] {
		text.WriteString(h.stack + "\n\n")
	}
	return text.String() + strings.Join(totalLine.FindAllString(profile, -1), "\n")
}

// LiveHeap returns the size and the number of the process's live objects. It collects garbage twice, which empties the pools.
func (n *Node) LiveHeap() (bytes, objects int64) {
	n.t.Helper()
	n.profile("heap?gc=1")
	m := liveLine.FindSubmatch(n.profile("heap?gc=1&debug=1"))
	if m == nil {
		n.t.Fatal("the heap profile has no total")
	}
	bytes, _ = strconv.ParseInt(string(m[1]), 10, 64)
	objects, _ = strconv.ParseInt(string(m[2]), 10, 64)
	return bytes, objects
}

// Footprint measures the process after a garbage collection.
func (n *Node) Footprint() Footprint {
	n.t.Helper()
	n.profile("heap?gc=1")
	return Footprint{RSS: n.RSS(), Goroutines: n.Goroutines(), Files: n.Files()}
}

// Returns waits until the process's resource usage is back near before: at most slack bytes more
// memory, and a few more goroutines and files to allow for timers and the runtime. It fails the test
// if that takes longer than within.
func (n *Node) Returns(t testing.TB, before Footprint, slack int64, within time.Duration) {
	t.Helper()
	const few = 5
	var now Footprint
	for end := time.Now().Add(within); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		now = n.Footprint()
		if now.RSS <= before.RSS+slack && now.Goroutines <= before.Goroutines+few && now.Files <= before.Files+few {
			t.Logf("before %v, after %v", before, now)
			return
		}
	}
	t.Errorf("amqpd held %v before, and still %v after %v", before, now, within)
	if now.RSS > before.RSS+slack {
		t.Logf("its heap:\n%s", n.heap())
	}
	if now.Goroutines > before.Goroutines+few {
		t.Logf("its goroutines:\n%.8000s", n.Stacks())
	}
}
