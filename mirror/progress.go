package mirror

// Progress describes a mirror's lag, for display.
type Progress struct {
	Node    uint8 // meta.Node.Number
	Behind  int   // approximate number of messages not yet on its disk
	Syncing bool  // the mirror is far behind and catching up
}

// Progress returns the progress of each connected mirror.
func (l *Leader) Progress() (list []Progress) {
	for i := range l.followers {
		f := &l.followers[i]
		if f.join == 0 {
			continue
		}
		p := Progress{Node: f.node, Behind: l.log.Since(f.has.Next), Syncing: l.catchesUp(f)}
		if l.stream != nil {
			p.Behind = messagesFrom(l.stream, f.has.Next)
		} else if f.rebuilding || l.heldBack(f) || !f.counts() { // its acknowledgements do not count yet
			p.Behind = l.log.Since(max(f.sent.Next, f.gap.end)) + l.log.Since(f.gap.first) - l.log.Since(f.gap.end)
		}
		list = append(list, p)
	}
	return list
}

// messagesFrom estimates the number of a stream's messages from a position on.
func messagesFrom(log StreamLog, position uint64) int {
	first, end := log.First(), log.End()
	if position = max(position, first); position >= end {
		return 0
	}
	return int(float64(log.Stats().Messages) * float64(end-position) / float64(end-first))
}

// Partial reports whether a mirror lacks older messages, which following the leader does not bring it, or is still
// being sent its backlog. Progress does not count what is on the way then.
func (l *Leader) Partial(node uint8) bool {
	for i := range l.followers {
		f := &l.followers[i]
		if f.node == node {
			return l.stream == nil && (f.rebuilding || l.heldBack(f) || f.gap.end != 0 || !f.counts())
		}
	}
	return true
}

// Current returns the place of a mirror that has all entries and settlements so far, and the epoch in which that holds.
func (l *Leader) Current() (at Place, epoch uint32) {
	return Place{Next: l.log.NextSeq(), Changes: l.changes}, l.placement.Epoch
}

// InSyncAt reports whether a mirror is in the in-sync set, and has acknowledged a place.
func (l *Leader) InSyncAt(node uint8, at Place) bool {
	return l.placement.InSync.Has(node) && l.has(node).covers(at)
}
