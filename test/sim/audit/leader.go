package audit

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"amqpd/internal/cluster/meta"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

// term is what a leader has done in one epoch.
type term struct {
	*record
	leader   leader
	owner    int // the leader's process
	core     *queue.Queue
	log      mirror.StreamLog // nil for a queue
	receipts *mirror.Receipts

	awaited   meta.NodeSet
	candidate candidacy
	inherited map[uint64]uint64    // the entries at its beginning, as the words of a bitmap
	first     uint64               // the first sequence number that it assigns
	logged    uint64               // the entries below this were passed to the store
	promised  uint64               // the entries or records below this may have been confirmed
	origins   map[uint64]uint64    // for each successor, the first of the entries that it replaces
	keys      map[store.Key]uint64 // the newest entry with each key
	stamps    map[[2]uint64]uint64 // by origin and number of a receipt: the end of the entries that it stands for
}

// termOf returns nil for a leader that has been deposed, even if it does not know yet.
func (a *Auditor) termOf(m *mirror.Leader) *term {
	l := any(m).(leader)
	p, _ := l.SimPlacement()
	q := a.queues[p.Queue]
	if q == nil || q.term == nil || q.term.leader != l {
		return nil
	}
	_, _, q.term.receipts = l.SimQueue()
	return q.term
}

// origin returns the number by which an entry and its successors are known.
func (t *term) origin(seq uint64) uint64 { return cmp.Or(t.origins[seq], seq) }

// next returns the leader's next sequence number or position.
func (t *term) next() uint64 {
	if t.log != nil {
		return stateOf(t.log).end
	}
	return t.core.NextSeq()
}

// Began is called when a leader has begun an epoch.
func (a *Auditor) Began(m *mirror.Leader) {
	l := any(m).(leader)
	p, self := l.SimPlacement()
	q := a.queues[p.Queue]
	if q == nil {
		return
	}
	delete(q.replicas, self)
	if p.Epoch != q.placement.Epoch || p.Leader != self {
		return
	}
	if q.term != nil && q.term.owner != a.process() {
		q.failf("an epoch has one leader", "a second process leads, on node %d", self)
	}
	core, log, receipts := l.SimQueue()
	t := &term{
		record: q, leader: l, owner: a.process(), core: core, log: log,
		inherited: maps.Collect(core.Live(0)), first: core.NextSeq(), logged: core.NextSeq(),
		origins: map[uint64]uint64{}, keys: map[store.Key]uint64{}, stamps: map[[2]uint64]uint64{},
	}
	q.term = t
	if t.first <= q.assigned {
		q.failf("a sequence number is assigned once", "%#x follows %#x", t.first, q.assigned)
	}
	for e := range entries(core, everything) {
		if e.Key != (store.Key{}) {
			t.keys[e.Key] = e.Seq
		}
	}
	if a.loss != NoLoss || q.forced {
		q.unflagged, q.committed = mirror.Numbers{}, 0
	}
	if receipts == nil { // the Leader is new; one that continues knows its own deliveries
		t.checkFlags(core, l.Seen(), self)
	}
}

// Inherited is called when a leader has learned how far the previous one delivered.
func (a *Auditor) Inherited(m *mirror.Leader) {
	if t := a.termOf(m); t != nil {
		t.checkFlags(t.core, m.Seen(), t.placement.Leader)
	}
}

// Abandoned is called when a leader is deposed, or its queue is deleted.
func (a *Auditor) Abandoned(m *mirror.Leader) {
	if t := a.termOf(m); t != nil {
		t.record.term = nil
	}
}

// Received is called when a leader has accepted a forwarded message.
func (a *Auditor) Received(m *mirror.Leader, origin, number uint64) {
	t, stamp := a.termOf(m), [2]uint64{origin, number}
	if t != nil && !a.received[stamp] { // a stream reports resends too
		t.stamps[stamp] = t.next()
	}
	a.received[stamp] = true
}

