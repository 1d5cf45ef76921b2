package disk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// faultyDisk is a disk that fails writes containing given bytes. It is a loop device on a file that
// the test serves over FUSE.
type faultyDisk struct {
	fs.Inode
	image   *os.File
	failing atomic.Pointer[[]byte] // writes containing these bytes fail; nil for none
	failed  atomic.Int64           // number of failed writes
	device  string
	dir     string // mount point of its file system
}

// Getattr reports the size of the disk.
func (b *faultyDisk) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	info, err := b.image.Stat()
	if err != nil {
		return fs.ToErrno(err)
	}
	out.Size, out.Mode = uint64(info.Size()), 0o600|syscall.S_IFREG
	return 0
}

// Open requests direct I/O, so that FUSE caches nothing.
func (b *faultyDisk) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

func (b *faultyDisk) Read(_ context.Context, _ fs.FileHandle, p []byte, off int64) (fuse.ReadResult, syscall.Errno) {
	n, _ := b.image.ReadAt(p, off)
	return fuse.ReadResultData(p[:n]), 0
}

func (b *faultyDisk) Write(_ context.Context, _ fs.FileHandle, p []byte, off int64) (uint32, syscall.Errno) {
	if what := b.failing.Load(); what != nil && bytes.Contains(p, *what) {
		b.failed.Add(1)
		return 0, syscall.EIO
	}
	n, err := b.image.WriteAt(p, off)
	return uint32(n), fs.ToErrno(err)
}

// Fsync does nothing, because the disk only has to last as long as the test.
func (b *faultyDisk) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return 0 }

// fail makes all later writes fail if they contain what.
func (b *faultyDisk) fail(what string) {
	p := []byte(what)
	b.failing.Store(&p)
}

// remount drops the kernel's cache of the disk, as a reboot does. It calls between while the disk is
// unmounted.
func (b *faultyDisk) remount(t *testing.T, between func()) {
	t.Helper()
	run := func(c ...string) {
		if out, err := exec.Command(c[0], c[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", c, err, out)
		}
	}
	run("umount", b.dir)
	between()
	run("mount", b.device, b.dir)
}

// mountFaulty mounts a file system of kind k on a faultyDisk. It needs root, FUSE and loop devices.
func mountFaulty(t *testing.T, k fsKind) *faultyDisk {
	t.Helper()
	image := filepath.Join(t.TempDir(), "image")
	if err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, max(k.size, 128<<20))); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(k.make[0], append(slices.Clone(k.make[1:]), image)...).CombinedOutput(); err != nil {
		t.Skipf("no %s can be made here: %v: %s", k.name, err, out)
	}
	f, err := os.OpenFile(image, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	b, served := &faultyDisk{image: f, dir: t.TempDir()}, t.TempDir()
	root := &fs.Inode{}
	server, err := fs.Mount(served, root, &fs.Options{
		MountOptions: fuse.MountOptions{DirectMountStrict: true, MaxWrite: 128 << 10},
		OnAdd: func(ctx context.Context) {
			root.AddChild("disk", root.NewPersistentInode(ctx, b, fs.StableAttr{}), false)
		},
	})
	if err != nil {
		t.Skipf("no disk can be served here over FUSE: %v", err)
	}
	t.Cleanup(func() {
		if err := server.Unmount(); err == nil {
			return
		}
		// A process started meanwhile in its own mount namespace may still hold the loop device.
		if out, err := exec.Command("umount", "--lazy", served).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	})
	out, err := exec.Command("losetup", "--find", "--show", filepath.Join(served, "disk")).CombinedOutput()
	if err != nil {
		t.Skipf("there is no loop device here: %v: %s", err, out)
	}
	b.device = strings.TrimSpace(string(out))
	t.Cleanup(func() {
		if out, err := exec.Command("losetup", "--detach", b.device).CombinedOutput(); err != nil {
			t.Errorf("losetup: %v: %s", err, out)
		}
	})
	if out, err := exec.Command("mount", b.device, b.dir).CombinedOutput(); err != nil {
		t.Skipf("no %s can be mounted here: %v: %s", k.name, err, out)
	}
	unmountLater(t, b.dir)
	return b
}

