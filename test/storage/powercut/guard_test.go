package powercut

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/store"
)

// failureRecorder is a testing.TB that records failures instead of failing the test.
type failureRecorder struct {
	testing.TB

	mu    sync.Mutex
	found []string
}

func (f *failureRecorder) Errorf(format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.found = append(f.found, fmt.Sprintf(format, args...))
}

func (f *failureRecorder) Failed() bool { return f.first() != "" }

func (f *failureRecorder) first() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.found) == 0 {
		return ""
	}
	return f.found[0]
}

// TestPowerCut_Notices disables durability mechanisms one at a time, and checks that the audit detects
// each.
func TestPowerCut_Notices(t *testing.T) {
	for _, c := range []struct {
		name  string
		leave func(*harness)
	}{
		{"replies do not wait for a sync", func(w *harness) { w.sync = store.SyncOS }},
		{"the message store is not synced", func(w *harness) { w.forgets = func(name string) bool { return strings.HasSuffix(name, ".log") } }},
		{"a start trusts the page cache", func(w *harness) { w.skipReload = true }},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(20) {
				f := &failureRecorder{TB: t}
				w := newHarness(f, seed)
				w.wait, w.images = time.Second, 4
				c.leave(w)
				w.runAll(1)
				if f.Failed() {
					t.Logf("seed %d: %s", seed, f.first())
					return
				}
			}
			t.Error("the audit did not detect the missing mechanism")
		})
	}
}

// noReloadFS ignores Reload, so that reads return the page cache instead of the disk's contents.
type noReloadFS struct{ *disk.MemoryFS }

func (noReloadFS) Reload(string) error { return nil }

// forgetfulFS skips the syncs of some files.
type forgetfulFS struct {
	*disk.MemoryFS
	forgets func(base string) bool
}

func (f *forgetfulFS) Create(name string) (disk.File, error) { return f.wrap(name, f.MemoryFS.Create) }
func (f *forgetfulFS) Open(name string) (disk.File, error)   { return f.wrap(name, f.MemoryFS.Open) }

func (f *forgetfulFS) wrap(name string, open func(string) (disk.File, error)) (disk.File, error) {
	file, err := open(name)
	if err != nil || !f.forgets(filepath.Base(name)) {
		return file, err
	}
	return forgetfulFile{file}, nil
}

type forgetfulFile struct{ disk.File }

func (forgetfulFile) Sync() error { return nil }
