package audit

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"sync"
	"time"

	"amqpd/kv"
)

const (
	// writePause follows each write, so that a flood of records costs few syncs.
	writePause = 250 * time.Millisecond
	// retryPause follows a write that failed.
	retryPause = 5 * time.Second
)

// entry is an encoded record that is not on disk yet.
type entry struct {
	id    uint64
	value []byte
}

// backlog is the pending entries of one class, the oldest first.
type backlog struct {
	entries []entry
	size    int // their cost
}

// dropWhile drops the oldest entry as long as drop says so.
func (b *backlog) dropWhile(drop func(entry) bool) {
	for len(b.entries) > 0 && drop(b.entries[0]) {
		b.size -= cost(b.entries[0].value)
		b.entries[0] = entry{}
		b.entries = b.entries[1:]
	}
	if len(b.entries) == 0 {
		b.entries = nil
	}
}

// Trail is a slog.Handler that keeps lines of the audit log from level info on. It is safe for many goroutines.
type Trail struct {
	db     *kv.DB
	quotas [numClasses]int
	wake   chan struct{} // has a token when something may be pending
	stop   chan struct{}
	ended  chan struct{} // closed when the writer has ended

	// fileMu is held while the file is read or written, before mu.
	fileMu   sync.Mutex
	loaded   bool // stored and oldest agree with the file
	numbered bool // pending IDs follow those in the file
	stored   [numClasses]int
	oldest   [numClasses]uint64 // no stored record of the class has a lower ID
	failure  error              // of the last write

	mu      sync.Mutex
	lastID  uint64
	pending [numClasses]backlog
}

// New returns the trail in db. It takes records at once, and leaves db alone until Start or Search.
func New(db *kv.DB) *Trail {
	return &Trail{db: db, quotas: quotas, wake: make(chan struct{}, 1), stop: make(chan struct{}), ended: make(chan struct{})}
}

// Enabled leaves out level debug, at which transient queues come and go by the thousand.
func (t *Trail) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelInfo }

// WithAttrs returns t: a record has fixed fields.
func (t *Trail) WithAttrs([]slog.Attr) slog.Handler { return t }

// WithGroup returns t.
func (t *Trail) WithGroup(string) slog.Handler { return t }

// Handle adds a record. It never waits for the disk.
func (t *Trail) Handle(_ context.Context, line slog.Record) error {
	r := recordOf(&line)
	value, c := r.encode(), r.class()
	t.mu.Lock()
	t.lastID++
	b := &t.pending[c]
	b.entries, b.size = append(b.entries, entry{t.lastID, value}), b.size+cost(value)
	b.dropWhile(func(entry) bool { return b.size > t.quotas[c] })
	t.mu.Unlock()
	t.wakeWriter()
	return nil
}

func (t *Trail) wakeWriter() {
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// Start begins to write. The caller has the data directory for itself from now on.
func (t *Trail) Start() {
	t.wakeWriter() // to verify the file now
	go func() {
		defer close(t.ended)
		defer t.db.Close()
		for t.writeNext() {
		}
		if errors.Is(t.write(), kv.ErrDamaged) {
			_ = t.write() // into a new file; the DB has logged why
		}
	}()
}

// writeNext waits for records, writes them and pauses. It returns false once Stop was called.
func (t *Trail) writeNext() bool {
	select {
	case <-t.wake:
	case <-t.stop:
		return false
	}
	pause := writePause
	if err := t.write(); err != nil {
		t.wakeWriter()
		if !errors.Is(err, kv.ErrDamaged) {
			pause = retryPause
		}
	}
	select {
	case <-time.After(pause):
		return true
	case <-t.stop:
		return false
	}
}

// Stop writes what is pending and closes the DB, and waits for that until ctx is done. It is called once, after Start.
func (t *Trail) Stop(ctx context.Context) {
	close(t.stop)
	select {
	case <-t.ended:
	case <-ctx.Done():
	}
}

// write moves the pending records to the file.
func (t *Trail) write() (err error) {
	t.fileMu.Lock()
	defer t.fileMu.Unlock()
	defer func() { t.failure, t.loaded = err, err == nil }()
	if err := t.load(); err != nil {
		return err
	}
	var changes []kv.Pair
	pending, last := t.snapshot()
	for _, e := range pending {
		changes = append(changes, kv.Pair{Key: key(e.id), Value: e.value})
		t.stored[e.value[0]] += cost(e.value)
	}
	if len(changes) == 0 {
		return nil
	}
	for c := range numClasses {
		if changes, err = t.evict(c, changes); err != nil {
			return err
		}
	}
	if err := t.db.Write(changes); err != nil {
		return err
	}
	t.written(last)
	return nil
}

// snapshot returns the pending entries, by class, and the last ID that was given.
func (t *Trail) snapshot() (all []entry, last uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for c := range t.pending {
		all = append(all, t.pending[c].entries...)
	}
	return all, t.lastID
}

// written forgets the pending entries up to an ID.
func (t *Trail) written(last uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for c := range t.pending {
		t.pending[c].dropWhile(func(e entry) bool { return e.id <= last })
	}
}

// evict appends the deletions that bring a class within its quota. REQUIRES fileMu.
func (t *Trail) evict(c class, changes []kv.Pair) ([]kv.Pair, error) {
	if t.stored[c] <= t.quotas[c] {
		return changes, nil
	}
	err := t.db.Ascend(key(t.oldest[c]), func(k, value []byte) bool {
		if its, ok := classOf(k, value); ok && its == c {
			id := binary.BigEndian.Uint64(k)
			changes = append(changes, kv.Pair{Key: key(id)})
			t.stored[c], t.oldest[c] = t.stored[c]-cost(value), id+1
		}
		return t.stored[c] > t.quotas[c]
	})
	return changes, err
}

// load finds out what the file holds, at first and after each failure. REQUIRES fileMu.
func (t *Trail) load() error {
	if t.loaded {
		return nil
	}
	t.stored, t.oldest = [numClasses]int{}, [numClasses]uint64{}
	var last uint64
	err := t.db.Ascend(nil, func(k, value []byte) bool {
		if c, ok := classOf(k, value); ok {
			t.stored[c], last = t.stored[c]+cost(value), binary.BigEndian.Uint64(k)
		}
		return true
	})
	if err != nil {
		return err
	}
	if !t.numbered {
		t.renumber(last)
	}
	t.written(last) // a write that failed may have committed its first records
	t.loaded, t.numbered = true, true
	return nil
}

// renumber moves the IDs that were given before the file was read behind its last one.
func (t *Trail) renumber(last uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lastID += last
	for c := range t.pending {
		for i := range t.pending[c].entries {
			t.pending[c].entries[i].id += last
		}
	}
}
