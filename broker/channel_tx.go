package broker

import (
	"cmp"
	"slices"

	"amqpd/amqp"
	"amqpd/queue"
	"amqpd/store"
)

// transaction holds a channel's publishes and settlements since tx.select or the last commit or
// rollback (amqp-behaviour §6).
type transaction struct {
	messages []txMessage
	settled  []txSettlement
	bytes    int // memory that messages takes
}

// txMessage is a routed publish that waits for the commit.
type txMessage struct {
	batchMessage
	queues []*queueRef
	into   *exchangeCounter
}

// txSettlement is a delivery tag that the commit settles.
type txSettlement struct {
	tag uint64
	how queue.Settlement
}

// publish copies a message and keeps it until the commit. It returns the memory that this takes, in bytes.
func (tx *transaction) publish(m batchMessage, queues []*queueRef, into *exchangeCounter) int {
	buf := make([]byte, 0, len(m.env)+len(m.header)+len(m.body))
	own := func(b []byte) []byte {
		n := len(buf)
		buf = append(buf, b...)
		return buf[n:len(buf):len(buf)]
	}
	m.env, m.header, m.body = own(m.env), own(m.header), own(m.body)
	size := len(buf) + txMessageOverhead
	tx.bytes += size
	tx.messages = append(tx.messages, txMessage{batchMessage: m, queues: slices.Clone(queues), into: into})
	return size
}

// replaceTx ends the channel's transaction, if it has one, and continues with next, which is empty or nil.
func (ch *channel) replaceTx(next *transaction) {
	if ch.tx != nil {
		ch.c.flow.txBytes -= ch.tx.bytes
	}
	ch.tx = next
}

// hold records a settlement for the commit, and keeps the client from settling o again. REQUIRES
// out.Mu.
func (tx *transaction) hold(o *outstanding, how queue.Settlement) {
	o.held = true
	tx.settled = append(tx.settled, txSettlement{tag: o.tag, how: how})
}

func (ch *channel) txSelect(*amqp.TxSelect) error {
	if ch.confirms.selected {
		return amqp.PreconditionFailed(amqp.MethodTxSelect, "cannot switch from confirm to tx mode")
	}
	if ch.tx == nil {
		ch.tx = &transaction{}
	}
	if err := ch.transactRelays(); err != nil {
		return err
	}
	ch.send(&amqp.TxSelectOk{})
	return nil
}

// transactRelays puts the channel's counterparts on other nodes into transaction mode.
func (ch *channel) transactRelays() error {
	for rc := range ch.relayChannels() {
		if err := rc.transact(); err != nil && err != errRelayLost {
			return err
		}
	}
	return nil
}

// txCommit applies the publishes and then the settlements as one atomic group in the store, so a crash
// leaves all or none of them. commit-ok is sent once the group is durable.
func (ch *channel) txCommit(*amqp.TxCommit) error {
	if ch.tx == nil {
		return amqp.PreconditionFailed(amqp.MethodTxCommit, "channel is not transactional")
	}
	tx := ch.tx
	if !ch.awaitLeaders(tx) {
		return partialTx()
	}
	ch.replaceTx(&transaction{})
	t := ch.c.batch
	for i := range tx.messages {
		m := &tx.messages[i]
		t.countRouted(m.into, len(m.queues))
		var stamps []uint64
		if hasStream(m.queues) {
			stamps = ch.producerStamps(m.properties().Headers, m.queues)
		}
		t.addStamped(&m.batchMessage, m.queues, stamps)
	}
	if len(tx.messages) > 0 {
		t.admit()
		t.tick()
	}
	lsn, here, remote, whole := ch.commitGathered(tx)
	if ch.limit.Load() > 0 {
		ch.redispatch()
	}
	t.publishDeadLetters()
	t.finish()
	if !whole {
		return partialTx()
	}
	ch.c.b.awaitDurable(max(lsn, ch.c.b.definedAt()))
	if err := ch.commitRemote(remote); err != nil {
		return err
	}
	if !ch.settleMoved(append(here, remote...)) {
		return partialTx()
	}
	ch.send(&amqp.TxCommitOk{})
	return nil
}

// awaitLeaders waits until the deliveries that tx settles are claimed from their queues' current
// leaders. It returns false if one from a replicated queue is lost. The commit must then not publish,
// because the message is delivered again.
func (ch *channel) awaitLeaders(tx *transaction) bool {
	if ch.c.b.cluster == nil || ch.c.origin.relayed {
		return true
	}
	settles := func(match func(*source) bool) bool {
		ch.c.out.Mu.Lock()
		defer ch.c.out.Mu.Unlock()
		return slices.ContainsFunc(tx.settled, func(s txSettlement) bool { return match(ch.unacked.list[ch.unacked.find(s.tag)].src) })
	}
	ready := func() bool {
		return !settles(func(s *source) bool { return s.stranded != nil || s.claimable && s.stale() })
	}
	return (ready() || ch.awaitReattached(ready)) && !settles(func(s *source) bool { return s.lost() && s.ref.replicated.Load() })
}

