package store

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"amqpd/disk"
)

const (
	// flushDelay is how long appended bytes stay unwritten if no caller is waiting for them.
	flushDelay = 10 * time.Millisecond
	// syncInterval is the time between two syncs in SyncInterval mode.
	syncInterval = 10 * time.Millisecond
	// fullRetry is the interval between write attempts while the disk is full.
	fullRetry = 250 * time.Millisecond
)

// errStopped means that the committer was stopped while waiting for disk space.
var errStopped = errors.New("stopped while the disk was full")

// committer is the only goroutine that writes the log. It takes the records appended during the last
// sync, adds their checksums, applies them to the index, writes their chunks, syncs, and publishes the
// durable LSN. This is group commit: batches grow with the load, and a lone message waits for a single
// sync.
//
// Recovery relies on a segment being fully synced before the header of the next one is written.
type committer struct {
	log       *appendLog
	index     *index
	files     *segmentFiles
	mode      SyncMode
	unchained bool         // guardChain is disabled
	budget    atomic.Int64 // bytes of the tail kept in memory; set by the compactor
	logger    *slog.Logger

	durableFunc func(LSN) // Options.Durable
	fatal       func(error)
	nudge       func() // wakes the compactor; must not block

	outside atomic.Pointer[func() error] // see Store.BeforeWrite

	kicks chan struct{} // signals that a caller is waiting for a commit
	syncs chan struct{} // signals that the compactor needs a sync, in any mode
	space chan struct{} // signals that the compactor has freed disk space
	stop  chan struct{} // closed to make the committer flush and exit
	ended chan struct{} // closed when run returns

	written  atomic.Uint64         // LSN written to the operating system
	synced   atomic.Uint64         // LSN synced to disk
	durable  atomic.Uint64         // written or synced, depending on mode
	shortage atomic.Pointer[error] // the space or descriptor shortage blocking a write, or nil
	failing  atomic.Bool           // fail was called
	failed   atomic.Pointer[error]
	over     atomic.Bool // run has returned

	waiters struct {
		sync.Mutex
		cond *sync.Cond
		n    atomic.Int32
	}

	// Only the committer goroutine uses the fields below.
	upgrade     func() error // gives the directory detailsFormat; nil once it has
	spans       []span
	unsynced    []span // written since the last sync of cur
	copies      *copies
	unsyncedEnd LSN // LSN of the end of the last write

	cur       *segment    // the segment being written
	file      disk.File   // cur's file
	preparing uint32      // last segment whose successor was requested from the compactor
	flush     *time.Timer // fires flushDelay after the first append that has no waiter
	syncTick  *time.Timer // fires for the next sync in SyncInterval mode
	lastSync  time.Time
	stats     *commitStats
}

// kick wakes the committer. It never blocks.
func (c *committer) kick() {
	select {
	case c.kicks <- struct{}{}:
	default:
	}
}

// wantSync asks the committer to sync. It never blocks.
func (c *committer) wantSync() {
	select {
	case c.syncs <- struct{}{}:
	default:
	}
}

// run commits until stop is closed, then once more.
func (c *committer) run() {
	defer c.end()
	for {
		select {
		case <-c.kicks:
			c.step(false)
		case <-c.flush.C:
			c.step(false)
		case <-c.syncTick.C:
			c.step(true)
		case <-c.syncs:
			c.step(true)
		case <-c.stop:
			c.step(true)
			return
		}
	}
}

func (c *committer) end() {
	c.over.Store(true)
	c.wakeWaiters()
	c.flush.Stop()
	c.syncTick.Stop()
	close(c.ended)
}

// step commits the new records and, if sync is set, syncs. After a failure it does nothing, because
// the state of the disk is unknown and a retry would hide that.
func (c *committer) step(sync bool) {
	if c.failed.Load() != nil {
		return
	}
	err := c.commit()
	if err == nil && sync {
		err = c.syncCurrent()
	}
	if err != nil {
		c.fail(err)
		return
	}
	c.announce()
	c.log.evict(int(c.budget.Load()), c.evictable())
	if c.cur != nil && c.cur.id != c.preparing && c.log.halfFull(c.cur) {
		c.preparing = c.cur.id
		c.nudge()
	}
}

// evictable returns the LSN up to which the log need not stay in memory.
func (c *committer) evictable() LSN {
	if c.mode == SyncOS {
		return LSN(c.written.Load())
	}
	return LSN(c.synced.Load())
}

// commit writes one batch.
func (c *committer) commit() error {
	spans, end, running := c.log.take(c.spans, LSN(c.synced.Load()), c.copies)
	c.spans = spans
	if len(spans) == 0 {
		return nil
	}
	running.wait()
	c.copies = running
	c.index.seal(spans)
	if c.index.detailed && c.upgrade != nil {
		if err := c.retryShortage(c.upgrade); err != nil {
			return err
		}
		c.upgrade = nil
	}
	if err := c.flushOutside(); err != nil {
		return err
	}
	if err := c.write(spans); err != nil {
		return err
	}
	c.written.Store(uint64(end))
	clear(c.spans)
	switch {
	case c.mode == SyncAlways:
		return c.syncCurrent()
	case c.mode == SyncInterval && time.Since(c.lastSync) >= syncInterval:
		return c.syncCurrent()
	case c.mode == SyncInterval:
		c.syncTick.Reset(syncInterval)
	}
	return nil
}

// write writes the spans in order, switching segments as needed.
func (c *committer) write(spans []span) error {
	bytes := 0
	for _, p := range spans {
		if p.c.owner != c.cur {
			if err := c.enter(p.c.owner); err != nil {
				return err
			}
		}
		if err := c.retryShortage(func() error { return writeSpan(c.file, p) }); err != nil {
			return fmt.Errorf("writing log segment %d: %w", c.cur.id, err)
		}
		c.unsyncedEnd = p.c.owner.base + LSN(p.to)
		if c.mode != SyncOS {
			c.unsynced = append(c.unsynced, p)
		}
		bytes += int(p.to - p.from)
	}
	c.stats.wrote(bytes)
	return nil
}

