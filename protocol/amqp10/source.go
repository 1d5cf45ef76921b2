package amqp10

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/amqp10"
	"amqpd/internal/amqp10/frame"
	"amqpd/protocol"
)

// outLink is a link on which the client receives.
type outLink struct {
	*link
	queue, consumer string
	consuming       bool // the broker has the consumer
	noAck           bool // the broker awaits no settlement
	durable         bool // the queue is a durable subscription
	volatile        bool // the queue is a shared subscription that goes with its last consumer
	// forReplies means that its messages come from no queue, so they wait for credit here.
	forReplies     bool
	maxSize        uint64
	defaultOutcome amqp10.Encoded
	filters        []protocol.FilterView

	// conn.mu guards the rest.
	taken   uint64               // deliveries from the broker
	serial  uint64               // of the client's last flow
	echo    bool                 // the client has asked for a flow
	report  *protocol.FlowReport // the answer to that flow, while deliveries wait in front of it
	waiting int                  // deliveries in session.waiting
	replies []delivery           // that wait for credit
	unsent  []protocol.TagRange  // deliveries that the link could not take
}

// open starts the consumer for a source, and changes that to what is in force.
func (l *outLink) open(a *frame.Attach, t *frame.Terminus) (err error) {
	s := l.s
	s.numbers++
	l.consumer = amqp.Cut(fmt.Sprintf("%d.%s", s.numbers, l.name), amqp.MaxShortString)
	l.noAck, l.maxSize, l.defaultOutcome = a.SenderMode == frame.SendSettled, a.MaxMessageSize, slices.Clone(t.DefaultOutcome)
	consume := &amqp.BasicConsume{ConsumerTag: l.consumer}
	switch {
	case t.Address == managementAddress:
		l.forReplies, l.noAck, t.Filter = true, true, nil
	case t.Dynamic && has(t, "rabbitmq:volatile-queue"):
		err = l.openReplies(t)
	case t.Kind == frame.None:
		err = l.findSubscription(a, t, consume)
	default:
		err = l.findQueue(t, consume)
	}
	if err != nil {
		return err
	}
	s.c.mu.Lock()
	s.consumers[l.consumer] = l
	s.c.mu.Unlock()
	s.c.flood.off = s.c.flood.off || t.Address != managementAddress
	if l.forReplies {
		return nil
	}
	consume.Queue, consume.NoAck, consume.Arguments = l.queue, l.noAck, consume.Arguments.With(protocol.CreditArgument, amqp.Bool(true))
	if v := a.Properties.Value().Get("rabbitmq:priority"); !v.Absent() {
		priority, _ := v.Field()
		consume.Arguments = consume.Arguments.With("x-priority", priority)
	}
	err = s.do(consume)
	l.consuming = err == nil
	if err != nil && l.volatile { // a queue that never had a consumer would stay and fill up
		_ = s.do(&amqp.QueueDelete{Queue: l.queue, IfUnused: true})
	}
	if codeOf(err) == amqp.CodePreconditionFailed {
		return frame.Errorf(frame.InvalidField, "%s", errorOf(err).Description)
	}
	return err
}

// openReplies starts direct reply-to.
func (l *outLink) openReplies(t *frame.Terminus) error {
	if !l.noAck {
		return frame.Errorf(frame.InvalidField, "a link for direct replies needs the sender settle mode 'settled'")
	}
	l.forReplies = true
	l.queue, l.stop = l.s.ch.ConsumeReplies(l.consumer)
	t.Address, t.Filter = queueAddress(l.queue), nil
	return nil
}

// findQueue finds or creates the queue of a source, and adds its filters to consume.
func (l *outLink) findQueue(t *frame.Terminus, consume *amqp.BasicConsume) error {
	if t.Dynamic && kindOf(t) == jmsTopic {
		t.Address = temporaryTopic()
	} else if t.Dynamic {
		if err := l.declareTemporary(t); err != nil {
			return err
		}
	}
	a, err := l.s.c.options.parseAddress(t.Address, kindOf(t))
	switch {
	case err != nil:
		return err
	case a.bySubject || !a.isQueue() && !a.v1:
		return frame.Errorf(frame.InvalidField, "'%s' can only be a target", t.Address)
	case !a.isQueue():
		return l.subscribe(a, t, consume)
	}
	if err := l.s.declare(&a, t.Durable > 0); err != nil {
		return err
	}
	l.queue = a.key
	on := onQueues
	if q, _ := l.s.c.links.Describe(l.queue); q.Type == "stream" {
		on, t.Distribution = onStreams, "copy"
	}
	consume.Arguments, err = l.readFilters(t, on)
	if on == onQueues && t.Distribution == "copy" {
		l.noAck, consume.Arguments = true, consume.Arguments.With(protocol.BrowseArgument, amqp.Bool(true))
	}
	t.Distribution = cmp.Or(t.Distribution, "move")
	return err
}

// temporaryTopic returns the address of a fresh key.
func temporaryTopic() string { return "/topic/temporary-" + rand.Text() }

// cancel ends the consumer of a detached link, and gives its deliveries back.
func (l *outLink) cancel() error {
	s := l.s
	if l.consuming {
		if err := s.do(&amqp.BasicCancel{ConsumerTag: l.consumer}); err != nil {
			return err
		}
	}
	s.c.mu.Lock()
	delete(s.consumers, l.consumer)
	tags := slices.Concat(s.unsettled.takeAll(l), s.dropWaiting(l), l.unsent)
	s.c.mu.Unlock()
	s.resume()
	return s.settle(tags, protocol.Release)
}
