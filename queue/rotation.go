package queue

import "slices"

// rotation picks the next consumer: round-robin among the highest-priority consumers that can take
// a message (amqp-behaviour §5.4).
//
//	groups   [ priority 10 ]  [ priority 0 ]  [ priority -5 ]
//	          line: -           line: c3 c1 c2  line: c9
//	                            ^ top           gated: c4 c7   (full: c5 c6, in no list)
//
// Blocked consumers are in no waiting list (line), so they cost nothing however many there are. An
// unblocked consumer rejoins at the end.
type rotation struct {
	groups []*group     // non-empty groups, highest priority first
	stops  stops        // unless this is 0, nobody's turn comes
	top    int32        // no group before this index has a waiting consumer
	gated  consumerList // consumers blocked by their gate, in the order they blocked
}

// stops is a set of reasons why a queue delivers to nobody.
type stops uint8

const (
	byOperator stops = 1 << iota // see SetPaused
	byRate                       // see rate.go
)

// stop adds or removes a reason to stop.
func (r *rotation) stop(reason stops, on bool) {
	r.stops &^= reason
	if on {
		r.stops |= reason
	}
}

// stopped reports whether the queue is paused or throttled.
func (r *rotation) stopped() bool { return r.stops != 0 }

// group holds the consumers of one priority.
type group struct {
	priority int64
	members  int          // consumers that are waiting, full or gated
	line     consumerList // waiting consumers, the next to be served first
}

// front returns the next consumer in turn, or nil if none is waiting.
func (r *rotation) front() *Consumer {
	for ; !r.stopped() && int(r.top) < len(r.groups); r.top++ {
		if c := r.groups[r.top].line.first; c != nil {
			return c
		}
	}
	return nil
}

// next returns the next consumer whose gate has reserved room, or nil. Consumers whose gate is closed
// move to the gated list.
func (r *rotation) next() *Consumer {
	for {
		c := r.front()
		if c == nil || c.Gate == nil || c.Gate.Take() {
			return c
		}
		r.leave(c, gated)
	}
}

// jumpLine is next for a certain consumer. It reports whether c has room, and has become the first in its line.
func (r *rotation) jumpLine(c *Consumer) bool {
	if c.state != waiting {
		return false
	}
	if c.Gate != nil && !c.Gate.Take() {
		r.leave(c, gated)
		return false
	}
	c.group.line.moveToFront(c)
	return true
}

// served advances the rotation after a delivery to c, the front consumer.
func (r *rotation) served(c *Consumer) {
	if !c.NoAck {
		c.unacked++
	}
	if c.Credit != nil {
		c.Credit.Sent++
	}
	if c.atLimit() {
		r.leave(c, full)
		return
	}
	c.group.line.rotate()
}

// join adds the new consumer c to the waiting list of its group.
func (r *rotation) join(c *Consumer) {
	i, found := r.search(c.Priority)
	if !found {
		r.groups = slices.Insert(r.groups, i, &group{priority: c.Priority})
	}
	c.group = r.groups[i]
	c.group.members++
	r.top = min(r.top, int32(i))
	c.lineUp()
}

// rejoin moves the full, gated or idle consumer c to the end of its waiting list.
func (r *rotation) rejoin(c *Consumer) {
	r.unlink(c)
	if int(r.top) == len(r.groups) || c.group.priority > r.groups[r.top].priority {
		i, _ := r.search(c.group.priority)
		r.top = int32(i)
	}
	c.lineUp()
}

func (c *Consumer) lineUp() {
	c.group.line.push(c)
	c.state = waiting
	if c.view != nil {
		c.view.owner.inLine = true
	}
}

// leave removes c from its waiting list and makes it full, gated or idle.
func (r *rotation) leave(c *Consumer, to consumerState) {
	c.group.line.remove(c)
	switch to {
	case gated:
		r.gated.push(c)
	case idle:
		c.view.idle.push(c)
	}
	c.state = to
}

// checkLimit makes c full if it is in the rotation and at its limit.
func (r *rotation) checkLimit(c *Consumer) {
	if c.group != nil && c.atLimit() {
		r.unlink(c)
		c.state = full
	}
}

// unlink removes c from the list that its state puts it in, if any.
func (r *rotation) unlink(c *Consumer) {
	switch c.state {
	case waiting:
		c.group.line.remove(c)
	case gated:
		r.gated.remove(c)
	case idle:
		c.view.idle.remove(c)
	}
}

// quit removes c from the rotation.
func (r *rotation) quit(c *Consumer) {
	r.unlink(c)
	if c.group.members--; c.group.members == 0 {
		i, _ := r.search(c.Priority)
		r.groups = slices.Delete(r.groups, i, i+1)
		r.top = min(r.top, int32(i))
	}
	c.group = nil
}

// search returns the index of a priority's group, or the index at which to insert it.
func (r *rotation) search(priority int64) (int, bool) {
	return slices.BinarySearchFunc(r.groups, priority, func(g *group, p int64) int {
		switch {
		case g.priority > p:
			return -1
		case g.priority < p:
			return 1
		}
		return 0
	})
}

// consumerList is a circular list of consumers, linked through prev and next.
type consumerList struct{ first *Consumer }

// push adds c at the end.
func (l *consumerList) push(c *Consumer) {
	if l.first == nil {
		l.first, c.prev, c.next = c, c, c
		return
	}
	last := l.first.prev
	last.next, c.prev = c, last
	c.next, l.first.prev = l.first, c
}

// remove unlinks c.
func (l *consumerList) remove(c *Consumer) {
	if c.next == c {
		l.first = nil
	} else {
		c.prev.next, c.next.prev = c.next, c.prev
		if l.first == c {
			l.first = c.next
		}
	}
	c.prev, c.next = nil, nil
}

// moveToFront makes c, which is in the list, the first.
func (l *consumerList) moveToFront(c *Consumer) {
	l.remove(c)
	l.push(c)
	l.first = c
}

// rotate moves the first consumer to the end.
func (l *consumerList) rotate() { l.first = l.first.next }
