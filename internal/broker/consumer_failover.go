package broker

import (
	"encoding/json"
	"iter"
	"maps"
	"slices"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/peers/relaywire"
	"amqpd/internal/broker/queues/seqrange"
	"amqpd/internal/broker/timer"
	"amqpd/internal/policy"
	"amqpd/queue"
)

// When a queue gets another leader, the client's node reattaches the client there, so the client
// notices only a pause. It claims what the client holds, repeats its latest settlements and subscribes
// its consumers. The same happens if only the connection between the nodes was lost.
//
//	source ─ stale ─► strand ─► stranded ─► reattach ─► claim ─► new source
//	                                                       └───► lost: delivered again, flagged
//
// Any goroutine may notice a move, but only the client's reader acts on it (followMoves). The new
// leader waits for that before it delivers (queue_takeover.go).
//
// The client gets basic.cancel instead if it asked for x-cancel-on-ha-failover, if an unreplicated
// queue's node is gone, if a browser's position is unknown, or if the queue refuses the consumer.

// subscription holds the parameters needed to start a consumer again.
type subscription struct {
	consume  amqp.BasicConsume
	prefetch uint16             // the channel's prefetch when the consumer started
	since    int64              // when that was, in unix microseconds
	credit   *queue.Credit      // or nil; guarded by out.Mu while the consumer is on a relay
	position *relaywire.Browsed // guarded by out.Mu; nil unless it is a browser
}

// stranded is a consumer, or a queue's deliveries without one, that waits for the queue's next leader.
// It is the source of those deliveries meanwhile.
type stranded struct {
	source
	sub    *subscription // nil if there is no consumer
	from   peer.Process
	fenced bool // see relay.fenced

	durable bool // a commit waits for the settlements
	ended   bool // it is reattached or given up
	settled bool // the settlements have taken effect; valid once ended

	// The outcome, from the claim until channel.release.
	next   *source // nil if the deliveries are lost
	result relaywire.ClaimResult
}

// failover holds a channel's state for changes of leader.
type failover struct {
	waiting []*stranded          // written by the reader under out.Mu
	byTag   map[string]*stranded // those that have a consumer
	retry   *timer.Timer[*batch]
	recent  recentSettlements // guarded by out.Mu

	// restsUntil says, by node ID, when a node that has hung up on a claim may be tried again. A node that is stopping does that
	// for as long as it waits for its own clients, and each lost relay would otherwise start the next attempt at once.
	restsUntil map[string]int64
}

// rest puts off the next attempt to reattach at a node.
func (f *failover) rest(node string, now int64) {
	if f.restsUntil == nil {
		f.restsUntil = map[string]int64{}
	}
	f.restsUntil[node] = now + rejoinPause
}

// rejoinPause is the time between two checks for a new leader, in milliseconds.
const rejoinPause = 50

// stale reports whether the source's queue is no longer where the source has it. REQUIRES out.Mu.
func (s *source) stale() bool {
	if rc := s.remote; rc != nil {
		_, moved := rc.moved[s.ref.id]
		return moved || rc.isLost() || s.ref.home().node != rc.r.node
	}
	return s.detached()
}

// detached reports whether a stale source can have no more deliveries. REQUIRES out.Mu.
func (s *source) detached() bool {
	if rc := s.remote; rc != nil {
		return rc.moved[s.ref.id] || rc.isLost()
	}
	return s.queue != nil && s.queue.here() != s.queue
}

// followed reports whether this node reattaches the source after a move.
func (s *source) followed() bool {
	return s.claimable || s.stranded != nil
}

// sources iterates over the sources that this node reattaches, some of them repeatedly. REQUIRES
// out.Mu.
func (c *conn) sources() iter.Seq2[*channel, *source] {
	return func(yield func(*channel, *source) bool) {
		var last *source
		more := true
		visit := func(ch *channel, s *source) {
			if more && s != nil && s != last && s.followed() {
				last, more = s, yield(ch, s)
			}
		}
		for _, k := range c.lists.consumers {
			visit(k.ch, &k.source)
		}
		for _, ch := range c.lists.channels {
			for _, k := range ch.remote {
				visit(ch, &k.source)
			}
			for _, p := range ch.failover.waiting {
				visit(ch, &p.source)
			}
			for i := range ch.unacked.list {
				visit(ch, ch.unacked.list[i].src)
			}
			for i := range ch.failover.recent.list {
				visit(ch, ch.failover.recent.list[i].src)
			}
		}
	}
}

