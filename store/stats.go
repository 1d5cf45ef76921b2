package store

import (
	"sync/atomic"
	"time"
)

// SyncBounds are the upper bounds of the buckets of Stats.SyncHistogram. The last bucket is unbounded.
var SyncBounds = [...]time.Duration{
	100 * time.Microsecond, 200 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2 * time.Millisecond, 5 * time.Millisecond,
	10 * time.Millisecond, 50 * time.Millisecond, 200 * time.Millisecond, time.Second,
}

// BatchBounds are the upper bounds of the buckets of Stats.BatchHistogram, in bytes. The last bucket
// is unbounded.
var BatchBounds = [...]uint64{256, 1 << 10, 4 << 10, 16 << 10, 64 << 10, 256 << 10, 1 << 20, 4 << 20}

// LiveShares is the number of buckets in Stats.LiveShares. Segments are grouped by their live
// fraction: up to a quarter, a half, three quarters, or all.
const LiveShares = 4

// Stats holds the store's counters since Open and its current sizes.
type Stats struct {
	// Commits.
	Syncs          uint64        // number of log syncs
	SyncTime       time.Duration // total time spent syncing
	LastSync       time.Duration // duration of the last sync
	SyncHistogram  [len(SyncBounds) + 1]uint64
	Batches        uint64 // batches written; Written / Batches is the mean size
	LargestBatch   uint64 // in bytes
	BatchHistogram [len(BatchBounds) + 1]uint64
	Throttling     int           // publishers currently blocked in Throttle
	Throttled      time.Duration // total time that publishers were blocked
	DiskFull       bool          // the log is waiting for disk space or file descriptors

	// I/O, in bytes unless noted.
	Appended     uint64 // LSN of the end of the log; Durable is the durable LSN
	Durable      uint64
	Written      uint64 // written to the log since Open
	DiskRead     uint64 // read from disk for messages since Open
	DiskReads    uint64 // number of reads behind DiskRead
	DiskMessages uint64 // number of messages that those reads have supplied
	Reclaimed    uint64 // log space reclaimed since Open
	Carried      uint64 // copied out of sparse segments since Open
	Sorted       uint64 // written again in order of queue since Open
	Indexed      uint64 // written to index runs and checkpoints since Open
	CacheHits    uint64 // number of read cache hits
	CacheMisses  uint64 // number of read cache misses

	// Sizes.
	Segments    int             // log segments with a file
	Spares      int             // files waiting to be reused
	LogOctets   uint64          // total size of the segments in bytes
	LiveShares  [LiveShares]int // sealed segments by live fraction, as of the compactor's last round
	References  int             // references to durable messages
	Memory      int64           // bytes of chunks and read buffers in memory
	Spilled     int64           // bytes of transient messages now in the spill file
	SpillOctets uint64          // bytes spilled since Open
	IndexRuns   int
	IndexOctets uint64 // total size of the runs in bytes
	Checkpoints uint64 // checkpoints written since Open
	Queues      int    // queues in the index

	Recovery         time.Duration // how long Open took
	ReplayedSegments int           // segments replayed by Open
	ReplayedRecords  int           // records replayed by Open
	Damaged          int           // damage reports since Open was called
}

// counters holds the statistics that are updated as events occur.
type counters struct {
	commit            commitStats
	diskReads         atomic.Uint64
	diskMessages      atomic.Uint64
	diskRead          atomic.Uint64
	reclaimed         atomic.Uint64
	carried           atomic.Uint64
	sorted            atomic.Uint64
	checkpoints       atomic.Uint64
	indexed           atomic.Uint64
	live              [LiveShares]atomic.Int64 // set by the compactor
	recovery          time.Duration            // set before Open returns, as are segments and records
	segments, records int                      // replayed by Open
	missing           int                      // see Store.Missing; set before Open returns
	throttled         atomic.Uint64            // nanoseconds
	throttling        atomic.Int64             // callers currently blocked in Throttle
}

