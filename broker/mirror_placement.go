package broker

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"

	"amqpd/cluster/meta"
	"amqpd/mirror"
	"amqpd/policy"
	"amqpd/queue"
	"amqpd/store"
)

// Where the queues of a cluster are. Placements (cluster/meta) say which node leads a queue and
// which ones have a copy; here this node becomes that:
//
//	not here ◄──► follower ◄──► localQueue
//	    Part.Delete      lead, depose

// locate notes where a queue is, and tells whether it is here.
func (b *Broker) locate(r *queueRef) (here bool) {
	if b.cluster == nil {
		return true
	}
	view := b.state.View()
	n, led, placed := view.HomeOf(r.id)
	if n == nil {
		return !placed
	}
	r.place.Store(&place{node: n.ID, led: led})
	p, _ := view.Placement(r.id)
	r.copied.Store((p.InSync | p.Target).Len() > 1)
	// Any node with a copy may lead next. So nobody serves a queue without a leader,
	// unless this node alone has it.
	return n.ID == b.id && (led || p.InSync.Len() == 1)
}

// relocateAll follows placements that have changed. REQUIRES definitions.
func (b *Broker) relocateAll(t *batch, placed []*meta.Placement) {
	if len(placed) == 0 {
		return
	}
	refs := make([]*queueRef, 0, len(placed))
	b.forwarders.move()
	for _, p := range placed {
		if r := b.queueByID(p.Queue); r != nil {
			b.forwarders.hold(r)
			refs = append(refs, r)
		}
	}
	for _, r := range refs {
		b.relocate(t, r)
	}
	b.forwarders.moved()
}

// relocate has a queue be led from here, or followed, as its placement says. REQUIRES
// definitions.
func (b *Broker) relocate(t *batch, r *queueRef) {
	p, placed := b.state.View().Placement(r.id)
	if !placed {
		return
	}
	b.mirrors.clear(r.id)
	here, q := b.locate(r), r.here()
	switch {
	case here && q == nil:
		b.lead(t, r)
	case here:
		q.placed(t, p)
	case q != nil:
		q.depose(t)
		fallthrough
	default:
		b.follows(r, p)
	}
	b.mirrors.placed(r.id)
}

// follows has this node follow the leader of a queue if it is to have a copy, or has one.
// REQUIRES definitions.
func (b *Broker) follows(r *queueRef, p *meta.Placement) {
	c := b.mirrors.copyOf(r.id)
	if c == nil {
		if !b.mirrors.mine(p) {
			return
		}
		number := b.mirrors.number(r.id)
		c = b.mirrors.add(&mirror.Copy{Queue: r.id, Number: number, Core: r.newCore(number)})
	}
	b.mirrors.follow(c, p)
}

// lead makes the copy of a queue that is here the queue. REQUIRES definitions.
func (b *Broker) lead(t *batch, r *queueRef) {
	var core *queue.Queue
	var took uint64
	if c := b.mirrors.take(r.id); c != nil {
		core, took = c.Core, c.Horizon
	} else { // it was given up, which says that another node had everything
		core = r.newCore(b.mirrors.number(r.id))
	}
	f := r.found.Load()
	q := newLocalQueue(r, core)
	q.took, q.older, q.expects = took, core.NextSeq(), r.via.Load() != nil
	q.mu.Lock()
	var before QueueCounts // when this node led it the last time
	q.countsLocked(&before)
	before = before.past()
	q.noted = &before
	q.startLeader(t)
	s, _ := settingsOf(r.def.Load(), f)
	core.Touch(t.now)
	core.Configure(t.now, s, &t.fx)
	t.perform(q)
	q.mu.Unlock()
	r.local.Store(q)
	if r.found.Load() != f { // who found that has not seen the queue here
		q.configure(t)
	}
	r.vhost.epoch.Add(1)
}

// startLeader begins to keep copies on other nodes up to date. REQUIRES mu, and definitions or that the queue has
// been here.
func (q *localQueue) startLeader(t *batch) {
	view := q.b.state.View()
	p, placed := view.Placement(q.id)
	self, known := view.Node(q.b.id)
	if !placed || !known {
		return
	}
	q.leader = mirror.Lead(q.core, self.Number, p, q.took)
	q.setSync(t)
	q.leader.Placed(t.now, p, &t.told)
	t.enactLeader(q)
}

// placed takes a newer placement of a queue that is led from here.
func (q *localQueue) placed(t *batch, p *meta.Placement) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.gone, q.leader == nil && (p.InSync|p.Target).Len() == 1 && q.core.NextSeq() < mirror.FirstNumber(1):
		return // and it never had copies, whose numbers must not come again
	case q.leader == nil:
		q.startLeader(t)
	default:
		if q.leader.Steered() { // perhaps until now, because the policy is another one
			q.setSync(t)
		}
		q.leader.Placed(t.now, p, &t.told)
		t.enactLeader(q)
	}
	q.leader.Apply(t.now, &t.fx)
	t.perform(q)
}

