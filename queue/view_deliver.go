package queue

import (
	"cmp"
	"slices"

	"amqpd/store"
)

// browseStep is about the most bytes that one dispatch gives to browsers. Each gets its own copy of a message, and their
// gates close only once that is written.
const browseStep = 4 << 20

// dispatchViews is dispatchAsOf for a queue with views. Each consumer in turn gets its own next message. One whose
// view has none becomes idle, and costs nothing until that changes. One whose message cannot be delivered yet
// steps aside for the others.
func (q *Queue) dispatchViews(now, asOf int64, fx *Effects) {
	vs := q.ring.views
	awaited, left := vs.awaited, stepEntries
	vs.awaited = 0
	for q.wakeViews(); left > 0 && !q.suspended; q.wakeViews() {
		c := q.rotation.front()
		if c == nil {
			c = q.nextBrowser()
		}
		if c == nil {
			vs.inLine = q.rotation.stopped()
			break
		}
		seq := q.nextFor(c)
		if seq == 0 && c.view != nil {
			q.rotation.leave(c, idle)
			vs.scanDue = vs.scanDue || !c.view.complete()
			continue
		}
		if seq != 0 && q.ring.at(seq).expired(asOf) {
			if q.skipExpired(c, seq, fx) {
				left--
				continue
			}
		} else if seq != 0 && q.mayDeliver(now, c, seq, fx) {
			if c.Browses {
				left -= min(int(q.ring.at(seq).size)/(browseStep/stepEntries), left)
			} else if q.hasStickyGroups() && q.serveHolder(now, seq, fx) {
				left--
				continue
			}
			q.deliverEntry(now, c, seq, fx)
			continue
		}
		if !vs.inLine { // all others wait for the same head
			break
		}
		q.rotation.leave(c, full)
		vs.aside = append(vs.aside, c)
	}
	for _, c := range vs.aside {
		q.rotation.rejoin(c)
	}
	clear(vs.aside)
	vs.aside = vs.aside[:0]
	// A message that has just become safe has no effect that would make the leader look at Awaited.
	vs.dispatchDue = left == 0 || q.tables != nil && vs.awaited > awaited
}

// wakeViews returns the idle consumers of the woken views to the rotation, those first that have waited longest.
func (q *Queue) wakeViews() {
	vs := q.ring.views
	if vs == nil || len(vs.woken) == 0 {
		return
	}
	slices.SortStableFunc(vs.woken, func(a, b *view) int { return cmp.Compare(a.idleSince(), b.idleSince()) })
	for _, v := range vs.woken {
		for v.woken = false; v.idle.first != nil; {
			q.rotation.rejoin(v.idle.first)
		}
	}
	vs.woken = vs.woken[:0]
}

func (v *view) idleSince() uint64 {
	if v.idle.first == nil {
		return 0
	}
	return v.idle.first.turn
}

// nextFor returns the next message for c, or 0 if none is known.
func (q *Queue) nextFor(c *Consumer) (seq uint64) {
	if c.view != nil {
		_, seq = q.headOfView(c.view)
	} else if q.ring.ready > 0 {
		seq = q.Head()
	}
	return seq
}

// headOfView returns the first ready match in the queue's order of delivery. It returns nil and 0 if there is none, or
// if an untested entry might precede it.
func (q *Queue) headOfView(v *view) (in *matches, head uint64) {
	for _, m := range v.levels {
		seq := m.first(&q.ring, v.browses)
		if seq != 0 && (in == nil || q.overtakes(m.level, seq, in.level, head)) {
			in, head = m, seq
		}
		if in != nil && !q.kind.moves {
			break
		}
	}
	if in != nil && !v.complete() && (head >= v.cursor || q.outranked(int(in.level))) {
		return nil, 0
	}
	return in, head
}

// overtakes reports whether entry seq of a quorum queue goes before the entry other, whose level has a higher number.
func (q *Queue) overtakes(level uint8, seq uint64, otherLevel uint8, other uint64) bool {
	if q.strict {
		return strictRanks[level] > strictRanks[otherLevel]
	}
	return level == returnedLevel || otherLevel == highLevel && !q.highFirst(q.turn, other, seq)
}

// outranked reports whether a level that goes before the given one has a ready entry.
func (q *Queue) outranked(level int) bool {
	if !q.kind.moves {
		return q.ring.top() > level
	}
	if q.strict {
		return q.ring.ready > 0 && strictRanks[q.headLevel()] > strictRanks[level]
	}
	ls := q.ring.levels
	return level != returnedLevel && ls.has(returnedLevel) || level == normalLevel && ls.has(highLevel)
}

// mayDeliver reports whether message seq is below the ceiling, safe and readable, and asks for that if not.
func (q *Queue) mayDeliver(now int64, c *Consumer, seq uint64, fx *Effects) bool {
	const ceilingStep = 4096 // entries, so that not every match waits for the replicas
	switch vs := q.ring.views; {
	case c.Browses:
	case seq >= q.ceiling:
		if c.view != nil {
			vs.awaited = max(vs.awaited, min(c.view.last, seq+ceilingStep)+1)
		}
		return false
	case q.tables != nil && q.unsafe(seq):
		return false
	}
	return fx.keepsInMemory(q.ring.at(seq)) || !q.lacksFor(now, c, seq)
}