// TestFailedWrite fails a disk write while confirmed messages are dead-lettered, and another after a
// queue is declared. The node is restarted first with the page cache intact and then after a remount.
// No confirmed message or definition may be missing.
func TestFailedWrite(t *testing.T) {
	const messages, mark = 20, "this write fails"
	for _, k := range kinds {
		if k.make == nil {
			continue
		}
		t.Run(k.name, func(t *testing.T) {
			b := mountFaulty(t, k)
			n := amqpd.StartAt(t, filepath.Join(b.dir, "data"), small("--disk-free-limit", "0")...)
			ended := func(why string) func() bool { return func() bool { return strings.Contains(n.Log(), "FATAL: "+why) } }
			ch := n.Channel()
			declare := func(ch *amqp.Channel, name string, arguments amqp.Table) {
				t.Helper()
				if _, err := ch.QueueDeclare(name, true, false, false, false, arguments); err != nil {
					t.Fatal(err)
				}
			}
			for i := range 20 { // btrfs inlines small files in its metadata, where a failed write is fatal
				declare(ch, fmt.Sprint(strings.Repeat("other-", 30), i), nil)
			}
			declare(ch, "graves", nil)
			declare(ch, "q", amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "graves"})
			if err := ch.Confirm(false); err != nil {
				t.Fatal(err)
			}
			body := bytes.Repeat([]byte(mark), 60)
			for range messages {
				c, err := ch.PublishWithDeferredConfirm("", "q", false, false,
					amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body})
				if err != nil || !c.Wait() {
					t.Fatalf("publish: %v", err)
				}
			}
			var last amqp.Delivery
			for range messages {
				d, ok, err := ch.Get("q", false)
				if err != nil || !ok {
					t.Fatalf("get: %v %v", ok, err)
				}
				last = d
			}
			b.fail(mark)
			if err := last.Nack(true, false); err != nil {
				t.Fatal(err)
			}
			must.Eventually(t, "the node ends", ended("syncing log segment"))
			n.Kill()
			b.failing.Store(nil)

			count := func() (all int) {
				ch := n.Channel()
				for _, name := range []string{"q", "graves"} {
					q, err := ch.QueueDeclarePassive(name, true, false, false, false, nil)
					if err != nil {
						t.Fatal(err)
					}
					all += q.Messages
				}
				return all
			}
			n.Restart()
			if got := count(); got < messages {
				t.Errorf("%d of %d messages after the restart", got, messages)
			}
			name := strings.Repeat("declared-", 20)
			declare(n.Channel(), name, nil) // stored in the log; the table write at shutdown will fail
			before := b.failed.Load()
			b.fail(name)
			if err := syscall.Kill(n.Pid(), syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
			must.Eventually(t, "the table of definitions fails", func() bool { return b.failed.Load() > before })
			must.Eventually(t, "the node says so", func() bool { return strings.Contains(n.Log(), "folding definitions") })
			n.Kill()
			b.failing.Store(nil)
			n.Restart()
			declare(n.Channel(), "declared later", nil)
			n.Stop()
			b.remount(t, func() {})
			n.Restart()
			if got := count(); got < messages {
				t.Errorf("%d of %d messages after a new mount", got, messages)
			}
			for _, name := range []string{"q", "graves"} {
				for ok := true; ok; {
					var d amqp.Delivery
					var err error
					if d, ok, err = n.Channel().Get(name, true); err != nil || ok && !bytes.Equal(d.Body, body) {
						t.Fatalf("%s: %.30q, %v", name, d.Body, err)
					}
				}
			}
			for _, name := range []string{name, "declared later"} {
				if _, err := n.Channel().QueueDeclarePassive(name, true, false, false, false, nil); err != nil {
					t.Errorf("after a new mount: %v", err)
				}
			}
			n.Stop()
			if out, code := amqpd.Run(t, "check", "--data-dir", filepath.Join(b.dir, "data")); code != 0 {
				t.Errorf("check: exit code %d:\n%s", code, out)
			}
			t.Logf("%d writes failed", b.failed.Load())
		})
	}
}

// lostNumbers matches the range of lost messages in the output of amqpd check.
var lostNumbers = regexp.MustCompile(`of those from (\d+) to (\d+)`)

// TestDamagedDisk corrupts a message on the block device. Btrfs detects that and refuses to read the
// surrounding 4 KiB; the other file systems return the corrupt data. Only the affected messages may be
// lost.
func TestDamagedDisk(t *testing.T) {
	for _, k := range kinds {
		if k.make == nil {
			continue
		}
		t.Run(k.name, func(t *testing.T) {
			b := mountFaulty(t, k)
			data := filepath.Join(b.dir, "data")
			n := amqpd.StartAt(t, data, small("--disk-free-limit", "0")...)
			fillQueue(t, n)
			n.Stop()
			const damaged = 300
			b.remount(t, func() { b.damage(t, marked(damaged)[:100]) }) // a prefix: the body may not be contiguous on disk
			out, code := amqpd.Run(t, "check", "--data-dir", data)
			said := lostNumbers.FindStringSubmatch(out)
			if code != 1 || said == nil {
				t.Fatalf("check: exit code %d:\n%s", code, out)
			}
			first, _ := strconv.Atoi(said[1])
			last, _ := strconv.Atoi(said[2])
			lost := []int{}
			for number := first; number <= last; number++ {
				lost = append(lost, number-1) // a queue numbers its messages from 1
			}
			// Btrfs refuses entire blocks, and a message may span two.
			if !slices.Contains(lost, damaged) || len(lost) > 1 && (k.name != "btrfs" || len(lost) > 6) {
				t.Errorf("message %d is damaged, lost are %v", damaged, lost)
			}
			n.Restart()
			n.Stop()
			if out, code := amqpd.Run(t, "check", "--repair", "--data-dir", data); code != 0 {
				t.Errorf("repair: exit code %d:\n%s", code, out)
			}
			n.Restart()
			serves(t, n, lost)
			n.Stop()
		})
	}
}

// damage corrupts every occurrence of pattern on the disk, because btrfs leaves old copies behind.
func (b *faultyDisk) damage(t *testing.T, pattern []byte) {
	t.Helper()
	content, err := os.ReadFile(b.image.Name())
	if err != nil {
		t.Fatal(err)
	}
	for at := 0; ; at += len(pattern) {
		i := bytes.Index(content[at:], pattern)
		if i < 0 {
			return
		}
		at += i
		if _, err := b.image.WriteAt([]byte("damage"), int64(at+len(pattern)/2)); err != nil {
			t.Fatal(err)
		}
	}
}
