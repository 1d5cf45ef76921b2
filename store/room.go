package store

import "time"

// The log is written in order, so a message that does not fit on the disk holds up the settlements behind it, which
// alone could make room. Whoever appends messages therefore claims room first. Publishers wait for it (AwaitRoom).
// Work that frees space, such as dead-lettering, replication and carrying, tries again later (Claim, Extend).

// roomRetry is the pause between the attempts of AwaitRoom. Nothing announces the space that other programs free.
const roomRetry = 100 * time.Millisecond

// Need describes messages that are about to be appended. The zero Need has none.
type Need struct {
	Bytes   int // of all
	Largest int // bytes of the largest
}

// Add adds a message of n bytes.
func (d *Need) Add(n int) { d.Bytes, d.Largest = d.Bytes+n, max(d.Largest, n) }

// spread returns the bytes that the messages take in segments of a size, with the ends that they may leave empty in
// those that they fill.
func (d Need) spread(segmentSize int) int {
	others := d.Bytes - d.Largest
	filled := others / max(segmentSize-d.Largest, segmentSize/2)
	return d.Bytes + min(filled*d.Largest, others)
}

// A Claim is room on the disk that no other claim counts on. The zero Claim holds nothing.
type Claim struct {
	s     *Store
	need  Need
	bytes int64
}

// Claim reserves room for n bytes of messages. It fails if they may not fit on the disk, and never waits for space.
func (s *Store) Claim(n int) (Claim, bool) { return s.claimIfRoom(n, n) }

// Extend adds room for more messages to c, and reports whether they fit. It never waits for space.
func (s *Store) Extend(c *Claim, more Need) bool { return s.extend(c, more, 0) }

// ExtendAtStop is Extend for messages that a stop would lose. They may take half of the room that is kept for settlements,
// of which few follow.
func (s *Store) ExtendAtStop(c *Claim, more Need) bool { return s.extend(c, more, -s.o.SegmentSize/16) }

// TryRoom is AwaitDisk, followed by a claim that leaves a segment for the work that frees space. It fails on a Full disk.
// No lock may be held.
func (s *Store) TryRoom(need Need) (c Claim, fits bool) {
	s.AwaitDisk()
	fits = !s.Full() && s.extend(&c, need, s.o.SegmentSize)
	return c, fits
}

// AwaitRoom repeats TryRoom. In between it calls keepWaiting, with the time for which the messages have been too large for
// a disk that is not Full. It fails if they do not fit when that returns false, or after Unthrottle.
func (s *Store) AwaitRoom(need Need, keepWaiting func(time.Duration) bool) (c Claim, fits bool) {
	for waited := time.Duration(0); ; {
		c, fits = s.TryRoom(need)
		if fits {
			return c, true
		}
		if s.unthrottled.Load() || s.committer.failed.Load() != nil || s.committer.over.Load() || !keepWaiting(waited) {
			break
		}
		if !s.Full() {
			waited += roomRetry
			if waited == time.Second {
				s.logger.Warn("a publisher waits, because its messages do not fit on the disk", "bytes", need.Bytes, "free", s.files.free())
			}
		}
		s.stats.throttling.Add(1)
		time.Sleep(roomRetry)
		s.stats.throttling.Add(-1)
		s.stats.throttled.Add(uint64(roomRetry))
	}
	fits = s.Extend(&c, need)
	if !fits {
		s.logger.Warn("refusing messages that do not fit on the disk", "bytes", need.Bytes, "free", s.files.free())
	}
	return c, fits
}

// Briefly is the argument of AwaitRoom for a caller that others wait behind.
func Briefly(waited time.Duration) bool { return waited < 10*time.Second }

// Hold keeps n bytes claimed that the caller has a claim for now, and writes outside the log later.
func (s *Store) Hold(n int) Claim {
	s.claimed.Add(int64(n))
	return Claim{s, Need{Bytes: n}, int64(n)}
}

// Release ends the claim. Call it once, when the messages have been appended or never will be.
func (c Claim) Release() {
	if c.bytes > 0 {
		c.s.claimed.Add(-c.bytes)
	}
}

// extend is Extend for messages that must leave spare bytes of room.
func (s *Store) extend(c *Claim, more Need, spare int) bool {
	if more.Bytes == 0 {
		return true
	}
	need := Need{c.need.Bytes + more.Bytes, max(c.need.Largest, more.Largest)}
	// The largest message may also leave the end of the current segment empty.
	grown := Claim{s, need, int64(need.spread(s.o.SegmentSize) + need.Largest)}
	added := grown.bytes - c.bytes
	if !s.hasPlenty(s.claimed.Add(added)) {
		s.claimed.Add(-added)
		s.claiming.Lock()
		defer s.claiming.Unlock()
		all := s.claimed.Add(added)
		if !s.hasRoom(int(all)-need.Largest+spare, need.Largest) {
			s.claimed.Add(-added)
			return false
		}
	}
	*c = grown
	return true
}

// hasPlenty reports whether claims of so many bytes clearly fit. Unless the disk is almost full, half a segment is
// allocated ahead of the log, so most claims need no system call.
func (s *Store) hasPlenty(claimed int64) bool {
	size, pending := uint64(s.o.SegmentSize), uint64(claimed)+s.unwritten()
	return !s.Full() && (pending <= size/4 || 2*(pending+size) <= s.files.free())
}

// claimIfRoom claims n bytes of messages, none above largest.
func (s *Store) claimIfRoom(n, largest int) (c Claim, fits bool) {
	fits = s.Extend(&c, Need{n, largest})
	return c, fits
}

// hasRoom reports whether the log is sure to take n more bytes of messages, none above largest, and still has
// an eighth of a segment for the records that settle them. A write that does not fit would hold those up.
func (s *Store) hasRoom(n, largest int) bool {
	f := s.files
	f.mu.Lock() // so that no space is counted both as free and as a file
	defer f.mu.Unlock()
	written := s.committer.written.Load() // before the free space, which a write reduces
	size, free := int64(s.o.SegmentSize), f.free()
	if n == 0 || free == unknownSpace && !s.Full() {
		return true
	}
	if free == unknownSpace {
		free = 0
	}
	if !f.reserved { // its space was given up for checkpoints, without which no segment is freed
		free -= min(free, uint64(size/reserveShare))
	}
	s.log.mu.Lock()
	id, rest, unwritten := s.log.seg.id, int64(s.log.seg.size-s.log.offset()), int64(uint64(s.log.endLocked())-written)
	s.log.mu.Unlock()

	need, unused := int64(n)+size/8, int64(len(f.prepared)+len(f.spares))
	if f.copyOnWrite {
		return need+unwritten <= int64(free)
	}
	if f.unallocated == f.begun {
		return need+unwritten <= int64(free)+unused*size // the committer deletes these for it
	}
	unused -= int64(id - f.begun)                      // the segments that still need a file
	need += max(unwritten-int64(id-f.begun+1)*size, 0) // that of a huge message is larger
	if int64(n) > rest {
		rest = max(rest-int64(largest), 0) // a message that does not fit leaves the end of the segment empty
	}
	return need <= rest+unused*size+int64(free)
}
