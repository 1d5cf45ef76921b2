package cloud

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
)

// usage is what a disk has done.
type usage struct {
	reads, writes int64
	read, written int64         // bytes
	busy          time.Duration // in which an operation was under way
	wall          time.Duration // set by measure
}

// volume is a mounted disk.
type volume struct {
	t       *testing.T
	dir     string
	limited bool         // a real volume always has its limits
	usage   func() usage // also passes limited on
}

// newVolume returns an empty directory in CLOUD_DIR, or else a new disk of the given size, which has no limits yet.
func newVolume(t *testing.T, size int64) *volume {
	if dir := os.Getenv("CLOUD_DIR"); dir != "" {
		return realVolume(t, dir)
	}
	v, image, served := &volume{t: t, dir: t.TempDir()}, filepath.Join(t.TempDir(), "image"), t.TempDir()
	must.OK(t, errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, size&^(1<<20-1))))
	run(t, "mkfs.ext4", "-q", "-b", "4096", "-m", "0", "-E", "lazy_itable_init=0,lazy_journal_init=0", image)

	// The device has a high priority, because a real one needs no processor. It outlives a Ctrl-C, to unmount itself.
	server := exec.Command("nice", "-n", "-15", os.Args[0], serveArgument, image, served)
	server.Stderr, server.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Setpgid: true}
	in, err := server.StdinPipe()
	must.OK(t, err)
	out, err := server.StdoutPipe()
	must.OK(t, errors.Join(err, server.Start()))
	t.Cleanup(func() { must.OK(t, errors.Join(in.Close(), server.Wait())) })
	answers := bufio.NewReader(out)
	v.usage = func() (u usage) {
		fmt.Fprintln(in, v.limited)
		if _, err := fmt.Fscanln(answers, &u.reads, &u.read, &u.writes, &u.written, &u.busy); err != nil {
			t.Fatalf("the disk does not answer; it needs root and FUSE, or set CLOUD_DIR: %v", err)
		}
		return u
	}
	v.usage()

	loop := run(t, "losetup", "--find", "--show", "--direct-io=on", filepath.Join(served, "device"))
	defer run(t, "losetup", "--detach", loop) // the kernel waits for the unmount
	run(t, "mount", loop, v.dir)
	t.Cleanup(func() { v.limit(false); run(t, "umount", v.dir) })
	return v
}

// realVolume takes the usage from the kernel, which counts requests before the volume splits them.
func realVolume(t *testing.T, parent string) *volume {
	dir, err := os.MkdirTemp(parent, "amqpd-cloud") //nolint:usetesting // it must be on that volume
	must.OK(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	var stat unix.Stat_t
	must.OK(t, unix.Stat(dir, &stat))
	return &volume{t: t, dir: dir, usage: func() usage {
		text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(stat.Dev), unix.Minor(stat.Dev)))
		must.OK(t, err)
		var field [17]int64 // see Documentation/block/stat.rst in the kernel
		for i, r := 0, strings.NewReader(string(text)); i < len(field); i++ {
			fmt.Fscan(r, &field[i]) // an old kernel has fewer
		}
		const sector = 512
		return usage{reads: field[0], read: field[2] * sector, writes: field[4], written: field[6] * sector, busy: time.Duration(field[9]) * time.Millisecond}
	}}
}

func run(t *testing.T, command ...string) string {
	t.Helper()
	out, err := exec.Command(command[0], command[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v: %s", command, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (v *volume) limit(on bool) {
	v.limited = on
	v.usage()
}

func (v *volume) sync() { run(v.t, "sync", "--file-system", v.dir) }

// evict drops the volume's files from the page cache.
func (v *volume) evict() {
	v.sync()
	system.Evict(v.t, v.dir)
}

// awaitQuiet waits until a broker's background work has ended.
func (v *volume) awaitQuiet() {
	must.Within(v.t, time.Hour, func() error {
		before := v.usage().written
		time.Sleep(2 * time.Second)
		if v.usage().written-before > 1<<20 {
			return errors.New("the broker keeps writing")
		}
		return nil
	})
}

// measure runs f with the limits, and returns what the disk has done meanwhile.
func (v *volume) measure(f func()) usage {
	v.sync()
	v.limit(true)
	defer v.limit(false)
	a, began := v.usage(), time.Now()
	f()
	b := v.usage()
	return usage{b.reads - a.reads, b.writes - a.writes, b.read - a.read, b.written - a.written, b.busy - a.busy, time.Since(began)}
}

// rate returns the MB/s of so many bytes.
func (u usage) rate(bytes int64) float64 { return float64(bytes) / 1e6 / u.wall.Seconds() }
