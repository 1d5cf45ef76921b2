package broker

import (
	"cmp"
	"slices"

	"amqpd/amqp"
	"amqpd/queue"
	"amqpd/store"
)

// transaction is what a channel has published and settled since tx.select or
// the last commit or rollback (amqp-behaviour §6).
type transaction struct {
	messages []txMessage
	settled  []txSettlement
	octets   int // that messages take
}

// txMessage is a publish that was routed and waits for the commit.
type txMessage struct {
	batchMessage
	queues []*queueRef
	held   []holding // what delayed exchanges are to keep
	into   *exchangeCounter
}

// txSettlement is a delivery tag that the commit settles.
type txSettlement struct {
	tag uint64
	how queue.Settlement
}

// publish keeps a message until the commit, with bytes of its own.
func (tx *transaction) publish(t *batch, m batchMessage, queues []*queueRef, into *exchangeCounter) {
	octets := make([]byte, 0, len(m.env)+len(m.header)+len(m.body))
	own := func(b []byte) []byte {
		n := len(octets)
		octets = append(octets, b...)
		return octets[n:len(octets):len(octets)]
	}
	m.env, m.header, m.body = own(m.env), own(m.header), own(m.body)
	held := slices.Clone(t.heldFor(&m))
	t.held = t.held[:len(t.held)-len(held)]
	for i := range held {
		held[i].header = slices.Clone(held[i].header)
	}
	tx.octets += len(octets) + txMessageOctets
	tx.messages = append(tx.messages, txMessage{batchMessage: m, queues: slices.Clone(queues), into: into, held: held})
}

// hold takes a delivery out of the client's sight until the commit or a
// rollback. REQUIRES output.mu.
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
	for rc := range ch.relayChannels() {
		if err := rc.transact(); err != nil && err != errUnanswered {
			return err
		}
	}
	ch.send(&amqp.TxSelectOk{})
	return nil
}

// txCommit publishes, then settles, as one atomic group of the log: after a
// crash all of it is there or none. commit-ok leaves when the log is durable.
func (ch *channel) txCommit(*amqp.TxCommit) error {
	if ch.tx == nil {
		return amqp.PreconditionFailed(amqp.MethodTxCommit, "channel is not transactional")
	}
	tx := ch.tx
	ch.tx = &transaction{}
	t := ch.c.batch
	if len(tx.messages) > 0 {
		t.throttle()
		t.tick()
	}
	for i := range tx.messages {
		m := &tx.messages[i]
		t.held = append(t.held, m.held...)
		t.countRouted(m.into, len(m.queues))
		t.add(&m.batchMessage, m.queues)
	}
	lsn, remote, whole := ch.commitGathered(tx)
	if ch.limit.Load() > 0 {
		ch.redispatch()
	}
	t.publishLetters()
	t.finish()
	if !whole {
		return partialTx()
	}
	ch.c.b.awaitDurable(max(lsn, ch.c.b.definedAt()))
	if err := ch.commitRemote(remote); err != nil {
		return err
	}
	ch.send(&amqp.TxCommitOk{})
	return nil
}

// partialTx is the error of a commit of which a part was refused, or may be missing.
func partialTx() error { return amqp.PreconditionFailed(amqp.MethodTxCommit, "partial tx completion") }

// commitGathered publishes the batch, also to queues of other nodes, and settles deliveries of this node.
// It returns the settlements for other nodes.
//
// Where several nodes take part, the messages are on all their disks before anything is settled. If one is
// refused nothing is settled, and the deliveries go back with the channel: they may be all that is left of it.
func (ch *channel) commitGathered(tx *transaction) (lsn store.LSN, remote []txGroup, whole bool) {
	t := ch.c.batch
	copies := ch.hasCopies(tx)
	if copies {
		t.b.awaitDurable(t.commit(nil))
	}
	var here []txGroup
	if whole = t.awaitTaken(); whole {
		here, remote = parted(ch.releaseHeld(tx))
	}
	if !copies {
		lsn = t.commit(here)
		whole = t.awaitTaken() // a queue may have moved a moment ago
	}
	t.outcomes()
	t.reset()
	if copies && whole {
		lsn = t.commit(here)
		whole = t.awaitSettled(here)
	}
	return lsn, remote, whole
}

// awaitTaken waits for other nodes to take a transaction's messages, and tells whether none is refused so far.
func (t *batch) awaitTaken() bool {
	t.askOthers(true)
	t.awaitOthers(true)
	return !slices.ContainsFunc(t.msgs, func(m batchMessage) bool { return m.refused })
}

// hasCopies tells whether a transaction uses a queue that is led from here and has copies on other nodes.
func (ch *channel) hasCopies(tx *transaction) bool {
	if ch.c.b.cluster == nil {
		return false
	}
	ch.c.out.mu.Lock()
	defer ch.c.out.mu.Unlock()
	return slices.ContainsFunc(ch.c.batch.touched, func(x touch) bool { return x.q.copied.Load() }) ||
		slices.ContainsFunc(tx.settled, func(s txSettlement) bool {
			q := ch.unacked.list[ch.unacked.find(s.tag)].src.queue
			return q != nil && q.copied.Load()
		})
}

