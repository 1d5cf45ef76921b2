package amqpclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/internal/amqpclient/client10"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/plumbing/steady"
	"amqpd/internal/protocol/amqp10/frame"
)

const (
	defaultIdleTimeout = 15 * time.Second
	// vhostPrefix turns the name of a virtual host into the hostname of an open.
	vhostPrefix = "vhost:"
	// starvedAfter is how long a batch may wait for credit before its destination is shown as blocked.
	starvedAfter = time.Second
	// durableTerminus makes a queue durable that the broker creates for an address.
	durableTerminus = 2

	selectorArgument = "x-selector"
)

// Filters has the filters of AMQP 1.0 by the consumer arguments that they stand for.
var Filters = map[string]string{
	selectorArgument:            "apache.org:selector-filter:string",
	"x-stream-offset":           "rabbitmq:stream-offset-spec",
	"x-stream-filter":           "rabbitmq:stream-filter",
	"x-stream-match-unfiltered": "rabbitmq:stream-match-unfiltered",
}

// wire10 is AMQP 1.0, with one link.
type wire10 struct {
	*Conn
	session *client10.Session
	address string
	closed  atomic.Bool   // a close was sent
	changed chan struct{} // signalled after each read

	// mu is taken after Pump.mu, and is not held during a write.
	mu        sync.Mutex
	link      *client10.Link    // written under mu
	ids       map[uint64]uint32 // guarded by mu: delivery IDs by tag, until they are acknowledged
	granted   uint64            // guarded by mu: the prefetch, and one for each acknowledgement
	most      uint64            // guarded by mu: the limit of the source's credit in all
	delivered uint64            // the reader owns it
}

// open10 makes a connection of AMQP 1.0, or closes nc.
func (d Dialer) open10(ctx context.Context, nc net.Conn, u URI) (*Conn, error) {
	c, o := newConn(nc, u), u.options10()
	defer context.AfterFunc(ctx, func() { c.fail(context.Cause(ctx)) })()
	o.Name = d.Name
	s, err := client10.Open(nc, o)
	if err != nil {
		c.fail(err)
		return nil, c.Err()
	}
	w := &wire10{Conn: c, session: s, address: d.Address, changed: make(chan struct{}, 1), ids: map[uint64]uint32{}}
	s.Write, s.Wait, s.Delivered, s.Answered = c.write, w.wait, w.deliver, w.answered
	c.countsReturns = !strings.HasPrefix(w.property("information"), "amqpd ")
	c.start(w)
	if theirs := time.Duration(s.Peer.IdleTimeout) * time.Millisecond; theirs > 0 || o.IdleTimeout > 0 {
		interval := min(cmp.Or(theirs/2, o.IdleTimeout), cmp.Or(o.IdleTimeout, theirs))
		go c.keepAlive([]byte(frame.Heartbeat), max(interval, 20*time.Millisecond), 2*o.IdleTimeout)
	}
	return c, nil
}

// options10 returns what the URI says about a connection of AMQP 1.0.
func (u URI) options10() client10.Options {
	if u.Local() { // Dialer.Local has named the user, whose right to u.Vhost was checked
		return client10.Options{Hostname: vhostPrefix + u.Vhost}
	}
	o := client10.Options{User: u.User, Password: u.secrets.password, Hostname: u.Host, Mechanisms: u.mechanisms, IdleTimeout: defaultIdleTimeout}
	if u.hostname != "" || len(u.path) > 1 {
		o.Hostname = cmp.Or(u.hostname, vhostPrefix+u.Vhost)
	}
	if u.heartbeat >= 0 {
		o.IdleTimeout = time.Duration(u.heartbeat) * time.Second
	}
	switch {
	case u.sasl == "anon" || u.sasl == "none":
		o.Mechanisms = []string{"ANONYMOUS"}
	case u.sasl != "":
		o.Mechanisms = []string{strings.ToUpper(u.sasl)}
	case u.mechanisms == nil && u.anonymous:
		o.Mechanisms = []string{"ANONYMOUS", "PLAIN"}
	}
	return o
}

func (w *wire10) property(name string) string {
	return string(w.session.Peer.Properties.Value().Get(name).Data)
}

func (w *wire10) frames(input []byte) (used int, err error) {
	defer signal(w.changed)
	for {
		var f frame.Frame
		size, err := f.Parse(input[used:], maxFrame)
		if err != nil || size > len(input)-used {
			return used, err
		}
		used += size
		if err := w.session.Handle(&f); err != nil {
			w.farewell(w.closeFrame())
			return used, err
		}
	}
}

// closeFrame returns a close the first time, and then nothing.
func (w *wire10) closeFrame() []byte {
	if w.closed.Swap(true) {
		return nil
	}
	return frame.Append(nil, 0, frame.KindClose)
}

// wait is client10.Session.Wait.
func (w *wire10) wait() error {
	select {
	case <-w.changed:
		return nil
	case <-w.Done():
		return w.Err()
	}
}

// within runs f, and ends the connection if ctx ends or the broker does not answer meanwhile.
func (w *wire10) within(ctx context.Context, f func() error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, callTimeout, fmt.Errorf("no answer within %v", callTimeout))
	defer cancel()
	defer context.AfterFunc(ctx, func() { w.fail(context.Cause(ctx)) })()
	return f()
}

func (w *wire10) attach(ctx context.Context, name string, kind frame.Kind, filter amqp10.Map, settled bool) error {
	return w.within(ctx, func() error {
		t := frame.Terminus{Kind: kind, Address: w.address, Durable: durableTerminus, Filter: amqp10.Append(nil, filter)}
		l, err := w.session.Attach(name, t, settled)
		w.mu.Lock()
		defer w.mu.Unlock()
		w.link = l
		return err
	})
}

