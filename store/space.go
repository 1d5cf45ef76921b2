package store

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"syscall"

	"amqpd/internal/plumbing/disk"
)

// Handling a full disk
//
// Acknowledging messages frees space, but first needs some: for the settle records, and for the
// checkpoint that allows segments to be reclaimed. The store sets space aside for both.
//
//   - The next segment's file is preallocated when the current one is half full, and one spare is kept
//     as well. Only log records use these. While the log is quiet, the spares are removed, so that a
//     nearly empty node takes little disk space.
//   - The reserve is a file that is never written. It is deleted when a checkpoint or a start runs out
//     of space. The segments freed by that checkpoint make room for a new reserve.
//   - The store is low on space if one of these files cannot be created, or leaves less than a segment
//     free. Throttle then blocks publishers. Those that are past it append what they have claimed (room.go),
//     and dead-lettering a backlog appends another segment before it frees the first.
//   - A start that has no space for a segment uses half of a spare or of the reserve.
//   - As a last resort, the log continues in a sparse file that takes space as it is written. A write
//     that runs out of space deletes the segment files that are not in use yet.
//   - Carrying frees more than it takes, so it goes on while the store is low on space, as far as these
//     files have room (room.go).
//   - Segments are made smaller if the disk cannot hold sixteen of them, so that most of it is left for
//     messages.
//
// On copy-on-write file systems (btrfs, ZFS), overwriting an allocated file needs new space. There the
// store is also low on space while less than cowHeadroom is free, and reclaimed segments are removed
// rather than recycled.
//
// A write that still runs out of space is retried until it succeeds; see committer.retryShortage.

// minSegments is the number of segments that must fit on the disk.
const minSegments = 16

// fitSegments halves the segment size, down to one megabyte, until minSegments fit into the free space
// plus the space that the log already uses, less DiskLeft.
func (o *Options) fitSegments() error {
	freeSpace, ok := o.FS.(disk.FreeTeller)
	if !ok {
		return nil
	}
	space, err := freeSpace.Free(o.Dir)
	if err != nil || space >= o.DiskLeft+minSegments*uint64(o.SegmentSize) {
		return err
	}
	names, err := o.FS.List(logDir(o.Dir))
	if err != nil {
		return err
	}
	for _, name := range names {
		f, err := o.FS.Open(filepath.Join(logDir(o.Dir), name))
		if err != nil {
			return err
		}
		size, err := f.Size()
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
		space += uint64(size)
	}
	if space > o.DiskLeft { // otherwise the limit is wrong, and may be corrected without a restart
		space -= o.DiskLeft
	}
	wanted := o.SegmentSize
	for o.SegmentSize >= 2<<20 && uint64(minSegments*o.SegmentSize) > space {
		o.SegmentSize /= 2
	}
	if o.SegmentSize < wanted {
		o.Log.Warn("small disk: using smaller message store segments than configured", "octets", o.SegmentSize, "should", wanted,
			"space", space, "needed", minSegments*wanted)
	}
	return nil
}

// cowHeadroom returns the free bytes required on a copy-on-write file system: the amount that
// publishers can append before they are throttled, or four segments if that is less.
func cowHeadroom(segmentSize int) uint64 { return uint64(min(throttleSize, 4*segmentSize)) }

// noSpace reports whether err means that the disk or the quota is full.
func noSpace(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// isShortage reports whether err is a temporary lack of disk space or file descriptors, rather than a
// disk fault. Client connections can use up all descriptors.
func isShortage(err error) bool {
	return noSpace(err) || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// shortOf names the shortage behind err, for log messages.
func shortOf(err error) string {
	if noSpace(err) {
		return "disk full"
	}
	if isShortage(err) {
		return "no file descriptors left"
	}
	return "the disk cannot be read"
}

// makeRoom preallocates the files of future segments and updates the low-space state.
func (k *compactor) makeRoom() error {
	l := &k.s.log
	l.mu.Lock()
	id, due := l.seg.id+1, l.offset() > l.seg.size/2 || k.low.Load()
	l.mu.Unlock()
	size, files := uint32(l.segmentSize), k.s.files
	err := k.s.committer.hasNoSpace() // a blocked log write gets any free space first
	if err == nil && k.s.Tight() {
		err = files.trimSpares(1)
	}
	if err == nil && files.copyOnWrite {
		err = files.checkFree(cowHeadroom(l.segmentSize))
	}
	if err == nil {
		err = files.keepReserve(size)
	}
	if err == nil && due {
		err = files.prepare(id, size)
	}
	k.grown = k.grown || due
	switch {
	case err != nil:
	case k.quiet && !k.low.Load():
		err = files.trimSpares(0)
	case k.grown:
		if err = files.keepSpare(size); err == nil {
			err = files.checkFree(uint64(size))
		}
	}
	if noSpace(err) {
		k.holdBack(err)
		return nil
	}
	if err == nil && k.low.CompareAndSwap(true, false) {
		k.s.logger.Info("disk has space again: publishers are no longer throttled")
		k.s.committer.wakeWaiters()
		k.s.o.Space()
	}
	return err
}

// holdBack marks the store as low on space and schedules a retry. The caller holds mu.
func (k *compactor) holdBack(err error) {
	k.markLow(err)
	k.wakeAfter(retryPause)
}

// markLow marks the store as low on space. On a slow disk, the committer may run out of space before
// the compactor does.
func (k *compactor) markLow(err error) {
	if k.low.CompareAndSwap(false, true) {
		k.s.logger.Error("disk almost full: publishers are throttled until space is freed", "err", err)
		k.s.committer.wakeWaiters()
		k.s.o.Space()
		k.nudge()
	}
}

// withSpace calls f and, while f runs out of space, deletes a reserve or spare file and retries.
func (k *compactor) withSpace(f func() error) error {
	err := f()
	for noSpace(err) && k.s.files.dropReserve() {
		k.holdBack(err)
		err = f()
	}
	return err
}

// checkFree returns ENOSPC if fewer than least bytes are free.
func (s *segmentFiles) checkFree(least uint64) error {
	free := s.free()
	if settler, ok := s.fs.(disk.Settler); ok && s.copyOnWrite && free < least {
		if err := settler.Settle(s.dir); err != nil {
			return err
		}
		free = s.free()
	}
	if free < least {
		return fmt.Errorf("only %d bytes are free: %w", free, syscall.ENOSPC)
	}
	return nil
}

// The reserve has 1/reserveShare of a segment, which is enough to index the backlog in a dozen segments.
const reserveShare = 4

// keepReserve creates the reserve if it is missing.
func (s *segmentFiles) keepReserve(segmentSize uint32) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reserved {
		return nil
	}
	err := s.makeUnused(reserveName, segmentSize/reserveShare)
	s.reserved = err == nil
	return err
}

// keepSpare creates a spare if there is none.
func (s *segmentFiles) keepSpare(size uint32) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.spares) > 0 {
		return nil
	}
	name := s.spareName()
	err := s.makeUnused(name, size)
	if err == nil {
		s.spares = append(s.spares, name)
	}
	return err
}