// Performed is called with the effects of each operation on a leader's queue.
func (a *Auditor) Performed(m *mirror.Leader, done *queue.Effects) {
	if done.Empty() {
		return
	}
	t := a.termOf(m)
	if t == nil || t.log != nil {
		return
	}
	for _, r := range done.Renumbered {
		t.origins[r.New] = t.origin(r.Old)
	}
	for _, e := range done.Persist {
		t.assigned = max(t.assigned, e.Seq)
		if e.Key == (store.Key{}) {
			continue
		}
		older := t.keys[e.Key]
		if e.Note() && slices.ContainsFunc(done.Settled, func(r store.Range) bool { return r.From <= older && older <= r.To }) {
			t.origins[e.Seq] = t.origin(older)
		}
		t.keys[e.Key] = e.Seq
	}
	for ; t.logged < t.core.NextSeq(); t.logged++ {
		if has(t.core, t.logged) && !slices.ContainsFunc(done.Persist, func(e store.Entry) bool { return e.Seq == t.logged }) {
			t.failf("a leader logs every entry", "not %#x", t.logged)
		}
	}
}

// Delivers is called before a leader writes a delivery, and before Performed for the same effects.
func (a *Auditor) Delivers(m *mirror.Leader, d *queue.Delivery, fx *queue.Effects) {
	t := a.termOf(m)
	if t == nil && !d.Redelivered {
		a.checkLease(any(m).(leader))
	}
	if t == nil || !has(t.core, d.Seq) || d.Stays || d.Consumer != nil && d.Consumer.Browses {
		return
	}
	if d.Consumer != nil && (d.Consumer.Unacked() < 1 || d.Consumer.Unacked() > t.core.Unacked()) {
		t.failf("each unacknowledged message counts once", "a consumer has %d of %d after %#x", d.Consumer.Unacked(), t.core.Unacked(), d.Seq)
	}
	if !d.Redelivered {
		t.unflagged.Add(store.Range{From: d.Seq, To: d.Seq})
	}
	e := entry(t.core, d.Seq)
	if e.Key != (store.Key{}) { // its delivery promises as much as a confirm
		t.promised = max(t.promised, t.keys[e.Key]+1)
		for _, newer := range fx.Persist {
			if newer.Key == e.Key {
				t.promised = max(t.promised, newer.Seq+1)
			}
		}
	}
	t.checkInSync()
	t.checkNoLetterNote(e.Seq)
	if e.Seq >= t.first && e.Flags&store.FlagRedelivered != 0 {
		t.checkRepeat(e)
	}
	if e.Group != 0 && isGrouped(t.core) {
		t.checkGroup(e)
	}
}

// checkRepeat checks the delivery of a new entry that may repeat one of an earlier epoch.
func (t *term) checkRepeat(e store.Entry) {
	if t.core.Ceiling() == queue.NoCeiling { // the wait for the horizon has timed out
		return
	}
	for r := range t.mirrors(t.placement.InSync) {
		if horizon := t.leader.SimHas(r.node).Horizon; horizon < t.first {
			t.failf("a resend waits until its original would be flagged", "%#x is delivered, and %v has the horizon %#x", e.Seq, r, horizon)
		}
	}
}

// checkNoLetterNote checks that no note says that a delivered message is a dead letter.
func (t *term) checkNoLetterNote(seq uint64) {
	for note := range entries(t.core, everything) {
		if note.Note() && note.About/64 == seq/64 && note.Group>>(seq%64)&1 != 0 {
			t.failf("a dead letter is not delivered", "%#x has the note %#x", seq, note.Seq)
		}
	}
}

// checkGroup checks the delivery of a message that is in a group.
func (t *term) checkGroup(e store.Entry) {
	for other := range entries(t.core, everything) {
		switch {
		case other.Group != e.Group || other.Note():
		case other.Seq < e.Seq:
			t.failf("a group delivers its oldest message", "%#x overtakes %#x", e.Seq, other.Seq)
		case other.Seq > e.Seq && held(t.core, other.Seq):
			t.failf("a group has one message out", "%#x joins %#x", e.Seq, other.Seq)
		}
	}
}