// followMovesSoon makes the reader call followMoves. It is safe for concurrent use.
func (c *conn) followMovesSoon() {
	if !c.remote.followDue.Swap(true) {
		c.post(func() {
			c.remote.followDue.Store(false)
			c.followMoves()
		})
	}
}

// followMoves reattaches the client to the queues that have moved, as far as they have leaders. Only
// the reader calls it.
func (c *conn) followMoves() {
	c.tasks.AsReader(func() {
		c.strandMoved()
		for _, ch := range c.channels {
			ch.reattach()
		}
	})
}

// strandMoved replaces the connection's stale sources with stranded ones.
func (c *conn) strandMoved() {
	c.remote.movesSeen = c.b.peers.moves.Load()
	affected := map[*channel]struct{}{}
	c.out.Mu.Lock()
	for ch, s := range c.sources() {
		if !s.stale() {
			continue
		}
		affected[ch] = struct{}{}
		if !s.detached() {
			s.remote.noteMoved(s.ref.id)
		}
	}
	for _, r := range c.remote.relays {
		for _, rc := range r.channels {
			if len(rc.moved) > 0 {
				affected[rc.ch] = struct{}{}
			}
		}
	}
	c.out.Mu.Unlock()
	for ch := range affected {
		if c.tasks.putsOffMoves(ch) {
			continue
		}
		for rc := range ch.relayChannels() {
			rc.detachMoved()
		}
		ch.strand()
	}
}

// strand replaces the channel's detached sources with stranded ones.
func (ch *channel) strand() {
	o, f := &ch.c.out, &ch.failover
	known := len(f.waiting)
	bySource, byQueue := map[*source]*stranded{}, map[*queueRef]*stranded{}
	add := func(s *source, sub *subscription) *stranded {
		p := &stranded{sub: sub, from: ch.c.b.issuerOf(s), fenced: s.remote != nil && s.remote.r.fenced}
		p.source = source{ref: s.ref, stranded: p, counted: s.counted, served: s.served, ownTimeout: s.ownTimeout}
		f.waiting, bySource[s] = append(f.waiting, p), p
		return p
	}
	var local []*consumer
	o.Mu.Lock()
	for k := range ch.rotation.All {
		if k.claimable && k.detached() {
			add(&k.source, k.subscription())
			local = append(local, k)
		}
	}
	for tag, k := range ch.remote {
		if k.detached() && !k.deleted {
			add(&k.source, &k.subscription)
			k.remote.forgetLocked(tag)
		}
	}
	ch.replaceSources(func(s *source, _ *outstanding) *source {
		if p := bySource[s]; p != nil && s.claimable {
			return &p.source
		}
		if !s.claimable || !s.detached() {
			return s
		}
		if p := byQueue[s.ref]; p == nil || p.from != ch.c.b.issuerOf(s) {
			byQueue[s.ref] = add(s, nil)
		}
		return &byQueue[s.ref].source
	})
	for _, r := range ch.c.remote.relays {
		if rc := r.channels[ch.id]; rc != nil {
			maps.DeleteFunc(rc.moved, func(_ uint64, detached bool) bool { return detached })
		}
	}
	o.Mu.Unlock()
	for _, k := range local {
		ch.unlist(k)
	}
	for _, p := range f.waiting[known:] {
		if p.sub != nil {
			if f.byTag == nil {
				f.byTag = map[string]*stranded{}
			}
			f.byTag[p.sub.consume.ConsumerTag] = p
		}
	}
}

// issuerOf returns the process that makes a source's deliveries.
func (b *Broker) issuerOf(s *source) peer.Process {
	if s.stranded != nil {
		return s.stranded.from
	}
	if s.remote != nil {
		return peer.Process{Node: s.remote.r.node, Process: s.remote.r.process}
	}
	return b.node.Self()
}

// replaceSources gives each unacknowledged delivery and each recent settlement the source that f
// returns. d is nil for a settlement. REQUIRES out.Mu.
func (ch *channel) replaceSources(f func(s *source, d *outstanding) *source) {
	for i := range ch.unacked.list {
		d := &ch.unacked.list[i]
		if d.src == nil {
			continue
		}
		was := d.src.counted
		switch d.src = f(d.src, d); {
		case d.src.counted && !was:
			ch.counted.Add(1)
		case was && !d.src.counted:
			ch.counted.Add(-1)
		}
	}
	for i := range ch.failover.recent.list {
		r := &ch.failover.recent.list[i]
		r.src = f(r.src, nil)
	}
}

