package store

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/fair"
)

const (
	// flushDelay is how long appended bytes stay unwritten if no caller is waiting for them.
	flushDelay = 10 * time.Millisecond
	// lazySyncDelay is how long they then stay unsynced in SyncAlways mode, if they are fewer than kickSize.
	lazySyncDelay = 200 * time.Millisecond
	// syncInterval is the time between two syncs in SyncInterval mode.
	syncInterval = 10 * time.Millisecond
	// fullRetry is the interval between write attempts while the disk is full.
	fullRetry = 250 * time.Millisecond
)

// errStopped means that the committer was stopped while waiting for disk space.
var errStopped = errors.New("stopped while the disk was full")

// committer is the goroutine that makes the log durable. It takes the records appended during the last
// sync and seals them: it adds their checksums and applies them to the index. It then writes their chunks,
// syncs, and publishes the durable LSN. This is group commit: batches grow with the load, and a lone message
// waits for a single sync. Under load it shares the work; see commit_helpers.go.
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
	setAside    func(name string) error // Store.setAside
	nudge       func()                  // wakes the compactor; must not block

	outside atomic.Pointer[func() error] // see Store.BeforeWrite

	kicks   chan struct{} // signals that a caller is waiting for a commit
	flushes chan struct{} // signals that flush has fired
	syncs   chan struct{} // signals that a sync is due, in any mode
	space   chan struct{} // signals that the compactor has freed disk space
	stop    chan struct{} // closed to make the committer flush and exit
	ended   chan struct{} // closed when run returns

	appends    chan struct{} // wakes the sealer
	commits    chan struct{} // wakes the announcer
	kicked     atomic.Int32  // calls of kick since the last step began
	announcing sync.Mutex    // orders the calls of durableFunc

	window fair.Window[any] // the bytes between Store.Admit and their commit

	soon      *time.Timer // fires flushDelay after Store.KickSoon
	soonArmed atomic.Bool

	promised  atomic.Uint64         // LSN that becomes durable without another kick, unless the log fails
	written   atomic.Uint64         // LSN written to the operating system
	synced    atomic.Uint64         // LSN synced to disk
	committed atomic.Uint64         // written or synced at the end of the last commit, depending on mode
	durable   atomic.Uint64         // committed, once it is announced
	shortage  atomic.Pointer[error] // the space or descriptor shortage blocking a write, or nil
	failing   atomic.Bool           // fail was called
	failed    atomic.Pointer[error]
	over      atomic.Bool // run has returned

	waiters struct {
		sync.Mutex
		cond  *sync.Cond
		calls []waitingCall
		n     atomic.Int32 // goroutines in waitUntil, and calls
	}

	// mu guards the fields below against the sealer. The committer releases it during a commit's sync.
	mu          turnLock
	taken       []span   // scratch space for seal
	parts       [][]byte // scratch space for writeSpans
	sealed      []span   // not written yet
	unsynced    []span   // written since the last sync of cur
	lastPage    lastPage
	copies      *copies
	unsyncedEnd LSN       // LSN of the end of the last write
	cur         *segment  // the segment being written; only the committer changes it
	file        disk.File // cur's file, or nil between two segments
	wroteBack   bool      // cur's name belongs to the result of writeBack, which a second failure must not set aside

	// Only the committer goroutine uses the fields below.
	zeroed    uint32 // offset in cur below which zeroAhead has nothing to do
	series    series
	preparing uint32      // last segment whose successor was requested from the compactor
	flush     *time.Timer // fires flushDelay after the first append that has no waiter
	syncTick  *time.Timer // fires for a sync that was put off
	syncArmed bool        // syncTick is running
	lastSync  time.Time
	stats     *commitStats
}

// goal says how far a step takes the new records.
type goal uint8

const (
	toWritten goal = iota // nobody waits
	toDurable             // as the mode defines it
	toSynced
)

// kick wakes the committer. It never blocks.
func (c *committer) kick() {
	c.kicked.Add(1)
	signal(c.kicks)
}

// wantSync asks the committer to sync. It never blocks.
func (c *committer) wantSync() { signal(c.syncs) }

// run commits until stop is closed, then once more.
func (c *committer) run() {
	defer c.end()
	var helpers sync.WaitGroup
	helpers.Go(func() { c.serve(c.appends, c.sealAhead) })
	helpers.Go(func() { c.serve(c.commits, c.announce) })
	for {
		select {
		case <-c.kicks:
			c.step(toDurable)
		case <-c.flushes:
			c.step(toWritten)
		case <-c.syncs:
			c.step(toSynced)
		case <-c.stop:
			helpers.Wait()
			c.step(toSynced)
			c.announce()
			return
		}
	}
}

func (c *committer) end() {
	c.over.Store(true)
	c.wakeWaiters()
	c.flush.Stop()
	c.soon.Stop()
	c.syncTick.Stop()
	close(c.ended)
}

