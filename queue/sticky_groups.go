package queue

import "slices"

// A sticky group is a message group of JMS: while a consumer holds any of its messages, the others go to that consumer too.
// So one transaction can take several, which the groups of message_groups.go rule out.
//
// The messages are ready like any other. One whose turn comes while its holder cannot take it is parked, with markBlocked,
// and so are the later ones. Each delivery, return or departure in the group makes the oldest parked message ready again,
// and so does a holder that has room again. So a group with parked messages always has a held or a ready one.

// stickyTable has the sticky groups that have held or parked messages.
type stickyTable struct {
	of      map[uint64]*stickyGroup // by the group's hash
	held    map[uint64]bool         // by sequence number
	starved []*stickyGroup          // they wait for their holder to have room
}

type stickyGroup struct {
	holder  *Consumer // nil if held is 0
	held    int
	parked  heap // may list messages that have left
	starved bool
}

// hasStickyGroups reports whether any message may have to go to a certain consumer.
func (q *Queue) hasStickyGroups() bool { return q.tables != nil && len(q.tables.sticky.of) > 0 }

// stick records that c, which is nil for Get, holds message seq. REQUIRES: q.tables is set.
func (q *Queue) stick(c *Consumer, seq uint64) {
	if !q.rules.sticky || c == nil {
		return
	}
	t, group := &q.tables.sticky, q.ring.detailsOf(seq).group.get(seq)
	if group == 0 {
		return
	}
	if t.of == nil {
		t.of, t.held = map[uint64]*stickyGroup{}, map[uint64]bool{}
	}
	g := t.of[group]
	if g == nil {
		g = new(stickyGroup)
		t.of[group] = g
	}
	if !t.held[seq] { // a client that was disconnected claims what it still holds
		g.held++
	}
	g.holder, t.held[seq] = c, true
	q.unpark(g)
}

// unstick records that message seq has left the queue or was returned.
func (q *Queue) unstick(group, seq uint64) {
	t := &q.tables.sticky
	g := t.of[group]
	if g == nil {
		return
	}
	if t.held[seq] {
		delete(t.held, seq)
		g.held--
	}
	q.unpark(g)
	if g.held > 0 {
		return
	}
	g.holder = nil
	if q.oldestParked(g) == 0 {
		delete(t.of, group)
	}
}

// oldestParked returns 0 if no message is parked.
func (q *Queue) oldestParked(g *stickyGroup) uint64 {
	for ; len(g.parked) > 0; g.parked.pop() {
		if q.ring.marked(g.parked[0], markBlocked) {
			return g.parked[0]
		}
	}
	return 0
}

func (q *Queue) unpark(g *stickyGroup) {
	if seq := q.oldestParked(g); seq != 0 {
		g.parked.pop()
		q.ring.unmark(seq, markBlocked)
		q.ring.backOne(seq)
	}
}

// feedStarved unparks a message for each group whose holder has room again.
func (q *Queue) feedStarved() {
	t := &q.tables.sticky
	t.starved = slices.DeleteFunc(t.starved, func(g *stickyGroup) bool {
		g.starved = g.holder != nil && g.holder.state != waiting && g.holder.state != idle
		if !g.starved {
			q.unpark(g)
		}
		return !g.starved
	})
}

// serveHolder gives the deliverable message seq to the holder of its group, or parks it. It returns false, without doing
// anything, if any consumer may have it.
func (q *Queue) serveHolder(now int64, seq uint64, fx *Effects) bool {
	t := &q.tables.sticky
	g := t.of[q.ring.detailsOf(seq).group.get(seq)]
	if g == nil {
		return false
	}
	c, level, oldest := g.holder, q.ring.at(seq).level, q.oldestParked(g)
	switch {
	case oldest != 0 && oldest < seq:
	case c == nil:
		return false
	case c.view != nil && !c.view.has(seq, level):
	case q.rotation.jumpLine(c):
		d := grow(&fx.Deliver)
		d.Consumer = c
		q.takeHead(d, int(level), q.ring.chunkOf(seq), seq&slotMask, false, fx)
		q.delivered(now, c)
		return true
	case !g.starved:
		g.starved, t.starved = true, append(t.starved, g)
	}
	q.ring.takeAny(q.ring.chunkOf(seq), seq&slotMask)
	q.ring.mark(seq, markBlocked)
	g.parked.push(seq)
	return true
}

// forgetParked prepares a purge, which removes all parked messages.
func (t *stickyTable) forgetParked() {
	for _, g := range t.of {
		g.parked = nil
	}
}