// lacksFor is lacks for the next message of c.
func (q *Queue) lacksFor(now int64, c *Consumer, seq uint64) bool {
	cause, first := forDelivery, !q.Stalled()
	if c.view != nil {
		cause = forView
	}
	lacks := q.lacks(q.ring.at(seq), cause, now)
	if lacks && first {
		q.ring.views.reading = c.view
	}
	return lacks
}

// Awaited returns the ceiling that consumers with filters are waiting for, or 0. Their messages may be far behind
// the head, so Held does not tell.
func (q *Queue) Awaited() uint64 {
	if q.ring.views == nil {
		return 0
	}
	return q.ring.views.awaited
}

// skipExpired gets the expired message seq out of c's way, unless the step is over.
func (q *Queue) skipExpired(c *Consumer, seq uint64, fx *Effects) bool {
	switch {
	case !q.spend(fx):
		return false
	case c.Browses:
		q.pass(c.view, seq)
	default:
		size, in := int64(q.ring.at(seq).size), q.ring.chunkOf(seq)
		q.ring.takeAny(in, seq&slotMask)
		q.readyBytes -= size
		q.unackedBytes += size
		q.discard(in, 1<<(seq&slotMask), Expired, fx)
		q.trim(fx)
	}
	return true
}

// pass moves a browser past message seq.
func (q *Queue) pass(v *view, seq uint64) {
	i, _ := v.find(q.ring.at(seq).level)
	v.levels[i].remove(seq)
}

// deliverEntry delivers message seq to c, the front consumer, if its gate is open.
func (q *Queue) deliverEntry(now int64, c *Consumer, seq uint64, fx *Effects) {
	if !q.takeTurn(c) {
		return
	}
	e, d := q.ring.at(seq), grow(&fx.Deliver)
	if c.Browses {
		*d = Delivery{Consumer: c, CopyOf: seq, Pos: e.pos, Size: e.size, Count: e.deliveries, Redelivered: q.mayBeSeen(e, seq)}
		d.Acquired = q.Acquired(seq, e.deliveries)
		d.countDoubt(e.released())
		q.pass(c.view, seq)
		q.rotation.served(c)
		return
	}
	d.Consumer = c
	q.takeHead(d, int(e.level), q.ring.chunkOf(seq), seq&slotMask, c.NoAck, fx)
	q.delivered(now, c)
}

// takeTurn reserves a delivery for the waiting consumer c, or makes it gated.
func (q *Queue) takeTurn(c *Consumer) bool {
	if c.Gate != nil && !c.Gate.Take() {
		q.rotation.leave(c, gated)
		return false
	}
	q.ring.views.turns++
	c.turn = q.ring.views.turns
	return true
}

// offerToViews ends Offer in a queue with views. direct says whether m may be handed over at once.
func (q *Queue) offerToViews(now int64, m *Message, direct bool, fx *Effects) {
	for direct && !q.rotation.stopped() {
		c := q.firstTaker()
		if c == nil {
			break
		}
		inLine := q.ring.views.inLine
		if c.state == idle {
			q.rotation.rejoin(c)
			c.group.line.first = c
		}
		if !q.takeTurn(c) {
			continue
		}
		q.handOver(now, c, m, fx)
		q.ring.jump(q.ring.next)
		if c.view != nil && c.state == waiting {
			q.rotation.leave(c, idle)
		}
		q.ring.views.inLine = inLine
		q.dispatch(now, fx)
		return
	}
	q.enqueue(now, m, fx)
	q.dispatch(now, fx)
}

// firstTaker returns the consumer that is next among those that want the tested message and no older one, or nil.
func (q *Queue) firstTaker() (best *Consumer) {
	if c := q.rotation.front(); c != nil && c.view == nil && q.ring.ready == 0 {
		best = c
	}
	for _, v := range q.ring.views.hits {
		if v.browses || v.woken || !v.complete() {
			continue
		}
		for c := v.idle.first; c != nil; c = c.next {
			if best == nil || c.Priority > best.Priority || c.Priority == best.Priority && c.turn < best.turn {
				best = c
			}
			if c.next == v.idle.first || len(q.rotation.groups) == 1 {
				break
			}
		}
	}
	return best
}

// upcomingMatches is Upcoming for views. They share one read, or they would displace each other's messages.
func (q *Queue) upcomingMatches(most int, yield func(store.Pos, uint32) bool) {
	vs := q.ring.views
	first, each := max(slices.Index(vs.all, vs.reading), 0), max(most/2/len(vs.all), 1)
	var spare slots
	for i := range vs.all {
		v, left := vs.all[(first+i)%len(vs.all)], each
		m, _ := q.headOfView(v)
		if m == nil {
			continue
		}
		for _, num := range slices.Sorted(slices.Values(m.order[:min(len(m.order), 4*each)])) {
			set := m.ready(&q.ring, num, v.browses)
			if set == 0 || left == 0 {
				continue
			}
			entries := q.ring.dir[q.ring.find(num)].view(&spare)
			for ; set != 0 && left > 0; set, left = set&(set-1), left-1 {
				if e := &entries[lowest(set)&slotMask]; !yield(e.pos, e.size) {
					return
				}
			}
		}
	}
}
