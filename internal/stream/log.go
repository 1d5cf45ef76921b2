package stream

import (
	"errors"
	"math"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/store"
)

var (
	// ErrDeleted means that the replica was deleted.
	ErrDeleted = errors.New("stream replica is deleted")
	// ErrRetained means that retention has removed the record.
	ErrRetained = errors.New("retention has removed the record")
	// ErrCommitted means that a cut would remove committed records.
	ErrCommitted = errors.New("the records to cut are committed")
)

// Unlimited is the argument of Log.Allow for a stream without replication.
const Unlimited = math.MaxUint64

// Log is one replica of a stream.
//
// The caller serializes the appends, which are a Writer from Begin to End, Take, Cut, Tick and Delete.
// They may run inside a store.Group. All other methods are safe for concurrent use.
type Log struct {
	set         *Set
	number      uint64
	deleted     atomic.Bool
	onRemoval   atomic.Pointer[func()]
	readFailure atomic.Pointer[readFailure] // the latest
	copiedUntil atomic.Int64                // see copyPause

	// These fields belong to the appends.
	seq       uint64         // the next store.Entry.Seq
	lastEpoch uint64         // that of the last record
	entry     [1]store.Entry // scratch

	// mu is a leaf, except for Set.mu, files.mu and flusher.mu. It is never held during disk I/O or a call that may
	// take the store's lock.
	mu sync.Mutex

	// synced.position <= commit.position <= durable <= end.position. Only the appends change end, so
	// they read it without mu.
	synced  state  // the end of the segment files
	commit  state  // the end of what readers get
	durable uint64 // the end of what the store has made durable
	end     state
	allowed uint64 // replication's commit
	marks   []mark
	cuts    uint64 // number of cuts, so that Logged notices one

	segments []*segment // never empty; those that begin at or after synced may have no file yet
	bytes    int64      // size of the records in all segments
	tail     []item     // the records from synced to end
	updates  []update   // those of the tail, by position
	epochs   []Epoch    // the first covers the position before the first segment

	tracking, syncedTracking tracking // at end and at synced
	forgotten                int      // names that had to make room

	epoch      uint64 // of new records
	jumps      uint32 // offset jumps that the placement has counted
	retention  Retention
	configured bool      // Configure was called
	frozen     bool      // Freeze was called
	oversized  *segment  // see noteOversized
	lowering   *lowering // or nil
	watchers   []*Watcher

	movable, written int64 // weight of the committed tail, and of its part that the mover has written
	waiting          bool  // listed in Set.waiting
	queued           bool  // listed in Set.queue
	behind           bool  // counted in Set.behind
	aside            bool  // a deleted replica keeps its files

	load   load
	direct atomic.Pointer[file] // takes the direct records, or is nil; the mover sets it, and clears it under mu
	// No record is direct until the one at directAfter is synced. Before that, a crash could undo a cut and need the
	// bytes that it has freed, or the size of a lost record is unknown.
	directAfter uint64

	moving      moving        // belongs to the mover
	noRoomSince time.Time     // likewise; see givesUp
	repairing   sync.Mutex    // held while a damaged record is fetched and rewritten
	givenUp     []offsetRange // sorted and disjoint; guarded by repairing
}

// Epoch says at which position the records of an epoch begin.
type Epoch struct{ Epoch, First uint64 }

// state describes a stream up to a position.
type state struct {
	position  uint64 // of the next record
	offset    uint64 // of the next message
	time      int64  // of the last chunk, or 0
	lastChunk uint64 // first offset of the last chunk
	jumps     uint32 // offset jumps so far
}

// item describes a record of the tail.
type item struct {
	seq      uint64
	pos      store.Pos // 0 if the store has lost the record
	place    int64     // in its segment if the record is direct, and pos has only its front; otherwise 0
	next     uint64    // offset after the record
	time     int64
	size     uint32
	messages uint32
	jumps    uint32
	kind     kind
}

// add advances s past one record.
func (s *state) add(it *item) {
	s.position, s.offset, s.time, s.jumps = s.position+1, it.next, it.time, it.jumps
	if it.kind == kindChunk {
		s.lastChunk = it.next - uint64(it.messages)
	}
}

// point is a boundary between two records of a segment.
type point struct {
	position uint64 // of the next record
	offset   uint64 // of the next message
	time     int64  // of the last chunk
	place    int64  // in the file
}

func (s *state) at(place int64) point { return point{s.position, s.offset, s.time, place} }

// segment describes one segment, including its records that are still in the tail. Except for first,
// the mover's, syncs and the atomics, its fields are guarded by Log.mu.
type segment struct {
	first     uint64 // position of its first record
	offset    uint64 // of its first message; the offsets of a segment have no jump
	ordinal   uint64 // number of messages before it, counted from an arbitrary origin
	firstTime int64  // of its first chunk, or 0

	// A chunk's time may be far ahead of the clock of retention. These two, which are not stored, let it age nevertheless.
	aheadAt int64     // when this leader first appended such a chunk, or 0
	seenAt  time.Time // when retention first saw the segment, by the monotonic clock; earlier segments were complete then

	bytes     int64 // size of its records
	start     int64 // size of its head, or 0 until its file is synced
	end       point // of what is synced in its file
	directEnd int64 // no direct record reaches beyond this place
	outgrown  bool  // it has grown under a higher size limit; see split.go
	single    bool  // splitting it would leave nothing to remove

	// These fields belong to the mover.
	trimmed      bool   // the file has nothing from a failed attempt or an earlier process that the disk may lack
	trimmedAfter *error // the last failed sync before that

	syncs   sharedSyncs
	bad     disk.BadBlocks
	gone    atomic.Bool         // split, or removed by retention or with the replica
	missing atomic.Int64        // since when readers have not found its file, in Unix nanoseconds, or 0
	suspect atomic.Bool         // damage was found and not repaired
	holes   map[uint64]struct{} // positions reported as damaged; guarded by Log.repairing
}

