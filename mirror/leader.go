package mirror

import (
	"math/bits"
	"slices"

	"amqpd/internal/cluster/meta"
	"amqpd/queue"
	"amqpd/store"
)

// numbered is what the rules for waiting, for the in-sync set and for slow replicas need of a queue or of a
// stream's log.
type numbered interface {
	// NextSeq returns the sequence number or position that comes next.
	NextSeq() uint64
	// Since estimates the number of entries from the given one on.
	Since(from uint64) int
}

// Leader is the replication state of a queue or stream on its leader. It is protected by the queue's lock.
// Times are in milliseconds.
//
// Call Performed after each operation on the queue, and Apply after each call that may have changed
// Ceiling or Seen.
type Leader struct {
	core      *queue.Queue // always empty for a stream
	log       numbered     // core, or the stream
	stream    StreamLog    // nil for a queue
	allowed   uint64       // the last argument of stream.Allow
	self      uint8
	placement meta.Placement // the latest placement that this node knows

	// inherited is the horizon taken over from earlier leaders. horizon is the limit for this leader's
	// deliveries, once all awaited mirrors have acknowledged it.
	inherited, horizon uint64
	// exact means that the entries below inherited have the redelivered flag if they need it. See Spare.
	exact      bool
	firstEpoch uint32 // the epoch in which this node became the leader
	held       int64  // when deliveries began to wait for the current horizon; 0 if they are not waiting
	pace       pace
	departed   uint64 // core.Departed at the last check

	// The entries from requeuedFrom up to next only replace messages that were requeued; see isUrgent.
	requeuedFrom, next uint64
	predecessors       predecessors
	surplus            surplus

	// changes counts settlements and horizon updates. Change 1 represents everything before this
	// epoch: a mirror that has acknowledged it holds no entry that the leader lacked when the epoch
	// began.
	changes   uint64
	caughtUp  meta.NodeSet // the mirrors that have acknowledged change 1
	followers []follower
	published []waiting // waiters on Place.Next
	changed   []waiting // waiters on Place.Changes
	unsafe    waiting   // the wait of deliveries for Place.Next, without a waiter; see safety.go

	// The pending proposal to the controller: a new in-sync set or a new leader.
	proposed meta.NodeSet // the proposed in-sync set; 0 if none
	added    uint64       // process of the node being added; its next process may have lost data
	moving   uint8        // the proposed leader; 0 if none
	asked    int64        // when the proposal was last sent; 0 if not yet
	stay     int64        // no automatic leadership transfer before this time
	pins     int32        // open calls of Pin
	heir     uint8        // the node of a Move that waits for them; 0 if none

	// The candidate is proposed for the in-sync set once it reaches goal. It is already awaited.
	candidate uint8 // 0 if none
	goal      Place // during a move, what the next leader must acknowledge first
	since     int64 // when candidate or moving was set

	checked     int64 // when consider was last called
	cutOffSince int64 // since when too few mirrors follow although their nodes are up, or 0

	// The speed of the replicas; see slow.go.
	shared    *Speeds
	probes    []probe
	active    int64 // when the latest wait began
	recheckAt int64 // when a probation ends or the disk becomes late; 0 if neither is pending

	manual bool // the policy sends new mirrors only new entries
	batch  int  // maximum entries sent at a time to a mirror that is catching up; 0 for no limit

	stalled bool // the horizon timed out, so deliveries continue with the redelivered flag

	receipts *Receipts // the queue's, or nil

	scratch []store.Entry
}

// follower is the leader's view of a mirror.
type follower struct {
	node       uint8
	process    uint64
	join       uint32 // ID of the current Want; 0 if none
	greeted    bool   // a part has been sent since that Want
	awake      bool   // listed in Effects.Wake, and Behind has not returned false since
	urgent     bool   // likewise for Effects.Urgent
	awaitsDisk bool   // see Leader.AwaitsDisk; a wake-up for that commit would make the sender spin

	sent       Place  // the mirror's place once it has everything sent so far
	has        Place  // the place that the mirror has acknowledged
	until      uint64 // sent.Next counts only once it has reached this; see counts
	held       Numbers
	end        uint64 // Want.End; held lists the entries below it that the mirror had when it joined
	rebuilding bool   // the mirror is rebuilding because it lacks an entry below end
	first      bool   // the next part restarts the rebuild

	gap     gap
	again   bool // another rebuild, without a gap, must follow this one
	retried bool // a timed retry of the gap has begun since the placement last changed

	gone    Numbers // settled since due was created, and possibly on the mirror
	kept    Numbers // settled, but withheld until the gap is closed
	due     notice
	dropped bool  // the last part had only settlements; see dropsFirst
	later   int64 // not to be a candidate before this time

	levelled bool            // a Level part has been sent since the Want
	receipts []unsentReceipt // by ascending mark

	commit uint64 // of a stream: the commit in the last part
}

