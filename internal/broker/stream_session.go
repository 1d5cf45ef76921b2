package broker

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/auth"
	"amqpd/internal/broker/declare/refuse"
	"amqpd/internal/broker/queues/streamread"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/message"
	"amqpd/internal/plumbing/socket"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/refusal"
)

// streamSession implements protocol.Streams for one connection. That package documents the methods.
type streamSession struct {
	c     *conn
	codec protocol.StreamCodec
	// control is the channel that declarations run on. It is not listed, and gets no replies.
	control       *channel
	subscriptions map[uint8]*streamSubscription
}

func (c *conn) Streams() protocol.Streams {
	if c.streams == nil {
		c.streams = &streamSession{
			c: c, codec: c.codec.(protocol.StreamCodec), control: newChannel(c, 0), subscriptions: map[uint8]*streamSubscription{},
		}
	}
	return c.streams
}

// end closes the subscriptions. The publishers end with their channels.
func (s *streamSession) end() {
	if s != nil {
		for _, k := range s.subscriptions {
			k.Close()
		}
	}
}

// run runs a request as Channel.Do runs a method, and converts its error.
func (s *streamSession) run(f func() error) error {
	if err := s.control.beginRequest(); err != nil {
		return err
	}
	err := s.c.awaitCatchUp()
	if err == nil {
		err = f()
	}
	s.c.noteAnswered()
	switch {
	case errors.Is(err, errQueueGone):
		err = amqp.NotFound(0, "the stream was deleted").Because(amqp.CauseDeleted)
	case errors.Is(err, errGroupConflict):
		err = amqp.PreconditionFailed(0, "the members of a group must all name its super stream, or none")
	case commitFailure(err) != nil:
		err = protocol.ErrUnavailable
	}
	if errors.Is(err, protocol.ErrExists) || errors.Is(err, protocol.ErrUnavailable) {
		if hungUp := s.control.endMethod(false, nil); hungUp != nil {
			return hungUp
		}
		return err
	}
	return s.control.endMethod(false, refuse.Definitions(0, err))
}

// findStream returns the stream with the given name. A queue of another type counts as missing.
func (c *conn) findStream(name string) (*streamRef, error) {
	if q := c.findQueue(name); q != nil && q.stream != nil {
		return q.stream, nil
	}
	return nil, amqp.NotFound(0, "no %s", resource("stream", c.vhost.name, name))
}

// readableStream is findStream for a user who needs the read permission.
func (c *conn) readableStream(name string) (*streamRef, error) {
	if e := c.authorize(0, read, "queue", name); e != nil {
		return nil, e
	}
	return c.findStream(name)
}

// ask sends a query about a stream that the user may read.
func (s *streamSession) ask(stream string, q streamQuery) (a streamAnswer, err error) {
	err = s.run(func() error {
		r, err := s.c.readableStream(stream)
		if err == nil {
			a, err = s.c.query(r, q)
		}
		return err
	})
	return a, err
}

func (s *streamSession) Create(name string, args amqp.Table) error {
	return s.run(func() error {
		s.c.b.stats.churn.queuesDeclared.Add(1)
		for {
			q, err := s.control.newStream(name, args)
			if err == nil {
				err = s.c.b.change(s.c.batch, meta.PutQueue{Queue: q})
			}
			if !errors.Is(err, meta.ErrExists) {
				return err
			}
		}
	})
}

func (s *streamSession) Delete(name string) error {
	return s.run(func() error {
		if e := s.c.authorize(0, configure, "queue", name); e != nil {
			return e
		}
		r, err := s.c.findStream(name)
		if err != nil {
			return err
		}
		return s.c.b.change(s.c.batch, meta.DeleteQueue{Vhost: r.vhost.name, Name: r.name, ID: r.id})
	})
}

func (s *streamSession) CreateSuper(name string, partitions, keys []string, args amqp.Table) error {
	return s.run(func() error { return s.control.createSuper(name, partitions, keys, args) })
}

func (s *streamSession) DeleteSuper(name string) error {
	return s.run(func() error { return s.control.deleteSuper(name) })
}

func (s *streamSession) Partitions(super string) ([]string, error) {
	s.c.b.CatchUpIfSlow()
	names, exists := s.c.vhost.router.Partitions(super)
	if !exists {
		return nil, s.c.noExchange(0, super)
	}
	return s.c.vhost.onlyStreams(names), s.c.limitReplies() // a short request has a long reply
}

func (s *streamSession) Route(super, key string) ([]string, error) {
	s.c.b.CatchUpIfSlow()
	var routed exchange.Result
	if s.c.vhost.router.Route(super, &exchange.Message{Key: []byte(key)}, &routed) != nil {
		return nil, s.c.noExchange(0, super)
	}
	return s.c.vhost.onlyStreams(routed.Queues), nil
}

// secure reports whether the client uses TLS, and so needs the addresses for that.
func (s *streamSession) secure() bool {
	_, is := s.c.nc.(socket.Encrypted)
	return is
}