// begin returns the point before the first record.
func (g *segment) begin() point { return point{g.first, g.offset, 0, g.start} }

func hasFile(g *segment) bool { return g.start > 0 }

func (s *Set) newLog(number uint64) *Log {
	l := &Log{set: s, number: number, retention: Retention{-1, -1, -1}}
	l.adopt(&head{state: state{position: 1}, epochs: []Epoch{{}}})
	l.addSegment()
	l.rest()
	return l
}

// adopt takes over the state of a head, for a log that is not in use yet.
func (l *Log) adopt(h *head) {
	l.end, l.epochs, l.tracking, l.lastEpoch = h.state, h.epochs, h.tracking, h.epochs[len(h.epochs)-1].Epoch
}

// rest declares everything up to end as synced, for a log that is not in use yet.
func (l *Log) rest() {
	l.synced, l.commit, l.durable = l.end, l.end, l.end.position
	l.syncedTracking, l.updates = l.tracking.clone(), nil
	l.epoch = l.lastEpoch
}

// addSegment begins a segment at end. The caller holds mu.
func (l *Log) addSegment() *segment {
	g := &segment{first: l.end.position, offset: l.end.offset, end: l.end.at(0)}
	if len(l.segments) > 0 {
		last := l.last()
		g.ordinal = last.ordinal + l.end.offset - last.offset
	}
	l.segments = append(l.segments, g)
	return g
}

func (l *Log) last() *segment { return l.segments[len(l.segments)-1] }

// segmentIndex returns the index of the segment that has or will have a position, or -1 if retention
// has passed it. The caller holds mu.
func (l *Log) segmentIndex(position uint64) int {
	return sort.Search(len(l.segments), func(i int) bool { return l.segments[i].first > position }) - 1
}

// epochIndex returns the index in epochs for a position. The caller holds mu.
func (l *Log) epochIndex(position uint64) int {
	return max(sort.Search(len(l.epochs), func(i int) bool { return l.epochs[i].First > position })-1, 0)
}

func (l *Log) epochAt(position uint64) uint64 { return l.epochs[l.epochIndex(position)].Epoch }

// item returns the record of the tail at a position. The caller holds mu.
func (l *Log) item(position uint64) *item { return &l.tail[position-l.synced.position] }

// First returns the position of the first record that retention has left. A stream begins at 1.
func (l *Log) First() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.segments[0].first
}

// End returns the position of the next record.
func (l *Log) End() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.end.position
}

// Commit returns the position after the last record that is both allowed and durable here.
func (l *Log) Commit() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.commit.position
}

// Epochs returns the epochs of the positions from First()-1 to End()-1. Position 0 has epoch 0.
func (l *Log) Epochs() []Epoch {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.segments[0].first - 1
	epochs := append([]Epoch(nil), l.epochs[l.epochIndex(before):]...)
	epochs[0].First = before
	return epochs
}

// Stats describes a replica.
type Stats struct {
	FirstOffset uint64 // of the first message that retention has left
	NextOffset  uint64 // after the last committed message
	EndOffset   uint64 // after the last message, committed or not
	LastChunk   uint64 // first offset of the last committed chunk, or NextOffset without messages
	Messages    uint64 // committed ones
	Pending     uint64 // messages that are not committed
	Bytes       int64  // size of all records
	Segments    int
	// FirstTime and LastTime are the times of the first and the last committed chunk in Unix
	// milliseconds, or 0 without messages.
	FirstTime, LastTime int64
}

// Stats returns the replica's statistics, without reading the disk.
func (l *Log) Stats() Stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := Stats{
		FirstOffset: l.firstOffset(), NextOffset: l.commit.offset, EndOffset: l.end.offset, LastChunk: l.commit.offset,
		Messages: l.ordinal(l.commit.offset) - l.segments[0].ordinal, Bytes: l.bytes, Segments: len(l.segments),
	}
	s.Pending = l.ordinal(l.end.offset) - l.ordinal(l.commit.offset)
	if s.Messages > 0 {
		s.LastChunk, s.LastTime = max(l.commit.lastChunk, s.FirstOffset), l.commit.time
		for i := 0; i < len(l.segments) && s.FirstTime == 0; i++ {
			s.FirstTime = l.segments[i].firstTime
		}
	}
	return s
}

// firstOffset returns the offset of the first message. The caller holds mu.
func (l *Log) firstOffset() uint64 {
	i := 0
	for i+1 < len(l.segments) && l.segments[i+1].ordinal == l.segments[0].ordinal { // an offset jump may follow
		i++
	}
	return min(l.segments[i].offset, l.commit.offset)
}

// Between returns the number of committed messages with an offset in [from, to) that retention has
// left. Offset jumps do not count.
func (l *Log) Between(from, to uint64) uint64 {
	if from >= to {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ordinal(min(to, l.commit.offset)) - l.ordinal(min(from, l.commit.offset))
}

// ordinal counts the messages before an offset, as segment.ordinal does. The caller holds mu.
func (l *Log) ordinal(offset uint64) uint64 {
	i := sort.Search(len(l.segments), func(i int) bool { return l.segments[i].offset > offset })
	if i == 0 {
		return l.segments[0].ordinal
	}
	n := l.segments[i-1].ordinal + offset - l.segments[i-1].offset
	if i < len(l.segments) {
		n = min(n, l.segments[i].ordinal)
	}
	return n
}
