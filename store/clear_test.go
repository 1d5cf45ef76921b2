package store

import (
	"errors"
	"testing"

	"amqpd/internal/plumbing/disk"
)

// After a crash at any point in Clear, the next start finds either all of the old data or none.
func TestClear_IsAtomic(t *testing.T) {
	const dir, subdir = "/data", "other"
	errCrash := errors.New("crash")
	for operation := 0; ; operation++ {
		fsys := disk.NewMemoryFS()
		o := testOptions(t, dir)
		o.FS = fsys
		s := open(t, o)
		before := s.Node()
		closeStore(t, s)
		other, err := fsys.Create(dir + "/" + subdir + "/log")
		if err := errors.Join(err, other.Sync(), fsys.SyncDir(dir+"/"+subdir)); err != nil {
			t.Fatal(err)
		}

		left := operation
		err = Clear(&disk.FaultyFS{FS: fsys, Before: func(op disk.Op) error {
			if op.Kind.Changes() {
				if left--; left < 0 {
					return errCrash
				}
			}
			return nil
		}}, dir, subdir)
		for name, after := range map[string]*disk.MemoryFS{"killed": fsys.Kill(), "no power": fsys.Crash(func(int) int { return 0 })} {
			o.FS = after
			s := open(t, o)
			cleared := s.Node() != before
			closeStore(t, s)
			names, _ := after.List(dir + "/" + subdir)
			if kept := len(names) > 0; kept == cleared || err == nil && kept {
				t.Errorf("%s at operation %d (%v): cleared %t, the other directory has %v", name, operation, err, cleared, names)
			}
		}
		if err == nil {
			return
		}
	}
}
