package cloud

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

const (
	operationsPerSecond = 3000
	bytesPerSecond      = 125_000_000
	latency             = time.Millisecond
	largestOperation    = 256 << 10
)

// device is the file behind the loop device. It runs in a process of its own, so that the clients' goroutines and
// garbage do not delay it.
type device struct {
	fs.Inode
	image *os.File
	size  uint64
	ends  chan operation // in the order of their times

	mu      sync.Mutex
	limited bool
	next    time.Time // when the limits let the next operation begin
	idleAt  time.Time // when the last one ends
	used    usage
}

type operation struct {
	end  time.Time
	done chan struct{}
}

// begin counts an operation, and returns a channel that is closed at its end.
func (d *device) begin(bytes int, count, sum *int64) <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	*count++
	*sum += int64(bytes)
	done := make(chan struct{})
	if !d.limited {
		close(done)
		return done
	}
	now := time.Now()
	start := later(now, d.next)
	d.next = start.Add(max(time.Second/operationsPerSecond, time.Duration(bytes)*time.Second/bytesPerSecond))
	end := later(start.Add(latency), d.next)
	d.used.busy += end.Sub(later(now, d.idleAt))
	d.idleAt = end
	d.ends <- operation{end, done}
	return done
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// endOperations sleeps in the kernel, because Go's timers may be a millisecond late.
func (d *device) endOperations() {
	for op := range d.ends {
		for left := time.Until(op.end); left > 0; left = time.Until(op.end) {
			span := unix.NsecToTimespec(int64(left))
			_ = unix.Nanosleep(&span, nil) // after a signal the loop sleeps again
		}
		close(op.done)
		runtime.Gosched()
	}
}

func (d *device) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Size, out.Mode = d.size, 0o600
	return 0
}

func (d *device) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, 0, 0
}

func (d *device) Read(_ context.Context, _ fs.FileHandle, p []byte, at int64) (fuse.ReadResult, syscall.Errno) {
	done := d.begin(len(p), &d.used.reads, &d.used.read)
	n, err := d.image.ReadAt(p, at)
	<-done
	return fuse.ReadResultData(p[:n]), fs.ToErrno(err)
}

func (d *device) Write(_ context.Context, _ fs.FileHandle, p []byte, at int64) (uint32, syscall.Errno) {
	done := d.begin(len(p), &d.used.writes, &d.used.written)
	n, err := d.image.WriteAt(p, at)
	<-done
	return uint32(n), fs.ToErrno(err)
}

// Fsync takes no time, because such volumes have no volatile cache.
func (d *device) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return 0 }

// serveDevice serves an image as dir/device until its input ends. Each line of the input says whether the limits
// apply, and is answered with the usage.
func serveDevice(image, dir string) error {
	f, err := os.OpenFile(image, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	const inFlight = 1024
	d, root, forever := &device{image: f, size: uint64(info.Size()), ends: make(chan operation, inFlight)}, &fs.Inode{}, 24*time.Hour
	go d.endOperations()
	_, err = fs.Mount(dir, root, &fs.Options{
		MountOptions: fuse.MountOptions{
			DirectMountStrict: true, MaxWrite: largestOperation, MaxBackground: inFlight, DisableXAttrs: true,
			ExtraCapabilities: fuse.CAP_ASYNC_DIO, // operations overlap
		},
		AttrTimeout: &forever,
		OnAdd: func(ctx context.Context) {
			root.AddChild("device", root.NewPersistentInode(ctx, d, fs.StableAttr{}), false)
		},
	})
	if err != nil {
		return err
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		d.mu.Lock()
		u := d.used
		d.limited = lines.Text() == "true"
		d.mu.Unlock()
		fmt.Println(u.reads, u.read, u.writes, u.written, int64(u.busy))
	}
	return unix.Unmount(dir, unix.MNT_DETACH)
}
