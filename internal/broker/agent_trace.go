package broker

import (
	"encoding/json"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/broker/stats/trace"
)

// TraceEvent is one step of a message, or a notice about the trace.
type TraceEvent = trace.Event

// ErrTooManyTraces means that the node or the user runs as many traces as it may.
var ErrTooManyTraces = trace.ErrTooMany

// Trace follows the messages of a virtual host on all nodes. It is not safe for concurrent use.
type Trace struct {
	events   *trace.Trace
	queue    string
	exchange *string
}

// Trace starts to follow the messages that match f, in one queue or, if that is "", everywhere. The caller calls Next
// several times a second, and then Close. The errors are 403, 404 and ErrTooManyTraces.
func (a *Agent) Trace(queue string, f MessageFilter) (*Trace, error) {
	t := &Trace{queue: queue, exchange: f.Exchange}
	if err := a.withChannel(func(ch *channel) error { return t.authorize(ch.c) }); err != nil {
		return nil, err
	}
	if queue != "" && a.vhost.queue(queue) == nil {
		return nil, amqp.NotFound(0, "no %s", resource("queue", a.vhost.name, queue))
	}
	if f.Exchange != nil {
		if _, ok := a.vhost.router.Exchange(*f.Exchange); !ok {
			return nil, amqp.NotFound(0, "no %s", resource("exchange", a.vhost.name, *f.Exchange))
		}
	}
	conditions, err := json.Marshal(f)
	if err != nil {
		return nil, err
	}
	if t.events, err = a.b.traces.Start(a.user.Name, trace.Filter{Vhost: a.vhost.name, Queue: queue, Conditions: conditions}); err != nil {
		return nil, err
	}
	return t, nil
}

// authorize checks that c may read the trace's queue or else its exchange.
func (t *Trace) authorize(c *conn) error {
	var e *amqp.Error
	if t.queue != "" {
		e = c.authorize(0, read, "queue", t.queue)
	} else if t.exchange != nil {
		e = c.authorize(0, read, "exchange", *t.exchange)
	}
	if e != nil {
		return e
	}
	return nil
}

// Next returns the new events whose messages a may read now. The error is 403 once it may not run the trace.
func (t *Trace) Next(a *Agent) (events []TraceEvent, err error) {
	all := t.events.Next()
	administrator := a.who.Operator || slices.Contains(a.user.Tags, "administrator")
	err = a.withChannel(func(ch *channel) error {
		if err := t.authorize(ch.c); err != nil {
			return err
		}
		for i := range all {
			if e := &all[i]; e.Summary == nil || ch.c.mayTrace(e, administrator) {
				events = append(events, *e)
			}
		}
		return nil
	})
	return events, err
}

// Close ends the trace.
func (t *Trace) Close() { t.events.Close() }

// MayReadKey reports whether the user could get the messages that are published to an exchange with a key.
func (a *Agent) MayReadKey(exchange, key string) (may bool) {
	_ = a.withChannel(func(ch *channel) error {
		may = ch.c.mayTrace(&TraceEvent{Summary: &trace.Summary{Exchange: exchange, RoutingKey: key}}, false)
		return nil
	})
	return may
}

// mayTrace reports whether the user could get an event's message, from one of its queues or by binding to its exchange.
func (c *conn) mayTrace(e *TraceEvent, administrator bool) bool {
	mayRead := func(queue string) bool {
		return (administrator || !e.Exclusive) && c.authorize(0, read, "queue", queue) == nil
	}
	switch {
	case e.Queue != "":
		return mayRead(e.Queue)
	case slices.ContainsFunc(e.Queues, mayRead):
		return true
	case e.Exchange == "": // it cannot be bound to
		return len(e.Queues) == 0 && mayRead(e.RoutingKey)
	}
	x, exists := c.vhost.router.Exchange(e.Exchange)
	return (exists || administrator) && c.authorize(0, read, "exchange", e.Exchange) == nil && c.authorizeTopic(0, read, x, e.RoutingKey) == nil
}
