package amqpclient

import (
	"cmp"
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/internal/plumbing/budget"
	"amqpd/internal/plumbing/steady"
)

// AckMode says when a pump acknowledges a message to its source.
type AckMode uint8

// The modes of acknowledgement. Only OnConfirm never loses a message.
const (
	OnConfirm AckMode = iota // after the destination has confirmed it
	OnPublish                // after it was written to the destination
	NoAck                    // never: the source forgets it when it delivers it
)

// AckModes has the modes by their names in parameters.
var AckModes = map[string]AckMode{"on-confirm": OnConfirm, "on-publish": OnPublish, "no-ack": NoAck}

// Options configures a Pump. Its functions may be nil, and must not block.
type Options struct {
	AckMode  AckMode
	Prefetch uint16 // 0 means no limit
	// Limit, unless 0, is the number of messages after which Run returns nil. It needs a mode with acknowledgements.
	Limit uint64
	// First sees the first delivery before Edit does. With skip, that delivery is acknowledged, but neither published nor
	// counted. An error ends the source's connection.
	First func(*Message) (skip bool, err error)
	// Edit changes a message before it is published. Calls do not overlap.
	Edit func(*Message)
	// MayPublish is asked before each batch. While it says no, the pump holds its messages.
	MayPublish func() bool
	// MayAcknowledge is asked after confirms have arrived. While it says no, the source keeps those messages.
	MayAcknowledge func() bool
	// Returned makes messages mandatory, and is called for each that reaches no queue. If it returns an error, the
	// pump ends with that, and does not acknowledge the message in mode OnConfirm. With reject, the source is told to reject it.
	Returned func(exchange, routingKey string) (reject bool, err error)
	// Acknowledged is told that so many of the first deliveries are all acknowledged.
	Acknowledged func(first uint64)
	// Redial makes one attempt to replace a destination that has failed for the given cause, after a pause. Unlike the
	// others it blocks. The caller of Run closes the new connection. See redial.go.
	Redial func(ctx context.Context, cause error) (*Conn, error)
	// Counters, unless nil, is where the pump counts. Several pumps in turn may use the same.
	Counters *Counters
}

// Counters counts a link's messages.
type Counters struct {
	Forwarded  atomic.Uint64 // confirmed by the destination, or in the other modes written to it
	Refused    atomic.Uint64 // nacks
	Unroutable atomic.Uint64 // returned by the destination
}

// Report adds the counters to a link's status, with the state of its current pump, which may be nil.
func (c *Counters) Report(p *Pump, counters map[string]int64, details map[string]string) {
	counters["forwarded"], counters["pending"] = int64(c.Forwarded.Load()), 0
	counters["refused"], counters["unroutable"] = int64(c.Refused.Load()), int64(c.Unroutable.Load())
	if p != nil {
		counters["pending"] = int64(p.Pending())
		if why := p.Blocked(); why != "" {
			details["blocked"] = why
		}
	}
}

const (
	// gatePoll is how often a pump that holds messages asks MayPublish.
	gatePoll = 50 * time.Millisecond
	// stopGrace is how long a pump that is told to stop waits for the confirms of what it has published.
	stopGrace = time.Second
	// lastAcksWait is how long a pump with a limit holds back acknowledgements while it waits for its last messages.
	lastAcksWait = time.Second
	// A pump stops reading its source while it holds this many bytes. With a prefetch it reads on for longer,
	// because brokers disconnect a client that does not read.
	maxHeld, maxHeldPrefetched = 4 << 20, 64 << 20
)

