package stream

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"amqpd/internal/plumbing/disk"
	"amqpd/store"
)

// Options configures a Set. Dir and Store are required.
type Options struct {
	Dir   string  // the data directory
	FS    disk.FS // that of the store; default disk.SystemFS
	Store *store.Store
	Log   *slog.Logger // default slog.Default()

	// Lost, if not nil, is called by Set.Log during recovery if a replica lacks records that it had made
	// durable: a segment is missing or too short, or the store has lost a part of the tail.
	Lost func(number uint64)

	// FetchRecord, if not nil, returns another replica's copy of a damaged record, or nil if none has it. It fails if a
	// replica that may have the record does not answer. It is called without a lock by readers, the mover and the scan,
	// and may block for a few seconds.
	FetchRecord func(number, position uint64) ([]byte, error)
	// Fetch takes the place of FetchRecord if all replicas always answer.
	Fetch func(number, position uint64) ([]byte, bool)

	// Alone says that the node is in no cluster, so that every durable record is committed and has no other replica.
	Alone bool

	checkpoint checkpoint // set by tests
	limits     *limits    // set by tests
}

// Set holds the stream replicas of a node. It is safe for concurrent use.
type Set struct {
	o       Options
	store   *store.Store
	log     *slog.Logger
	limits  limits
	files   files
	mover   mover
	flusher flusher

	opening  sync.Mutex  // guards the next two fields; held during disk I/O
	recovery *recovery   // nil after RecoveryDone
	started  bool        // the goroutines run
	claimed  atomic.Bool // the data directory's format is that with streams

	mu             sync.Mutex // a leaf
	logs           map[uint64]*Log
	waiting, spare []*Log // logs that have marks, and memory for the next such list
	queue          []*Log // logs that the mover must visit
	room           sync.Cond
	anyWaiting     atomic.Bool
	unthrottled    atomic.Bool

	backlog atomic.Int64 // sum of Log.movable
	behind  atomic.Int32 // logs whose movable has reached limits.behind

	lowerings atomic.Int32 // those that are open, or whose segments wait for their Keeper

	tailBytes                             atomic.Int64
	appended                              atomic.Uint64
	damaged, repaired, skipped, overtaken atomic.Uint64
	lostMessages, expiredMessages         atomic.Uint64

	stop      chan struct{}
	closeOnce sync.Once
	running   sync.WaitGroup
}

// Open prepares the recovery of the streams in a data directory whose store has just been opened. Call
// Log for each replica that is still wanted, and then RecoveryDone.
func Open(o Options) (*Set, error) {
	if o.FS == nil {
		o.FS = disk.SystemFS{}
	}
	if o.Fetch != nil {
		o.FetchRecord = func(number, position uint64) ([]byte, error) {
			if record, found := o.Fetch(number, position); found {
				return record, nil
			}
			return nil, nil
		}
	}
	s := newSet(o)
	var err error
	if s.recovery, err = s.beginRecovery(); err != nil {
		s.mover.checkpoint.Close()
		return nil, fmt.Errorf("opening the streams in %s: %w", s.files.dir, err)
	}
	s.store.BeforeWrite(s.flusher.flush)
	return s, nil
}

func newSet(o Options) *Set {
	s := &Set{
		o: o, store: o.Store, log: cmp.Or(o.Log, slog.Default()), limits: *cmp.Or(o.limits, defaultLimits.fitted()),
		logs: map[uint64]*Log{}, stop: make(chan struct{}),
	}
	s.room.L = &s.mu
	s.files.fs, s.files.dir, s.files.cache = o.FS, filepath.Join(o.Dir, store.StreamsDir), map[*segment]*file{}
	s.files.maxIdle = fitDescriptors(idleFiles)
	s.mover.init(s)
	s.flusher.s = s
	s.flusher.reader.Init(s.store)
	return s
}

// Log returns the replica with the given queue number of the store. Before RecoveryDone, the first
// call recovers it; later, it makes an empty one. The first call for any replica upgrades the format
// of the data directory. If the disk fails, so does the store.
func (s *Set) Log(number uint64) *Log {
	s.opening.Lock()
	defer s.opening.Unlock()
	if l := s.find(number); l != nil {
		return l
	}
	l := s.newLog(number)
	err := s.claim()
	if isShortage(err) { // the mover tries again
		err = nil
	}
	if err == nil && s.recovery != nil {
		err = s.recovery.recover(l)
	}
	if err != nil {
		s.fail(fmt.Errorf("opening stream replica %d: %w", number, err))
		l = s.newLog(number)
		l.deleted.Store(true)
	}
	s.add(l)
	return l
}

// Has reports whether a queue number of the store is that of a replica, for a caller that has lost the
// definition. It may be called only before RecoveryDone.
func (s *Set) Has(number uint64) bool {
	s.opening.Lock()
	defer s.opening.Unlock()
	return s.recovery.has(number)
}