func writeSpan(f disk.File, p span) error {
	_, err := f.WriteAt(p.bytes(), int64(p.from))
	return err
}

// enter finishes the current segment and switches to g. It syncs in every mode, because recovery
// treats the header of g as proof that everything before it is on disk.
func (c *committer) enter(g *segment) error {
	if c.cur != nil {
		if err := c.syncBefore(); err != nil {
			return err
		}
		c.files.written(c.cur)
	}
	c.nudge()
	return c.retryShortage(func() error {
		f, err := c.files.create(g.id, g.size)
		if err != nil {
			return fmt.Errorf("creating log segment %d: %w", g.id, err)
		}
		c.cur, c.file = g, f
		g.file.Store(&segmentFile{File: f})
		return nil
	})
}

// syncBefore syncs the current segment before the next one is started. See guardChain.
func (c *committer) syncBefore() error {
	if c.unchained {
		return nil
	}
	return c.syncCurrent()
}

// syncCurrent syncs everything written so far. An overcommitted disk may report that it is full only
// at this point. A failed sync discards the data, so the data is rewritten before the retry.
func (c *committer) syncCurrent() error {
	if uint64(c.unsyncedEnd) <= c.synced.Load() {
		return nil
	}
	start := time.Now()
	var failed error // error of the last attempt
	err := c.retryShortage(func() error {
		if failed != nil {
			if err := c.writeAgain(); err != nil {
				return err
			}
		}
		failed = c.file.Sync()
		return failed
	})
	if err != nil {
		return fmt.Errorf("syncing log segment %d: %w", c.cur.id, err)
	}
	c.lastSync = time.Now()
	c.stats.synced(c.lastSync.Sub(start))
	c.synced.Store(uint64(c.unsyncedEnd))
	clear(c.unsynced)
	c.unsynced = c.unsynced[:0]
	return nil
}

// writeAgain rewrites the data that a failed sync has discarded.
func (c *committer) writeAgain() error {
	if c.mode == SyncOS && len(c.unsynced) == 0 { // the chunks may be evicted, but the page cache has the data
		from := uint32(max(c.synced.Load(), uint64(c.cur.base)) - uint64(c.cur.base))
		to := uint32(c.unsyncedEnd - c.cur.base)
		p := make([]byte, to-from)
		if _, err := c.file.ReadAt(p, int64(from)); err != nil {
			return err
		}
		c.unsynced = append(c.unsynced, span{&chunk{base: from, mem: &buffer{b: p}}, from, to})
	}
	if err := c.file.Reload(); errors.Is(err, syscall.EBUSY) {
		return fmt.Errorf("%w: the data to rewrite is still being read", syscall.ENOSPC)
	} else if err != nil {
		return err
	}
	for _, p := range c.unsynced {
		if err := writeSpan(c.file, p); err != nil {
			return err
		}
	}
	return nil
}

// hasNoSpace returns the error of a write that is waiting for disk space, or nil.
func (c *committer) hasNoSpace() error {
	if err := c.shortage.Load(); err != nil && noSpace(*err) {
		return *err
	}
	return nil
}

// retryShortage calls f until it no longer fails for lack of disk space or file descriptors.
func (c *committer) retryShortage(f func() error) error {
	for {
		err := f()
		if !isShortage(err) {
			if c.shortage.Swap(nil) != nil {
				c.logger.Info("the message store is writing again")
				c.nudge()
			}
			return err
		}
		if c.shortage.Swap(&err) == nil {
			c.logger.Error(shortOf(err)+": publisher confirms are delayed until this is resolved", "err", err)
			c.wakeWaiters()
		}
		c.nudge()
		if noSpace(err) && c.files.dropSpare() {
			continue
		}
		select {
		case <-c.space:
		case <-time.After(fullRetry):
		case <-c.stop:
			return errors.Join(errStopped, err)
		}
	}
}

// announce publishes the durable LSN and wakes the waiters.
func (c *committer) announce() {
	durable := c.written.Load()
	if c.mode == SyncAlways {
		durable = c.synced.Load()
	}
	if durable != c.durable.Load() {
		c.durable.Store(durable)
		if c.durableFunc != nil {
			c.durableFunc(LSN(durable))
		}
	}
	c.wakeWaiters()
}

func (c *committer) wakeWaiters() {
	if c.waiters.n.Load() == 0 {
		return
	}
	c.waiters.Lock()
	c.waiters.cond.Broadcast()
	c.waiters.Unlock()
}

// waitUntil blocks until done returns true or the committer has failed or exited. done is evaluated
// after each commit.
func (c *committer) waitUntil(done func() bool) {
	c.waiters.n.Add(1)
	defer c.waiters.n.Add(-1)
	c.waiters.Lock()
	defer c.waiters.Unlock()
	for !done() && c.failed.Load() == nil && !c.over.Load() {
		c.waiters.cond.Wait()
	}
}

// fail stops the log permanently: a disk that has failed once is not trusted again. Waiters are woken
// only after fatal returns, so that if fatal exits the process, none of them continues as if its data
// were durable.
func (c *committer) fail(err error) {
	if !c.failing.CompareAndSwap(false, true) {
		return
	}
	if !errors.Is(err, errStopped) { // Close reports errStopped
		c.logger.Error("FATAL: the message store cannot be written", "err", err)
		c.fatal(err)
	}
	c.failed.Store(&err)
	c.wakeWaiters()
}
