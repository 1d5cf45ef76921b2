package broker

import (
	"cmp"
	"log/slog"
	"slices"

	"amqpd/amqp"
	"amqpd/broker/internal/confirm"
	"amqpd/broker/internal/peer"
	"amqpd/broker/internal/task"
	"amqpd/internal/generation"
	"amqpd/mirror"
	"amqpd/protocol"
	"amqpd/store"
)

// commit is the commit of a transaction, in any protocol. Its outputs are the messages that it publishes, and its inputs
// the deliveries that it settles. Each step begins only when the one before has succeeded:
//
//  1. The inputs are still the client's, no output has lost its queue, and the local queues would take their outputs.
//  2. Other nodes store their outputs.
//  3. This node stores its outputs, and so do their replicas.
//  4. The inputs are settled.
//
// So no input is gone without its outputs. Without replicas, steps 3 and 4 are one atomic group for the local queues.
type commit struct {
	c     *conn
	t     *batch
	parts []*transaction // one for each channel

	inputs []txGroup
	local  []txGroup // those of inputs that are from local queues
	lsn    store.LSN // the end of what it has written to this node's log
}

// commit commits parts, and returns when they are durable or after leaveReply. After any error but protocol.ErrInDoubt nothing has changed.
func (c *conn) commit(parts ...*transaction) error {
	x := commit{c: c, t: c.batch, parts: parts}
	err := x.run()
	for _, tx := range parts {
		if err != nil && err != protocol.ErrInDoubt {
			clear(tx.ch.producers) // their next messages must not wait for these
		}
	}
	if err != nil && c.b.node.MayWarn(0, err.Error()) {
		c.Log().Warn("a commit has failed", slog.Any("error", err))
	}
	return err
}

func (x *commit) run() error {
	if err := x.awaitSpace(); err != nil {
		return err
	}
	if !x.awaitLeaders() {
		return notCommitted("a delivery has gone back to its queue")
	}
	t := x.t
	for _, tx := range x.parts {
		tx.addMessages(t)
		x.inputs = tx.appendGroups(x.inputs)
	}
	for _, g := range x.inputs {
		if g.src.queue != nil {
			x.local = append(x.local, g)
		}
	}
	settled, err := x.publish()
	if err != nil {
		t.refuseAll()
	} else if t.feed.due {
		t.feedTaps()
	}
	t.reportOutcomes()
	t.reset()
	if err != nil && !settled {
		return err
	}
	if !settled {
		x.lsn, _, _ = t.commit(x.local)
	}
	return cmp.Or(x.finishSettling(err == nil), err)
}

// awaitLeaders waits until the inputs are claimed from their queues' current leaders. It returns false if one is lost. The
// commit must then not publish, because the message is delivered again.
func (x *commit) awaitLeaders() bool {
	c := x.c
	if c.origin.relayed || c.b.cluster == nil && !generation.TimeoutCancels.In(c.b.Generation()) {
		return true
	}
	sources := func(match func(*source) bool) (queues []*queueRef) {
		c.out.Mu.Lock()
		defer c.out.Mu.Unlock()
		for _, tx := range x.parts {
			for _, s := range tx.settled {
				if src := tx.delivery(s).src; match(src) {
					queues = append(queues, src.ref)
				}
			}
		}
		return queues
	}
	ready := func() bool {
		return sources(func(s *source) bool { return s.stranded != nil || s.claimable && s.stale() }) == nil
	}
	exists := func(q *queueRef) bool { return c.vhost.queue(q.name) == q }
	return (ready() || c.awaitReattached(ready)) && !slices.ContainsFunc(sources((*source).lost), exists)
}

// publish makes the outputs safe. If it has settled the local inputs with them, they may not be durable yet.
func (x *commit) publish() (settled bool, err error) {
	t := x.t
	if len(t.remote) > 0 {
		if err := x.publishRemote(); err != nil {
			return false, err
		}
	}
	x.lsn, settled, err = t.commit(x.local)
	switch {
	case err != nil && t.forwarded == 0:
		return false, err
	case err != nil, !x.awaitAccepted(), !settled && !x.awaitDurable():
		return settled, protocol.ErrInDoubt
	}
	return settled, nil
}

