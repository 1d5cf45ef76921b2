package store

import "fmt"

// A sealed segment can be reclaimed when all of these hold: its messages are unreferenced or have been
// carried, it hosts no carried-in messages, its live entries are in a run, and the record that settled
// its last message is durable. Without the last condition, a crash could restore entries whose
// messages no longer exist.

// reclaim frees the segments that are no longer needed. The caller holds mu.
//
// A reference is released only after its settle record is appended. A segment that is seen idle can
// therefore be freed once the log is synced up to the end it had at that moment.
func (k *compactor) reclaim() error {
	var idle []*segment
	k.s.segments.each(func(id uint32, g *segment) bool {
		if id < k.rooted && g.carriedIn.Load() == 0 && g.idle() {
			idle = append(idle, g)
		}
		return true
	})
	end, synced, left := k.s.log.end(), k.synced(), 0
	for _, g := range idle {
		if g.idleAt == 0 {
			g.idleAt = end
		}
		if g.idleAt > synced && !k.s.o.off(guardSettled) {
			left++
			continue
		}
		if err := k.freeSegment(g); err != nil {
			return fmt.Errorf("reusing log segment %d: %w", g.id, err)
		}
	}
	if left > 0 {
		k.s.committer.wantSync()
		k.wakeAfter(flushDelay)
	}
	if left < len(idle) {
		if k.s.Tight() || k.quiet {
			k.nudge() // there may be room now, or spares to trim
		}
		select {
		case k.s.committer.space <- struct{}{}:
		default:
		}
	}
	return nil
}

// sealGarbage ends the current segment early if none of its messages is needed and the disk is almost full. The
// appends that would fill it may be waiting for the space that it holds. The caller holds mu.
func (k *compactor) sealGarbage() {
	l := &k.s.log
	if !k.s.Full() || k.s.hasRoom(l.segmentSize, l.segmentSize) || k.s.committer.shortage.Load() != nil {
		return
	}
	k.s.claiming.Lock()
	defer k.s.claiming.Unlock()
	if k.s.claimed.Load() > 0 { // they count on the rest of the segment
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.seg; g.idle() && g.carriedIn.Load() == 0 && l.offset() > g.size/8 {
		l.roll(l.segmentSize)
		l.wake()
	}
}

// freeSegment removes g from the segment table and recycles its file.
func (k *compactor) freeSegment(g *segment) error {
	k.s.segments.set(g.id, nil)
	if g.moved.Load() != nil {
		k.s.setMoves(g, nil)
		k.nudge() // host segments may have lost their last carried-in message
	}
	if g.gone.Load() {
		return nil
	}
	return k.s.retire(g)
}