// notice is a set of settlements to send once all entries below mark have been sent.
type notice struct {
	mark    uint64 // 0 if no notice is pending
	gone    Numbers
	changes uint64
}

const (
	// mirrorTimeout is how long the leader waits for a mirror that it cannot compare with another one. It
	// also limits how long a candidate may take to catch up.
	mirrorTimeout = 1500
	// proposalRetry is the interval at which a proposal to the controller is repeated.
	proposalRetry = 2000
	// unreadableRetry is the delay before an unreadable message is sent again.
	unreadableRetry = 60_000
	// unreadableFirstRetry replaces it once after each change of placement, because a node that has just returned
	// may not have answered yet. It is longer than the broker's pause after a failed request for a message.
	unreadableFirstRetry = 11_000
	// recheckDelay is the delay before retrying an expired timeout that could not be acted on.
	recheckDelay = 250
)

// maxLag is the number of entries by which a mirror may lag when it becomes a candidate. The simulator
// lowers it, because its queues are short.
var maxLag = 4096

// Lead returns the Leader for a queue that this node now leads according to p. Entries below took may
// have been delivered by earlier leaders. The queue continues with the sequence numbers of the new
// epoch.
func Lead(core *queue.Queue, self uint8, p *meta.Placement, took uint64) *Leader {
	l := &Leader{core: core, log: core, self: self, firstEpoch: p.Epoch, inherited: took, horizon: took}
	l.begin(p)
	return l
}

// begin starts an epoch.
func (l *Leader) begin(p *meta.Placement) {
	l.caughtUp = 0
	l.placement, l.changes, l.followers, l.probes = *p, 1, nil, nil
	l.proposed, l.moving, l.candidate, l.held = 0, 0, 0, 0
	for i := range l.changed { // every mirror that joins from now on learns of these with change 1
		l.changed[i].need = 1
	}
	if l.stream != nil {
		l.stream.Lead(uint64(p.Epoch), p.Jumps)
		return
	}
	// A node can create a second Leader in the same epoch, so never move the sequence numbers back.
	l.core.Lead(max(FirstNumber(p.Epoch), l.core.NextSeq()), l.Seen())
	l.core.LogAll(true)
	l.surplus.end, l.surplus.searched = l.core.NextSeq(), nil
}

// FirstNumber returns the first sequence number of an epoch.
func FirstNumber(epoch uint32) uint64 { return uint64(epoch)<<40 | 1 }

// EpochOf returns the epoch in which a sequence number was assigned.
func EpochOf(seq uint64) uint64 { return seq >> 40 }

// LateInEpoch reports whether a sequence number is in the second half of its epoch.
func LateInEpoch(seq uint64) bool { return seq&(1<<39) != 0 }

// Placed applies a placement that names this node as the leader and is not older than the last one. If
// the epoch has changed, the queue continues unchanged and the mirrors must join again.
func (l *Leader) Placed(now int64, p *meta.Placement, fx *Effects) {
	switch {
	case p.Epoch != l.placement.Epoch:
		l.begin(p)
	case p.Version != l.placement.Version: // with the same version, the proposal may still be accepted
		l.decided(now, p)
		l.placement, l.proposed, l.moving = *p, 0, 0
	}
	l.steer(fx)
	for i := range l.followers { // wake the mirrors that must delete their replica
		if f := &l.followers[i]; !l.keeps(f.node) {
			f.wake(true, fx)
		}
	}
	l.update(now, fx)
}

// awaited returns the mirrors whose acknowledgements are required.
func (l *Leader) awaited() meta.NodeSet {
	return (l.placement.InSync | l.proposed | meta.Nodes(l.candidate)) &^ meta.Nodes(l.self)
}

