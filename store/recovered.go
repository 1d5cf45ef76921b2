package store

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sort"
	"sync"

	"amqpd/internal/plumbing/disk"
)

// recovered tracks the queues that Open found until the caller claims them. Their entries stay in the
// runs until then.
type recovered struct {
	mu     sync.Mutex
	known  []uint64             // queues found by Open
	taken  map[uint64]struct{}  // queues that have been claimed
	files  map[uint32]disk.File // open run files, by run number
	blocks []runBlock           // of all runs, sorted by queue and then in the order of the entries

	keep     Keeper // or nil
	doubtful bool   // damage may be the reason why a queue has no definition
	timed    bool   // a live entry had an expiry or details
}

// countRun records the location of each queue's blocks in r and counts the references held by live
// entries.
func (s *Store) countRun(r *run) error {
	c := refCounter{s: s, counts: map[*segment]int{}, lost: map[uint32]int{}}
	var blocks []runBlock
	var notes noteSample
	settled, meter := r.entries, scatterMeter{s: s, first: r.first, last: r.last}
	err := s.eachBlock(r, func(b runBlock, payload []byte) error {
		blocks = append(blocks, b)
		return s.eachLive(b, payload, func(e *Entry) {
			s.recovered.timed = s.recovered.timed || e.Expiry != 0 || e.HasDetails()
			if settled--; e.Note() {
				notes.add(noteID{b.queue, e.Seq})
			} else {
				c.add(e)
				meter.add(b.queue, e)
			}
		})
	})
	if err != nil {
		return err
	}
	r.queues, r.notes = nil, notes
	for i, b := range blocks {
		if i == 0 || b.queue != blocks[i-1].queue {
			r.queues = append(r.queues, b.queue)
		}
	}
	s.recovered.blocks = append(s.recovered.blocks, blocks...)
	c.apply()
	r.weight = s.compactor.weigh(r) + settled
	for segment, n := range c.lost {
		s.stats.missing += n
		s.damage(Damage{File: inLog(segmentName(segment)), What: fmt.Sprintf("missing, along with %d queued messages: "+
			"put the file back, or give them up with amqpd check --repair", n)})
	}
	return nil
}

// refCounter counts references to segments.
type refCounter struct {
	s      *Store
	counts map[*segment]int
	lost   map[uint32]int // number of entries with a missing message, by segment

	g     *segment // segment of the last entry; count is its running total
	id    uint32
	count int
}

func (c *refCounter) add(e *Entry) {
	if id := e.Pos.segment(); id != c.id {
		c.flush()
		c.g, c.id = c.s.segments.get(id), id
	}
	if c.g == nil || !c.g.has(e.Pos.offset()) {
		c.lost[e.Pos.segment()]++
		return
	}
	c.count++
}

// flush adds the running total for the last segment to counts.
func (c *refCounter) flush() {
	if c.count > 0 {
		c.counts[c.g] += c.count
	}
	c.count = 0
}

// apply adds the counted references to the segments.
func (c *refCounter) apply() {
	c.flush()
	for g, count := range c.counts {
		g.retain(count)
	}
}

// Unclean reports whether the previous process exited without calling Close. If so, its last records
// may be missing, including delivery records.
func (s *Store) Unclean() bool { return s.unclean }

// Began returns the end of the log as recovered by Open.
func (s *Store) Began() LSN { return s.began }

// Recovered returns the live entries of a queue in Seq order, and the lowest unused sequence number.
// The caller takes ownership of the entries' references; a second call for the same queue adds no
// references. Recovered may be called only between Open and RecoveryDone.
func (s *Store) Recovered(queue uint64) (entries []Entry, next uint64) {
	n := 0
	s.recovered.mu.Lock()
	for _, b := range s.recovered.blocksOf(queue) {
		n += int(b.n)
	}
	s.recovered.mu.Unlock()
	if n > 0 {
		entries = make([]Entry, 0, n)
	}
	next = s.RecoveredEach(queue, func(some []Entry) { entries = append(entries, some...) })
	return entries, next
}

