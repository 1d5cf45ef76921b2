package store

import (
	"errors"
	"fmt"
	"path/filepath"
	"syscall"

	"amqpd/disk"
)

// When the disk is full
//
// Acknowledging messages frees space, and needs some first: for the records that
// settle entries, and for the checkpoint that lets segments go. So room is kept for them.
//
//   - The file of the next segment is made when the current one is half full, and one more is
//     kept among the spares. Log records use these, and nothing else. While the log is quiet the
//     next one is enough, and spares are given back: a node with little in it takes little room.
//   - The reserve is a file that nobody writes. It is given up for a checkpoint that finds no
//     space, and for a start. The segments that the checkpoint lets go are the next reserve.
//   - If any of these cannot be made, or the log is there before them and finds no space, the store is
//     low on space: Throttle holds publishers back, and what there is is for the rest.
//   - A start that finds no space for a segment makes do with half of a spare, or of the reserve.
//   - Without any of these the log goes on in a file that takes space as it is written.
//   - Segments are smaller than they should be where the disk has no space for eight of them: the
//     current one, the next, a spare, the reserve, and some with messages.
//
// Some file systems write what changes to another place (btrfs, ZFS): there a file that has its
// space needs more to be written. So on those the store is also low on space while less than
// looseSpace is free, a segment that goes is removed and not used again, and a write of the log
// that finds no space gives up spares.
//
// A write that finds no space all the same is tried again until there is some, see
// committer.healing.

// segmentsAtLeast is how many segments a disk has to have space for.
const segmentsAtLeast = 8

// fitSegments makes segments smaller, down to a megabyte, until the disk has space for enough of
// them: free, or taken by the log.
func (o *Options) fitSegments() error {
	teller, ok := o.FS.(disk.FreeTeller)
	if !ok {
		return nil
	}
	space, err := teller.Free(o.Dir)
	if err != nil || space >= uint64(segmentsAtLeast*o.SegmentSize) {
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
	wanted := o.SegmentSize
	for o.SegmentSize >= 2<<20 && uint64(segmentsAtLeast*o.SegmentSize) > space {
		o.SegmentSize /= 2
	}
	if o.SegmentSize < wanted {
		o.Log.Warn("small disk: the files of the log are smaller than they should be", "octets", o.SegmentSize, "should", wanted,
			"space", space, "needed", segmentsAtLeast*wanted)
	}
	return nil
}

// looseSpace is how much has to be free where written files need more [bytes]: what publishers
// may have appended before they are held back, or a few segments if these are small.
func looseSpace(segmentSize int) uint64 { return uint64(min(throttleSize, 4*segmentSize)) }

// noSpace reports whether an error is want of disk space, which passes when some is freed.
func noSpace(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// passes reports whether an error says nothing about the disk and may be gone the next time:
// want of space, or of file descriptors, of which connections can take all there are.
func passes(err error) bool {
	return noSpace(err) || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// shortOf names what an error that passes is want of, for the log.
func shortOf(err error) string {
	if noSpace(err) {
		return "disk full"
	}
	return "no file descriptors left"
}

// makeRoom makes the files of segments to come, and notes whether there was space for them.
func (k *keeper) makeRoom() error {
	l := &k.s.log
	l.mu.Lock()
	id, due := l.seg.id+1, l.offset() > l.seg.size/2 || k.low.Load()
	l.mu.Unlock()
	size, files := uint32(l.segmentSize), k.s.files
	err := k.s.committer.hasNoSpace() // then what there is is for what waits to be written
	if err == nil {
		err = files.mustBeLoose(looseSpace(l.segmentSize))
	}
	if err == nil && due {
		err = files.keepReserve(size)
	}
	if err == nil && due {
		err = files.prepare(id, size)
	}
	switch {
	case err != nil:
	case k.quiet && !k.low.Load():
		err = files.trimSpares()
	case due || files.hasReserve():
		err = files.keepSpare(size)
	}
	if noSpace(err) {
		k.holdBack(err)
		return nil
	}
	if err == nil && k.low.CompareAndSwap(true, false) {
		k.s.logger.Info("disk has space again: publishers go on")
		k.s.committer.wakeWaiters()
		k.s.o.Space()
	}
	return err
}

// holdBack notes that the store is low on space, and has the keeper look again. REQUIRES mu.
func (k *keeper) holdBack(err error) {
	k.isLow(err)
	k.again(retryPause)
}

// isLow notes that the store is low on space. The committer may find that out before the keeper does,
// which is slow where the disk is.
func (k *keeper) isLow(err error) {
	if k.low.CompareAndSwap(false, true) {
		k.s.logger.Error("disk almost full: publishers are held back until there is space", "err", err)
		k.s.committer.wakeWaiters()
		k.s.o.Space()
		k.nudge()
	}
}

// withSpace calls f, giving up reserves as long as it finds no space.
func (k *keeper) withSpace(f func() error) error {
	err := f()
	for noSpace(err) && k.s.files.dropReserve() {
		k.holdBack(err)
		err = f()
	}
	return err
}

// mustBeLoose returns ENOSPC if files that have their space may find none when they are written.
func (s *segmentFiles) mustBeLoose(least uint64) error {
	if !s.moving {
		return nil
	}
	teller, ok := s.fs.(disk.FreeTeller)
	if !ok {
		return nil
	}
	free, err := teller.Free(s.dir)
	if settler, ok := s.fs.(disk.Settler); ok && err == nil && free < least {
		if err = settler.Settle(s.dir); err == nil {
			free, err = teller.Free(s.dir)
		}
	}
	if err == nil && free < least {
		err = fmt.Errorf("%d octets are free: %w", free, syscall.ENOSPC)
	}
	return err
}

// keepReserve makes the reserve if it is not there. A quarter of a segment is enough for the index
// of what waits in a dozen of them.
func (s *segmentFiles) keepReserve(segmentSize uint32) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reserved {
		return nil
	}
	err := s.makeUnused(reserveName, segmentSize/4)
	s.reserved = err == nil
	return err
}

// hasReserve reports whether the log has been so far that a reserve was made.
func (s *segmentFiles) hasReserve() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reserved
}

// keepSpare makes a spare if there is none.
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

// makeUnused makes a file that only takes space.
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

// trimSpares removes all spares.
func (s *segmentFiles) trimSpares() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.spares) > 0 {
		n := len(s.spares) - 1
		if err := s.fs.Remove(s.path(s.spares[n])); ignoreMissing(err) != nil {
			return err
		}
		s.spares = s.spares[:n]
	}
	return nil
}

// claim makes the file of the segment that a start goes on in, and returns how large it is.
// Without space for another file it is half of the last spare, or of the reserve: the rest is for
// the checkpoint of the start, and what is acknowledged from then on makes room again. Without
// either the committer waits for space.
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

// dropReserve gives up the reserve or, without one, a spare, and reports whether there was any.
func (s *segmentFiles) dropReserve() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reserved {
		s.reserved = false
		return s.fs.Remove(s.path(reserveName)) == nil
	}
	return s.dropSpareLocked()
}

// dropSpare removes a spare and reports whether there was one.
func (s *segmentFiles) dropSpare() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dropSpareLocked()
}

// dropSpareLocked is dropSpare. REQUIRES mu.
func (s *segmentFiles) dropSpareLocked() bool {
	n := len(s.spares)
	if n == 0 {
		return false
	}
	name := s.spares[n-1]
	s.spares = s.spares[:n-1]
	return s.fs.Remove(s.path(name)) == nil
}