// makeUnused creates a placeholder file of the given size.
func (s *segmentFiles) makeUnused(name string, size uint32) error {
	f, err := s.fs.Create(s.path(name))
	if err != nil {
		return err
	}
	if err = errors.Join(f.Allocate(int64(size)), f.Close()); err != nil {
		return errors.Join(err, s.fs.Remove(s.path(name)))
	}
	return nil
}

// trimSpares removes the spares beyond keep.
func (s *segmentFiles) trimSpares(keep int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.spares) > keep {
		n := len(s.spares) - 1
		if err := s.fs.Remove(s.path(s.spares[n])); ignoreMissing(err) != nil {
			return err
		}
		s.spares = s.spares[:n]
	}
	return nil
}

// punchRest frees the space behind the records of the last segment, which nothing appends to after a start. The
// file keeps its length, because no checkpoint has its end yet. An error only leaves the space in use.
func (s *segmentFiles) punchRest(last *logFile) {
	f, err := openSegment(s.fs, s.path(segmentName(last.segment)))
	if err != nil {
		return
	}
	defer f.Close()
	const page = 64 << 10 // no block with records is touched
	from := (int64(last.end)/page + 1) * page
	if p, ok := f.(disk.Puncher); ok && from < last.length {
		_ = p.Punch(from, last.length-from)
	}
}

// claim creates the first segment file after a start and returns its size. If the disk is full, it
// uses half of the last spare or of the reserve. The other half is for the startup checkpoint, and
// later acknowledgements free more space. If neither file exists, the committer waits for space.
func (s *segmentFiles) claim(id, size uint32) (uint32, error) {
	err := s.prepare(id, size)
	if !noSpace(err) {
		return size, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	from := reserveName
	if n := len(s.spares); n > 0 {
		from = s.spares[n-1]
	} else if !s.reserved {
		return size, nil
	}
	f, err := s.fs.Open(s.path(from))
	if err != nil {
		return 0, err
	}
	have, err := f.Size()
	half := uint32(min(have, int64(size)) / 2)
	if err != nil || half < minSegmentSize/2 {
		return size, errors.Join(err, f.Close())
	}
	if err := errors.Join(f.Truncate(int64(half)), f.Close()); err != nil {
		return 0, err
	}
	if err := s.fs.Rename(s.path(from), s.path(segmentName(id))); err != nil {
		return 0, err
	}
	if from == reserveName {
		s.reserved = false
	} else {
		s.spares = s.spares[:len(s.spares)-1]
	}
	if err := s.fs.SyncDir(s.dir); err != nil {
		return 0, err
	}
	s.prepared[id] = struct{}{}
	return half, nil
}

// dropReserve removes the reserve, or else an unused segment file, and reports whether it removed a file.
func (s *segmentFiles) dropReserve() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reserved {
		s.reserved = false
		return s.fs.Remove(s.path(reserveName)) == nil
	}
	return s.dropUnusedLocked()
}

// dropUnused removes a spare, or else the file of a future segment, and reports whether there was one. The log
// would never reach that segment while the current one waits for its space.
func (s *segmentFiles) dropUnused() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dropUnusedLocked()
}

// dropUnusedLocked implements dropUnused. The caller holds mu.
func (s *segmentFiles) dropUnusedLocked() bool {
	var name string
	switch n := len(s.spares); {
	case n > 0:
		name, s.spares = s.spares[n-1], s.spares[:n-1]
	case len(s.prepared) > 0:
		id := slices.Max(slices.Collect(maps.Keys(s.prepared)))
		delete(s.prepared, id)
		name = segmentName(id)
	default:
		return false
	}
	delete(s.overwritten, name)
	return s.fs.Remove(s.path(name)) == nil
}
