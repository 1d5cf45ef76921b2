package store

// Mend repairs the damaged message at p with an intact copy, such as one from another replica. The
// position stays the same. The caller must hold a reference to p. Mend may block on the compactor. The
// repair is best effort: after a power cut, a copy that had not reached the disk is lost and the
// message is damaged again.
func (s *Store) Mend(p Pos, message []byte) {
	k := s.compactor
	k.mu.Lock()
	defer k.mu.Unlock()
	g := s.segments.get(p.segment())
	if g == nil || p.Transient() {
		return
	}
	var list []movedMessage
	for off, now := range g.moved.Load().all() {
		list = append(list, movedMessage{makePos(g.id, off), now})
	}
	s.setMoves(g, newMoves(append(list, movedMessage{p, s.log.putCarried(p, message)})))
	g.stuckWith = 0 // all of the segment's messages may be readable now
}