func (s *streamSession) Address() protocol.Address {
	a, ok := s.c.b.streams.reading.Address(s.c.b.node.ID(), s.secure())
	if !ok {
		host, port := hostPort(s.c.nc.LocalAddr())
		return protocol.Address{Host: host, Port: uint16(port)}
	}
	return a
}

func (s *streamSession) Locate(stream string) (leader protocol.Address, replicas []protocol.Address, err error) {
	b := s.c.b
	r, err := s.c.findStream(stream)
	if err != nil {
		return leader, nil, err
	}
	_, node := r.reading.Placement()
	if node == "" {
		return leader, nil, protocol.ErrUnavailable
	}
	leader, reachable := b.streams.reading.Address(node, s.secure())
	if !reachable { // this node forwards to it
		leader = s.Address()
	}
	for _, other := range slices.DeleteFunc(r.reading.InSync(), func(id string) bool { return id == node }) {
		if a, reachable := b.streams.reading.Address(other, s.secure()); reachable {
			replicas = append(replicas, a)
		}
	}
	return leader, replicas, nil
}

func (s *streamSession) Chunks(stream string) (first, last int64, err error) {
	a, err := s.ask(stream, streamQuery{Kind: queryOffset})
	if err != nil || a.FirstChunk == a.End {
		return -1, -1, err
	}
	return int64(a.FirstChunk), int64(a.LastChunk), nil
}

func (s *streamSession) Sequence(stream, producer string) (uint64, error) {
	a, err := s.ask(stream, streamQuery{Kind: querySequence, Name: producer})
	return a.Value, err
}

func (s *streamSession) StoreOffset(stream, name string, offset uint64) error {
	r, err := s.c.readableStream(stream)
	if err != nil {
		return err
	}
	if name == "" || len(name) > streamread.MaxName {
		return amqp.PreconditionFailed(0, "the name of a stored offset must have 1 to %d bytes", streamread.MaxName)
	}
	s.c.batch.flush() // like an acknowledgement, the offset must not pass earlier publishes
	if err := s.c.afterDrop(); err != nil {
		return err
	}
	r.reading.StoreOffset(name, offset)
	return nil
}

func (s *streamSession) Offset(stream, name string) (offset uint64, stored bool, err error) {
	a, err := s.ask(stream, streamQuery{Kind: queryOffset, Name: name})
	if !a.Known || a.Value == beforeFirst {
		return 0, false, err
	}
	return a.Value, true, err
}

func (s *streamSession) Renew(mechanism string, response []byte) error {
	user, err := s.c.authenticate(mechanism, response, "")
	if err == nil && user.Name != s.c.login.user.Name {
		s.c.Refused(refusal.New(refusal.Login, protocol.ErrOtherUser.Error()))
		return protocol.ErrOtherUser
	}
	if err != nil {
		return err
	}
	if err := s.c.renewLogin(user); err != nil {
		e := s.c.vhost.refusal(0, err)
		s.c.Refused(refusal.Of(e))
		return e
	}
	return nil
}

// endRefused ends the use of each stream for which a subscription or a publisher lacks its permission.
func (s *streamSession) endRefused(authorize permissionCheck) {
	review := func(access auth.Access, stream string) {
		e := authorize(0, access, "queue", stream)
		if e != nil {
			s.c.Refused(refusal.Of(e))
			s.codec.Unavailable(stream)
		}
	}
	for _, k := range s.subscriptions {
		review(read, k.request.Stream)
	}
	for _, ch := range s.c.channels {
		if ch.publisher != nil {
			review(write, ch.publisher.ref.name)
		}
	}
}

// streamPublisher implements protocol.Publisher. It has a channel in confirm mode, on which each frame is one
// message.
type streamPublisher struct {
	ref      *streamRef
	ch       *channel
	name     string
	envelope []byte // see streamScratch.addList
	chain    producerChain
	queues   [1]*queueRef
	stamps   [1]uint64
	denied   bool // a frame has failed for lack of the permission

	// A frame counts as many messages, so the publisher keeps the channel's counts.
	published          atomic.Uint64
	sizes              []uint32 // guarded by out.Mu: messages in each frame without an outcome, oldest first
	confirmed, errored uint64   // guarded by out.Mu
}

func (s *streamSession) Publisher(id uint8, stream, name string) (protocol.Publisher, error) {
	var p *streamPublisher
	err := s.run(func() (err error) {
		p, err = s.newPublisher(id, stream, name)
		return err
	})
	if err != nil {
		return nil, err
	}
	return p, nil
}

