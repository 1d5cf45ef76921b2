package broker

import (
	"cmp"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/relaywire"
	"amqpd/internal/broker/queues/seqrange"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

// This file is the queue's side of a failover: the old leader lets go of a channel's consumers, and the
// new one accepts their claims. consumer_failover.go is the client's side.

// serveClaims handles a relaywire.RequestReattach.
func (ch *channel) serveClaims(claims []relaywire.Claim) []relaywire.ClaimResult {
	b, caughtUp := ch.c.b, false
	here := func(id uint64) *localQueue {
		if r := b.queueByID(id); r != nil && r.vhost == ch.c.vhost && !r.lockedFor(ch.c) {
			return r.here()
		}
		return nil
	}
	results := make([]relaywire.ClaimResult, len(claims))
	for i := range claims {
		c := &claims[i]
		if here(c.Queue) == nil && !caughtUp { // the other node may know that the queue has moved here
			_, caughtUp = b.node.CatchUp(), true
		}
		if q := here(c.Queue); q != nil {
			_, results[i] = ch.acceptClaim(q, c)
		}
	}
	return results
}

// acceptClaim repeats a claim's settlements, gives its deliveries back and subscribes its consumer. It
// returns the new source of the deliveries.
func (ch *channel) acceptClaim(q *localQueue, c *relaywire.Claim) (src *source, r relaywire.ClaimResult) {
	t := ch.c.batch
	var k *consumer
	var m amqp.BasicConsume
	if m.Parse(c.Consume) == nil && ch.c.authorize(amqp.MethodBasicConsume, read, "queue", q.name) == nil {
		k = ch.newConsumer(q, &m, c.Prefetch)
		k.Since, k.WasActive, k.Credit, src = c.Since, c.Active, cmp.Or(c.Credit, k.Credit), &k.source
		if k.Browses {
			k.Browsed = &relaywire.Browsed{Ranges: c.Browsed}
			k.position.Ranges = slices.Clone(c.Browsed)
		}
	} else {
		src = ch.newSource(q, nil, q.countsAgainstLimit())
	}
	q.lockFor(toReattach)
	if r.Accepted = !q.gone; r.Accepted {
		if r.Void = !q.recognizes(c); !r.Void {
			ch.giveBack(src, c.Held, q.claim(t, k, c, &r), &r)
		}
		losesPosition := r.Void && len(c.Browsed) > 0
		r.Subscribed = k != nil && !losesPosition && !q.closed() && q.subscribeLocked(t, k) == nil
		if r.Subscribed {
			q.reattached++
		}
		if k != nil {
			q.markReattached(&m)
		}
		t.perform(q)
	}
	q.mu.Unlock()
	if k != nil && !r.Subscribed {
		ch.unlist(k)
	}
	if r.Accepted && c.Durable {
		q.b.awaitDurable(q.b.store.End())
		noted := len(c.Discarded) == 0 || q.awaitFollowers(t, (*mirror.Leader).AwaitPublished) // see commit.awaitRejections
		r.Unsettled = !noted || !q.awaitChanges(t) || r.Unsettled || r.Void
		if q.deposed() && !r.Subscribed && len(c.Held) == 0 {
			r.Accepted = false // nothing is attached, so the next leader can be asked
		}
		r.Unsettled = r.Unsettled || q.deposed()
	}
	return src, r
}

// recognizes reports whether a claim's sequence numbers mean the same messages here. The numbers of
// epoch 0 may be used again after a restart, and a queue without replicas has no claims to expect after one.
func (q *localQueue) recognizes(c *relaywire.Claim) bool {
	if n, known := q.b.state.View().Node(c.Issuer.Node); known && n.Process == c.Issuer.Process {
		return true
	}
	return q.replicated.Load() && !slices.ContainsFunc(slices.Concat(c.Held, c.Acked, c.Discarded, c.Browsed),
		func(r store.Range) bool { return r.From < mirror.FirstNumber(1) })
}

// claim repeats the settlements of c, makes the ready entries that it holds deliveries to k, and returns those in
// ascending order. REQUIRES mu.
func (q *localQueue) claim(t *batch, k *consumer, c *relaywire.Claim, r *relaywire.ClaimResult) []uint64 {
	acked := q.core.SettleAgain(t.now, c.Acked, queue.Ack, &t.fx)
	r.Unsettled = !q.core.SettleAgain(t.now, c.Discarded, queue.Discard, &t.fx) || !acked
	return q.core.Claim(k.core(), q.core.LiveIn(c.Held))
}

// giveBack records which of the held entries were taken for src. On a relay they get new tags; a local
// client's channel still has their slots. REQUIRES the queue's mu.
func (ch *channel) giveBack(src *source, held []store.Range, taken []uint64, r *relaywire.ClaimResult) {
	o := &ch.c.out
	o.Mu.Lock()
	defer o.Mu.Unlock()
	r.FirstTag = ch.unacked.next
	ch.unacked.setTime(ch.c.b.clock())
	for _, some := range held {
		for seq := some.From; seq <= some.To; seq++ {
			if _, found := slices.BinarySearch(taken, seq); !found {
				r.Refused = append(r.Refused, seq)
			} else if ch.c.origin.relayed {
				ch.unacked.push(src, seq, 0)
			}
		}
	}
	slices.Sort(r.Refused)
	if src.counted && ch.c.origin.relayed {
		ch.counted.Add(int64(len(taken)))
	}
}

// moved tells a consumer's connection that the queue has another leader. REQUIRES the queue's mu.
func (k *consumer) moved(t *batch) {
	ending := k.retired.Swap(true)
	switch c := k.ch.c; {
	case c.origin.relayed && ending: // it may be detached already
	case c.origin.relayed:
		t.lock(&c.out)
		if !k.ch.ended {
			c.writeMethod(k.ch.id, movedNotice(k.queue.queueRef))
		}
		t.unlock()
	default:
		c.followMovesSoon()
	}
}

// detachQueues handles a relaywire.RequestDetach: it removes the channel's consumers and deliveries of queues
// that the client's node has found elsewhere. No delivery from them follows the reply.
func (ch *channel) detachQueues(ids []uint64) {
	slices.Sort(ids)
	listed := func(q *localQueue) bool { _, found := slices.BinarySearch(ids, q.id); return found }
	var l leavingSet
	for k := range ch.rotation.All {
		if listed(k.queue) {
			k.retired.Store(true)
			k.queue.counters() // takes the lock, so that a delivery in progress is written first
			ch.unlist(k)
			part := l.of(k.queue)
			part.consumers = append(part.consumers, k)
		}
	}
	o, u := &ch.c.out, &ch.unacked
	o.Mu.Lock()
	for i := u.first; u.live > 0 && i < len(u.list); i++ {
		if src := u.list[i].src; src != nil && src.queue != nil && listed(src.queue) {
			part := l.of(src.queue)
			part.held = seqrange.Append(part.held, u.list[i].seq)
			u.remove(i)
			if src.counted {
				ch.counted.Add(-1)
			}
		}
	}
	o.Mu.Unlock()
	ch.redispatch()
	// This node may not know of the move yet. If it requeued the deliveries now, it would give them to
	// other consumers.
	b := ch.c.b
	if l.list = slices.DeleteFunc(l.list, func(part leaving) bool { return part.queue.deposed() }); len(l.list) > 0 {
		b.workers.detached.Add(func(t *batch) {
			_ = b.node.CatchUp()
			for i := range l.list {
				l.list[i].queue.leave(t, &l.list[i])
			}
		})
	}
}