// reattach tries to reattach everything that is stranded on the channel. It gives up what cannot be
// reattached, and schedules another attempt for what has no leader yet.
func (ch *channel) reattach() {
	f, b := &ch.failover, ch.c.b
	if len(f.waiting) == 0 || ch.closing || ch.c.tasks.putsOffMoves(ch) {
		return
	}
	ch.c.batch.tick()
	claims, cutOff := ch.claims(), b.node.CutOff()
	byNode, reached := map[string][]*stranded{}, map[string]bool{}
	reaches := func(q *queueRef, at place) bool {
		if _, tried := reached[at.node]; !tried && at.led && !cutOff {
			reached[at.node] = b.clock() >= f.restsUntil[at.node] && ch.reaches(q)
		}
		return at.led && reached[at.node]
	}
	for _, p := range f.waiting {
		q := p.ref
		switch here, at := q.here(), q.home(); {
		case ch.c.vhost.queue(q.name) != q, p.sub != nil && (p.sub.cancelsOnFailover(q) || p.sub.losesPosition()):
			p.ended = true
		case here != nil:
			ch.shareLimit(p.sub != nil)
			ch.cancelIfAbandoned(p, claims[p])
			p.next, p.result = ch.acceptClaim(here, claims[p])
			p.ended = p.result.Accepted
		case reaches(q, at):
			byNode[at.node] = append(byNode[at.node], p)
		default:
			p.ended = !q.replicated.Load() && (cutOff || !at.led && !p.outlastsItsNode(b))
		}
	}
	for node, some := range byNode {
		if lost := ch.reattachRemote(node, some, claims); lost {
			f.rest(node, b.clock())
		}
	}
	ch.release()
	if len(f.waiting) > 0 {
		if f.retry == nil {
			f.retry = new(timer.New(func(*batch) { ch.c.post(ch.reattach) }))
		}
		b.mirrors.timers.Set(f.retry, b.clock()+rejoinPause)
	}
}

// outlastsItsNode reports whether p waits for the node of its unreplicated queue, which is down. A
// non-durable queue is deleted unless its node returns soon, so the wait for that is bounded too.
func (p *stranded) outlastsItsNode(b *Broker) bool {
	if !p.ref.durable {
		return true
	}
	m := b.node.Member(p.from.Node)
	return p.fenced && (m.Present || b.node.IsSilent(m)) // the member is back before its queues are
}

// cancelsOnFailover reports whether the client asked for basic.cancel at a failover of q. As in
// RabbitMQ, a consumer of a quorum queue continues regardless.
func (s *subscription) cancelsOnFailover(q *queueRef) bool {
	v, _ := s.consume.Arguments.Get("x-cancel-on-ha-failover")
	cancels, _ := v.Bool()
	return cancels && q.kind == policy.Classic
}

// losesPosition reports whether s is a stranded browser that would get messages again from the next leader.
func (s *subscription) losesPosition() bool {
	return s.position != nil && s.position.Unknown
}

// claims returns the claim of everything that is stranded on the channel.
func (ch *channel) claims() map[*stranded]*relaywire.Claim {
	claims := make(map[*stranded]*relaywire.Claim, len(ch.failover.waiting))
	for _, p := range ch.failover.waiting {
		c := &relaywire.Claim{Queue: p.ref.id, Issuer: p.from, Durable: p.durable, Active: p.served}
		if p.sub != nil {
			frame := p.sub.consume.Append(nil, 0)
			c.Consume = frame[amqp.FrameOverhead-1+4 : len(frame)-1] // without the framing and the method ID
			c.Prefetch, c.Since, c.Credit = p.sub.prefetch, p.sub.since, p.sub.credit
			if p.sub.position != nil {
				c.Browsed = slices.Clone(p.sub.position.Ranges)
			}
		}
		claims[p] = c
	}
	ch.c.out.Mu.Lock()
	defer ch.c.out.Mu.Unlock()
	for _, d := range ch.unacked.list {
		if d.src != nil && d.src.stranded != nil {
			c := claims[d.src.stranded]
			c.Held, c.Active = seqrange.Append(c.Held, d.seq), true
		}
	}
	for _, r := range ch.failover.recent.list {
		c := claims[r.src.stranded]
		if c != nil {
			c.AddSettled(r.seqs, r.how)
		}
	}
	return claims
}

