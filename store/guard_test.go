package store

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"amqpd/internal/plumbing/disk"
)

// failureRecorder is a testing.TB that records failures instead of failing the test.
type failureRecorder struct {
	testing.TB

	mu    sync.Mutex
	found []string
}

func (f *failureRecorder) Error(args ...any) { f.Errorf("%s", fmt.Sprint(args...)) }

func (f *failureRecorder) Errorf(format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.found = append(f.found, fmt.Sprintf(format, args...))
}

func (f *failureRecorder) Fatal(args ...any) { f.TB.Fatal(args...) }

func (f *failureRecorder) Failed() bool { return f.first() != "" }

// first returns the first failure, truncated.
func (f *failureRecorder) first() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.found) == 0 {
		return ""
	}
	return f.found[0][:min(len(f.found[0]), 300)]
}

// forgetfulFS skips selected syncs.
type forgetfulFS struct {
	disk.FS
	forgets func(disk.Op) bool
}

func (f *forgetfulFS) Create(name string) (disk.File, error) { return f.wrap(name, f.FS.Create) }
func (f *forgetfulFS) Open(name string) (disk.File, error)   { return f.wrap(name, f.FS.Open) }

func (f *forgetfulFS) wrap(name string, open func(string) (disk.File, error)) (disk.File, error) {
	file, err := open(name)
	return &forgetfulFile{file, f, name}, err
}

func (f *forgetfulFS) SyncDir(dir string) error {
	if f.forgets(disk.Op{Kind: disk.OpSyncDir, Name: dir}) {
		return nil
	}
	return f.FS.SyncDir(dir)
}

type forgetfulFile struct {
	disk.File
	fs   *forgetfulFS
	name string
}

func (f *forgetfulFile) Sync() error {
	if f.fs.forgets(disk.Op{Kind: disk.OpSync, Name: f.name}) {
		return nil
	}
	return f.File.Sync()
}

// forgetSync returns an option that skips the syncs of matching files.
func forgetSync(kind disk.OpKind, match func(base string) bool) func(*Options) {
	return func(o *Options) {
		o.FS = &forgetfulFS{FS: o.FS, forgets: func(op disk.Op) bool {
			return op.Kind == kind && match(filepath.Base(op.Name))
		}}
	}
}

func leaveOut(g guard) func(*Options) { return func(o *Options) { o.without |= g } }

// TestEachPrecautionIsNeeded disables the crash-safety precautions one at a time. The crash
// enumeration must detect each.
func TestEachPrecautionIsNeeded(t *testing.T) {
	skipUnderRace(t)
	for _, c := range []struct {
		name  string
		leave func(*Options) // applied to the store that crashes
		after bool           // the precaution is disabled during recovery
	}{
		{name: "checksums", leave: leaveOut(guardChecksum), after: true},
		{name: "whole groups", leave: leaveOut(guardGroup), after: true},
		{name: "sync before confirm", leave: func(o *Options) { o.Sync = SyncOS }},
		{name: "sync before the next segment", leave: leaveOut(guardChain)},
		{name: "settle durable before reclaim", leave: leaveOut(guardSettled)},
		{name: "log durable before checkpoint", leave: leaveOut(guardApproved)},
		{name: "carried durable before reuse", leave: leaveOut(guardCarried)},
		{name: "sync of index runs", leave: forgetSync(disk.OpSync, func(name string) bool { return strings.HasSuffix(name, runSuffix) })},
		{name: "sync of checkpoints", leave: forgetSync(disk.OpSync, func(name string) bool { return strings.HasPrefix(name, checkpointNames[0]) })},
		{name: "sync of names", leave: forgetSync(disk.OpSyncDir, func(string) bool { return true })},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(10) {
				f := &failureRecorder{TB: t}
				trace := newCrashTrace(f, seed, imageLimits{each: 12, random: 6})
				trace.limit = 1
				if c.after {
					trace.leave = c.leave
				} else {
					c.leave(&trace.o)
				}
				trace.run(seed)
				if f.Failed() {
					t.Logf("seed %d, image %d: %s", seed, trace.images, f.first())
					return
				}
			}
			t.Error("disabling the precaution caused no failure")
		})
	}
}