// publishRemote has other nodes store their outputs, unless the local queues would refuse theirs.
func (x *commit) publishRemote() error {
	t, node := x.t, x.c.b.node
	queues := t.lockAll(nil)
	err := t.check(x.local)
	t.unlockAll(queues)
	if err != nil || len(t.remote) == 0 {
		return err
	}
	home := place{t.remote[0].home().node, true}
	process, moves := node.ProcessOf(home.node), t.b.peers.moves.Load()
	if x.awaitAccepted() {
		return nil
	}
	// A node refuses all or nothing. But another node, or an earlier process of that one, may have stored some.
	uncertain := func(l remoteLink) bool { return !t.msgs[l.msg].refused || t.msgs[l.msg].nodeDown || l.home() != home }
	if slices.ContainsFunc(t.remote, uncertain) || process != node.ProcessOf(home.node) || moves != t.b.peers.moves.Load() ||
		!node.Enabled(peer.FeatureCheckedCommits) {
		return protocol.ErrInDoubt
	}
	return notCommitted("a queue on node '%s' is full, or refuses a message", node.NameOf(home.node))
}

// awaitAccepted forwards the outputs that are left, waits for other nodes and replicas, and reports whether none was nacked
// or has lost its queue.
func (x *commit) awaitAccepted() bool {
	t := x.t
	before := t.forwarded
	t.forward(true)
	first := t.pendingAcks()
	if first != nil { // most commits have no other destination, and so need no goroutine
		t.expect(&ackRequest{c: x.c, lsn: x.lsn, acks: first})
	}
	if t.pendingAcks() != nil {
		t.wait(func() { t.awaitPeers(true) })
	} else {
		t.awaitPeers(true)
	}
	if t.anyRefused() {
		return false
	}
	missed := func(l remoteLink) bool { return !l.isReply() && t.msgs[l.msg].remote.Missed(int(l.msg)) > 0 }
	if !slices.ContainsFunc(t.remote[before:], missed) {
		return true
	}
	err := x.c.catchUp() // this node may not know of the deletion yet
	return err == nil && t.checkRoutes() == nil
}

// awaitDurable waits for this node's disk. It returns false if the store has failed or stops.
func (x *commit) awaitDurable() bool {
	x.t.awaitDurable(max(x.lsn, x.c.b.definedAt()))
	return x.c.b.store.Durable() >= x.lsn
}

// finishSettling settles the inputs that are not from local queues, and waits until all settlements are safe. Unless the
// outputs are accepted, the commit is in doubt whatever it returns.
func (x *commit) finishSettling(accepted bool) error {
	t, safe := x.t, true
	for _, tx := range x.parts {
		tx.release()
	}
	if len(t.deadLetters) > 0 {
		t.wait(t.publishDeadLetters)
	}
	if slices.ContainsFunc(x.local, func(g txGroup) bool { return g.src.ref.replicated.Load() }) {
		safe = x.awaitReplicas()
	}
	if accepted && x.leaveReply() {
		return nil
	}
	if !x.awaitDurable() {
		return protocol.ErrInDoubt
	}
	var relays []*relayChannel
	for _, g := range x.inputs {
		if g.src.part != nil { // a group's offset follows the outputs, and is not part of the commit
			g.src.part.settle(t, g.ranges, g.how)
		} else if rc := g.src.remote; rc != nil && !slices.Contains(relays, rc) {
			relays = append(relays, rc)
			safe = x.settleRemote(rc) && safe
		}
	}
	if !safe || !x.settleMoved() || x.timedOut() {
		return protocol.ErrInDoubt
	}
	return nil
}

