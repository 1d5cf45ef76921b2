package amqp10

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp10/frame"
)

// outLink is a link on which the client receives.
type outLink struct {
	*link
	queue, consumer string
	consuming       bool // the broker has the consumer
	noAck           bool // the broker awaits no settlement
	durable         bool // the queue is a durable subscription
	single          bool // its queue has a single active consumer
	replicated      bool // it reads a quorum queue or a stream
	copies          bool // its messages stay in their queue or stream
	startsLate      bool // it reads a stream for a client that looks like Proton for Python; see firstCreditDelay
	// forReplies means that its messages come from no queue, so they wait for credit here.
	forReplies     bool
	consume        *amqp.BasicConsume // that has started the consumer
	maxSize        uint64
	defaultOutcome amqp10.Encoded
	filters        []protocol.FilterView

	// conn.mu guards the rest.
	taken    uint64                 // deliveries from the broker
	serial   uint64                 // of the client's last flow
	echo     bool                   // the client has asked for a flow
	report   *protocol.FlowReport   // the answer to that flow, while deliveries wait in front of it
	waiting  int                    // deliveries in session.waiting
	replies  []delivery             // that wait for credit
	unsent   []protocol.TagRange    // deliveries that the link could not take
	failing  bool                   // it takes no more deliveries
	timedOut bool                   // the broker has cancelled the consumer for that
	activity protocol.ConsumerEvent // that the client has yet to be told, or 0
}

// open starts the consumer for a source, and changes that to what is in force.
func (l *outLink) open(a *frame.Attach, t *frame.Terminus) (err error) {
	s := l.s
	s.numbers++
	l.consumer = amqp.Cut(fmt.Sprintf("%d.%s", s.numbers, l.name), amqp.MaxShortString)
	l.noAck, l.maxSize, l.defaultOutcome = a.SenderMode == frame.SendSettled, a.MaxMessageSize, slices.Clone(t.DefaultOutcome)
	consume := &amqp.BasicConsume{ConsumerTag: l.consumer}
	var subscription *protocol.TopicSubscription
	switch {
	case t.Address == managementAddress:
		l.forReplies, l.noAck, t.Filter = true, true, nil
	case t.Dynamic && has(t, "rabbitmq:volatile-queue"):
		err = l.openReplies(t)
	case t.Kind == frame.None:
		err = l.findSubscription(a, t, consume)
	default:
		subscription, err = l.findQueue(t, consume)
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
	if ms, is := millis(a.Properties.Value().Get("rabbitmq:consumer-timeout")); is {
		consume.Arguments = consume.Arguments.With(protocol.TimeoutArgument, amqp.Long(ms))
	}
	l.consume = consume
	if l.jms { // JMSRedelivered reads only the delivery-count
		consume.Arguments = consume.Arguments.With(protocol.DoubtArgument, amqp.Bool(true))
	}
	if subscription != nil {
		return l.subscribe(subscription, consume)
	}
	err = s.do(consume)
	l.consuming = err == nil
	if codeOf(err) == amqp.CodePreconditionFailed && causeOf(err) != amqp.CauseLimit {
		return restate(frame.InvalidField, err)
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

// findQueue finds or creates the queue of a source, and adds its filters to consume. For a topic it only returns the
// subscription to make.
func (l *outLink) findQueue(t *frame.Terminus, consume *amqp.BasicConsume) (*protocol.TopicSubscription, error) {
	if t.Dynamic && kindOf(t) == jmsTopic {
		t.Address = temporaryTopic()
	} else if t.Dynamic {
		if err := l.declareTemporary(t); err != nil {
			return nil, err
		}
	}
	a, err := l.s.c.options.parseAddress(t.Address, kindOf(t))
	switch {
	case err != nil:
		return nil, err
	case a.bySubject || !a.isQueue() && !a.v1:
		return nil, frame.Errorf(frame.InvalidField, "'%s' can only be a target", t.Address)
	case !a.isQueue():
		return l.subscriptionFor(a, t, consume)
	}
	if err := l.s.declare(&a, t.Durable > 0); err != nil {
		return nil, err
	}
	l.queue = a.key
	on := onQueues
	q, _ := l.s.c.links.Describe(l.queue)
	single, _ := q.Arguments.Get("x-single-active-consumer")
	l.single, _ = single.Bool()
	l.replicated = q.Type == "quorum" || q.Type == "stream"
	if q.Type == "stream" {
		on, t.Distribution = onStreams, "copy"
		l.startsLate = l.s.c.python
	}
	consume.Arguments, err = l.readFilters(t, on)
	if on == onQueues && t.Distribution == "copy" {
		l.noAck, consume.Arguments = true, consume.Arguments.With(protocol.BrowseArgument, amqp.Bool(true))
	}
	t.Distribution = cmp.Or(t.Distribution, "move")
	l.copies = t.Distribution == "copy"
	if l.single && q.Type == "quorum" && !l.copies {
		consume.Arguments = consume.Arguments.With(protocol.WatchArgument, amqp.Bool(true))
	}
	return nil, err
}

// temporaryTopic returns the address of a fresh key.
func temporaryTopic() string { return "/topic/temporary-" + rand.Text() }

// cancel ends the consumer of a detached link, and gives its deliveries back.
func (l *outLink) cancel() error {
	if err := l.handOver(); err != nil {
		return err
	}
	if err := l.stopConsumer(); err != nil {
		return err
	}
	tags := l.takeDeliveries()
	l.s.resume()
	return l.s.settle(tags, protocol.Release)
}

// handOver gives the deliveries of a single active consumer back while it is still active, and leaves it no credit. Its
// successor would otherwise begin with later messages.
func (l *outLink) handOver() error {
	if !l.single || !l.consuming || l.noAck {
		return nil
	}
	s := l.s
	if err := s.check(s.ch.Flow(protocol.Flow{Consumer: l.consumer})); err != nil {
		return err
	}
	// The reply follows the deliveries that are on their way from another node. The queue may be gone.
	if err := s.do(&amqp.QueueDeclare{Queue: l.queue, Passive: true}); isFatal(err) {
		return err
	}
	return s.settle(l.takeDeliveries(), protocol.Release)
}

func (l *outLink) stopConsumer() error {
	if !l.consuming {
		return nil
	}
	l.consuming = false
	return l.s.do(&amqp.BasicCancel{ConsumerTag: l.consumer})
}

// takeDeliveries returns the tags that the link has not settled, and forgets its consumer if that has stopped.
func (l *outLink) takeDeliveries() []protocol.TagRange {
	s := l.s
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	if !l.consuming {
		delete(s.consumers, l.consumer)
	}
	tags := slices.Concat(s.unsettled.takeAll(l), s.dropWaiting(l), l.unsent)
	l.unsent = nil
	return tags
}
