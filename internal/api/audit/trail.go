package audit

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"sync"
	"time"

	"amqpd/internal/plumbing/kv"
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
	loaded   bool // stored matches the file
	numbered bool // pending IDs have been renumbered to follow those in the file
	stored   [numClasses]shares
	failure  error // error of the last write

	mu      sync.Mutex
	lastID  uint64
	pending [numClasses]shares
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
func (t *Trail) Handle(ctx context.Context, line slog.Record) error {
	r := recordOf(&line)
	r.Data = factsIn(ctx)
	t.add(&r)
	return nil
}

// Observe adds a record of something that the node has seen, such as an alarm or its own start. The time of the record may
// lie in the past. Observe never waits for the disk.
func (t *Trail) Observe(r Record) {
	r.Outcome = observed
	t.add(&r)
}

func (t *Trail) add(r *Record) {
	value := r.encode()
	c, action := kindOf(value)
	t.mu.Lock()
	t.lastID++
	pending := &t.pending[c]
	own := pending.add(action, cost(value))
	own.entries = append(own.entries, entry{t.lastID, value})
	for pending.size > t.quotas[c] {
		pending.dropOldest(pending.largest())
	}
	t.mu.Unlock()
	t.wakeWriter()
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
		c, action := kindOf(e.value)
		t.stored[c].add(action, cost(e.value))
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

// snapshot returns the pending entries, grouped by action, and the last ID assigned.
func (t *Trail) snapshot() (all []entry, last uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for c := range t.pending {
		for _, s := range t.pending[c].byAction {
			all = append(all, s.entries...)
		}
	}
	return all, t.lastID
}

// written drops the pending entries with IDs up to last.
func (t *Trail) written(last uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for c := range t.pending {
		for _, s := range t.pending[c].byAction {
			for len(s.entries) > 0 && s.entries[0].id <= last {
				t.pending[c].dropOldest(s)
			}
		}
	}
}

// evict appends the deletions that bring class c within its quota. They take the oldest records of the actions that use
// the most space. The caller holds fileMu.
func (t *Trail) evict(c class, changes []kv.Pair) ([]kv.Pair, error) {
	stored := &t.stored[c]
	if stored.size <= t.quotas[c] {
		return changes, nil
	}
	allowed := stored.fairShare(t.quotas[c])
	for action, s := range stored.byAction {
		if s.size <= allowed {
			continue
		}
		err := t.db.Ascend(key(s.oldest), func(k, value []byte) bool {
			if !isRecord(k, value) {
				return true
			}
			id := binary.BigEndian.Uint64(k)
			s.oldest = id + 1
			if itsClass, itsAction := kindOf(value); itsClass == c && string(itsAction) == action {
				changes = append(changes, kv.Pair{Key: key(id)})
				stored.add(itsAction, -cost(value))
			}
			return s.size > allowed
		})
		if err != nil {
			return changes, err
		}
	}
	return changes, nil
}

// load scans the file to compute stored, on first use and after each failure. The caller holds fileMu.
func (t *Trail) load() error {
	if t.loaded {
		return nil
	}
	t.stored = [numClasses]shares{}
	var last uint64
	err := t.db.Ascend(nil, func(k, value []byte) bool {
		if isRecord(k, value) {
			c, action := kindOf(value)
			t.stored[c].add(action, cost(value))
			last = binary.BigEndian.Uint64(k)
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
		for _, s := range t.pending[c].byAction {
			for i := range s.entries {
				s.entries[i].id += last
			}
		}
	}
}
