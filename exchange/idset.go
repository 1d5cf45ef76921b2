package exchange

// linearIDs is the size up to which an idset uses linear search instead of a bitset. Most routes reach
// fewer destinations, and scanning one or two cache lines is faster than any table.
const linearIDs = 32

// idset is a reusable set of small dense IDs that remembers insertion order.
//
// Invariant: if indexed is set, bits has exactly the IDs in list; otherwise it is all zero. The cost
// of reset therefore depends on the size of the set, not on its capacity.
type idset struct {
	list    []uint32
	bits    []uint64
	indexed bool
}

// add inserts id and reports whether it was new.
func (s *idset) add(id uint32) bool {
	if !s.indexed {
		if len(s.list) < linearIDs {
			for _, have := range s.list {
				if have == id {
					return false
				}
			}
			s.list = append(s.list, id)
			return true
		}
		s.index()
	}
	if s.has(id) {
		return false
	}
	s.mark(id)
	s.list = append(s.list, id)
	return true
}

// push inserts an ID that the caller knows is not in the set.
func (s *idset) push(id uint32) {
	if s.indexed {
		s.mark(id)
	}
	s.list = append(s.list, id)
}

// index switches the set from linear search to the bitset.
func (s *idset) index() {
	s.indexed = true
	for _, id := range s.list {
		s.mark(id)
	}
}

func (s *idset) has(id uint32) bool {
	word := int(id / 64)
	return word < len(s.bits) && s.bits[word]&(1<<(id%64)) != 0
}

func (s *idset) mark(id uint32) {
	word := int(id / 64)
	if word >= len(s.bits) {
		grown := make([]uint64, max(word+1, 2*len(s.bits)))
		copy(grown, s.bits)
		s.bits = grown
	}
	s.bits[word] |= 1 << (id % 64)
}

// reset empties the set and keeps its memory.
func (s *idset) reset() {
	if s.indexed {
		for _, id := range s.list {
			s.bits[id/64] = 0
		}
		s.indexed = false
	}
	s.list = s.list[:0]
}
