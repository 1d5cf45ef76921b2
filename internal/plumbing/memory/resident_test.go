package memory

import (
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

func TestResident(t *testing.T) {
	read := func(root fs.FS) (uint64, error) { return (&meter{root: root}).read() }
	got, err := read(machine(map[string]string{"proc/self/statm": "1000 25 7 1 0 9 0\n"}))
	if want := 25 * uint64(os.Getpagesize()); err != nil || got != want {
		t.Errorf("%d, %v; want %d", got, err, want)
	}
	for _, text := range []string{"", "12", "a b c"} {
		if got, err := read(machine(map[string]string{"proc/self/statm": text})); err == nil {
			t.Errorf("statm %q: %d; want an error", text, got)
		}
	}
}

// Without /proc, the reading still rises and falls with the heap, so an alarm can both start and end.
func TestResident_WithoutProc(t *testing.T) {
	read := func() uint64 {
		debug.FreeOSMemory()
		n, err := (&meter{root: fstest.MapFS{}}).read()
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	const size = 64 << 20
	before := read()
	held := make([]byte, size)
	during := read()
	runtime.KeepAlive(held)
	if after := read(); during < max(before, after)+size*3/4 {
		t.Errorf("%d bytes before, %d with %d more, and %d after their release", before, during, size, after)
	}
}

// With many CPUs, statm is corrected by an exact reading every ten seconds. With few, no exact reading
// is taken.
func TestResident_ManyProcessors(t *testing.T) {
	page := uint64(os.Getpagesize())
	const quick, missing = 100_000, 30_000 // pages
	for _, test := range []struct {
		online   string
		corrects bool
	}{{"0-127\n", true}, {"0-63,64-126,200\n", true}, {"0-1\n", false}, {"0\n", false}, {"?\n", false}} {
		synctest.Test(t, func(t *testing.T) {
			files := map[string]string{
				"sys/devices/system/cpu/online": test.online, "proc/self/statm": fmt.Sprintf("1 %d", quick),
				"proc/self/smaps_rollup": fmt.Sprintf("00400000-7fff r--p 0 0 0 [rollup]\nRss:   %d kB\nPss:  1 kB\n", (quick+missing)*page/1024),
			}
			m := &meter{root: machine(files)}
			want := uint64(quick)
			if test.corrects {
				want += missing
			}
			expect := func(want uint64) {
				t.Helper()
				if got, err := m.read(); err != nil || got != want*page {
					t.Errorf("processors %q: %d pages, %v; want %d", test.online, got/page, err, want)
				}
			}
			expect(want)
			files["proc/self/statm"] = fmt.Sprintf("1 %d", quick+500)
			files["proc/self/smaps_rollup"] = fmt.Sprintf("Rss: %d kB", quick*page/1024)
			m.root = machine(files)
			time.Sleep(exactEvery - time.Nanosecond)
			expect(want + 500)
			time.Sleep(time.Nanosecond)
			if test.corrects {
				expect(quick)
			}
		})
	}
}

// On this system, statm and smaps_rollup agree to within statm's error.
func TestResident_OfThisProcess(t *testing.T) {
	exact, known := readNumber(os.DirFS("/"), "proc/self/smaps_rollup", "Rss:")
	if !known {
		t.Skip("this system has no /proc/self/smaps_rollup")
	}
	got, err := Resident()
	if difference := int64(got) - int64(exact<<10); err != nil || max(difference, -difference) > int64(uncounted(os.DirFS("/")))+4<<20 {
		t.Errorf("%d, %v; smaps_rollup says %d", got, err, exact<<10)
	}
}
