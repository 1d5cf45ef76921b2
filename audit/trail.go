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
	// writePause is the pause after each write, so that a flood of records costs few syncs.
	writePause = 250 * time.Millisecond
	// retryPause is the pause after a failed write.
	retryPause = 5 * time.Second
)

// entry is an encoded record that is not on disk yet.
type entry struct {
	id    uint64
	value []byte
}

// backlog holds the pending entries of one class, oldest first.
type backlog struct {
	entries []entry
	size    int // total cost of the entries
}

// dropWhile drops the oldest entry for as long as drop returns true.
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

// Trail is a slog.Handler that stores audit records of level info and above. It is safe for concurrent
// use.
type Trail struct {
	db     *kv.DB
	quotas [numClasses]int
	wake   chan struct{} // signals that records may be pending
	stop   chan struct{}
	ended  chan struct{} // closed when the writer has exited

	// fileMu is held while the file is read or written. It is taken before mu.
	fileMu   sync.Mutex
	loaded   bool // stored and oldest match the file
	numbered bool // pending IDs have been renumbered to follow those in the file
	stored   [numClasses]int
	oldest   [numClasses]uint64 // no stored record of the class has a lower ID
	failure  error              // error of the last write

	mu      sync.Mutex
	lastID  uint64
	pending [numClasses]backlog
}

// New returns a trail stored in db. It accepts records immediately, but does not access db until Start
// or Search.
func New(db *kv.DB) *Trail {
	return &Trail{db: db, quotas: quotas, wake: make(chan struct{}, 1), stop: make(chan struct{}), ended: make(chan struct{})}
}

// Enabled excludes level debug, at which thousands of transient queues may be logged.
func (t *Trail) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelInfo }

// WithAttrs returns t, because a record has fixed fields.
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

// Start starts the writer goroutine. The caller must have exclusive use of the data directory from
// then on.
func (t *Trail) Start() {
	t.wakeWriter() // verify the file now
	go func() {
		defer close(t.ended)
		defer t.db.Close()
		for t.writeNext() {
		}
		if errors.Is(t.write(), kv.ErrDamaged) {
			_ = t.write() // retry with a new file; the DB has logged the damage
		}
	}()
}

// writeNext waits for records, writes them and pauses. It returns false once Stop has been called.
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

// Stop writes the pending records and closes the DB, waiting at most until ctx is done. Call it once,
// after Start.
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

// snapshot returns the pending entries, grouped by class, and the last ID assigned.
func (t *Trail) snapshot() (all []entry, last uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for c := range t.pending {
		all = append(all, t.pending[c].entries...)
	}
	return all, t.lastID
}

// written drops the pending entries with IDs up to last.
func (t *Trail) written(last uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for c := range t.pending {
		t.pending[c].dropWhile(func(e entry) bool { return e.id <= last })
	}
}

// evict appends the deletions that bring class c within its quota. The caller holds fileMu.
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

// load scans the file to compute stored, on first use and after each failure. The caller holds fileMu.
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
	t.written(last) // a failed write may have committed its first records
	t.loaded, t.numbered = true, true
	return nil
}

// renumber shifts the IDs assigned before the file was read, so that they follow the file's last ID.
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
