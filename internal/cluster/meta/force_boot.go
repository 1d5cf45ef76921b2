package meta

// ForcedEpochs is how far a force boot raises the epoch of each queue. The lost changes may have begun some of these epochs,
// so their sequence numbers may name other messages on the nodes that are away.
const ForcedEpochs = 1 << 10

// ForceBoot starts a new epoch for every queue, and makes the offsets of streams jump. It is no Command, because the other
// nodes get its result in a snapshot.
func (s *State) ForceBoot() {
	s.writing.Lock()
	defer s.writing.Unlock()
	t := begin(s.view.Load())
	for _, p := range t.everyPlacement() {
		q, _ := t.next.QueueByID(p.Queue)
		t.change(p, func(p *Placement) bool {
			p.Epoch += min(ForcedEpochs, (MaxEpoch-p.Epoch)/2) // a queue without epochs left gets no leader
			p.noteLoss(q)
			return true
		})
	}
	s.view.Store(t.end())
}
