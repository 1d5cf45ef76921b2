package amqp10

import (
	"maps"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp10/frame"
)

// A JMS client is treated differently where RabbitMQ's behaviour would hang it or lose its messages. It is recognized by
// capabilities that RabbitMQ's own clients do not use: soleConnection for a connection, and a kind of destination for a link.

func namesDestination(t *frame.Terminus) bool {
	return kindOf(t) != notJMS || has(t, "temporary-queue")
}

// withGroups adds the argument of a queue that obeys JMSXGroupID.
func withGroups(arguments amqp.Table) amqp.Table {
	return arguments.With("x-jms-groups", amqp.Bool(true))
}

// releasePrefetched handles an end or a close like a detach of the JMS receivers, unless it has an error. Such a client has
// settled all that its application has seen, so the rest must not count towards a delivery limit. Whatever fails here is
// left to the end of the session.
func releasePrefetched(f *frame.Frame, sessions ...*session) {
	var links []*outLink
	for _, s := range sessions {
		if s == nil || s.ended {
			continue
		}
		for _, tag := range slices.Sorted(maps.Keys(s.consumers)) {
			links = append(links, s.consumers[tag])
		}
	}
	prefetches := func(l *outLink) bool { return l.jms && !l.noAck && l.temporary == "" }
	if f.Cause() != nil || !slices.ContainsFunc(links, prefetches) {
		return
	}
	for _, l := range links { // all of them first, so that none gets what another gives back
		if prefetches(l) {
			_ = l.handOver()
		}
		_ = l.stopConsumer()
	}
	tags := map[*session][]protocol.TagRange{}
	for _, l := range links {
		if prefetches(l) {
			tags[l.s] = append(tags[l.s], l.takeDeliveries()...)
		}
	}
	for _, s := range sessions {
		if s != nil {
			_ = s.settle(tags[s], protocol.Release)
		}
	}
}

// returnsPrefetched reports whether a disposition without a failure is taken to return what a JMS application has not
// seen, which must not wait for a retry. Without transactions, Qpid JMS also releases the message of a listener that throws.
func (s *session) returnsPrefetched(d *frame.Disposition) bool {
	if !s.transacts {
		return false
	}
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	return slices.ContainsFunc(s.unsettled.span(d.First, d.Last), func(d sent) bool { return d.link != nil && d.link.jms })
}