// commitStats holds the statistics that only the committer writes.
type commitStats struct {
	syncs, syncTime, lastSync atomic.Uint64
	histogram                 [len(SyncBounds) + 1]atomic.Uint64
	batches, bytes, largest   atomic.Uint64
	sizes                     [len(BatchBounds) + 1]atomic.Uint64
}

func (c *commitStats) wrote(bytes int) {
	c.batches.Add(1)
	c.bytes.Add(uint64(bytes))
	if uint64(bytes) > c.largest.Load() {
		c.largest.Store(uint64(bytes))
	}
	i := 0
	for i < len(BatchBounds) && uint64(bytes) > BatchBounds[i] {
		i++
	}
	c.sizes[i].Add(1)
}

func (c *commitStats) synced(took time.Duration) {
	c.syncs.Add(1)
	c.syncTime.Add(uint64(took))
	c.lastSync.Store(uint64(took))
	i := 0
	for i < len(SyncBounds) && took > SyncBounds[i] {
		i++
	}
	c.histogram[i].Add(1)
}

// Missing returns the number of queued messages that Open did not find, because a file was missing or destroyed.
func (s *Store) Missing() int { return s.stats.missing }

// Stats returns the current counters and sizes.
func (s *Store) Stats() Stats {
	c := &s.stats.commit
	st := Stats{
		Syncs:            c.syncs.Load(),
		SyncTime:         time.Duration(c.syncTime.Load()),
		LastSync:         time.Duration(c.lastSync.Load()),
		Batches:          c.batches.Load(),
		LargestBatch:     c.largest.Load(),
		DiskFull:         s.committer.shortage.Load() != nil || s.compactor.low.Load(),
		Appended:         uint64(s.log.end()),
		Durable:          s.committer.durable.Load(),
		Written:          c.bytes.Load(),
		DiskRead:         s.stats.diskRead.Load(),
		DiskReads:        s.stats.diskReads.Load(),
		Reclaimed:        s.stats.reclaimed.Load(),
		Carried:          s.stats.carried.Load(),
		Sorted:           s.stats.sorted.Load(),
		Indexed:          s.stats.indexed.Load(),
		DiskMessages:     s.stats.diskMessages.Load(),
		CacheHits:        s.cache.hits.Load(),
		CacheMisses:      s.cache.misses.Load(),
		Throttling:       int(s.stats.throttling.Load()),
		Throttled:        time.Duration(s.stats.throttled.Load()),
		ReplayedSegments: s.stats.segments,
		ReplayedRecords:  s.stats.records,
		Memory:           s.memory.inUse.Load(),
		Spilled:          s.transient.spill.bytes.Load(),
		SpillOctets:      s.transient.spill.written.Load(),
		Checkpoints:      s.stats.checkpoints.Load(),
		Recovery:         s.stats.recovery,
		Damaged:          s.damageCount(),
	}
	for i := range st.SyncHistogram {
		st.SyncHistogram[i] = c.histogram[i].Load()
	}
	for i := range st.BatchHistogram {
		st.BatchHistogram[i] = c.sizes[i].Load()
	}
	for i := range st.LiveShares {
		st.LiveShares[i] = int(s.stats.live[i].Load())
	}
	s.segments.each(func(_ uint32, g *segment) bool {
		st.References += references(g.refs.Load())
		if !g.gone.Load() {
			st.Segments++
			st.LogOctets += uint64(g.size)
		}
		return true
	})
	st.Spares = s.files.spareCount()
	view := s.compactor.view.Load()
	st.IndexRuns, st.IndexOctets = view.runs, view.bytes
	s.index.mu.Lock()
	st.Queues = len(s.index.queues)
	s.index.mu.Unlock()
	return st
}

// Amplification returns the write amplification since Open: the bytes written, including carried
// messages, index runs and checkpoints, per byte appended by callers. It returns 0 if nothing was
// appended.
func (st Stats) Amplification() float64 {
	if st.Written <= st.Carried {
		return 0
	}
	return float64(st.Written+st.Indexed+st.Sorted) / float64(st.Written-st.Carried)
}