// Pump moves messages from one connection to another, in order. It keeps each until it is confirmed, and sends a
// refused one again itself: requeueing would count against the delivery limit of a quorum queue, which then drops
// the message.
type Pump struct {
	src      *Conn
	dst      atomic.Pointer[Conn] // changed under mu
	frameMax uint32               // of the first destination
	o        Options
	wake     chan struct{} // tells Run that something has changed
	room     chan struct{} // tells the source's reader that held has fallen
	stopped  chan struct{} // closed when Run returns

	// The source's reader owns these.
	message  Message
	reading  *batch // what the current read has brought
	accepted uint64
	gatherer gatherer

	skipped atomic.Uint64 // 1 after Options.First has skipped a delivery

	acking sync.Mutex // keeps acknowledgements in order; comes before mu
	acks   []byte     // guarded by acking
	// mostAcks is how many messages may be acknowledged in all. With a limit, more would make the source deliver later
	// messages, which lose their order in some queues when they go back. Guarded by acking.
	mostAcks  uint64
	holding   *time.Timer // guarded by acking: lifts mostAcks, once that has had an effect
	postponed atomic.Bool // a timer will call acknowledge, because MayAcknowledge said no

	mu       sync.Mutex
	window          // guarded by mu
	consumer string // guarded by mu: the tag of the current consumer, or ""
}

// NewPump prepares a pump. Each connection can serve one pump, and they must be different. No message moves
// before Consume and Run are called.
func NewPump(ctx context.Context, src, dst *Conn, o Options) (*Pump, error) {
	if o.Counters == nil {
		o.Counters = new(Counters)
	}
	if o.Limit > 0 && (o.Prefetch == 0 || o.Limit < uint64(o.Prefetch)) {
		o.Prefetch = uint16(min(o.Limit, 1<<16-1))
	}
	p := &Pump{src: src, frameMax: dst.frameMax, o: o, wake: make(chan struct{}, 1), room: make(chan struct{}, 1), stopped: make(chan struct{})}
	if p.mostAcks = math.MaxUint64; o.Limit > 0 {
		p.mostAcks = o.Limit - uint64(o.Prefetch)
	}
	p.rejected = map[uint64]bool{}
	p.gatherer = newGatherer(o.Prefetch)
	p.dst.Store(dst)
	src.pump.Store(p)
	dst.pump.Store(p)
	if err := dst.wire.openDestination(ctx, o.AckMode); err != nil {
		return nil, err
	}
	return p, src.wire.openSource(ctx, &p.o)
}

// Consume subscribes to a queue of the source. A pump has one consumer at a time; an empty tag lets the broker choose.
// Over AMQP 1.0 the source is the connection's address, and the arguments must be among Filters.
func (p *Pump) Consume(ctx context.Context, queue, tag string, arguments amqp.Table) error {
	m := &amqp.BasicConsume{Queue: queue, ConsumerTag: tag, NoAck: p.o.AckMode == NoAck, Arguments: arguments}
	consumer, err := p.src.wire.consume(ctx, m)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.consumer = consumer
	return err
}

// Cancel ends the subscription, if there is one. Messages that were already delivered are still moved.
func (p *Pump) Cancel(ctx context.Context) error {
	p.mu.Lock()
	tag := p.consumer
	p.consumer = ""
	p.mu.Unlock()
	if tag == "" {
		return nil
	}
	return p.src.wire.cancel(ctx, tag)
}

// Wake makes a pump that holds messages ask MayPublish again now.
func (p *Pump) Wake() { signal(p.wake) }

// Pending returns the number of messages that were received and are not yet forwarded.
func (p *Pump) Pending() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.open)
}

// Alarm begins the result of Pump.Blocked while the destination has sent connection.blocked, or gives no credit.
const Alarm = "the destination blocks publishers: "

