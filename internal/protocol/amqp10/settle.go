package amqp10

import (
	"cmp"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp10/frame"
)

// unsettled lists the deliveries that the broker awaits a settlement for, by ID. IDs have 64 bits here, so they do not wrap.
type unsettled struct {
	list []sent
	live int
	next int64

	requeued requeued // by the detach of their links
}

type sent struct {
	id   int64
	tag  uint64
	link *outLink // nil once it is settled
}

// add returns the ID of the next delivery, and lists it unless its tag is 0.
func (u *unsettled) add(l *outLink, tag uint64) uint32 {
	if tag != 0 {
		u.list = append(u.list, sent{u.next, tag, l})
		u.live++
	}
	u.next++
	return uint32(u.next - 1)
}

// take removes the deliveries in a range of IDs, and adds their tags. Its time does not depend on the range's size.
func (u *unsettled) take(tags []protocol.TagRange, first, last uint32) []protocol.TagRange {
	span := u.span(first, last)
	for i := range span {
		tags = u.remove(tags, &span[i])
	}
	u.compact()
	return tags
}

func (u *unsettled) span(first, last uint32) []sent {
	from := u.next + int64(int32(first-uint32(u.next)))
	i, _ := slices.BinarySearchFunc(u.list, from, func(d sent, id int64) int { return cmp.Compare(d.id, id) })
	end := i
	for end < len(u.list) && u.list[end].id <= from+int64(last-first) {
		end++
	}
	return u.list[i:end]
}

// takeAll removes the deliveries of a link, and returns their tags.
func (u *unsettled) takeAll(l *outLink) (tags []protocol.TagRange) {
	for i := range u.list {
		if u.list[i].link == l {
			u.requeued.add(u.list[i].id)
			tags = u.remove(tags, &u.list[i])
		}
	}
	u.compact()
	return tags
}

func (u *unsettled) remove(tags []protocol.TagRange, d *sent) []protocol.TagRange {
	if d.link == nil {
		return tags
	}
	d.link = nil
	u.live--
	return addTag(tags, d.tag)
}

// unsettledRetained is the largest capacity that an empty list keeps.
const unsettledRetained = 4096

func (u *unsettled) compact() {
	if u.live == 0 && cap(u.list) > unsettledRetained {
		u.list = nil
	} else if 2*u.live < len(u.list) {
		u.list = slices.DeleteFunc(u.list, func(d sent) bool { return d.link == nil })
	}
}

// addTag adds a tag to ranges, unless it is 0.
func addTag(tags []protocol.TagRange, tag uint64) []protocol.TagRange {
	if n := len(tags); n > 0 && tags[n-1].Last+1 == tag {
		tags[n-1].Last = tag
	} else if tag != 0 {
		tags = append(tags, protocol.TagRange{First: tag, Last: tag})
	}
	return tags
}

// settling gathers consecutive dispositions with one outcome, so that they lock their queue once.
type settling struct {
	s    *session
	how  protocol.Settlement
	tags []protocol.TagRange
}

func (c *conn) settleGathered() error {
	g := c.settling
	if g.s == nil {
		return nil
	}
	c.settling = settling{tags: g.tags[:0]}
	return g.s.settle(g.tags, g.how)
}

func (s *session) settle(tags []protocol.TagRange, how protocol.Settlement) error {
	if len(tags) == 0 || s.ended {
		return nil
	}
	return s.check(s.ch.SettleRanges(tags, how))
}

// decision is an outcome in the broker's terms.
type decision struct {
	how         protocol.Settlement
	annotations amqp.Table
}

// decide reads a delivery state. final is false for one that is no outcome, which releases.
func decide(state []byte) (d decision, final bool, err error) {
	var f frame.Fields
	f.Reset(state)
	d.how = protocol.Release
	switch f.Kind {
	case frame.KindAccepted:
		d.how = protocol.Ack
	case frame.KindRejected:
		d.how = protocol.Discard
	case frame.KindReleased:
		d.how = protocol.Decline
	case frame.KindModified:
		d.how = protocol.Decline
		if failed, undeliverable := f.Bool(), f.Bool(); undeliverable {
			d.how = protocol.Discard
		} else if failed {
			d.how = protocol.Fail
		}
		annotations := f.Value()
		d.annotations = amqp10.OutcomeHeaders(annotations)
		if due, is := millis(annotations.Get("x-opt-delivery-time")); is {
			d.annotations = d.annotations.With(protocol.RetryAnnotation, amqp.Long(due))
		}
	default:
		return d, false, f.Err()
	}
	return d, true, f.Err()
}

// millis reads a timestamp or an integer. A table would keep only a timestamp's seconds.
func millis(v amqp10.Value) (int64, bool) {
	if v.Code == amqp10.CodeTimestamp {
		return v.Signed(), true
	}
	field, _ := v.Field()
	return field.Int()
}

func (s *session) disposition(f *frame.Frame) error {
	var d frame.Disposition
	if err := d.Read(&f.Fields); err != nil || !d.Receiver { // the broker has settled the client's own messages
		return err
	}
	if len(s.timedOut) > 0 {
		s.later(s.restartTimedOut)
	}
	s.c.coalescing.settled += 1 + int(min(d.Last-d.First, trickleSize))
	tx, state, err := s.c.transactionOf(d.State)
	if err != nil {
		return s.fail(err)
	}
	outcome, final, err := decide(state)
	if outcome.how == protocol.Decline && s.returnsPrefetched(&d) {
		outcome.how = protocol.Release
	}
	switch {
	case err != nil || !final && !d.Settled:
		return err
	case !final:
		return s.settleByDefault(d.First, d.Last)
	case tx != nil:
		tx.settle(s, &d, state, outcome.how)
		return nil
	}
	if err := s.gather(d.First, d.Last, outcome); err != nil || d.Settled {
		return err
	}
	s.send(&frame.Disposition{First: d.First, Last: d.Last, Settled: true, State: state}) // the receiver settles second
	return nil
}

// gather settles a range of deliveries by the end of the read.
func (s *session) gather(first, last uint32, d decision) error {
	c, g := s.c, &s.c.settling
	if g.s != s || g.how != d.how || len(d.annotations) > 0 {
		if err := c.settleGathered(); err != nil && err != errEnded {
			return err
		}
	}
	if len(d.annotations) > 0 {
		return s.modify(s.take(nil, first, last), d)
	}
	if d.how == protocol.Ack && len(c.parked) > 0 {
		s.holdInputs(first, last)
	}
	g.s, g.how, g.tags = s, d.how, s.take(g.tags, first, last)
	return nil
}

func (s *session) take(tags []protocol.TagRange, first, last uint32) []protocol.TagRange {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	return s.unsettled.take(tags, first, last)
}

func (s *session) modify(tags []protocol.TagRange, d decision) error {
	err := s.check(nil)
	for _, r := range tags {
		for tag := r.First; tag <= r.Last && err == nil; tag++ {
			err = s.check(s.ch.Modify(tag, d.how, d.annotations))
		}
	}
	return err
}

// settleByDefault gives deliveries that were settled without an outcome the default of their link.
func (s *session) settleByDefault(first, last uint32) (err error) {
	s.c.mu.Lock()
	span := slices.Clone(s.unsettled.span(first, last))
	s.c.mu.Unlock()
	for _, d := range span {
		if d.link != nil && err == nil {
			outcome, _, _ := decide(d.link.defaultOutcome)
			err = s.gather(uint32(d.id), uint32(d.id), outcome)
		}
	}
	return err
}