// step commits the new records and announces the result.
func (c *committer) step(to goal) {
	if to != toWritten && len(c.kicks) > 0 { // this commit answers that kick too
		<-c.kicks
	}
	if to != toWritten && c.soonArmed.Load() { // only now, because that kick may have come from soon
		c.soon.Stop()
		c.soonArmed.Store(false)
	}
	c.flush.Stop() // this step takes the appends that it was started for
	began, callers := time.Now(), c.kicked.Swap(0)
	if !c.tryCommit(to) {
		return
	}
	c.committed.Store(c.reached())
	c.window.Committed(c.reached(), time.Since(began))
	if len(c.kicks) > 0 || callers > fewCallers { // the next commit is due, or will be before all are told
		signal(c.commits)
	} else {
		c.announce() // before the rest, which the waiting client does not need
	}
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

// tryCommit reports whether commit has succeeded. After a failure it does nothing, because the state of the
// disk is unknown and a retry would hide that.
func (c *committer) tryCommit(to goal) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failing.Load() {
		return false
	}
	err := c.checkNameAfterPause()
	if err == nil {
		err = c.commit(to)
	}
	if err == nil {
		err = c.checkName()
	}
	if err != nil {
		c.failWrite(err)
	}
	return err == nil
}

// commit writes one batch, and syncs it or schedules that. The caller holds mu.
//
// A batch that reaches into a new segment is always synced. Otherwise the synced log could end within a group, and the
// next mark would make recovery believe that the new segment had been synced (everSynced).
func (c *committer) commit(to goal) error {
	synced := c.synced.Load()
	if err := c.writeAll(to); err != nil {
		return err
	}
	switch {
	case c.mode == SyncAlways && to == toDurable:
		if err := c.zeroAhead(); err != nil {
			return err
		}
		return c.syncCurrent(c.syncUnlocked)
	case to == toSynced, c.synced.Load() != synced, c.mode == SyncAlways && c.written.Load()-c.synced.Load() >= kickSize,
		c.mode == SyncInterval && time.Since(c.lastSync) >= syncInterval:
		return c.syncCurrent(c.syncUnlocked)
	case c.mode == SyncInterval:
		c.syncWithin(syncInterval)
	case c.mode == SyncAlways:
		c.syncWithin(lazySyncDelay)
	}
	return nil
}

// syncWithin schedules a sync of what is written, unless one is scheduled already.
func (c *committer) syncWithin(d time.Duration) {
	if !c.syncArmed && c.written.Load() > c.synced.Load() {
		c.syncArmed = true
		c.syncTick.Reset(d)
	}
}

// seal adds the new records to sealed, and returns the LSN of their end. With mark, it ends the batch. The caller
// holds mu.
func (c *committer) seal(mark bool) (end LSN) {
	c.taken, end, c.copies = c.log.take(c.taken, mark, LSN(c.synced.Load()), c.copies)
	if len(c.taken) == 0 {
		return end
	}
	c.copies.wait()
	c.index.seal(c.taken)
	for _, p := range c.taken {
		if n := len(c.sealed); n > 0 && c.sealed[n-1].c == p.c {
			c.sealed[n-1].to = p.to
		} else {
			c.sealed = append(c.sealed, p)
		}
	}
	clear(c.taken)
	return end
}

// writeAll writes everything that was appended, switching segments as needed. The caller holds mu.
func (c *committer) writeAll(to goal) error {
	end := uint64(c.seal(true))
	if to != toWritten {
		c.promised.Store(end)
	}
	if len(c.sealed) == 0 {
		return nil
	}
	if err := c.flushOutside(); err != nil {
		return err
	}
	for len(c.sealed) > 0 {
		if g := c.sealed[0].c.owner; g != c.cur {
			if err := c.enter(g); err != nil {
				return err
			}
		}
		if err := c.retryShortage(c.writeCurrent); err != nil {
			return c.writeError(err)
		}
	}
	c.stats.wrote(int(end - c.written.Load()))
	c.written.Store(end)
	return nil
}

// writeCurrent writes the sealed spans of the current segment, which has at least one. The caller holds mu.
func (c *committer) writeCurrent() error {
	n := 0
	for n < len(c.sealed) && c.sealed[n].c.owner == c.cur {
		n++
	}
	if err := c.writeSpans(c.sealed[:n]); err != nil {
		return err
	}
	c.unsyncedEnd = c.cur.base + LSN(c.sealed[n-1].to)
	if c.mode != SyncOS {
		c.unsynced = append(c.unsynced, c.sealed[:n]...)
	}
	c.sealed = slices.Delete(c.sealed, 0, n)
	return nil
}