// timedOut reports whether another node may have taken back an input since awaitLeaders. Its notice precedes its reply to
// the commit, so a relay leaves the check to the client's node.
func (x *commit) timedOut() bool {
	x.c.out.Mu.Lock()
	defer x.c.out.Mu.Unlock()
	return !x.c.origin.relayed && slices.ContainsFunc(x.inputs, func(g txGroup) bool { return g.src.timedOut })
}

// awaitReplicas waits until the replicas have the local settlements. It returns false if some may never get them, except
// for a queue that has moved; see settleMoved.
func (x *commit) awaitReplicas() bool {
	for i, g := range x.local {
		if i > 0 && g.src.queue == x.local[i-1].src.queue {
			continue
		}
		w := g.src.queue.beginWait(x.t, (*mirror.Leader).AwaitChanges)
		if w == nil {
			continue
		}
		r := &ackRequest{c: x.c, lsn: x.lsn, acks: w.acks, settles: true}
		x.t.expect(r)
		if !r.safe && !g.src.queue.deposed() {
			return false
		}
	}
	return true
}

// ackRequest is a commit's wait for another node, or for the replicas of one queue. This node syncs meanwhile. It implements
// task.Request.
type ackRequest struct {
	c       *conn
	lsn     store.LSN
	acks    *confirm.Acks
	settles bool // the wait is for settlements, which are not sent by themselves
	safe    bool // the result
}

func (r *ackRequest) Send() *task.Signal {
	r.c.b.store.KickFor(r.lsn)
	if r.settles {
		r.c.b.mirrors.flush()
	}
	return &r.acks.Signal
}

func (r *ackRequest) Await() { r.safe = r.c.b.awaitAcks(r.acks, nil) }

// settleRemote commits the inputs of one relay channel. It reports whether they are safe, or left to settleMoved.
func (x *commit) settleRemote(rc *relayChannel) bool {
	var err error
	// A client without tx.select gets that mode on the other node only for this commit. Earlier releases can end it only for AMQP 1.0.
	briefly := !rc.transactional && (x.c.protocol == protocol.AMQP10 || x.c.b.node.Enabled(peer.FeatureCheckedCommits))
	if briefly {
		_, _ = rc.call(&amqp.TxSelect{}, false) // after an error the next call fails too
	}
	repeatable := true
	for _, g := range x.inputs {
		if g.src.remote == rc {
			rc.settle(g.ranges, g.how)
			repeatable = repeatable && g.src.claimable && g.src.ref.hadReplicas.Load()
		}
	}
	if briefly || rc.transactional {
		_, err = rc.call(&amqp.TxCommit{}, false)
	}
	if briefly {
		_, _ = rc.call(&amqp.TxRollback{}, false) // a lost relay has no mode
	}
	return err == nil || err == errRelayLost && repeatable
}

// settleMoved repeats the settlements of queues that have moved during the commit, and reports whether their new leaders
// have them on all replicas. On an extended relay it leaves that to the client's node.
func (x *commit) settleMoved() bool {
	c := x.c
	if c.b.cluster == nil {
		return true
	}
	moved := map[*queueRef]bool{}
	c.out.Mu.Lock()
	for _, g := range x.inputs {
		if (g.src.claimable || g.src.queue != nil) && g.src.stale() {
			moved[g.src.ref] = true
		}
	}
	c.out.Mu.Unlock()
	if c.origin.extended {
		for q := range moved {
			x.parts[0].ch.send(movedNotice(q))
		}
		return true
	}
	if len(moved) == 0 || c.origin.relayed {
		return len(moved) == 0
	}
	c.tasks.AsReader(c.strandMoved)
	var waits []*stranded
	for _, tx := range x.parts {
		for _, p := range tx.ch.failover.waiting {
			if moved[p.ref] && p.ref.hadReplicas.Load() {
				p.durable, waits = true, append(waits, p)
			}
		}
	}
	return c.awaitReattached(func() bool { return !slices.ContainsFunc(waits, func(p *stranded) bool { return !p.ended }) }) &&
		!slices.ContainsFunc(waits, func(p *stranded) bool { return !p.settled })
}