// settleMoved repeats the committed settlements of queues that have moved during the commit, and
// reports whether their new leaders have them on all replicas. On an extended relay it leaves that to
// the client's node.
func (ch *channel) settleMoved(settled []txGroup) bool {
	c := ch.c
	if c.b.cluster == nil {
		return true
	}
	moved := map[*queueRef]bool{}
	c.out.Mu.Lock()
	for _, g := range settled {
		if (g.src.claimable || g.src.queue != nil) && g.src.stale() {
			moved[g.src.ref] = true
		}
	}
	c.out.Mu.Unlock()
	if c.origin.extended {
		for q := range moved {
			ch.send(movedNotice(q))
		}
		return true
	}
	if len(moved) == 0 || c.origin.relayed {
		return len(moved) == 0
	}
	c.strandMoved()
	var waits []*stranded
	for _, p := range ch.failover.waiting {
		if moved[p.ref] && p.ref.hadReplicas.Load() {
			p.durable, waits = true, append(waits, p)
		}
	}
	return ch.awaitReattached(func() bool { return !slices.ContainsFunc(waits, func(p *stranded) bool { return !p.ended }) }) &&
		!slices.ContainsFunc(waits, func(p *stranded) bool { return !p.settled })
}

// partialTx returns the error for a commit that was partly nacked or whose outcome is partly unknown.
func partialTx() error { return amqp.PreconditionFailed(amqp.MethodTxCommit, "partial tx completion") }

// commitGathered publishes the batch to local and remote queues, and settles the local deliveries. It
// returns the settlements for this node and for the others.
//
// If several nodes take part, the messages are on all their disks before anything is settled. If a
// message is nacked, nothing is settled and the deliveries are requeued when the channel closes,
// because they may be the only remaining copy of the data.
func (ch *channel) commitGathered(tx *transaction) (lsn store.LSN, here, remote []txGroup, whole bool) {
	t := ch.c.batch
	replicated := ch.isReplicated(tx)
	var all []txGroup
	if replicated {
		t.b.awaitDurable(t.commit(nil))
	}
	if whole = t.awaitAccepted(); whole {
		all = ch.releaseHeld(tx)
		here, remote = splitRemote(all)
	}
	if !replicated {
		lsn = t.commit(here)
		whole = t.awaitAccepted() // a queue may have just moved
	}
	for _, g := range all {
		if g.src.part != nil && whole { // a group's offset follows the publishes, and is not part of the commit
			t.b.awaitDurable(lsn)
			g.src.part.settle(t, g.ranges, g.how)
		}
	}
	if t.feed.due && whole {
		t.feedTaps()
	}
	t.reportOutcomes()
	t.reset()
	if replicated && whole {
		lsn = t.commit(here)
		whole = t.awaitSettled(here)
	}
	return lsn, here, remote, whole
}

// awaitAccepted waits for other nodes to acknowledge a transaction's messages, and reports whether
// none has been nacked.
func (t *batch) awaitAccepted() bool {
	if len(t.remote) > 0 {
		t.endTurn() // a turn at the disk must not wait for other nodes
	}
	t.forward(true)
	t.awaitPeers(true)
	return !slices.ContainsFunc(t.msgs, func(m batchMessage) bool { return m.refused })
}

// isReplicated reports whether a transaction involves a local queue that has replicas.
func (ch *channel) isReplicated(tx *transaction) bool {
	if ch.c.b.cluster == nil {
		return false
	}
	ch.c.out.Mu.Lock()
	defer ch.c.out.Mu.Unlock()
	return slices.ContainsFunc(ch.c.batch.touched, func(x queueChain) bool { return x.q.replicated.Load() }) ||
		slices.ContainsFunc(tx.settled, func(s txSettlement) bool {
			q := ch.unacked.list[ch.unacked.find(s.tag)].src.queue
			return q != nil && q.replicated.Load()
		})
}

// awaitSettled waits until the replicas have the settlements. It returns false if some may never get
// them, except for a queue that has moved; see settleMoved.
func (t *batch) awaitSettled(settled []txGroup) bool {
	for i, g := range settled {
		if (i == 0 || g.src.queue != settled[i-1].src.queue) && !g.src.queue.awaitChanges(t) && !g.src.queue.deposed() {
			return false
		}
	}
	return true
}

// splitRemote separates the settlements for local queues from those for other nodes.
func splitRemote(all []txGroup) (here, remote []txGroup) {
	for _, g := range all {
		if g.src.remote != nil {
			remote = append(remote, g)
		} else if g.src.queue != nil {
			here = append(here, g)
		}
	}
	return here, remote
}