func (s *streamSession) newPublisher(id uint8, stream, name string) (*streamPublisher, error) {
	c := s.c
	if e := c.authorize(0, write, "queue", stream); e != nil {
		return nil, e
	}
	r, err := c.findStream(stream)
	if err != nil {
		return nil, err
	}
	sameName := func(ch *channel) bool { return ch.publisher.ref == r && ch.publisher.name == name }
	if len(name) > streamread.MaxName || name != "" && slices.ContainsFunc(c.lists.channels, sameName) {
		return nil, amqp.PreconditionFailed(0, "a publisher's name must have at most %d bytes, and be unique on its connection", streamread.MaxName)
	}
	number := uint16(id) + 1
	if c.channels[number] != nil {
		return nil, fmt.Errorf("the codec declares publisher %d twice", id)
	}
	p := &streamPublisher{ref: r, ch: newChannel(c, number), name: name, queues: [...]*queueRef{r.queueRef}}
	p.envelope, _ = amqp.AppendEnvelope(nil, name, "")
	p.ch.publisher, p.ch.confirms.Selected, p.ch.confirms.Counted = p, true, p.count
	if name != "" {
		p.ch.producerLife = newProducerLife(c)
		p.ch.afterNack(p.unavailable)
	}
	r.mu.Lock()
	deleted := r.deleted
	if r.publishers == nil {
		r.publishers = map[*streamPublisher]struct{}{}
	}
	r.publishers[p] = struct{}{}
	r.mu.Unlock()
	if deleted {
		return nil, errQueueGone
	}
	c.channels[number] = p.ch
	c.target(p.queues[0]) // lists the connection before its first message
	c.out.Mu.Lock()
	c.lists.channels.add(p.ch)
	c.out.Mu.Unlock()
	return p, nil
}

func (p *streamPublisher) Publish(entries []byte, filtered bool) error {
	ch, t := p.ch, p.ch.c.batch
	if e := ch.c.authorize(0, write, "queue", p.ref.name); e != nil {
		p.denied = true
		return e
	}
	if p.denied && p.name != "" { // a repeat of the denied messages would be dropped if later ones were stored
		return protocol.ErrUnavailable
	}
	var highest uint64
	var messages uint32
	list := message.Entries{List: entries, Filtered: filtered}
	var e message.Entry
	for list.Next(&e) {
		highest, messages = max(highest, e.Number), messages+uint32(e.Messages)
	}
	if p.name != "" {
		p.stamps[0] = ch.producerLife.stamp(p.chain.nextToConfirm(ch, p.queues[0], highest))
	}
	if ch.c.metering.meter != nil {
		ch.c.chargeQuotas(int(messages), len(entries))
	}
	ch.confirms.Published++
	ch.c.targets.Count(ch.c.target(p.queues[0]), messages)
	p.published.Add(uint64(messages))
	ch.c.b.streams.counters.published.Add(uint64(messages))
	ch.c.out.Mu.Lock()
	p.sizes = append(p.sizes, messages)
	ch.c.out.Mu.Unlock()
	s := t.streamScratch()
	if len(t.msgs) == 0 {
		s.headers = s.headers[:0]
	}
	at := len(s.headers)
	s.headers = message.AppendEntriesHeader(s.headers, len(entries), filtered)
	m := batchMessage{ch: ch, tag: ch.confirms.Published, env: p.envelope, header: s.headers[at:], body: entries, ttl: -1}
	if t.addStamped(&m, p.queues[:], p.stamps[:]); t.full() {
		t.flush()
	}
	return nil
}

// count counts the messages of frames that have got their outcome. REQUIRES out.Mu.
func (p *streamPublisher) count(frames uint64, nack bool) {
	var messages uint64
	for _, n := range p.sizes[:frames] {
		messages += uint64(n)
	}
	if nack {
		p.errored += messages
	} else {
		p.confirmed += messages
		p.ref.b.streams.counters.confirmed.Add(messages)
	}
	if int(frames) == len(p.sizes) {
		p.sizes = p.sizes[:0]
	} else {
		p.sizes = p.sizes[frames:]
	}
}

// A connection is in a lull when its stream publishers have sent nothing for lullTime and have all their
// confirms. lullTimeout limits the wait for one.
const (
	lullTime    = 100 * time.Millisecond
	lullTimeout = time.Second
)

// awaitLull waits for a good moment to close a connection with stream publishers. Their client is not told
// which unconfirmed messages were stored, and would report them as failed or send them twice.
func (c *conn) awaitLull() {
	var before uint64
	for waited := time.Duration(0); waited < lullTimeout; waited += lullTime {
		var publishers, published, answered uint64
		c.out.Mu.Lock()
		for _, ch := range c.lists.channels {
			if p := ch.publisher; p != nil {
				publishers, published, answered = publishers+1, published+p.published.Load(), answered+p.confirmed+p.errored
			}
		}
		c.out.Mu.Unlock()
		if publishers == 0 || waited > 0 && published == before && answered == published {
			return
		}
		before = published
		c.b.node.Sleep(lullTime)
	}
}

// unavailable tells the codec that the publisher has ended, unless it is closed.
func (p *streamPublisher) unavailable() {
	if !p.ch.closing {
		p.ch.c.streams.codec.Unavailable(p.ref.name)
	}
}

func (p *streamPublisher) Close() {
	if !p.ch.closing {
		p.ch.Close()
		p.ch.Free()
	}
}

// unlist removes the publisher from its stream. p may be nil.
func (p *streamPublisher) unlist() {
	if p != nil {
		p.ref.mu.Lock()
		defer p.ref.mu.Unlock()
		delete(p.ref.publishers, p)
	}
}