// depose makes the queue a copy, because another node is to lead it. REQUIRES definitions.
func (q *localQueue) depose(t *batch) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.gone, q.moved = true, true
	horizon := q.core.Delivered()
	if q.leader != nil {
		horizon = q.leader.Horizon()
		for _, w := range q.leader.Abandon() {
			w := w.(*copyWait)
			w.refuse()
			t.answered = append(t.answered, w.answers)
		}
		q.leader = nil
	}
	q.shut()
	q.dropLetters(t)
	q.dropMending()
	q.core.Follow(&t.fx)
	q.dropTransient(t)
	consumers := t.fx.Cancelled
	for _, k := range consumers {
		k.Owner.(*consumer).moved(t)
	}
	t.released = append(t.released, t.fx.Release...)
	t.fx.Reset()
	q.noteLocked()
	q.b.changes.forget(q)
	q.b.timers.cancel(&q.timer)
	q.b.mirrors.timers.cancel(&q.leaderTimer)
	q.local.Store(nil)
	q.vhost.epoch.Add(1)
	q.b.mirrors.add(&mirror.Copy{Queue: q.id, Number: q.core.ID(), Core: q.core, Horizon: horizon})
}

// deposed tells whether another node got the lead. An operation that found the queue gone, or empty, has to
// ask that one.
func (q *localQueue) deposed() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.moved
}

// setSync tells the leader how the policy wants copies to catch up. REQUIRES mu.
func (q *localQueue) setSync(t *batch) {
	s, _ := q.settings()
	q.leader.SetSync(s.HASyncMode == "manual", s.HASyncBatchSize, &t.told)
	t.enactLeader(q)
}

// endLeader forgets the copies of a queue that is deleted: nobody waits for them any more.
// REQUIRES mu.
func (q *localQueue) endLeader(t *batch) {
	if q.core.ID() != q.id {
		q.b.store.WriteDefinitions([]store.Change{mirror.ForgetNumber(q.id)})
	}
	if q.leader == nil {
		return
	}
	for _, w := range q.leader.Abandon() {
		t.answered = append(t.answered, w.(*copyWait).answers)
	}
	q.leader = nil
	q.b.mirrors.timers.cancel(&q.leaderTimer)
}

// sendOn has the chain of messages that starts at link first go to the node that leads their queue
// by now. Later ones of the batch are among those for other nodes if they came when it had moved.
func (t *batch) sendOn(r *queueRef, first int32) {
	if t.intake != nil {
		t.astray = true
		return
	}
	for i := first; i >= 0; i = t.links[i].next {
		t.remote = append(t.remote, remoteLink{msg: t.links[i].msg, q: r})
	}
	slices.SortStableFunc(t.remote[t.brought:], func(a, b remoteLink) int { return cmp.Compare(a.msg, b.msg) })
}

// dropTransient drops messages that are in memory alone, from before the queue had copies: a copy
// is in the log. REQUIRES mu.
func (q *localQueue) dropTransient(t *batch) {
	if q.core.Unlogged() == 0 {
		return
	}
	var gone []store.Range
	for e := range q.core.Entries() {
		if e.Pos.Transient() {
			gone = appendSeq(gone, e.Seq)
		}
	}
	q.core.Drop(gone, &t.fx)
}

// placeQueues has the placements of the virtual host's queues follow its policies. Who changes
// policies does that and waits for it. The node that leads the cluster does what is left: for
// queues that were declared meanwhile, and where who changed policies has gone.
func (v *vhost) placeQueues() {
	if v.b.cluster == nil {
		return
	}
	v.applying.Lock()
	defer v.applying.Unlock()
	for v.placementsDue.Swap(false) {
		ps := v.policies.Load()
		commands := v.b.state.View().Aims(v.name, atOnce, func(q *meta.Queue) (ordinary, operator *policy.Policy) {
			f := &found{}
			if r := v.queue(q.Name); r != nil {
				f = r.found.Load()
			}
			if f.by != ps {
				f = ps.find(q.Name, kindOf(q.Arguments).Target())
			}
			return f.ordinary, f.operator
		})
		for _, c := range commands {
			c.Policies = ps.sum
			_, err := v.b.agreement.propose(proposal{who: itself, command: c})
			switch {
			case err == nil:
				continue
			case errors.Is(err, meta.ErrChanged): // then there is more to do
			case !errors.Is(err, meta.ErrNotFound): // or the virtual host is gone
				v.b.log.Warn("copies of queues do not follow the policies yet", slog.String("vhost", v.name), slog.Any("error", err))
				v.placementsDue.Store(true)
				return
			}
			break
		}
	}
}