// commitRemote commits the settlements on other nodes, after the transaction's publishes are durable
// everywhere. Each node applies its part atomically.
func (ch *channel) commitRemote(settled []txGroup) error {
	var nodes []*relayChannel
	for _, g := range settled {
		g.src.remote.settle(g.ranges, g.how)
		if !slices.Contains(nodes, g.src.remote) {
			nodes = append(nodes, g.src.remote)
		}
	}
	for _, rc := range nodes {
		if rc.lost() {
			continue // that node has already requeued the deliveries
		}
		_, err := rc.call(&amqp.TxCommit{}, false)
		final := func(g txGroup) bool { return g.src.remote == rc && !(g.src.claimable && g.src.ref.hadReplicas.Load()) }
		if err == errRelayLost && slices.ContainsFunc(settled, final) { // settleMoved repeats the others
			return partialTx()
		} else if err != nil && err != errRelayLost {
			return err
		}
	}
	return nil
}

// txRollback drops the publishes and makes the settled deliveries unacknowledged again.
func (ch *channel) txRollback(*amqp.TxRollback) error {
	if ch.tx == nil {
		return amqp.PreconditionFailed(amqp.MethodTxRollback, "channel is not transactional")
	}
	ch.unhold(ch.tx)
	ch.replaceTx(&transaction{})
	if ch.c.relaysLinks() {
		ch.replaceTx(nil)
	}
	ch.send(&amqp.TxRollbackOk{})
	return nil
}

// unhold lets the client settle again what tx has not.
func (ch *channel) unhold(tx *transaction) {
	ch.c.out.Mu.Lock()
	defer ch.c.out.Mu.Unlock()
	for _, s := range tx.settled {
		if i := ch.unacked.find(s.tag); i >= 0 {
			ch.unacked.list[i].held = false
		}
	}
}

// txGroup is a run of deliveries with the same source and the same settlement.
type txGroup struct {
	src    *source
	how    queue.Settlement
	ranges []store.Range
}

// releaseHeld removes the transaction's deliveries from the unacknowledged list, and returns them in
// the order in which they were settled.
func (ch *channel) releaseHeld(tx *transaction) (groups []txGroup) {
	o := &ch.c.out
	o.Mu.Lock()
	defer o.Mu.Unlock()
	ch.forgetOld(ch.c.batch.now)
	for _, s := range tx.settled {
		i := ch.unacked.find(s.tag)
		d := ch.unacked.list[i]
		ch.unacked.remove(i)
		ch.remember(d.src, d.seq, s.how)
		if d.src.counted {
			ch.counted.Add(-1)
		}
		if s.how == queue.Ack {
			ch.counts[Ack]++
		}
		r := store.Range{From: d.number(), To: d.number()}
		if k := len(groups); k > 0 && groups[k-1].src == d.src && groups[k-1].how == s.how {
			groups[k-1].ranges = append(groups[k-1].ranges, r)
			continue
		}
		groups = append(groups, txGroup{src: d.src, how: s.how, ranges: []store.Range{r}})
	}
	return groups
}

// commit applies the batch's publishes and the given settlements in one atomic group of the store,
// with all affected queues locked.
func (t *batch) commit(settled []txGroup) store.LSN {
	t.relinkLocal()
	queues := make([]*localQueue, 0, len(t.touched)+len(settled))
	for i := range t.touched {
		queues = append(queues, t.touched[i].q)
	}
	for _, g := range settled {
		queues = append(queues, g.src.queue)
	}
	slices.SortFunc(queues, func(a, b *localQueue) int { return cmp.Compare(a.id, b.id) })
	queues = slices.Compact(queues)
	lockAll(queues, t.use)
	group := t.b.store.Begin()
	t.log = group
	for i := range t.touched {
		t.touched[i].q.publishLocked(t, t.touched[i].first)
	}
	for _, g := range settled {
		g.src.queue.settleLocked(t, []queue.Held{{Consumer: g.src.consumer.core(), Ranges: g.ranges}}, g.how)
	}
	lsn := group.End()
	t.log = t.b.store
	for _, q := range queues {
		q.mu.Unlock()
	}
	for _, l := range t.appended { // before the wait for the replicas, whose sender waits for this node's commit
		l.Logged()
	}
	t.endAdmission()
	return lsn
}

// lockAll locks queues in the given order, as lockFor would. It releases them all while it waits for a
// barrier.
func lockAll(queues []*localQueue, u use) {
	for i := 0; i < len(queues); i++ {
		queues[i].mu.Lock()
		if s := queues[i].barrier; s != nil && s.forbids&u != 0 && queues[i].b.node.Context().Err() == nil {
			b := queues[i].b
			for ; i >= 0; i-- {
				queues[i].mu.Unlock()
			}
			s.wait(b)
		}
	}
}