// RecoveredEach is like Recovered, for queues that are too large to hold in memory twice. It calls f
// with a few thousand entries at a time and reuses the slice.
func (s *Store) RecoveredEach(queue uint64, f func([]Entry)) (next uint64) {
	s.recovered.mu.Lock()
	defer s.recovered.mu.Unlock()
	if s.recovered.taken == nil {
		s.recovered.taken = map[uint64]struct{}{}
	}
	s.recovered.taken[queue] = struct{}{}
	h := handover{s: s, queue: queue, f: f}
	for _, b := range s.recovered.blocksOf(queue) {
		// Open has verified the block. Without it the queue would go on out of order, so the node must start again.
		if err := disk.Retry(func() error { return h.block(b) }); err != nil {
			s.Fail(fmt.Errorf("%d entries of queue %d: %w", b.n, queue, err))
		}
	}
	if len(h.lost) > 0 && s.o.rebuild { // otherwise they stay live, for a start that has their file again
		s.Settle(queue, h.lost)
	}
	next, _ = s.index.progress(queue)
	return next
}

// DeliveredUpTo returns the highest value passed to Delivered for a queue, among those that the store has written.
func (s *Store) DeliveredUpTo(queue uint64) uint64 {
	_, delivered := s.index.progress(queue)
	return delivered
}

// handover passes the recovered entries of one queue to its owner.
type handover struct {
	s         *Store
	queue     uint64
	f         func([]Entry)
	delivered uint64
	some      []Entry
	lost      []Range // entries whose messages are missing
	buf       []byte
}

// block passes the live entries of one block to f.
func (h *handover) block(b runBlock) error {
	r := b.run
	file, err := h.s.recovered.open(h.s, r)
	if err != nil {
		return err
	}
	h.buf = slices.Grow(h.buf[:0], int(b.size))[:b.size]
	if _, err := disk.ReadAround(file, h.buf, b.off); err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("%w %s: %w", errReading, r.name(), err)
	}
	if !blockIntact(h.buf) {
		return fmt.Errorf("%s at %d: %w", r.name(), b.off, ErrCorrupt)
	}
	h.some = h.some[:0]
	_, h.delivered = h.s.index.progress(h.queue)
	err = h.s.eachLive(b, h.buf[blockHeaderSize:], h.add)
	if len(h.some) > 0 {
		h.f(h.some)
	}
	return err
}

func (h *handover) add(e *Entry) {
	if e.Note() {
		h.some = append(h.some, *e)
		return
	}
	if g := h.s.segments.get(e.Pos.segment()); g == nil || !g.has(e.Pos.offset()) {
		h.lost = append(h.lost, Range{e.Seq, e.Seq})
		return
	}
	h.some = append(h.some, *e)
	if e.Seq < h.delivered {
		h.some[len(h.some)-1].Flags |= FlagRedelivered
	}
}

// open returns the file of a run, opening it if necessary. The caller holds mu.
func (r *recovered) open(s *Store, of *run) (disk.File, error) {
	if f := r.files[of.number]; f != nil {
		return f, nil
	}
	if len(r.files) == openRunsMax {
		r.closeFiles()
	}
	f, err := disk.Open(s.o.FS, s.files.path(of.name()))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errReading, err)
	}
	if r.files == nil {
		r.files = map[uint32]disk.File{}
	}
	r.files[of.number] = f
	return f, nil
}

// closeFiles closes the open runs. The caller holds mu.
func (r *recovered) closeFiles() {
	for _, f := range r.files {
		_ = f.Close() // the file was only read
	}
	r.files = nil
}

// blocksOf returns the blocks of a queue. The caller holds mu.
func (r *recovered) blocksOf(queue uint64) []runBlock {
	from := sort.Search(len(r.blocks), func(i int) bool { return r.blocks[i].queue >= queue })
	to := sort.Search(len(r.blocks), func(i int) bool { return r.blocks[i].queue > queue })
	return r.blocks[from:to]
}