// awaitSettled returns when the copies know of settlements, too; false: some may never.
func (t *batch) awaitSettled(settled []txGroup) bool {
	for i, g := range settled {
		if (i == 0 || g.src.queue != settled[i-1].src.queue) && !g.src.queue.awaitChanges(t) {
			return false
		}
	}
	return true
}

// parted tells settlements on this node from those on others.
func parted(all []txGroup) (here, remote []txGroup) {
	for _, g := range all {
		if g.src.remote != nil {
			remote = append(remote, g)
		} else {
			here = append(here, g)
		}
	}
	return here, remote
}

// commitRemote settles deliveries that came from other nodes, when what was published with
// them is durable everywhere. Each node does its part whole or not at all.
func (ch *channel) commitRemote(settled []txGroup) error {
	var nodes []*relayChannel
	for _, g := range settled {
		g.src.remote.settle(g.ranges, g.how)
		if !slices.Contains(nodes, g.src.remote) {
			nodes = append(nodes, g.src.remote)
		}
	}
	for _, rc := range nodes {
		if rc.over() {
			continue // its deliveries are back in their queues
		}
		if _, err := rc.call(&amqp.TxCommit{}, false); err == errUnanswered {
			return partialTx()
		} else if err != nil {
			return err
		}
	}
	return nil
}

// txRollback drops what was published and makes settled tags outstanding again.
func (ch *channel) txRollback(*amqp.TxRollback) error {
	if ch.tx == nil {
		return amqp.PreconditionFailed(amqp.MethodTxRollback, "channel is not transactional")
	}
	o := &ch.c.out
	o.mu.Lock()
	for _, s := range ch.tx.settled {
		ch.unacked.list[ch.unacked.find(s.tag)].held = false
	}
	o.mu.Unlock()
	ch.tx = &transaction{}
	ch.send(&amqp.TxRollbackOk{})
	return nil
}

// txGroup is a run of deliveries of one source that are settled in one way.
type txGroup struct {
	src    *source
	how    queue.Settlement
	ranges []store.Range
}

// releaseHeld takes the transaction's tags out of the outstanding ones, in the
// order in which they were settled.
func (ch *channel) releaseHeld(tx *transaction) (groups []txGroup) {
	o := &ch.c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, s := range tx.settled {
		d := ch.unacked.take(ch.unacked.find(s.tag))
		if d.src.counted {
			ch.counted.Add(-1)
		}
		if s.how == queue.Ack {
			ch.counts[Ack]++
		}
		r := store.Range{From: d.seq, To: d.seq}
		if k := len(groups); k > 0 && groups[k-1].src == d.src && groups[k-1].how == s.how {
			groups[k-1].ranges = append(groups[k-1].ranges, r)
			continue
		}
		groups = append(groups, txGroup{src: d.src, how: s.how, ranges: []store.Range{r}})
	}
	return groups
}

// commit applies the gathered publishes and the settlements with every queue
// involved locked, in one group of the log.
func (t *batch) commit(settled []txGroup) store.LSN {
	t.comeHome()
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
	delayed := t.delayedExchanges()
	for _, d := range delayed {
		d.mu.Lock()
	}
	group := t.b.store.Begin()
	t.log = group
	for i := range t.touched {
		t.touched[i].q.publishLocked(t, t.touched[i].first)
	}
	for _, g := range settled {
		g.src.queue.settleLocked(t, []queue.Held{{Consumer: g.src.consumer.core(), Ranges: g.ranges}}, g.how)
	}
	for i := range t.held {
		t.held[i].exchange.hold(t, t.held[i:i+1])
	}
	lsn := group.End()
	t.log = t.b.store
	t.held = emptied(t.held)
	for _, d := range delayed {
		d.mu.Unlock()
	}
	for _, q := range queues {
		q.mu.Unlock()
	}
	return lsn
}

// lockAll locks queues in their order, as lockFor does for a publish, and holds none
// while it waits.
func lockAll(queues []*localQueue, u use) {
	for i := 0; i < len(queues); i++ {
		queues[i].mu.Lock()
		if s := queues[i].seal; s != nil && s.forbids&u != 0 && queues[i].b.ending.Err() == nil {
			b := queues[i].b
			for ; i >= 0; i-- {
				queues[i].mu.Unlock()
			}
			s.wait(b)
		}
	}
}

// delayedExchanges lists those that are to keep messages of the batch, each once,
// in the order in which they are locked.
func (t *batch) delayedExchanges() []*delayedExchange {
	delayed := make([]*delayedExchange, len(t.held))
	for i := range t.held {
		delayed[i] = t.held[i].exchange
	}
	slices.SortFunc(delayed, func(a, b *delayedExchange) int { return cmp.Compare(a.id, b.id) })
	return slices.Compact(delayed)
}
