package store

// Repacking
//
// A transient chunk is freed with its last message, so a few that stay can keep a large spill file. They have no
// entries in the store, and nothing on disk names their positions. So their owners simply store them again.

// Repacker finds the spilled chunks that are mostly garbage, and copies messages out of them. The owner passes
// every transient message to Count, and then those that are Sparse to Copy. A Repacker is not safe for concurrent
// use.
type Repacker struct {
	s      *Store
	reader Reader
	chunks map[uint32]chunkUse
	left   int // bytes that further chunks may still add to memory
}

// chunkUse is what Count has found in a chunk.
type chunkUse struct {
	messages, bytes int
	chosen, skipped bool
}

// NewRepacker returns a Repacker that copies about most bytes. Call Done at the end.
func (s *Store) NewRepacker(most int) *Repacker {
	return &Repacker{s: s, reader: Reader{s: s}, chunks: map[uint32]chunkUse{}, left: most}
}

// Spilled returns the size of the chunks in the spill file, in bytes.
func (s *Store) Spilled() int64 { return s.transient.spill.bytes.Load() }

// Count notes a message and the size of its body.
func (r *Repacker) Count(p Pos, size uint32) {
	use := r.chunks[p.segment()]
	use.messages, use.bytes = use.messages+1, use.bytes+int(size)
	r.chunks[p.segment()] = use
}

// Sparse reports whether the message at p may be worth copying. The caller must hold a reference to p.
func (r *Repacker) Sparse(p Pos) bool {
	use, counted := r.chunks[p.segment()]
	out := r.s.transient.at(p.segment()).out.Load()
	return counted && out != nil && (use.chosen || !use.skipped && r.left > 0 && use.bytes <= out.bytes/2)
}

// Copy stores a message again, and returns the copy with one reference. It returns 0 if the message cannot be read,
// or if its headers show that the chunk is mostly live after all. Copy reads the disk.
func (r *Repacker) Copy(p Pos, size uint32) Pos {
	if !r.Sparse(p) {
		return 0
	}
	message, err := r.reader.Read(p)
	if err != nil {
		return 0
	}
	if use := r.chunks[p.segment()]; !use.chosen {
		live := use.bytes + use.messages*(transientHead+len(message)-int(size))
		use.chosen = live <= r.s.transient.at(p.segment()).out.Load().bytes/2
		use.skipped = !use.chosen
		r.chunks[p.segment()] = use
		if use.skipped {
			return 0
		}
		r.left -= live
	}
	return r.s.PutTransient(message, nil, nil)
}

// Done ends the repacking, and reports whether it stopped at its limit.
func (r *Repacker) Done() (more bool) {
	r.reader.Done()
	r.s.Pace()
	return r.left <= 0
}