// reattachRemote sends the claims for queues that one other node leads. lost means that the node has not answered.
func (ch *channel) reattachRemote(node string, some []*stranded, claims map[*stranded]*relaywire.Claim) (lost bool) {
	if r := ch.c.remote.relays[node]; r != nil {
		r.hurry()
		defer r.urgent.Store(false)
	}
	rc, err := ch.relayTo(amqp.MethodBasicConsume, some[0].ref)
	if err != nil {
		return true
	}
	rc.prepare(rc.prefetch)
	for _, p := range some {
		ch.cancelIfAbandoned(p, claims[p])
	}
	list := make([]*relaywire.Claim, len(some))
	for i, p := range some {
		list[i] = claims[p]
		if p.sub == nil {
			p.next = rc.newSource(p.ref, p.counted)
		} else {
			p.next = &rc.addConsumer(p.ref, p.sub).source
		}
	}
	var results []relaywire.ClaimResult
	reply, err := rc.call(relaywire.Request{Kind: relaywire.RequestReattach, Body: relaywire.ToJSON(list)}, false)
	lost = err != nil || json.Unmarshal(reply.args, &results) != nil || len(results) != len(some)
	for i, p := range some {
		if !lost {
			p.result = results[i]
		}
		if p.ended = p.result.Accepted; p.sub != nil && !p.result.Subscribed {
			rc.forget(p.sub.consume.ConsumerTag)
		}
	}
	return lost
}

// release passes the deliveries of the stranded sources that have ended to their new sources, and
// cancels the consumers that were not subscribed again.
func (ch *channel) release() {
	o, f := &ch.c.out, &ch.failover
	if !slices.ContainsFunc(f.waiting, func(p *stranded) bool { return p.ended }) {
		return
	}
	o.Mu.Lock()
	ch.replaceSources(func(s *source, d *outstanding) *source {
		p := s.stranded
		switch {
		case p == nil || !p.ended:
			return s
		case !p.result.Accepted || p.result.Void || d != nil && p.result.Refuses(d.seq):
			return &source{ref: p.ref}
		case d != nil:
			d.relayTag = p.result.FirstTag
			p.result.FirstTag++
		}
		return p.next
	})
	var ended []*stranded
	f.waiting = slices.DeleteFunc(f.waiting, func(p *stranded) bool {
		if p.ended {
			ended = append(ended, p)
		}
		return p.ended
	})
	o.Mu.Unlock()
	for _, p := range ended {
		if p.settled = p.result.Accepted && !p.result.Unsettled; p.sub == nil {
			continue
		}
		delete(f.byTag, p.sub.consume.ConsumerTag)
		if !p.result.Subscribed && ch.c.caps.cancelNotify {
			ch.send(&amqp.BasicCancel{ConsumerTag: p.sub.consume.ConsumerTag, NoWait: true})
			ch.closeForLostConsumer(p.ref)
		}
	}
	ch.updateView()
	if ch.limit.Load() > 0 {
		ch.redispatch()
	}
}

// cancelStranded cancels the consumer with the given tag if it is stranded. Its deliveries are still
// claimed.
func (ch *channel) cancelStranded(tag string) {
	if p := ch.failover.byTag[tag]; p != nil {
		p.sub = nil
		delete(ch.failover.byTag, tag)
	}
}

// cancelIfAbandoned cancels a stranded consumer without acknowledgements whose client has disconnected, because its deliveries
// would be lost. The reader does not notice a disconnect while it waits for other nodes, so call it after the last wait.
func (ch *channel) cancelIfAbandoned(p *stranded, claim *relaywire.Claim) {
	if p.sub != nil && p.sub.consume.NoAck && !ch.c.connected() {
		ch.cancelStranded(p.sub.consume.ConsumerTag)
		claim.Consume = nil
	}
}

// awaitReattached reattaches the client until done returns true, for at most relayTimeout.
func (c *conn) awaitReattached(done func() bool) bool {
	for late := time.Now().Add(relayTimeout); ; {
		c.followMoves()
		if done() {
			return true
		}
		if time.Now().After(late) || !c.pause() {
			return false
		}
	}
}

// pause waits for rejoinPause. It returns false if the connection closes first.
func (c *conn) pause() bool { return !c.batch.waitFor(c.life.gone, rejoinPause*time.Millisecond) }

// closeForLostConsumer obeys protocol.Client.CloseOnLostConsumer for a consumer of q.
func (ch *channel) closeForLostConsumer(q *queueRef) {
	if s := ch.c.session.Load(); s == nil || !s.client.CloseOnLostConsumer {
		return
	}
	ch.c.post(func() {
		ch.closeWith(amqp.NotFound(amqp.MethodBasicConsume, "the node of %s is unavailable", q.resource()).Because(amqp.CauseUnavailable))
	})
}