// writeSpans writes consecutive spans and pads them to whole pages, so no record may have been written behind them. The
// caller holds mu.
func (c *committer) writeSpans(spans []span) error {
	c.parts = c.parts[:0]
	front := c.lastPage.before(spans[0], c.cur.id)
	if len(front) > 0 {
		c.parts = append(c.parts, front)
	}
	for _, p := range spans {
		c.parts = append(c.parts, p.bytes())
	}
	if end := spans[len(spans)-1].to; c.cur.pageEnd(end) > end {
		c.parts = append(c.parts, zeros[:c.cur.pageEnd(end)-end])
	}
	defer clear(c.parts)
	if err := disk.WriteParts(c.file, c.parts, int64(spans[0].from)-int64(len(front))); err != nil {
		return err
	}
	c.lastPage.advance(spans, c.cur.id)
	return nil
}

func (c *committer) writeError(err error) error {
	return fmt.Errorf("writing log segment %d: %w", c.cur.id, err)
}

// enter finishes the current segment and switches to g. It syncs in every mode, because recovery
// treats the header of g as proof that everything before it is on disk.
func (c *committer) enter(g *segment) error {
	if c.cur != nil {
		if err := c.syncBefore(); err != nil {
			return err
		}
		if err := c.checkName(); err != nil {
			return err
		}
		c.files.written(c.cur)
		c.file = nil // the compactor may remove it from now on, and writeBack must not restore it
	}
	c.nudge()
	return c.retryShortage(func() error {
		f, err := c.files.create(g.id, g.size)
		if err != nil {
			return fmt.Errorf("creating log segment %d: %w", g.id, err)
		}
		c.cur, c.file, c.zeroed = g, f, g.size
		if c.files.gainsFromZeros(g.id) {
			c.zeroed = 0
		}
		g.file.Store(&segmentFile{File: f})
		return nil
	})
}

// syncBefore syncs the current segment before the next one is started. See guardChain.
func (c *committer) syncBefore() error {
	if c.unchained {
		return nil
	}
	return c.syncCurrent(c.file.Sync)
}

// syncUnlocked syncs the current file, and lets the sealer write to it meanwhile. The caller holds mu.
func (c *committer) syncUnlocked() error {
	c.mu.Unlock()
	defer c.mu.Lock()
	return c.file.Sync()
}

// syncCurrent syncs everything written so far. An overcommitted disk may report that it is full only
// at this point. A failed sync discards the data, so the data is rewritten before the retry.
// firstTry makes the first attempt. The caller holds mu.
func (c *committer) syncCurrent(firstTry func() error) error {
	if c.syncArmed {
		c.syncArmed = false
		c.syncTick.Stop()
	}
	end, spans := c.unsyncedEnd, len(c.unsynced) // what is written during the sync does not count
	if uint64(end) <= c.synced.Load() {
		return nil
	}
	start := time.Now()
	tried := false
	err := c.retryShortage(func() error {
		if !tried {
			tried = true
			return firstTry()
		}
		if err := c.writeAgain(); err != nil {
			return err
		}
		spans = len(c.unsynced)
		return c.file.Sync()
	})
	if err != nil {
		return fmt.Errorf("syncing log segment %d: %w", c.cur.id, err)
	}
	c.lastSync = time.Now()
	c.stats.synced(c.lastSync.Sub(start))
	c.synced.Store(uint64(end))
	c.unsynced = slices.Delete(c.unsynced, 0, spans)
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
	return c.writeSpans(c.unsynced)
}

// hasNoSpace returns the error of a write that is waiting for disk space, or nil.
func (c *committer) hasNoSpace() error {
	if err := c.shortage.Load(); err != nil && noSpace(*err) {
		return *err
	}
	return nil
}

// retryShortage calls f until it no longer fails for lack of disk space or file descriptors.
func (c *committer) retryShortage(f func() error) error { return c.retryWhile(isShortage, f) }

// retryWhile calls f until its result is not an error that passes. Meanwhile that error counts as a shortage.
func (c *committer) retryWhile(passes func(error) bool, f func() error) error {
	for {
		err := f()
		if !passes(err) {
			if c.shortage.Swap(nil) != nil {
				c.logger.Info("the message store is writing again")
				c.nudge()
			}
			return err
		}
		if noSpace(err) && c.files.dropUnused() {
			c.files.full(err)
			continue
		}
		if c.shortage.Swap(new(err)) == nil {
			c.logger.Error(shortOf(err)+": publisher confirms are delayed until this is resolved", "err", err)
			c.wakeWaiters()
		}
		c.nudge()
		select {
		case <-c.space:
		case <-time.After(fullRetry):
		case <-c.stop:
			return errors.Join(errStopped, err)
		}
	}
}

// failWrite stops the log after a failed commit or write. Whatever the cause, the process is about to close the current
// file, so this is the last chance to write it back. The caller holds mu.
func (c *committer) failWrite(err error) { c.fail(errors.Join(err, c.writeBack())) }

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
