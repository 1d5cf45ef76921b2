package federation

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/amqpclient"
	"amqpd/internal/broker"
)

const (
	// linger is how long a link stays subscribed while the local consumers are busy. Without it, a consumer
	// with a small prefetch would make the link cancel at every message.
	linger = 250 * time.Millisecond
	// lingerPoll is how often a lingering link looks at its queue.
	lingerPoll = 2 * time.Millisecond
	// slowCancel is how long a link waits for its subscription to end before it publishes what it holds. A pump
	// that holds too much stops reading, and would never see the answer.
	slowCancel = time.Second
)

// linkPriority puts a link behind the upstream's own consumers, and tells the upstream that it is a link.
var linkPriority = amqp.Table{{Key: "x-priority", Value: amqp.Long(-1)}}

var errQueueDeleted = errors.New("the queue was deleted")

// queueLink federates a queue. It runs on the queue's leader.
type queueLink struct {
	*base
	demand *demandWatch
}

func (l *queueLink) session(ctx context.Context, s *session) error {
	q, exists := l.b.Definitions().Queue(l.owner.Vhost, l.local)
	if !exists {
		return errQueueDeleted
	}
	if err := ensure(ctx, s.up, &amqp.QueueDeclare{Queue: l.remote, Passive: true},
		&amqp.QueueDeclare{Queue: l.remote, Durable: q.Durable, AutoDelete: q.AutoDelete, Arguments: q.DeclaredArguments()}); err != nil {
		return err
	}
	v := &valve{l: l, s: s, held: make(chan struct{}, 1)}
	return l.pumpWhile(ctx, s, amqpclient.Options{
		Edit: l.editor(s.up), MayPublish: v.mayPublish, Returned: func(_, _ string) (bool, error) { return false, errQueueDeleted },
	}, v.steer)
}

// valve subscribes to the upstream queue while the local one wants messages.
type valve struct {
	l    *queueLink
	s    *session
	held chan struct{} // the pump has messages that the queue does not want yet
	// flushing lets the pump give busy consumers what it still has after the subscription has ended.
	flushing atomic.Bool
}

func (v *valve) demand() broker.Demand { return v.l.b.QueueDemand(v.l.owner.Vhost, v.l.local) }

// mayPublish holds messages back while the queue does not want them. They stay unacknowledged, so the
// upstream stops at one prefetch, however fast it is.
func (v *valve) mayPublish() bool {
	d := v.demand()
	if d == broker.ConsumersIdle || v.flushing.Load() && (d == broker.ConsumersBusy || v.l.ackMode == amqpclient.NoAck) {
		return true
	}
	signal(v.held)
	return false
}

func (v *valve) flush() {
	v.flushing.Store(true)
	v.s.pump.Wake()
}

// stranded reports whether the pump holds messages that no consumer here will take, and that the upstream gets
// back when the session ends.
func (v *valve) stranded() bool {
	return v.l.ackMode != amqpclient.NoAck && v.demand() == broker.NoConsumers && v.s.pump.Pending() > 0
}

func (v *valve) steer(ctx context.Context) error {
	l := v.l
	l.running(v.s)
	for l.demand.await(ctx, l.owner.Vhost, l.local, true, v.held) {
		if v.demand() == broker.ConsumersIdle {
			if err := v.subscribe(ctx); err != nil {
				return err
			}
		}
		if v.stranded() {
			return errAgain
		}
	}
	return ctx.Err()
}

// subscribe consumes from the upstream queue until the local one wants no more.
func (v *valve) subscribe(ctx context.Context) error {
	l := v.l
	v.flushing.Store(false)
	if err := v.s.pump.Consume(ctx, l.remote, l.tag(), linkPriority); err != nil {
		return err
	}
	for l.demand.await(ctx, l.owner.Vhost, l.local, false, v.held) && v.linger(ctx) {
		v.s.pump.Wake()
	}
	if v.stranded() {
		return errAgain
	}
	defer v.flush()
	defer time.AfterFunc(slowCancel, v.flush).Stop()
	return v.s.pump.Cancel(ctx)
}

// linger reports whether the queue wants messages again soon enough to stay subscribed.
func (v *valve) linger(ctx context.Context) bool {
	for until := time.Now().Add(linger); ctx.Err() == nil; time.Sleep(lingerPoll) {
		if d := v.demand(); d != broker.ConsumersBusy || time.Now().After(until) {
			return d == broker.ConsumersIdle
		}
	}
	return false
}

// editor returns the function that prepares the messages of a connection for the local queue.
func (l *queueLink) editor(up *amqpclient.Conn) func(*amqpclient.Message) {
	uri, local := up.URI().String(), []byte(l.local)
	hop := encode(amqp.Table{
		text("uri", uri), text("queue", l.remote), {Key: "redelivered", Value: amqp.Bool(false)}, {Key: "visit-count", Value: amqp.Long(0)},
	})
	// The last two values have a fixed size, and are overwritten for each message.
	visitCount, redelivered := hop[len(hop)-8:], &hop[len(hop)-8-len("?visit-count?")-1]
	var fromExchange, fromKey lastText
	return func(m *amqpclient.Message) {
		l.checkUserID(m)
		visits := int64(0)
		if from, _ := amqp.Lookup(m.Properties().Headers, exchange.HeaderReceivedFrom); from.Kind == amqp.KindArray {
			editHeaders(m, func(t amqp.Table) amqp.Table { t, visits = withoutVisit(t, uri, l.remote); return t })
		} else {
			m.SetHeader("x-original-exchange", fromExchange.value(m.Exchange))
			m.SetHeader("x-original-routing-key", fromKey.value(m.RoutingKey))
		}
		if _, hasCC := amqp.Lookup(m.Properties().Headers, "CC"); hasCC { // it would name further queues here
			editHeaders(m, func(t amqp.Table) amqp.Table { cc, _ := t.Get("CC"); return t.Without("CC").With("x-original-cc", cc) })
		}
		binary.BigEndian.PutUint64(visitCount, uint64(visits+1))
		if *redelivered = 0; m.Redelivered {
			*redelivered = 1
		}
		m.PrependHeader(exchange.HeaderReceivedFrom, hop)
		m.Exchange, m.RoutingKey = nil, local
	}
}

// withoutVisit removes the entry of an upstream queue from x-received-from, and returns its visit-count. A
// message may move between queues any number of times, and the header must not grow with that.
func withoutVisit(headers amqp.Table, uri, queue string) (_ amqp.Table, visits int64) {
	from, _ := headers.Get(exchange.HeaderReceivedFrom)
	path, _ := from.Array()
	path = slices.DeleteFunc(path, func(entry amqp.Value) bool {
		fields, _ := entry.Table()
		same := has(fields, "uri", uri) && has(fields, "queue", queue)
		if count, _ := fields.Get("visit-count"); same {
			visits, _ = count.Int()
		}
		return same
	})
	return headers.With(exchange.HeaderReceivedFrom, amqp.ArrayOf(path...)), visits
}

// lastText converts bytes to a header value, without an allocation if they are the same as before.
type lastText string

func (t *lastText) value(b []byte) amqp.Value {
	if string(b) != string(*t) {
		*t = lastText(b)
	}
	return amqp.LongStr(string(*t))
}
