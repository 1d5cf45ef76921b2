package store

// A Claim is room in the log for work that appends in order to free space: dead-lettering, replication and carrying.
// These run concurrently, and must not count on the same last bytes of a disk. The zero Claim holds nothing.
type Claim struct {
	s     *Store
	bytes int64
}

// Claim reserves room for n bytes of messages. It fails if they may not fit on the disk, and never waits for space.
func (s *Store) Claim(n int) (Claim, bool) {
	if n == 0 {
		return Claim{}, true
	}
	if !s.Full() { // a segment is set aside, so most claims need no lock and no system call
		c := s.grant(n, n)
		if all := uint64(s.claimed.Load()); all <= uint64(s.o.SegmentSize) || all <= s.files.free() {
			return c, true
		}
		c.Release()
	}
	return s.claimIfRoom(n, n)
}

// Release ends the claim. Call it once, when the messages have been appended or never will be.
func (c Claim) Release() {
	if c.bytes > 0 {
		c.s.claimed.Add(-c.bytes)
	}
}

// claimIfRoom claims n bytes of messages, none above largest, if they fit beside the other claims.
func (s *Store) claimIfRoom(n, largest int) (Claim, bool) {
	s.claiming.Lock()
	defer s.claiming.Unlock()
	if n > 0 && !s.hasRoom(n+int(s.claimed.Load()), largest) {
		return Claim{}, false
	}
	return s.grant(n, largest), true
}

// grant records a claim. It includes the end of a segment that the largest message may leave empty.
func (s *Store) grant(n, largest int) Claim {
	c := Claim{s, int64(n + largest)}
	s.claimed.Add(c.bytes)
	return c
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
	unused -= int64(id - f.begun) // the segments that still need a file
	if int64(n) > rest {
		rest = max(rest-int64(largest), 0) // a message that does not fit leaves the end of the segment empty
	}
	return need <= rest+unused*size+int64(free)
}
