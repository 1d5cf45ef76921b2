package queue

import (
	"cmp"
	"errors"
	"slices"
)

// A view is the part of a queue that passes a filter. Consumers with the same filter share one, and a browser has
// its own. A view tests each message once: a new one as it is published, and the backlog in a scan (view_scan.go).
// So a requeue costs no read, and neither does the depth at which a match lies. Views are not logged or replicated.
//
//	entries   . . m . . . m m . . ? ? ? ? ? ? ? . m . . m
//	                              ^ cursor      ^ end

// MaxViews limits the distinct filters and the browsers of a queue, because a publish may be tested for all.
const MaxViews = 1000

// maxListed limits the chunks of matches, of about 50 bytes each, that a queue's views list ahead of their consumers.
const maxListed = 1 << 16

// ErrTooManyViews is returned by Subscribe for a consumer that would exceed MaxViews.
var ErrTooManyViews = errors.New("queue has too many selectors and browsers")

// views exists while a queue has a view.
type views struct {
	all      []*view
	filters  filterSet[*view]
	browsers []*Consumer // they are not among Queue.consumers
	hits     []*view     // those that the message being added passes
	woken    []*view     // those that may have a message for their idle consumers
	aside    []*Consumer // scratch space for dispatchViews
	reading  *view       // the one that the queue has last stalled for, or nil if that was for something else
	awaited  uint64      // see Queue.Awaited
	turns    uint64      // the last Consumer.turn

	inLine      bool // a consumer with a view may be waiting in the rotation
	dispatchDue bool
	scanDue     bool
	scanning    bool
}

type view struct {
	owner       *views
	filter      Filter // nil passes all
	probe       Probe  // of filter, or nil
	browsed     SeqSet // see Consumer.Browsed
	browses     bool
	woken       bool
	users       int
	idle        consumerList // its consumers that have room, but no message
	levels      []*matches   // highest first
	last        uint64       // the newest match
	cursor, end uint64       // the entries in between are yet to be tested
}

// complete reports whether all entries have been tested.
func (v *view) complete() bool { return v.cursor >= v.end }

// openView gives c its view, if it needs one.
func (q *Queue) openView(c *Consumer) error {
	if c.Filter == nil && !c.Browses {
		return nil
	}
	if q.ring.views == nil {
		q.ring.views = new(views)
	}
	vs := q.ring.views
	i := slices.IndexFunc(vs.all, func(v *view) bool { return !c.Browses && !v.browses && v.filter.Key() == c.Filter.Key() })
	switch {
	case i >= 0:
		c.view = vs.all[i]
	case len(vs.all) >= MaxViews:
		return ErrTooManyViews
	default:
		c.view = &view{owner: vs, filter: c.Filter, browses: c.Browses, browsed: c.Browsed}
		if q.ring.live > q.ring.count(markNote) {
			c.view.end = q.ring.next
		}
		probing, can := c.Filter.(ProbingFilter)
		if can && !c.view.complete() {
			c.view.probe = probing.Probe()
		}
		vs.all = append(vs.all, c.view)
		vs.filters.add(c.view, c.Filter)
	}
	c.view.users++
	return nil
}

// closeView undoes openView for a consumer that has left the rotation.
func (q *Queue) closeView(c *Consumer) {
	v, vs := c.view, q.ring.views
	c.view = nil
	if v.users--; v.users > 0 {
		return
	}
	v.levels = nil
	vs.filters.remove(v)
	vs.browsers = slices.DeleteFunc(vs.browsers, func(other *Consumer) bool { return other == c })
	if vs.all = slices.DeleteFunc(vs.all, func(other *view) bool { return other == v }); len(vs.all) == 0 {
		q.ring.views = nil
	}
}

// subscribeBrowser is Subscribe for a browser, to which exclusive and single active consumers do not apply.
func (q *Queue) subscribeBrowser(now int64, c *Consumer, fx *Effects) error {
	if err := q.openView(c); err != nil {
		return err
	}
	q.ring.views.browsers = append(q.ring.views.browsers, c)
	q.Touch(now)
	q.noteAsking(c)
	q.rotation.join(c)
	q.rotation.checkLimit(c)
	q.dispatch(now, fx)
	return nil
}

// subscribers returns a new list of the consumers and the browsers.
func (q *Queue) subscribers() []*Consumer {
	if q.ring.views == nil {
		return slices.Collect(q.consumers.All)
	}
	return append(slices.Collect(q.consumers.All), q.ring.views.browsers...)
}

// Examine shows the consumers' filters the content header of the message that is published next. If any consumer has
// a filter or browses, it must precede each Publish or Offer.
func (q *Queue) Examine(now int64, header []byte) {
	if q.ring.views != nil {
		q.ring.views.test(header, now)
	}
}

// test sets hits for a new message.
func (vs *views) test(header []byte, now int64) {
	vs.hits = vs.filters.match(vs.hits[:0], header, now)
}

// added records that the tested message has become entry seq.
func (vs *views) added(q *Queue, seq uint64, level uint8) {
	for _, v := range vs.hits {
		if !v.saturated() {
			v.add(&q.ring, seq, level)
			v.sweep(q)
			continue
		}
		if v.complete() {
			v.cursor = seq
		}
		v.end = seq + 1
	}
}

// saturated reports whether the view has its share of maxListed, and no consumer that waits for more. Further matches are
// then left to a later scan.
func (v *view) saturated() bool {
	listed := 0
	for _, m := range v.levels {
		listed += len(m.order)
	}
	return listed*len(v.owner.all) > maxListed && v.idle.first == nil
}

// has reports whether entry seq is known to pass the filter.
func (v *view) has(seq uint64, level uint8) bool {
	i, found := v.find(level)
	return found && v.levels[i].has(seq)
}

// renumbered records that the entry old has become entry seq.
func (vs *views) renumbered(r *ring, old *numbered, seq uint64, level uint8) {
	for _, v := range vs.all {
		if v.has(old.seq, old.level) {
			v.add(r, seq, level)
		} else if old.seq >= v.cursor && old.seq < v.end {
			v.end = seq + 1
		}
	}
}

// returned records that the slots in set of chunk num have become ready.
func (vs *views) returned(num, set uint64) {
	for _, v := range vs.all {
		for _, m := range v.levels {
			if m.enlist(num, set) {
				v.wake()
			}
		}
	}
}

// find returns the index of a level's matches, or the index at which to insert them.
func (v *view) find(level uint8) (int, bool) {
	return slices.BinarySearchFunc(v.levels, level, func(m *matches, level uint8) int { return cmp.Compare(level, m.level) })
}

// add records that the live entry seq passes the filter.
func (v *view) add(r *ring, seq uint64, level uint8) {
	if v.browsed != nil && v.browsed.Has(seq) {
		return
	}
	i, found := v.find(level)
	if !found {
		v.levels = slices.Insert(v.levels, i, &matches{level: level, sets: map[uint64]matchSet{}})
	}
	v.last = max(v.last, seq)
	v.levels[i].add(seq)
	if v.browses || r.isReady(seq) {
		v.levels[i].enlist(seq>>slotBits, 1<<(seq&slotMask))
		v.wake()
	}
}

// wake makes the next dispatch look for messages for the idle consumers.
func (v *view) wake() {
	if vs := v.owner; !v.woken && v.idle.first != nil {
		v.woken, vs.dispatchDue, vs.woken = true, true, append(vs.woken, v)
	}
}

// sweep frees the memory of matches that have left. It must not run while entries are being renumbered.
func (v *view) sweep(q *Queue) {
	for _, m := range v.levels {
		m.sweep(q)
	}
}
