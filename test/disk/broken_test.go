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
)

// broken is a disk that fails writes with something in them. It is a file that we serve over FUSE,
// with a loop device on it.
type broken struct {
	fs.Inode
	image   *os.File
	failing atomic.Pointer[[]byte] // writes with these bytes fail; nil: none do
	failed  atomic.Int64           // so many did
	device  string
	dir     string // where its file system is mounted
}

// Getattr tells how large the disk is.
func (b *broken) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	info, err := b.image.Stat()
	if err != nil {
		return fs.ToErrno(err)
	}
	out.Size, out.Mode = uint64(info.Size()), 0o600|syscall.S_IFREG
	return 0
}

// Open has nothing of the disk cached on the way to it.
func (b *broken) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

func (b *broken) Read(_ context.Context, _ fs.FileHandle, p []byte, off int64) (fuse.ReadResult, syscall.Errno) {
	n, _ := b.image.ReadAt(p, off)
	return fuse.ReadResultData(p[:n]), 0
}

func (b *broken) Write(_ context.Context, _ fs.FileHandle, p []byte, off int64) (uint32, syscall.Errno) {
	if what := b.failing.Load(); what != nil && bytes.Contains(p, *what) {
		b.failed.Add(1)
		return 0, syscall.EIO
	}
	n, err := b.image.WriteAt(p, off)
	return uint32(n), fs.ToErrno(err)
}

// Fsync has nothing to do: the disk is as durable as the test.
func (b *broken) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return 0 }

// fail has writes with some bytes in them fail from now on.
func (b *broken) fail(what string) {
	p := []byte(what)
	b.failing.Store(&p)
}

// remount is what a reboot does to what the system has in memory of a disk. In between the disk
// may be changed.
func (b *broken) remount(t *testing.T, between func()) {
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

// mountBroken makes a disk of a kind that can be told to fail. It takes root, FUSE and loop
// devices.
func mountBroken(t *testing.T, k kind) *broken {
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
	b, served := &broken{image: f, dir: t.TempDir()}, t.TempDir()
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
		// A process that has begun meanwhile with mounts of its own may still have the loop device's.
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

// TestFailedWrite has the disk fail a write while confirmed messages die into another queue, or
// while a queue is declared. The node ends, starts again on what the system still shows, and then on
// what the disk has: nothing that was answered is missing.
func TestFailedWrite(t *testing.T) {
	const messages, mark = 20, "this write fails"
	for _, k := range kinds {
		if k.make == nil {
			continue
		}
		t.Run(k.name, func(t *testing.T) {
			b := mountBroken(t, k)
			n := amqpd.StartAt(t, filepath.Join(b.dir, "data"), small("--disk-free-limit", "0")...)
			ended := func(why string) func() bool { return func() bool { return strings.Contains(n.Log(), "FATAL: "+why) } }
			ch := n.Channel()
			declare := func(ch *amqp.Channel, name string, arguments amqp.Table) {
				t.Helper()
				if _, err := ch.QueueDeclare(name, true, false, false, false, arguments); err != nil {
					t.Fatal(err)
				}
			}
			for i := range 20 { // btrfs has small files among its own data, and ends with that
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
			await(t, "the node ends", ended("syncing log segment"))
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
			declare(n.Channel(), name, nil) // the log has it; its table fails, which a stop writes
			before := b.failed.Load()
			b.fail(name)
			if err := syscall.Kill(n.Pid(), syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
			await(t, "the table of definitions fails", func() bool { return b.failed.Load() > before })
			await(t, "the node says so", func() bool { return strings.Contains(n.Log(), "folding definitions") })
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

// lostNumbers is what a check says of the messages that a queue has lost.
var lostNumbers = regexp.MustCompile(`of those from (\d+) to (\d+)`)

// TestDamagedDisk damages what the disk itself has of a message. btrfs notices, and refuses to read
// the 4 KiB around it; the others give what there is. Nothing but that is lost.
func TestDamagedDisk(t *testing.T) {
	for _, k := range kinds {
		if k.make == nil {
			continue
		}
		t.Run(k.name, func(t *testing.T) {
			b := mountBroken(t, k)
			data := filepath.Join(b.dir, "data")
			n := amqpd.StartAt(t, data, small("--disk-free-limit", "0")...)
			fillQueue(t, n)
			n.Stop()
			const damaged = 300
			b.remount(t, func() { b.damage(t, marked(damaged)[:100]) }) // whole it may not be in one place
			out, code := amqpd.Run(t, "check", "--data-dir", data)
			said := lostNumbers.FindStringSubmatch(out)
			if code != 1 || said == nil {
				t.Fatalf("check: exit code %d:\n%s", code, out)
			}
			first, _ := strconv.Atoi(said[1])
			last, _ := strconv.Atoi(said[2])
			lost := []int{}
			for number := first; number <= last; number++ {
				lost = append(lost, number-1) // messages are numbered from 1 in a queue
			}
			// Btrfs refuses whole blocks, of which a message may lie in two.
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

// damage changes some bytes wherever the disk has them; btrfs leaves old copies.
func (b *broken) damage(t *testing.T, octets []byte) {
	t.Helper()
	content, err := os.ReadFile(b.image.Name())
	if err != nil {
		t.Fatal(err)
	}
	for at := 0; ; at += len(octets) {
		i := bytes.Index(content[at:], octets)
		if i < 0 {
			return
		}
		at += i
		if _, err := b.image.WriteAt([]byte("damage"), int64(at+len(octets)/2)); err != nil {
			t.Fatal(err)
		}
	}
}
