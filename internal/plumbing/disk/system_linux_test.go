package disk

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// TestReload checks that Reload keeps the data, and replaces the file only if it is mapped.
func TestReload(t *testing.T) {
	for _, mapped := range []bool{false, true} {
		name := filepath.Join(t.TempDir(), "file")
		f, err := SystemFS{}.Create(name)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		want := bytes.Repeat([]byte("0123456"), 100_001)
		if _, err := f.WriteAt(want, 0); err != nil {
			t.Fatal(err)
		}
		before, err := os.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		if mapped {
			p, err := unix.Mmap(int(f.(systemFile).Fd()), 0, len(want), unix.PROT_READ, unix.MAP_SHARED|unix.MAP_POPULATE)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = unix.Munmap(p) }()
		}
		if err := (SystemFS{}).Reload(name); err != nil {
			t.Fatal(err)
		}
		after, err := os.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(name); err != nil || !bytes.Equal(got, want) {
			t.Errorf("mapped %v: %d bytes, %v", mapped, len(got), err)
		}
		if same := os.SameFile(before, after); same == mapped && canTell(t, f.(systemFile)) {
			t.Errorf("mapped %v: the same file %v", mapped, same)
		}
	}
}

// TestFreeUnits checks that free space is counted in fragments if their size differs from the block
// size.
func TestFreeUnits(t *testing.T) {
	for _, c := range []struct {
		fs   unix.Statfs_t
		want uint64
	}{
		{unix.Statfs_t{Bavail: 5000, Bsize: 1 << 20, Frsize: 4096}, 5000 * 4096},
		{unix.Statfs_t{Bavail: 5000, Bsize: 4096, Frsize: 4096}, 5000 * 4096},
		{unix.Statfs_t{Bavail: 5000, Bsize: 4096}, 5000 * 4096},
	} {
		if got := free(&c.fs); got != c.want {
			t.Errorf("%d blocks of %d and %d: %d bytes, want %d", c.fs.Bavail, c.fs.Bsize, c.fs.Frsize, got, c.want)
		}
	}
}

// canTell reports whether cachestat sees the cached pages of f, which was just read. On overlayfs it
// sees none.
func canTell(t *testing.T, f systemFile) bool {
	t.Helper()
	var fs unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &fs); err != nil {
		t.Fatal(err)
	}
	var pages unix.Cachestat_t
	err := unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{}, &pages, 0)
	return fs.Type != unix.TMPFS_MAGIC && err == nil && pages.Cache > 0
}

// LostName notices a name that is gone or belongs to another file.
func TestLostNameAfterSync(t *testing.T) {
	for name, harm := range map[string]func(path string) error{
		"removed": os.Remove,
		"renamed": func(path string) error { return os.Rename(path, path+".1") },
		"replaced": func(path string) error {
			return errors.Join(os.Remove(path), os.WriteFile(path, nil, 0o600))
		},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "file")
			f, err := SystemFS{}.Create(path)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			expect := func(want bool) {
				t.Helper()
				_, wrote := f.WriteAt([]byte("message"), 0)
				err := f.Sync()
				named := !f.(NameChecker).LostName()
				if named != want || err != nil || wrote != nil {
					t.Errorf("named is %v: %v, %v", named, wrote, err)
				}
			}
			expect(true)
			err = harm(path)
			if err != nil {
				t.Fatal(err)
			}
			expect(false)
		})
	}
}
