package broker

import (
	"slices"

	"amqpd/amqp"
	"amqpd/internal/protocol"
	"amqpd/mirror"
)

// finishSettling settles the inputs that are not from local queues, and waits until all settlements are safe. Unless the
// outputs are accepted, the commit is in doubt whatever it returns.
func (x *commit) finishSettling(accepted bool) error {
	t, safe := x.t, true
	for _, tx := range x.parts {
		tx.release()
	}
	if len(t.duties) > 0 {
		t.wait(t.publishDeadLetters)
	}
	if !x.awaitRejections() {
		return protocol.ErrInDoubt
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

// awaitRejections waits until the local inputs that have become dead letters are routed, and the replicas have the notes of
// those that are not settled. It must precede awaitReplicas, because a note that is settled meanwhile is never sent. It returns
// false like awaitReplicas.
func (x *commit) awaitRejections() bool {
	var awaited []*localQueue
	for _, g := range x.local {
		q := g.src.queue
		if !g.deadLetters || slices.Contains(awaited, q) {
			continue
		}
		awaited = append(awaited, q)
		if x.c.awaitLetters(q) != nil || !x.awaitFollowers(q, (*mirror.Leader).AwaitPublished) {
			return false
		}
	}
	return true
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
		if !x.awaitFollowers(g.src.queue, (*mirror.Leader).AwaitChanges) {
			return false
		}
	}
	return true
}

// awaitFollowers reports whether the wait that begin starts has succeeded, or the queue has moved.
func (x *commit) awaitFollowers(q *localQueue, begin func(*mirror.Leader, int64, mirror.Waiter) bool) bool {
	w := q.beginWait(x.t, begin)
	if w == nil {
		return true
	}
	r := &ackRequest{c: x.c, lsn: x.lsn, acks: w.acks, settles: true}
	x.t.expect(r)
	return r.safe || q.deposed()
}

// settleRemote commits the inputs of one relay channel. It reports whether they are safe, or left to settleMoved.
func (x *commit) settleRemote(rc *relayChannel) bool {
	// A client without tx.select gets that mode on the other node only for this commit.
	briefly := !rc.transactional
	if briefly {
		_, _ = rc.call(&amqp.TxSelect{}, false) // after an error the next call fails too
	}
	repeatable := true
	for _, g := range x.inputs {
		if g.src.remote == rc {
			rc.settle(g.ranges, g.how)
			repeatable = repeatable && g.src.ref.hadReplicas.Load()
		}
	}
	_, err := rc.call(&amqp.TxCommit{}, false)
	if briefly {
		_, _ = rc.call(&amqp.TxRollback{}, false) // a lost relay has no mode
	}
	return err == nil || err == errRelayLost && repeatable
}

// settleMoved repeats the settlements of queues that have moved during the commit, and reports whether their new leaders
// have them on all replicas. On a relay it leaves that to the client's node.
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
	if c.origin.relayed {
		for q := range moved {
			x.parts[0].ch.send(movedNotice(q))
		}
		return true
	}
	if len(moved) == 0 {
		return true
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
