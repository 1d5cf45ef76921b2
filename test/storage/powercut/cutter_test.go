package powercut

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"syscall"
	"time"

	"amqpd/internal/plumbing/disk"
)

// cutter takes images of the disk just before write operations.
type cutter struct {
	ledger  *ledger
	disk    *disk.MemoryFS
	onImage func(*image) // called with each image
	every   int          // one in this many operations is imaged, on average

	mu     sync.Mutex
	random *rand.Rand
	left   int           // images still to take
	enough chan struct{} // closed when left reaches 0; may be nil
	frozen *span         // during recovery, the span of the image being recovered
}

// image is a possible state of the disk after a power cut or a failed sync.
type image struct {
	disk   *disk.MemoryFS
	at     span
	how    string
	failed bool // a sync failed: the page cache has data that the disk lacks
}

// arm tells the cutter that recovery is over and that it should take the given number of images. The
// returned channel is closed when it has taken them.
func (c *cutter) arm(images int) (enough <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.frozen, c.left, c.enough = nil, images, make(chan struct{})
	return c.enough
}

// before is called before each operation on the disk.
func (c *cutter) before(op disk.Op) error {
	if !op.Kind.Changes() {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.left <= 0 || c.random.IntN(c.every) > 0 {
		return nil
	}
	if op.Kind == disk.OpSync && c.frozen == nil {
		// Give a reply that wrongly skips this sync time to reach its client.
		time.Sleep(time.Duration(c.random.IntN(3000)) * time.Microsecond)
	}
	for _, kind := range []int{0, 1 + c.random.IntN(2)} {
		c.onImage(c.image(kind, fmt.Sprintf("before %+v", op)))
		c.left--
	}
	if op.Kind == disk.OpSync {
		c.onImage(c.failure(op))
	}
	if c.left <= 0 && c.enough != nil {
		close(c.enough)
	}
	return nil
}

// failure takes an image in which the sync op fails and the process exits. The caller holds mu.
func (c *cutter) failure(op disk.Op) *image {
	i := c.take(c.disk.Kill, fmt.Sprintf("after a failed %+v", op))
	i.failed = true
	f, err := (&disk.FaultyFS{FS: i.disk, Before: func(op disk.Op) error {
		if op.Kind == disk.OpSync {
			return syscall.EIO
		}
		return nil
	}}).Open(op.Name)
	if err == nil {
		_ = f.Sync() // fails with EIO
		_ = f.Close()
	}
	return i
}

// last takes the final image of a run.
func (c *cutter) last(kind int) *image {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.left = 0
	return c.image(kind, "at the end of a run")
}

// choices names how much unsynced data an image keeps.
var choices = []string{"nothing", "some", "all"}

// image takes an image of a power cut. kind indexes choices. The caller holds mu.
func (c *cutter) image(kind int, where string) *image {
	choose := func(n int) int {
		switch choices[kind] {
		case "nothing":
			return 0
		case "all":
			return n - 1
		}
		return c.random.IntN(n)
	}
	return c.take(func() *disk.MemoryFS { return c.disk.Crash(choose) }, fmt.Sprintf("%s of the unsynced data, %s", choices[kind], where))
}

// take copies the disk and records the ledger times around the copy. The caller holds mu.
func (c *cutter) take(copied func() *disk.MemoryFS, how string) *image {
	at := span{from: c.ledger.now()}
	i := &image{disk: copied(), how: how}
	at.to = c.ledger.now()
	if c.frozen != nil {
		at, i.how = *c.frozen, "recovering, "+i.how
	}
	i.at = at
	return i
}
