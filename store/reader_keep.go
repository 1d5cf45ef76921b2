package store

// A queue first chooses its deliveries and then reads them, when it is too late to wait for the disk. So a Reader can
// keep messages from leaving memory in between. It only takes the holds earlier that the reads would take anyway.

// keptChunks are the chunks in memory that a Reader holds besides its current one.
type keptChunks struct {
	list []*chunk // nil where a chunk has become the current one again
	next int      // where a search begins, because messages are read in the order in which they were kept
}

// Keep reports whether the message at p, to which the caller has a reference, is in memory. If so, Read cannot fail
// for it until EndKeep or Done. Otherwise it is not Resident, or it is Lost. Like Read, Keep invalidates the last payload.
func (r *Reader) Keep(p Pos) bool {
	r.keeping = true
	if r.c.hasInMemory(p) {
		return true
	}
	c := r.s.holdResident(p)
	if c == nil {
		return false
	}
	r.release()
	r.c = c
	return true
}

// EndKeep lets the kept messages leave memory. The last payload stays valid.
func (r *Reader) EndKeep() {
	r.keeping = false
	if r.kept != nil && len(r.kept.list) > 0 {
		r.dropKept()
	}
}

func (r *Reader) dropKept() {
	for i, c := range r.kept.list {
		if c != nil {
			r.s.dropHold(c)
			r.kept.list[i] = nil
		}
	}
	*r.kept = keptChunks{list: r.kept.list[:0]}
}

// hasInMemory reports whether c, which is nil or held, has the message at p and was not read from a file.
func (c *chunk) hasInMemory(p Pos) bool {
	return c != nil && c.disk == nil && c.segment == p.segment() && c.contains(p.offset())
}

// holdResident returns the chunk in memory that has the message at p, with a reader's hold, or nil.
func (s *Store) holdResident(p Pos) *chunk {
	if p.Transient() {
		k := s.transient.at(p.segment())
		if k.out.Load() != nil || !s.transient.pin(k) {
			return nil
		}
		return k
	}
	g := s.segments.get(p.segment())
	if g == nil {
		return nil
	}
	return g.chunkAt(p.offset())
}

// dropHold releases a reader's hold on c.
func (s *Store) dropHold(c *chunk) {
	if c.segment&transientSegment != 0 && c.disk == nil {
		s.transient.unpin(c)
	} else if c.drop(1) {
		s.memory.put(c.mem)
	}
}

// returnToKept makes the kept chunk that has p the current one, and reports whether there is one.
func (r *Reader) returnToKept(p Pos) bool {
	k := r.kept
	for range k.list {
		if k.next == len(k.list) {
			k.next = 0
		}
		c := k.list[k.next]
		if c.hasInMemory(p) {
			k.list[k.next] = nil
			r.release()
			r.c = c
			return true
		}
		k.next++
	}
	return false
}