// Blocked returns why the destination takes no messages, or "".
func (p *Pump) Blocked() string {
	dst := p.dst.Load()
	if reason := dst.blocked.Load(); reason != nil {
		return Alarm + *reason
	}
	if at := dst.starvedAt.Load(); at != 0 && steady.Now().UnixNano() > at {
		return Alarm + "it gives no credit"
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if why := dst.refusal.Load(); p.refusing() && why != nil {
		return "the destination refuses messages: " + *why
	} else if p.refusing() {
		return "the destination refuses messages, as a full queue does"
	}
	return ""
}

// Run publishes until a connection fails, the context ends or the limit is reached. Only in the last case does it
// return nil. The caller then closes both connections. When the context ends, Run waits briefly for outstanding
// confirms, so that an orderly stop doubles no message.
func (p *Pump) Run(ctx context.Context) error {
	defer close(p.stopped)
	stop := context.AfterFunc(ctx, func() {
		select {
		case <-p.stopped:
		case <-time.After(stopGrace):
			p.dst.Load().fail(ctx.Err()) // also ends a write that blocks
		}
	})
	defer stop()
	err := p.publishUntil(ctx, func() bool { return p.o.Limit > 0 && p.queued >= p.o.Limit })
	if err == nil {
		err = p.Cancel(ctx)
	}
	p.releaseAcks()
	if err == nil {
		err = p.publishUntil(ctx, func() bool { return p.acknowledged >= p.o.Limit })
	}
	switch {
	case ctx.Err() != nil:
		p.drain()
		return ctx.Err()
	case err != nil:
		p.awaitConfirms() // if only the source has failed, they keep the counters exact
		return err
	}
	if err := p.dst.Load().wire.finish(ctx); err != nil {
		return err
	}
	p.awaitConfirms()
	return p.src.wire.finish(ctx)
}

// drain finishes what can be finished at a stop.
func (p *Pump) drain() {
	if p.o.AckMode == NoAck { // the source no longer has what it delivered
		ctx, cancel := context.WithTimeout(context.Background(), stopGrace)
		defer cancel()
		var cancelled atomic.Bool
		go func() {
			_ = p.Cancel(ctx)
			_ = p.src.wire.finish(ctx) // its answer comes after the read that brought the last messages
			cancelled.Store(true)
			signal(p.wake)
		}()
		_ = p.publishUntil(ctx, func() bool { return cancelled.Load() && len(p.open) == 0 })
	}
	p.awaitConfirms()
}

// awaitConfirms waits up to stopGrace until all that was published is confirmed and acknowledged.
func (p *Pump) awaitConfirms() {
	timeout := time.After(stopGrace)
	for {
		p.acking.Lock()
		p.mu.Lock()
		done := len(p.sent) == 0 && len(p.settled) == 0
		p.mu.Unlock()
		p.acking.Unlock()
		if done {
			return
		}
		select {
		case <-p.wake:
		case <-p.dst.Load().Done():
			return
		case <-timeout:
			return
		}
	}
}

// publishUntil publishes until ctx ends or done, which runs under mu, returns true.
func (p *Pump) publishUntil(ctx context.Context, done func() bool) error {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		p.mu.Lock()
		finished := done()
		p.mu.Unlock()
		if finished {
			return nil
		}
		var later <-chan time.Time
		if b, wait := p.next(); b != nil {
			if p.publish(b) == nil { // otherwise the destination is Done
				signal(p.wake)
			}
		} else if wait > 0 {
			timer.Reset(wait)
			later = timer.C
		}
		select {
		case <-p.wake:
		case <-later:
		case <-ctx.Done():
			return context.Canceled
		case <-p.src.Done():
			return p.src.Err()
		case <-p.dst.Load().Done():
			if err := p.redial(ctx); err != nil {
				return cmp.Or(p.src.Err(), err)
			}
		}
	}
}