// checkLease is called when a leader that may have been deposed delivers without the redelivered flag.
func (a *Auditor) checkLease(l leader) {
	const lease = 2 * time.Second
	p, self := l.SimPlacement()
	q := a.queues[p.Queue]
	if q == nil {
		return
	}
	if at, ended := q.ended[p.Epoch]; ended && time.Since(at) > lease {
		q.failf("a deposed leader flags its deliveries", "node %d does not, %v after epoch %d", self, time.Since(at), p.Epoch)
	}
}

// Updated is called when a leader has acted on an acknowledgement, a placement or a timeout.
func (a *Auditor) Updated(m *mirror.Leader) {
	t := a.termOf(m)
	if t == nil {
		return
	}
	p, _ := t.leader.SimPlacement()
	next, _ := t.leader.SimConfirmable()
	if next > t.promised && next > t.first && t.log == nil && p.InSync.Len() < int(p.Min) {
		t.failf("a confirm needs the minimum in sync", "%d of %d nodes are", p.InSync.Len(), p.Min)
	}
	t.checkCandidate(next)
	t.promised = max(t.promised, next)
	if t.promised > t.next() {
		t.failf(confirmedInSync, "the leader ends at %d, and confirms up to %d", t.next(), t.promised)
	}
	if t.log != nil {
		t.committed = max(t.committed, stateOf(t.log).commit)
	}
	t.checkInSync()
}

const (
	confirmedInSync  = "in-sync replicas have what is confirmed"
	acknowledgedHeld = "a mirror has what it has acknowledged"
)

// checkInSync checks that each mirror could take over that is in sync, or that the controller may add at any moment.
func (t *term) checkInSync() {
	awaited, proposed := t.leader.SimAwaited()
	if awaited != t.awaited {
		t.awaited = awaited
		t.changes(t.name)
	}
	nodes := t.placement.InSync &^ meta.Nodes(t.placement.Leader)
	for node := range (nodes &^ awaited).All() {
		t.failf("a leader awaits every in-sync node", "not node %d", node)
	}
	if t.loss == NoLoss { // the controller refuses a node that has restarted since the proposal
		nodes |= proposed
	}
	for r := range t.mirrors(nodes) {
		t.checkStored(confirmedInSync, r, t.promised)
		t.checkFlags(r.Core, r.Horizon, r.node)
	}
}

// Synced is called when a leader has taken a mirror's acknowledgement.
func (a *Auditor) Synced(m *mirror.Leader, node uint8) {
	t := a.termOf(m)
	if t == nil {
		return
	}
	r, next := t.replicas[node], t.leader.SimHas(node).Next
	if r == nil || next == 0 || !r.answered && t.loss != NoLoss { // the last may be from before the loss
		return
	}
	t.checkStored(acknowledgedHeld, r, next)
	t.checkPlace(r)
	for e := range entries(r.Core, func(word uint64) uint64 { return below(word, t.first) &^ t.inherited[word] }) {
		t.failf(acknowledgedHeld, "%v has not dropped %#x of an earlier leader", r, e.Seq)
	}
}

// AwaitedChanges is called when a transaction or a purge has asked whether it must wait for the mirrors.
func (a *Auditor) AwaitedChanges(m *mirror.Leader) {
	t := a.termOf(m)
	if t == nil {
		return
	}
	if _, settled := t.leader.SimConfirmable(); !settled {
		return
	}
	for r := range t.mirrors(t.placement.InSync) {
		for e := range entries(r.Core, notIn(t.core)) {
			t.failf("in-sync replicas have a committed settlement", "%v still has %#x", r, e.Seq)
		}
	}
}

// checkFlags checks that a node with the given replica and horizon would flag what was delivered before.
func (t *term) checkFlags(core *queue.Queue, horizon uint64, node uint8) {
	for e := range entries(core, func(word uint64) uint64 { return t.unflagged.Word(word) &^ below(word, horizon) }) {
		if e.Flags&store.FlagRedelivered == 0 {
			t.failf("in-sync replicas would flag a repeat", "%#x was delivered, and node %d has the horizon %#x", e.Seq, node, horizon)
		}
	}
}
