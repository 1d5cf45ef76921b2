package store

// Under load two goroutines work beside the committer, so that one sync follows the other without a gap:
//
//	sealer      checksums, index, write │ the next batch │
//	committer                           │ the rest, sync │ the next batch
//	announcer                                            │ Options.Durable
//
// The committer depends on neither. It does a lone commit all by itself, which saves two goroutine switches.

const (
	// sealSize is the number of appended bytes that wakes the sealer.
	sealSize = 16 << 10
	// writeAheadSize is the number of sealed bytes that are worth a write of their own.
	writeAheadSize = 256 << 10
	// fewCallers is the number of waiting callers up to which an idle committer announces a commit itself.
	fewCallers = 4
)

// turnLock is a mutex that goes to its waiter. A sync.Mutex would let a busy sealer keep the committer out for a
// millisecond. Its capacity is one.
type turnLock chan struct{}

func (l turnLock) Lock()   { l <- struct{}{} }
func (l turnLock) Unlock() { <-l }

// signal wakes the goroutine that receives from c, which has a capacity of one. It never blocks.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// serve calls f after each signal, until the committer is stopped.
func (c *committer) serve(signals <-chan struct{}, f func()) {
	for {
		select {
		case <-signals:
			f()
		case <-c.stop:
			return
		}
	}
}

// sealAhead seals the new records, and writes them if there are enough. It leaves all that may have to wait to the
// committer: the next segment and a full disk.
func (c *committer) sealAhead() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failing.Load() {
		return
	}
	end := c.seal(false)
	if end-c.unsyncedEnd < writeAheadSize || len(c.sealed) == 0 || c.sealed[0].c.owner != c.cur {
		return
	}
	if err := c.writeAhead(); err != nil && !isShortage(err) {
		c.failWrite(err)
	}
}

// writeAhead makes one attempt to write the sealed spans of the current segment. The caller holds mu.
func (c *committer) writeAhead() error {
	if flush := c.outside.Load(); flush != nil {
		if err := (*flush)(); err != nil {
			return err
		}
	}
	if err := c.writeCurrent(); err != nil {
		return c.writeError(err)
	}
	return nil
}

// reached returns the LSN that is durable in the store's mode. Call it only between two commits: during one, a
// segment may be synced that ends within a group.
func (c *committer) reached() uint64 {
	if c.mode == SyncAlways {
		return c.synced.Load()
	}
	return c.written.Load()
}

// announce publishes the durable LSN and wakes the waiters.
func (c *committer) announce() {
	c.announcing.Lock()
	defer c.announcing.Unlock()
	if durable := c.committed.Load(); durable > c.durable.Load() {
		c.durable.Store(durable)
		if c.durableFunc != nil {
			c.durableFunc(LSN(durable))
		}
	}
	c.wakeWaiters()
}