// next returns the batch to publish now, or else how long to wait. 0 means until something changes.
func (p *Pump) next() (b *batch, wait time.Duration) {
	p.mu.Lock()
	idle := p.pending == nil && !p.refusing()
	p.mu.Unlock()
	switch {
	case idle || p.dst.Load().blocked.Load() != nil:
		return nil, 0
	case p.o.MayPublish != nil && !p.o.MayPublish():
		return nil, gatePoll
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.take(p.o.AckMode == OnConfirm)
}

func (p *Pump) publish(b *batch) error {
	if err := p.dst.Load().wire.send(b); err != nil {
		return err
	}
	p.mu.Lock()
	if p.o.AckMode != OnConfirm {
		for i := range b.messages {
			p.settle(b, i, true)
		}
	}
	b.release()
	p.mu.Unlock()
	if p.o.AckMode != OnConfirm {
		p.acknowledge()
	}
	return nil
}

// forward adds the current message to the batch of the source's reader.
func (p *Pump) forward(tag uint64) error {
	m := &p.message
	defer m.release()
	if tag == 1 && p.o.First != nil {
		skip, err := p.o.First(m)
		if err != nil {
			return err
		}
		if skip {
			return p.skipFirst()
		}
	}
	if p.o.Limit > 0 && p.accepted == p.o.Limit {
		return nil
	}
	if p.o.Edit != nil {
		p.o.Edit(m)
	}
	if m.err != nil {
		return m.err
	}
	if p.reading == nil {
		p.reading = newBatch()
	}
	p.accepted++
	p.reading.add(tag, p.dst.Load().wire.appendMessage(p.reading.frames, p))
	return nil
}

// skipFirst acknowledges the first delivery, so that it uses up no prefetch.
func (p *Pump) skipFirst() error {
	p.acking.Lock()
	defer p.acking.Unlock()
	p.skipped.Store(1)
	return p.src.write(p.src.wire.appendAcks(nil, []uint64{1}, true))
}

// confirmed handles a destination's answer to the publishes from first to last.
func (p *Pump) confirmed(c *Conn, first, last uint64, taken bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c != p.dst.Load() { // its messages are being sent again
		return
	}
	if n := p.confirm(first, last, taken); !taken {
		p.o.Counters.Refused.Add(uint64(n))
	}
}

// endRead passes on what one read of c has brought. more means that it has filled the buffer.
func (p *Pump) endRead(c *Conn, more bool) {
	if c != p.src {
		p.acknowledge()
		signal(p.wake)
		return
	}
	if p.reading == nil {
		return
	}
	most := maxHeld
	if p.o.AckMode != NoAck && p.o.Prefetch > 0 {
		most = budget.Fit(maxHeldPrefetched, 16)
	}
	p.gatherer.add(len(p.reading.messages), len(p.reading.frames))
	p.mu.Lock()
	p.queue(p.reading)
	full := p.held >= most && p.queued != p.o.Limit // after the last message, Run waits for a reply
	p.mu.Unlock()
	p.reading = nil
	signal(p.wake)
	c.paused.Store(full)
	for full {
		select {
		case <-p.room:
			p.mu.Lock()
			full = p.held >= most
			p.mu.Unlock()
		case <-p.stopped:
			full = false
		case <-c.Done():
			full = false
		}
	}
	c.paused.Store(false)
	if !more {
		time.Sleep(p.gatherer.next(time.Now()))
	}
}

// acknowledge tells the source about the messages that were forwarded since the last call.
func (p *Pump) acknowledge() {
	p.acking.Lock()
	defer p.acking.Unlock()
	p.mu.Lock()
	n := min(uint64(len(p.settled)), p.mostAcks-p.acknowledged)
	if n < uint64(len(p.settled)) && p.holding == nil {
		p.holding = time.AfterFunc(lastAcksWait, p.releaseAcks)
	}
	if n > 0 && p.o.MayAcknowledge != nil && !p.o.MayAcknowledge() {
		n = 0
		p.acknowledgeLater()
	}
	p.o.Counters.Forwarded.Add(n)
	p.acks = p.appendAcks(p.acks[:0], int(n), p.src.wire)
	first := p.queued
	if len(p.open) > 0 {
		first = p.open[0] - 1 - p.skipped.Load() // delivery tags count from 1
	}
	p.mu.Unlock()
	if n > 0 && p.o.Acknowledged != nil {
		p.o.Acknowledged(first)
	}
	signal(p.room)
	if len(p.acks) > 0 {
		_ = p.src.write(p.acks) // Run sees a failure as the end of the connection
	}
}

func (p *Pump) acknowledgeLater() {
	if p.src.Err() == nil && !p.postponed.Swap(true) {
		time.AfterFunc(gatePoll, func() {
			p.postponed.Store(false)
			p.acknowledge()
			signal(p.wake)
		})
	}
}

// releaseAcks stops holding back acknowledgements.
func (p *Pump) releaseAcks() {
	p.acking.Lock()
	if p.mostAcks = math.MaxUint64; p.holding != nil {
		p.holding.Stop()
	}
	p.acking.Unlock()
	p.acknowledge()
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