func (w *wire10) openDestination(ctx context.Context, mode AckMode) error {
	return w.attach(ctx, "", frame.KindTarget, nil, mode != OnConfirm)
}

func (w *wire10) openSource(_ context.Context, o *Options) error {
	w.granted, w.most = cmp.Or(uint64(o.Prefetch), math.MaxUint16), cmp.Or(o.Limit, math.MaxUint64)
	return nil
}

func (w *wire10) consume(ctx context.Context, m *amqp.BasicConsume) (string, error) {
	var filters amqp10.Map
	for p := range amqp10.Encoded(amqp10.Append(nil, m.Arguments)).Value().Pairs() {
		// Other products have no streams, and may refuse a filter that they do not know.
		if name := Filters[string(p.Key.Data)]; !strings.HasPrefix(name, "rabbitmq:") || w.property("product") == "RabbitMQ" {
			descriptor := amqp10.Append([]byte{amqp10.CodeDescribed}, amqp10.Symbol(name))
			filters = append(filters, amqp10.Symbol(name), amqp10.Encoded(append(descriptor, p.EncodedValue...)))
		}
	}
	if err := w.attach(ctx, m.ConsumerTag, frame.KindSource, filters, m.NoAck); err != nil {
		return "", err
	}
	if _, selects := m.Arguments.Get(selectorArgument); selects && w.link.Filter.Value().Get(Filters[selectorArgument]).Absent() {
		return "", errors.New("the source does not obey " + selectorArgument + ", and would give up all its messages")
	}
	return w.address, w.write(w.appendAcks(nil, nil, false))
}

func (w *wire10) cancel(ctx context.Context, _ string) error {
	p := w.pump.Load()
	if p.o.AckMode != NoAck {
		return nil // the credit ends at the pump's limit, and what is not accepted goes back
	}
	return w.within(ctx, func() error {
		p.acking.Lock() // no earlier grant may follow
		w.mu.Lock()
		w.most = 0
		w.mu.Unlock()
		err := w.write(w.link.AppendGrant(nil, 0))
		p.acking.Unlock()
		return cmp.Or(err, w.link.Echo())
	})
}

func (w *wire10) roundTrip(ctx context.Context, _ string) error { return w.within(ctx, w.link.Echo) }

func (w *wire10) finish(ctx context.Context) error { return w.within(ctx, w.link.Close) }

// close closes the link first, because brokers count the deliveries of a connection that just ends as failed.
func (w *wire10) close(ctx context.Context) {
	_ = w.within(ctx, func() error {
		if w.link != nil {
			_ = w.link.Close()
		}
		err := w.write(w.closeFrame())
		<-w.Done()
		return err
	})
}

// deliver is client10.Session.Delivered.
func (w *wire10) deliver(_ *client10.Link, id uint32, message []byte) error {
	p := w.pump.Load()
	w.delivered++
	if p.o.AckMode != NoAck {
		w.mu.Lock()
		w.ids[w.delivered] = id
		w.mu.Unlock()
	}
	p.message.setEncoded(message, p.frameMax)
	return p.forward(w.delivered)
}

// appendAcks also renews the credit, so that it acts as a prefetch.
func (w *wire10) appendAcks(b []byte, tags []uint64, _ bool) []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.granted += uint64(len(tags))
	for len(tags) > 0 && len(w.ids) > 0 {
		first, n := w.ids[tags[0]], 0
		for ; n < len(tags) && uint64(w.ids[tags[n]]) == uint64(first)+uint64(n); n++ {
			delete(w.ids, tags[n])
		}
		b, tags = client10.AppendAccepted(b, first, first+uint32(n-1)), tags[n:]
	}
	return w.appendGrant(b)
}

func (w *wire10) appendReject(b []byte, tag uint64) []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.granted++
	id := w.ids[tag]
	delete(w.ids, tag)
	rejection := frame.Disposition{Receiver: true, First: id, Last: id, Settled: true, State: frame.Encode(frame.KindRejected)}
	return w.appendGrant(rejection.Append(b, 0))
}

// appendGrant gives the source the credit that the settled messages have freed. REQUIRES mu.
func (w *wire10) appendGrant(b []byte) []byte {
	skipped := w.pump.Load().skipped.Load() // it does not count towards the limit
	return w.link.AppendGrant(b, min(w.granted-skipped, w.most)+skipped)
}

func (w *wire10) appendMessage(b []byte, p *Pump) []byte { return p.message.appendEncoded(b) }

// send may wait for credit for any time, so it watches the source meanwhile.
func (w *wire10) send(b *batch) error {
	src := w.pump.Load().src
	defer context.AfterFunc(src.life, func() { w.fail(errors.New("the source has failed")) })()
	defer w.starvedAt.Store(0)
	w.starvedAt.Store(steady.Now().Add(starvedAfter).UnixNano())
	for i := range b.messages {
		if err := w.link.Send(b.message(i)); err != nil {
			return err
		}
	}
	return w.session.Flush()
}

// answered is client10.Session.Answered. Released may mean unroutable, but also that the target is going away, so only an
// accepted message leaves the source.
func (w *wire10) answered(first, last uint64, outcome frame.Kind, cause *frame.Error) {
	switch {
	case outcome == frame.KindReleased:
		w.refusal.Store(new("it releases them, as it does if they reach no queue"))
	case cause != nil:
		w.refusal.Store(new(cause.Error()))
	case outcome != frame.KindAccepted:
		w.refusal.Store(nil)
	}
	w.pump.Load().confirmed(w.Conn, first, last, outcome == frame.KindAccepted)
}