// Create makes a replica that begins with a segment of another replica, given by the result of its
// Log.Head. The number must be new. Unless the head is that of an empty stream, Create syncs a file.
func (s *Set) Create(number uint64, head []byte) (*Log, error) {
	h, err := parseHead(head)
	if err != nil {
		return nil, err
	}
	if s.find(number) != nil {
		return nil, fmt.Errorf("stream replica %d already exists", number)
	}
	if h.position == 1 {
		return s.Log(number), nil
	}
	h.previous, h.previousSize = 0, 0
	head = h.encode()
	s.opening.Lock()
	defer s.opening.Unlock()
	if err = s.claim(); err == nil {
		err = s.files.createSegment(number, h.position, func(f io.WriterAt) error {
			_, err := f.WriteAt(head, 0)
			return err
		}, nil)
	}
	if err != nil {
		return nil, fmt.Errorf("creating stream replica %d: %w", number, errors.Join(err, s.files.removeFolder(number, false)))
	}
	l := s.newLog(number)
	l.adopt(h)
	l.segments = nil
	g := l.addSegment()
	g.start, g.end.place = int64(len(head)), int64(len(head))
	l.rest()
	s.add(l)
	return l, nil
}

// claim prepares the data directory for streams, unless that was done.
func (s *Set) claim() error {
	if s.claimed.Load() {
		return nil
	}
	err := s.store.UseStreams()
	s.claimed.Store(err == nil)
	return err
}

func (s *Set) find(number uint64) *Log {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.logs[number]
}

// add registers a replica. The caller holds opening.
func (s *Set) add(l *Log) {
	s.mu.Lock()
	s.logs[l.number] = l
	s.mu.Unlock()
	s.start()
}

// all returns the replicas in the order of their numbers.
func (s *Set) all() []*Log {
	s.mu.Lock()
	logs := slices.Collect(maps.Values(s.logs))
	s.mu.Unlock()
	slices.SortFunc(logs, func(a, b *Log) int { return cmp.Compare(a.number, b.number) })
	return logs
}

// RecoveryDone ends recovery. The files of the replicas that were not asked for are removed in the
// background. Call it before Store.RecoveryDone.
func (s *Set) RecoveryDone() {
	s.opening.Lock()
	defer s.opening.Unlock()
	if s.recovery == nil {
		return
	}
	for _, number := range s.recovery.finish() {
		s.mover.doomed = append(s.mover.doomed, doomed{number: number, aside: s.recovery.inDoubt(number)})
	}
	s.recovery = nil
	if logs := s.all(); len(logs) > 0 || len(s.mover.doomed) > 0 {
		s.start()
		s.running.Go(func() { s.scan(logs) })
	}
}

// start starts the mover once recovery is done. A node without streams never does. The caller holds
// opening.
func (s *Set) start() {
	if !s.started && s.recovery == nil {
		s.started = true
		s.running.Go(s.mover.run)
	}
}

// fail stops the store, and with it the process: only a restart can tell what is on the disk.
func (s *Set) fail(err error) {
	s.mover.failed.Store(true)
	s.store.Fail(err)
	s.Unthrottle()
}

// release releases the store's copies of records that have been settled.
func (s *Set) release(items []item) {
	size := int64(0)
	for i := range items {
		if size += int64(items[i].size); items[i].pos != 0 {
			s.store.Release(items[i].pos)
		}
	}
	s.tailBytes.Add(-size)
}

// Throttle blocks while the segments are too far behind. Call it before a batch of publishes to a stream,
// with no locks held. A full disk is left to the store's Throttle, because only appends can end that.
func (s *Set) Throttle() {
	if !s.crowded() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.crowded() && !s.unthrottled.Load() && !s.store.Full() {
		s.room.Wait()
	}
}

func (s *Set) crowded() bool {
	return s.behind.Load() > 0 || s.backlog.Load() >= s.limits.crowded || s.flusher.bytes.Load() >= s.limits.unflushed
}

// Unthrottle makes all current and future calls of Throttle return immediately.
func (s *Set) Unthrottle() {
	s.unthrottled.Store(true)
	s.wakeThrottled()
}

func (s *Set) wakeThrottled() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.room.Broadcast()
}

// SetStats describes all replicas of a node. The counters begin at Open.
type SetStats struct {
	Replicas  int
	TailBytes int64 // size of the records in the tails
	Throttled bool  // Throttle blocks

	Damaged   uint64 // damaged records that were found in segments
	Repaired  uint64 // those that were rewritten with another replica's copy
	Skipped   uint64 // times that a damaged record had to be skipped
	Overtaken uint64 // times that retention overtook a reader
}

// Stats returns the statistics of all replicas.
func (s *Set) Stats() SetStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return SetStats{
		Replicas: len(s.logs), TailBytes: s.tailBytes.Load(), Throttled: s.crowded(),
		Damaged: s.damaged.Load(), Repaired: s.repaired.Load(), Skipped: s.skipped.Load(), Overtaken: s.overtaken.Load(),
	}
}

// Appended returns the size of all records that have been appended since Open.
func (s *Set) Appended() uint64 { return s.appended.Load() }

// Segments returns the number of segments of all replicas.
func (s *Set) Segments() (n int) {
	s.mu.Lock()
	logs := slices.Collect(maps.Values(s.logs))
	s.mu.Unlock()
	for _, l := range logs {
		n += l.Stats().Segments
	}
	return n
}

// Close stops the background work and writes the checkpoint. The tails stay in the store. Call it
// before Store.Close, when no Reader is in use. It returns nil: a failure of the disk is the store's.
func (s *Set) Close() error {
	s.closeOnce.Do(func() {
		s.opening.Lock()
		s.started = true
		s.opening.Unlock()
		close(s.stop)
		s.Unthrottle()
		s.running.Wait()
		s.mover.checkpoint.Close()
		s.files.closeIdle(0)
	})
	return nil
}
