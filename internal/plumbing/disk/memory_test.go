package disk

import (
	"errors"
	"syscall"
	"testing"
)

// TestFailedSync checks that after a failed sync, reads and later syncs succeed although the disk
// lacks the data, until the file is reloaded.
func TestFailedSync(t *testing.T) {
	drive, fail := NewMemoryFS(), error(nil)
	faulty := &FaultyFS{FS: drive, Before: func(op Op) error {
		if op.Kind == OpSync {
			return fail
		}
		return nil
	}}
	f, err := faulty.Create("d/f")
	if err != nil {
		t.Fatal(err)
	}
	write := func(text string) {
		t.Helper()
		if _, err := f.WriteAt([]byte(text), 0); err != nil {
			t.Fatal(err)
		}
		if err := f.Sync(); !errors.Is(err, fail) {
			t.Errorf("sync of %s: %v", text, err)
		}
	}
	expect := func(memory, disk string) {
		t.Helper()
		if got := string(drive.Content("d/f")); got != memory {
			t.Errorf("%q in memory, want %q", got, memory)
		}
		if got := string(drive.Crash(func(n int) int { return n - 1 }).Content("d/f")); got != disk {
			t.Errorf("%q on the disk, want %q", got, disk)
		}
	}
	write("one")
	if err := faulty.SyncDir("d"); err != nil {
		t.Fatal(err)
	}
	fail = syscall.EIO
	write("two")
	fail = nil
	expect("two", "one")
	write("two")
	expect("two", "one")
	if err := faulty.Reload("d/f"); err != nil {
		t.Fatal(err)
	}
	expect("one", "one")
	write("two")
	expect("two", "two")
}
