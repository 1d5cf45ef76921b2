package store

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"amqpd/internal/plumbing/budget"
	"amqpd/internal/plumbing/disk"
)

const (
	// Fetches have at most readsInFlight reads at the disk, of bytesInFlight in all. That keeps a cloud volume busy,
	// and holds up a commit for 8 ms at 125 MB/s.
	readsInFlight = 16
	bytesInFlight = 1 << 20

	// Windows share fetchMemory bytes, or 1/fetchShare of the memory limit. So do, once more, the messages that are
	// larger than their window's part.
	fetchMemory = 64 << 20
	fetchShare  = 8
	// fetchBytes is the largest part of one fetch.
	fetchBytes = 2 << 20

	// The numbers of fetches that run at once. Most of them wait for their turn at the disk.
	usualFetches     = 256
	oversizedFetches = 4
	// oversizedWait limits the wait for memory, which an owner that is stuck may hold.
	oversizedWait = time.Second
)

// fetchPool limits what all fetches together take of the disk and of memory.
type fetchPool struct {
	disk      *semaphore.Weighted // of bytesInFlight
	oversized *semaphore.Weighted // of fetchMemory
	windows   atomic.Int64        // that hold a fetch
	running   atomic.Int64        // fetches

	failureLogged atomic.Int64 // unix nanoseconds; see failureLogPause

	usualLine, oversizedLine taskLine
}

func newFetchPool() *fetchPool {
	return &fetchPool{
		disk: semaphore.NewWeighted(bytesInFlight), oversized: semaphore.NewWeighted(fetchMemory),
		usualLine: taskLine{idle: usualFetches}, oversizedLine: taskLine{idle: oversizedFetches},
	}
}

// share returns the bytes that one fetch may hold. A window has up to three.
func (p *fetchPool) share() int {
	return min(max(budget.Fit(fetchMemory, fetchShare)/int(2*p.windows.Load()+1), readMin), fetchBytes)
}

// start runs f in the background, and then done.
func (p *fetchPool) start(f *fetch, done func()) {
	line := &p.usualLine
	if f.oversized {
		line = &p.oversizedLine
	}
	line.add(func() {
		if f.oversized {
			p.reserve(f)
		}
		f.run()
		f.release()
		finish := func() {
			f.finished.Store(true)
			done()
		}
		if f.failure.Load() != nil {
			time.AfterFunc(f.pause, finish) // without holding a place in the line
			return
		}
		finish()
	})
}

// reserve waits until there is memory for an oversized fetch.
func (p *fetchPool) reserve(f *fetch) {
	ctx, cancel := context.WithTimeout(context.Background(), oversizedWait)
	defer cancel()
	weight := min(int64(f.expected)*fetchMemory/int64(budget.Fit(fetchMemory, fetchShare)), fetchMemory)
	if !f.abandoned() && p.oversized.Acquire(ctx, weight) == nil {
		f.reserved = weight
	}
}

// atDisk calls read, which reads about n bytes, when it is its turn.
func (p *fetchPool) atDisk(n int, read func()) {
	weight := int64(min(max(n, bytesInFlight/readsInFlight), bytesInFlight/2))
	_ = p.disk.Acquire(context.Background(), weight) // fails only with its context
	defer p.disk.Release(weight)
	read()
}

// wait returns when no fetch runs in the background.
func (p *fetchPool) wait() {
	p.usualLine.work.Wait()
	p.oversizedLine.work.Wait()
}

// taskLine starts tasks in order, in a limited number of goroutines that exist only while there are tasks.
type taskLine struct {
	mu    sync.Mutex
	tasks []func()
	idle  int // goroutines that may still be started
	work  sync.WaitGroup
}

func (l *taskLine) add(task func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.idle == 0 {
		l.tasks = append(l.tasks, task)
		return
	}
	l.idle--
	l.work.Go(func() {
		for ; task != nil; task = l.next() {
			task()
		}
	})
}

func (l *taskLine) next() (task func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.tasks) == 0 {
		l.tasks, l.idle = nil, l.idle+1
		return nil
	}
	task, l.tasks[0], l.tasks = l.tasks[0], nil, l.tasks[1:]
	return task
}

// crowd is the number of concurrent fetches in an unsorted segment from which it is read whole, in steps of
// crowdStep bytes. Their queues are interleaved, so each needs what the others would skip.
const (
	crowd     = 4
	crowdStep = bytesInFlight / 2
)

// pooledFile reads the stored bytes of a segment's file within the pool's limits.
type pooledFile struct {
	s      *Store
	g      *segment
	file   disk.File
	sorted bool

	scattered bool // see Window.Scattered
}

// cached fills p if that needs no disk.
func (f *pooledFile) cached(p []byte, off int64) bool {
	c, can := f.file.(disk.CacheReader)
	if !can || !c.ReadCached(p, off) {
		return false
	}
	f.s.countRead(len(p))
	return true
}

// step returns the size of the aligned block that a small read from the disk brings into the page cache, or 0.
func (f *pooledFile) step() int64 {
	switch {
	case !f.sorted && f.g.fetches.Load() >= crowd:
		return crowdStep
	case f.scattered:
		return 2 * mergeGap // little more than the cost of one operation, in case the page cache cannot keep the block
	}
	return 0
}

// ReadAt implements io.ReaderAt.
func (f *pooledFile) ReadAt(p []byte, off int64) (n int, err error) {
	if f.cached(p, off) {
		return len(p), nil
	}
	read := f.file.ReadAt
	if c, can := f.file.(disk.CacheReader); can {
		read = c.ReadCold
	}
	for n < len(p) && err == nil {
		part, at := p[n:min(len(p), n+bytesInFlight/2)], off+int64(n)
		ahead, whole := f.file.(disk.AheadReader)
		step := f.step()
		whole = whole && step > 0 && len(part) < mergeGap
		size := len(part)
		if whole {
			size = int(step)
		}
		f.s.fetches.atDisk(size, func() {
			if whole && f.cached(part, at) { // another's step has brought it meanwhile
				n += len(part)
				return
			}
			if whole {
				ahead.ReadAhead(at-at%step, step)
			}
			var got int
			got, err = read(part, at)
			f.s.countRead(got)
			n += got
		})
	}
	return n, err
}
