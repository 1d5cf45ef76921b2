package store

import "amqpd/internal/plumbing/disk"

// pressure says how short disk space is.
type pressure uint32

const (
	ample   pressure = iota
	tight            // tightSegments more would raise the disk alarm
	blocked          // the alarm is on, or has not cleared yet
)

const (
	tightSegments = 6
	unknownSpace  = 1 << 62
)

func (k *compactor) pressure() pressure { return pressure(k.lastPressure.Load()) }

// updatePressure compares the free space with Options.DiskLeft.
func (k *compactor) updatePressure() {
	p, left := ample, k.s.diskLeft.Load()
	switch free := k.s.files.free(); {
	case k.low.Load() || free < left+left/16:
		p = blocked
	case free-left < tightSegments*uint64(k.s.o.SegmentSize):
		p = tight
	}
	k.lastPressure.Store(uint32(p))
}

// Tight reports whether disk space is short, so that whoever can release messages early should.
func (s *Store) Tight() bool { return s.Full() || s.compactor.pressure() != ample }

// Free returns the free bytes on the disk, or a very large number if those are not known.
func (s *Store) Free() uint64 { return s.files.free() }

// CheckSpace makes the store read the free space again, and compact if it is short. Without appends the store
// does not notice what other programs write. CheckSpace does not block.
func (s *Store) CheckSpace() { s.compactor.nudge() }

// WithReserve calls write, and gives up the store's reserve if that runs out of space. It is for a small
// write that lets the caller free much more.
func (s *Store) WithReserve(write func() error) error {
	s.compactor.mu.Lock()
	defer s.compactor.mu.Unlock()
	return s.compactor.withSpace(func() error {
		_ = s.o.FS.SyncDir(s.files.dir) // a removed file's space may count as used until then
		return write()
	})
}

// free returns the free bytes on the disk, or unknownSpace if that is not known.
func (s *segmentFiles) free() uint64 {
	if teller, ok := s.fs.(disk.FreeTeller); ok {
		if free, err := teller.Free(s.dir); err == nil {
			return min(free, unknownSpace-1)
		}
	}
	return unknownSpace
}

// MayCatchUp reports whether a replica may store more of a backlog. What has been claimed or appended must leave
// Options.DiskLeft free, together with the segment and the spare that are allocated ahead of it.
func (s *Store) MayCatchUp() bool {
	free, needed := s.files.free(), s.diskLeft.Load()+uint64(s.claimed.Load())+s.unwritten()+2*uint64(s.o.SegmentSize)
	paused := free < needed
	wasPaused := s.catchUpPaused.Swap(paused)
	if paused && !wasPaused {
		s.logger.Warn("replicas stay out of sync until the disk has more room", "free", free, "needed", needed)
	}
	return !paused
}