// Found lists the queues in the log that have not been dropped. It may be called only before
// RecoveryDone.
func (s *Store) Found() []uint64 {
	s.recovered.mu.Lock()
	defer s.recovered.mu.Unlock()
	return slices.Clone(s.recovered.known)
}

// Dropped lists the deleted queues that may still have records in a file, which the log ignores. It may be called
// only before RecoveryDone.
func (s *Store) Dropped() []uint64 {
	s.index.mu.Lock()
	defer s.index.mu.Unlock()
	return slices.Collect(maps.Keys(s.index.dropped))
}

// Keeper gets the entries of a queue that nobody has claimed, a few thousand at a time, before the store drops that queue. It may
// take references of its own and append to the store, and reports whether it has kept the messages.
type Keeper func(queue uint64, some []Entry) bool

// SetKeeper sets the Keeper for RecoveryDone.
func (s *Store) SetKeeper(keep Keeper) { s.recovered.keep = keep }

// RecoveryDone ends recovery. It drops the unclaimed queues with their entries, and lets the compactor
// clean up the files that were kept for recovery.
func (s *Store) RecoveryDone() {
	for _, queue := range s.Unclaimed() {
		var ps []Pos
		isKept := s.recovered.keep != nil
		s.RecoveredEach(queue, func(some []Entry) {
			isKept = isKept && s.recovered.keep(queue, some)
			for i := range some {
				if !some[i].Note() {
					ps = append(ps, some[i].Pos)
				}
			}
		})
		s.logger.Warn("dropping a queue that no definition refers to", "queue", queue, "messages", len(ps), "in_bin", isKept && len(ps) > 0)
		if s.recovered.doubtful {
			s.keepMessages(ps)
		}
		s.DropQueue(queue)
		s.ReleaseAll(ps)
	}
	s.recovered.mu.Lock()
	s.recovered.closeFiles()
	s.recovered.blocks, s.recovered.taken, s.recovered.known, s.recovered.keep = nil, nil, nil, nil
	s.recovered.mu.Unlock()
	s.serving.Store(true)
	k := s.compactor
	k.mu.Lock()
	k.mergesLeft = len(k.runs) > runsMax
	k.pinned = false
	k.mu.Unlock()
	k.nudge()
}

// Disclaim takes back the claim of a caller that has only looked at a queue's entries. It may be called only before RecoveryDone.
func (s *Store) Disclaim(queue uint64) {
	s.recovered.mu.Lock()
	defer s.recovered.mu.Unlock()
	delete(s.recovered.taken, queue)
}

// Unclaimed returns the recovered queues that the caller has not claimed. It may be called only before RecoveryDone.
func (s *Store) Unclaimed() []uint64 {
	s.recovered.mu.Lock()
	defer s.recovered.mu.Unlock()
	s.index.mu.Lock()
	defer s.index.mu.Unlock()
	var ids []uint64
	for _, id := range s.recovered.known {
		_, taken := s.recovered.taken[id]
		_, gone := s.index.dropped[id]
		if !taken && !gone {
			ids = append(ids, id)
		}
	}
	return ids
}

// noteQueues records which queues exist at the end of recovery, and sorts their blocks.
func (s *Store) noteQueues() {
	slices.SortFunc(s.recovered.blocks, func(a, b runBlock) int {
		return cmp.Or(cmp.Compare(a.queue, b.queue), cmp.Compare(a.run.first, b.run.first), cmp.Compare(a.off, b.off))
	})
	known := map[uint64]struct{}{}
	for _, b := range s.recovered.blocks {
		known[b.queue] = struct{}{}
	}
	for id := range s.index.queues {
		known[id] = struct{}{}
	}
	for id := range s.index.dropped {
		delete(known, id)
	}
	s.recovered.known = slices.Sorted(maps.Keys(known))
}
