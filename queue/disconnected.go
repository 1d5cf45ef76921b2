package queue

import (
	"cmp"
	"slices"
)

// disconnected holds the deliveries of a client whose node the leader has lost, for policy.Settings.DisconnectedTimeout.
// If the node returns in time, the client claims them as after a failover. A single active consumer stays subscribed
// meanwhile, with its gate closed, so that no other overtakes them.
type disconnected struct {
	held    []uint64  // ascending
	active  *Consumer // or nil
	heir    *Consumer // the consumer that has claimed some, or nil
	claimed bool      // the client is back, and until has yet to be brought forward
	since   int64
	until   int64
	next    *disconnected // a later one
}

// claimGrace is how long, in ms, the other channels of a client that is back have for their claims.
const claimGrace = 1000

// awaitReconnect is Leave for consumers that keep their deliveries.
func (q *Queue) awaitReconnect(now int64, l Leaving, fx *Effects) {
	q.useTables(now)
	d := &disconnected{held: q.LiveIn(l.Held), since: now, until: now + q.rules.disconnectedTimeout}
	if slices.Contains(l.Consumers, q.active) {
		d.active = q.active
	}
	q.removeConsumers(now, slices.DeleteFunc(slices.Clone(l.Consumers), func(c *Consumer) bool { return c == d.active }))
	link := &q.tables.disconnected
	for *link != nil {
		link = &(*link).next
	}
	*link = d
	q.dispatch(now, fx)
}

// reclaim takes the deliveries of disconnected clients that are among the ascending seqs, for c.
func (q *Queue) reclaim(c *Consumer, seqs []uint64) (taken []uint64) {
	for d := q.firstDisconnected(); d != nil; d = d.next {
		before := len(taken)
		d.held = slices.DeleteFunc(d.held, func(seq uint64) bool {
			_, found := slices.BinarySearch(seqs, seq)
			if found {
				taken = append(taken, seq)
			}
			return found
		})
		if len(taken) == before {
			continue
		}
		d.claimed, d.heir = true, cmp.Or(c, d.heir)
		if d.active != nil {
			q.credit(d.active, min(len(taken)-before, d.active.unacked))
		}
	}
	return taken
}

// endDisconnected requeues the deliveries that were not claimed in time. Their clients are not at fault.
func (q *Queue) endDisconnected(now int64, fx *Effects) {
	var held []uint64
	l := Leaving{Uncounted: true}
	for link := &q.tables.disconnected; *link != nil; {
		d := *link
		if d.claimed {
			d.claimed, d.until = false, min(d.until, now+claimGrace)
		}
		if now < d.until && len(d.held) > 0 {
			link = &d.next
			continue
		}
		*link, held = d.next, append(held, d.held...)
		if d.active == nil {
			continue
		}
		l.Consumers = append(l.Consumers, d.active)
		if d.heir != nil && d.heir.state == standby { // the oldest succeeds
			q.consumers.MoveToFront(&d.heir.link, d.heir)
		}
	}
	slices.Sort(held)
	for _, seq := range held {
		l.Held = appendSeq(l.Held, seq)
	}
	if len(l.Held)+len(l.Consumers) > 0 {
		q.Leave(now, l, fx)
	}
}

// shorten applies a lowered timeout to the list that begins with d, which may be nil.
func (d *disconnected) shorten(timeout int64) {
	for ; d != nil; d = d.next {
		d.until = min(d.until, d.since+timeout)
	}
}

// deadline is the part of Queue.Deadline for the list that begins with d, which may be nil.
func (d *disconnected) deadline() (due int64) {
	for ; d != nil; d = d.next {
		if d.claimed {
			return 1
		}
		due = sooner(due, d.until)
	}
	return due
}

func (q *Queue) firstDisconnected() *disconnected {
	if q.tables == nil {
		return nil
	}
	return q.tables.disconnected
}