// floor returns the place that all awaited mirrors have reached.
func (l *Leader) floor() Place {
	floor := maxPlace
	for node := range l.awaited().All() {
		floor = floor.min(l.has(node))
	}
	return floor
}

func (l *Leader) follower(node uint8) *follower {
	i := slices.IndexFunc(l.followers, func(f follower) bool { return f.node == node })
	if i < 0 {
		return nil
	}
	return &l.followers[i]
}

// Join adds a mirror that has sent w. It returns false if w is for another epoch or a newer placement
// version; call Join again once this node knows that placement. Parts for the mirror must go to the
// connection on which w arrived, and acknowledgements from older connections no longer count.
func (l *Leader) Join(now int64, node uint8, process uint64, w *Want, fx *Effects) bool {
	if w.Epoch != l.placement.Epoch || w.Version > l.placement.Version || node == l.self || (w.First != 0) != (l.stream != nil) {
		return false
	}
	l.unfollow(node)
	l.speeds().joined(node, process)
	f := follower{node: node, process: process, join: w.Join, held: w.Has, end: w.End}
	if l.stream != nil {
		l.compareEpochs(&f, w)
	} else {
		l.compareEntries(&f, w)
	}
	l.resendReceipts(&f)
	l.followers = append(l.followers, f)
	l.wake(fx)
	l.update(now, fx)
	return true
}

// compareEntries finds out what a queue's mirror must drop, or that it must rebuild its replica.
func (l *Leader) compareEntries(f *follower, w *Want) {
	lacks := l.firstLacking(w)
	held := !l.placement.InSync.Has(f.node) && l.holdBack(f, lacks)
	f.rebuilding = lacks != 0 && !held
	if !f.rebuilding || !l.awaited().Has(f.node) { // see dropsFirst
		for word, set := range w.Has.Words() {
			f.gone.AddWord(word, set&^l.core.LiveAt(word))
		}
	}
}

// firstLacking returns the first entry below w.End that the mirror does not have, or 0.
func (l *Leader) firstLacking(w *Want) uint64 {
	for word, set := range l.core.Live(0) {
		if word<<wordBits >= w.End {
			break
		}
		if set &= below(word, w.End) &^ w.Has.Word(word); set != 0 {
			return word<<wordBits | uint64(bits.TrailingZeros64(set))
		}
	}
	return 0
}

// below returns the mask of the bits in a word that stand for sequence numbers below end.
func below(word, end uint64) uint64 {
	switch last := end >> wordBits; {
	case word < last:
		return full
	case word > last:
		return 0
	}
	return 1<<(end&wordMask) - 1
}

// Leave removes a mirror whose connection has closed. Its acknowledgements no longer count.
func (l *Leader) Leave(now int64, node uint8, fx *Effects) {
	l.unfollow(node)
	l.update(now, fx)
}

// Refused records that a mirror discarded the parts sent for Want join. If that is its current Want,
// the mirror is removed.
func (l *Leader) Refused(now int64, node uint8, join uint32, fx *Effects) {
	if f := l.follower(node); f != nil && f.join == join {
		l.Leave(now, node, fx)
	}
}

// Performed must be called after the effects of an operation on the queue have been logged.
func (l *Leader) Performed(now int64, done *queue.Effects, fx *Effects) {
	// New dead letters count as a change. Its notice follows their notes, so a handover and a stop wait for those.
	if len(done.Settled) > 0 || done.Died.All > 0 {
		l.changes++
		for i := range l.followers {
			f := &l.followers[i]
			if done.Moved && f.unsent(done.Settled, f.due.mark) {
				f.due.mark = l.core.NextSeq()
			}
			if done.Moved && f.unsent(done.Settled, maxNumber) {
				f.until = l.core.NextSeq()
			}
			f.forget(done.Settled)
		}
	}
	if len(done.Renumbered) > 0 && l.placement.Target.Len() > 1 {
		l.predecessors.add(done.Renumbered, l.core)
	}
	next := l.log.NextSeq()
	if next > l.next+uint64(len(done.Renumbered)) {
		l.requeuedFrom = next
	}
	l.next = next
	if l.core.Consumers() > 0 {
		l.advanceHorizon(now, 0, fx)
	}
	if departed := l.core.Departed(); departed != l.departed {
		l.departed = departed
		l.extendHorizon(now, departed, departureStep, fx)
	}
	if l.stream != nil {
		l.commit(fx)
	}
	l.wake(fx)
}

