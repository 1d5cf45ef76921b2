package disk

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"amqpd/test/internal/system"
)

// fsKind is a type of file system. The types differ in what preallocation guarantees: ext4, XFS and
// tmpfs reserve the space, btrfs copies on write, and ext3 cannot preallocate.
type fsKind struct {
	name string
	size int64    // in bytes
	make []string // the mkfs command; nil if none is needed
}

var kinds = []fsKind{
	{"ext4", 64 << 20, []string{"mkfs.ext4", "-q", "-F", "-m", "0"}},
	{"ext3", 64 << 20, []string{"mkfs.ext3", "-q", "-F", "-m", "0"}},
	{"xfs", 300 << 20, []string{"mkfs.xfs", "-q", "-f"}},
	{"btrfs", 256 << 20, []string{"mkfs.btrfs", "-q", "-f"}},
	{"tmpfs", 64 << 20, nil},
}

// eachKind runs a test on an empty disk of each kind.
func eachKind(t *testing.T, f func(t *testing.T, dir string)) {
	for _, k := range kinds {
		t.Run(k.name, func(t *testing.T) {
			dir, err := k.mount(t)
			if err != nil {
				t.Skipf("no %s can be mounted here: %v", k.name, err)
			}
			f(t, dir)
		})
	}
}

// mount mounts an empty disk of the first kind that is available, and returns the mount point.
func mount(t *testing.T) string {
	t.Helper()
	var errs []error
	for _, k := range kinds {
		dir, err := k.mount(t)
		if err == nil {
			return dir
		}
		errs = append(errs, err)
	}
	t.Skipf("no disk can be mounted here, so none can be filled: %v", errors.Join(errs...))
	return ""
}

// mount creates and mounts an empty disk. It needs the mkfs program, loop devices and root.
func (k fsKind) mount(t *testing.T) (dir string, err error) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), k.name)
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	commands := [][]string{{"mount", "-t", k.name, "-o", fmt.Sprintf("size=%d", k.size), "amqpd-test", dir}}
	if k.make != nil {
		image := filepath.Join(t.TempDir(), "disk")
		if err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, k.size)); err != nil {
			t.Fatal(err)
		}
		commands = [][]string{append(slices.Clone(k.make), image), {"mount", "-o", "loop", image, dir}}
	}
	for _, c := range commands {
		if out, err := exec.Command(c[0], c[1:]...).CombinedOutput(); err != nil {
			return "", fmt.Errorf("%s: %w: %s", c[0], err, out)
		}
	}
	unmountLater(t, dir)
	return dir, nil
}

func unmountLater(t *testing.T, dir string) {
	t.Cleanup(func() {
		if out, err := exec.Command("umount", dir).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	})
}

// free returns the available space of a disk, in bytes.
func free(t *testing.T, dir string) int64 {
	t.Helper()
	var fs syscall.Statfs_t
	if err := syscall.Statfs(dir, &fs); err != nil {
		t.Fatal(err)
	}
	return int64(fs.Bavail * uint64(fs.Bsize))
}

// fill creates a file that leaves only left bytes free on a disk, and returns its name.
func fill(t *testing.T, dir string, left int64) string {
	t.Helper()
	f, err := os.Create(filepath.Join(dir, "filler"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for n := free(t, dir) - left; n > 0; n -= n/8 + 1 { // the file's metadata needs space too
		err = system.Allocate(f, 0, n)
		if errors.Is(err, syscall.EOPNOTSUPP) {
			_, err = f.Write(make([]byte, n))
		}
		if err == nil {
			break
		}
	}
	if err != nil && !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	return f.Name()
}

// remount remounts a disk as "ro" or "rw".
func remount(t *testing.T, dir, how string) {
	t.Helper()
	if out, err := exec.Command("mount", "-o", "remount,"+how, dir).CombinedOutput(); err != nil {
		t.Fatalf("remount: %v: %s", err, out)
	}
}
