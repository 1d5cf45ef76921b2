package streamread

import (
	"context"
	"time"
)

// MaxName is the longest name of a stream, producer, group or stored offset, in bytes.
const MaxName = 255

// waitingOffset is a stored offset on its way to the leader.
type waitingOffset struct {
	offset uint64
	own    bool // it is from a client of this node, and not passed on from a former leader's notes
}

// storeOffset sends an offset to the leader soon. One that is passed on is older than a client's own that is
// still waiting, and does not replace it.
func (r *Stream) storeOffset(name string, offset uint64, own bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if w, waits := r.offsets[name]; r.deleted || w.own && !own || !waits && len(r.offsets) >= notesBacklog {
		return
	}
	if r.offsets == nil {
		r.offsets = map[string]waitingOffset{}
		r.set.use(r)
	}
	r.offsets[name] = waitingOffset{offset, own}
	r.reportSoon()
}

// paceOffsets makes a client that stores offsets under many names wait for the leader, so that they do not pile up.
func (r *Stream) paceOffsets() {
	r.mu.Lock()
	leader := r.leader
	due := len(r.offsets) >= notesPerBatch && leader != "" && !r.set.mail.congested(leader)
	if due {
		r.sendOffsets()
	}
	r.mu.Unlock()
	if due {
		ctx, cancel := context.WithTimeout(r.set.node.Context(), notesTimeout)
		defer cancel()
		_ = r.set.mail.await(ctx, leader) // after a timeout the notes are still sent
	}
}

// reportSoon calls report after reportDelay, unless that is already scheduled.
func (r *Stream) reportSoon() {
	if !r.reportDue.Load() && !r.reportDue.Swap(true) {
		time.AfterFunc(reportDelay, func() {
			r.reportDue.Store(false)
			r.report()
		})
	}
}

// report sends the gathered offsets and counts to the leader.
func (r *Stream) report() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.set.mail.congested(r.leader) {
		r.reportSoon()
		return
	}
	r.reportLocked()
}

// reportLocked is report, also for a leader that is behind. Without a leader it waits for placed. REQUIRES mu.
func (r *Stream) reportLocked() {
	if r.leader == "" {
		return
	}
	r.sendOffsets()
	for _, m := range r.members {
		m.sendAcked()
	}
	r.tell(r.leader, note{Kind: noteUsage, Usage: &Usage{len(r.readers), r.delivered.Swap(0), r.acked.Swap(0), r.redelivered.Swap(0)}})
}

// sendOffsets sends the offsets that clients have stored. REQUIRES mu.
func (r *Stream) sendOffsets() {
	if r.leader == "" {
		return
	}
	for name, w := range r.offsets {
		r.tell(r.leader, note{Kind: noteStore, Name: name, Offset: w.offset})
	}
	r.offsets = nil
}

// writeOffset appends the offset of a noteStore, or of a noteAcked whose turn is the current one.
func (r *Stream) writeOffset(t Batch, n *note) {
	led := t.StoreOffset(r.id, n.Name, n.Offset, func() bool { return n.Kind == noteStore || r.isCurrentTurn(n) })
	if !led && n.Kind == noteStore { // a member repeats its own
		r.storeOffset(n.Name, n.Offset, false)
	}
}

// StoreOffset sends a client's offset to the leader soon.
func (r *Stream) StoreOffset(name string, offset uint64) {
	r.storeOffset(name, offset, true)
	r.paceOffsets()
}

// FlushOffsets sends the offsets that this node's clients have stored so far to the leader. It returns the leader's
// ID, or "" if there is none.
func (r *Stream) FlushOffsets() (leader string, deleted bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sendOffsets()
	for _, m := range r.members {
		m.sendAcked()
	}
	return r.leader, r.deleted
}

// CountDelivered counts messages for the next report to the leader.
func (r *Stream) CountDelivered(n uint64) {
	r.delivered.Add(n)
	r.reportSoon()
}

// CountAcked counts acknowledged messages for the next report.
func (r *Stream) CountAcked(n uint64) {
	r.acked.Add(n)
	r.reportSoon()
}

// CountRedelivered notes that one of the messages of the next CountDelivered is a repeat.
func (r *Stream) CountRedelivered() { r.redelivered.Add(1) }