// forget records the settled entries that the mirror may have.
func (f *follower) forget(gone []store.Range) {
	end := f.sent.Next
	if !f.rebuilding {
		end = max(end, f.end)
	}
	for _, r := range gone {
		if r.From < end {
			f.gone.Add(store.Range{From: r.From, To: min(r.To, end-1)})
		}
	}
}

// unsent reports whether any entry in rs below end still had to be sent, or is in the gap. If such an entry
// gets a successor, what waited for it must wait for that: the mirror's place, and the pending notice,
// which may settle a predecessor of the entry or end a rebuild.
func (f *follower) unsent(rs []store.Range, end uint64) bool {
	return slices.ContainsFunc(rs, func(r store.Range) bool {
		skipped := f.gap.first != 0 && r.To >= f.gap.first && r.From < f.gap.end
		return (r.To >= f.sent.Next || skipped) && r.From < end
	})
}

// wake adds the mirrors that have data pending to fx.
func (l *Leader) wake(fx *Effects) {
	for i := range l.followers {
		if f := &l.followers[i]; l.hasPending(f) {
			f.wake(l.isUrgent(f), fx)
		}
	}
}

// isUrgent reports whether a mirror must get its pending data now. Settlements can wait for more. So can the new entry of
// a requeued message, because the mirror keeps the old one until then.
func (l *Leader) isUrgent(f *follower) bool {
	switch next := l.log.NextSeq(); {
	case !f.greeted, f.sent.Horizon != l.horizon:
		return true
	case f.sent.Next == next:
		return false
	default:
		onlyRequeued := f.sent.Next >= l.requeuedFrom && next == l.next
		return !onlyRequeued || len(l.published) > 0 || l.core.AwaitsReplicated()
	}
}

// wake adds the mirror to fx, unless it is already awake.
func (f *follower) wake(urgent bool, fx *Effects) {
	if !f.awake {
		f.awake = true
		fx.Wake |= meta.Nodes(f.node)
	}
	if urgent && !f.urgent {
		f.urgent = true
		fx.Urgent |= meta.Nodes(f.node)
	}
}

// hasPending reports whether Part has data for a mirror.
func (l *Leader) hasPending(f *follower) bool {
	return !f.greeted || f.sent.Next != l.log.NextSeq() || f.sent.Changes != l.changes && !l.partial(f) || f.again && !f.rebuilding ||
		len(f.receipts) > 0 && l.takesReceipts(f) || f.commit < l.allowed && (!f.awaitsDisk || f.commit < l.stream.Commit())
}

// Behind reports whether Part has more data for a mirror. After it returns false, Effects.Wake signals
// new data.
func (l *Leader) Behind(node uint8) bool {
	f := l.follower(node)
	if f == nil {
		return false
	}
	f.awaitsDisk = false
	f.awake = l.hasPending(f) || !l.keeps(node)
	f.urgent = f.awake // the sender is already sending
	return f.awake
}

// keeps reports whether a mirror should keep its replica. Even one that is out of sync may have more than the
// successor that is being filled.
func (l *Leader) keeps(node uint8) bool {
	return l.awaited().Has(node) || !l.replaced(node, l.placement.InSync)
}

// Synced records that a mirror has everything up to place at on disk. join identifies the Want that
// the data answered.
func (l *Leader) Synced(now int64, node uint8, join uint32, at Place, fx *Effects) {
	f := l.follower(node)
	if f == nil || f.join != join {
		return
	}
	f.has = f.has.Max(at)
	l.predecessors.acknowledged(f.has.Next)
	if f.has.Changes > 0 {
		l.caughtUp |= meta.Nodes(node)
	}
	l.update(now, fx)
}

// update completes the waiters whose data is now replicated, and checks whether the in-sync set should
// change.
func (l *Leader) update(now int64, fx *Effects) {
	l.updateHeld(now)
	l.checkProbes(now)
	l.endCandidacy(now)
	if l.enoughInSync() {
		floor := l.floor()
		l.published = answered(l.published, floor.Next, fx)
		l.changed = answered(l.changed, floor.Changes, fx)
	}
	if l.stream != nil {
		l.commit(fx)
	}
	l.consider(now, fx)
}
