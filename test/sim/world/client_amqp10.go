package world

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"time"

	"amqpd/internal/amqpclient/client10"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/test/internal/native"
)

// amqp10Conn adds transactions to the client of AMQP 1.0.
type amqp10Conn struct {
	socket      bufferedConn
	session     *client10.Session
	coordinator *client10.Link
	transaction []byte         // the ID that was declared last
	state       amqp10.Encoded // for the transfers that are written now
	sent        uint64
	unanswered  map[uint64]func(frame.Kind) // by the number of the message
}

func loginAMQP10(socket net.Conn) error {
	_, err := openAMQP10(socket, "")
	return err
}

func openAMQP10(socket net.Conn, container string) (*amqp10Conn, error) {
	s, err := client10.Open(socket, client10.Options{User: "guest", Password: "guest", Container: container})
	if err != nil {
		return nil, err
	}
	c := &amqp10Conn{socket: buffered(socket), session: s, unanswered: map[uint64]func(frame.Kind){}}
	s.Wait, s.Write = c.read, c.write
	s.Peer.FrameMax = anyOf(s.Peer.FrameMax, 150) // bytes; a message then has several transfers
	s.Answered = func(first, last uint64, outcome frame.Kind, _ *frame.Error) {
		for n := first; n <= last; n++ {
			if answer := c.unanswered[n]; answer != nil {
				delete(c.unanswered, n)
				answer(outcome)
			}
		}
	}
	return c, nil
}

// read handles one frame.
func (c *amqp10Conn) read() error {
	var f frame.Frame
	header, err := c.socket.in.Peek(frame.HeaderSize)
	if err != nil {
		return err
	}
	size, errSize := f.Parse(header, client10.FrameMax)
	data := make([]byte, size)
	_, errRead := io.ReadFull(c.socket.in, data)
	_, errParse := f.Parse(data, client10.FrameMax)
	err = errors.Join(errSize, errRead, errParse)
	if err != nil {
		return err
	}
	var d frame.Disposition
	fields := f.Fields
	if f.Kind == frame.KindDisposition && d.Read(&fields) == nil {
		fields.Reset(d.State)
		if fields.Kind == frame.KindDeclared {
			c.transaction = fields.Value().Data
		}
	}
	return c.session.Handle(&f)
}

// write gives the transfers among frames the current state.
func (c *amqp10Conn) write(frames []byte) error {
	var out []byte
	for len(frames) > 0 {
		var f frame.Frame
		var transfer frame.Transfer
		size, err := f.Parse(frames, client10.FrameMax)
		switch {
		case err != nil:
			return err
		case f.Kind == frame.KindTransfer && transfer.Read(&f.Fields) == nil:
			transfer.State = c.state
			out = transfer.Append(out, 0, f.Payload, nil)
		default:
			out = append(out, frames[:size]...)
		}
		frames = frames[size:]
	}
	_, err := c.socket.Write(out)
	return err
}

func (c *amqp10Conn) send(l *client10.Link, data []byte, answer func(frame.Kind)) error {
	c.sent++
	c.unanswered[c.sent] = answer
	return errors.Join(l.Send(data), c.session.Flush())
}

func (c *amqp10Conn) awaitAnswers() (err error) {
	for err == nil && len(c.unanswered) > 0 {
		err = c.read()
	}
	return err
}

// coordinate sends a declare or a discharge.
func (c *amqp10Conn) coordinate(request amqp10.Encoded, want frame.Kind) error {
	return c.sendAndWait(c.coordinator, native.Section(amqp10.SectionValue, request), want)
}

func (c *amqp10Conn) sendAndWait(l *client10.Link, data []byte, want frame.Kind) error {
	var got frame.Kind
	err := c.send(l, data, func(outcome frame.Kind) { got = outcome })
	if err == nil {
		err = c.awaitAnswers()
	}
	if err == nil && got != want {
		return fmt.Errorf("the broker answers %#x", got)
	}
	return err
}

// transact runs work in a transaction.
func (c *amqp10Conn) transact(commit bool, work func() error) (err error) {
	if c.coordinator == nil {
		c.coordinator, err = c.session.Attach("coordinator", frame.Terminus{Kind: frame.KindCoordinator}, false)
	}
	if err == nil {
		err = c.coordinate(frame.Encode(frame.KindDeclare), frame.KindDeclared)
	}
	if err != nil {
		return err
	}
	c.state = frame.Encode(frame.KindTransactional, c.transaction)
	err = work()
	c.state = nil
	if err != nil {
		return err
	}
	return c.coordinate(frame.Encode(frame.KindDischarge, c.transaction, !commit), frame.KindAccepted)
}

// encodeAMQP10 returns m with the properties of traffic.publishing, and with some that only AMQP 1.0 has.
func (t *traffic) encodeAMQP10(m *message) []byte {
	m.hasProperties = true
	m.bare = slices.Concat(
		native.Section(amqp10.SectionProperties, amqp10.List{uint64(7), nil, nil, "subject", nil, strconv.Itoa(m.Number), amqp10.Symbol(contentType)}),
		native.Section(amqp10.SectionApplication, amqp10.Map{"flow", t.name, "kind", amqp10.Symbol("symbol")}),
		native.Section(amqp10.SectionData, m.body()),
		native.Section(amqp10.SectionFooter, amqp10.Map{amqp10.Symbol("x-sum"), uint8(1)}))
	header := amqp10.List{true}
	if t.priority(m) != 0 {
		header = append(header, t.priority(m))
	}
	return append(native.Section(amqp10.SectionHeader, header), m.bare...)
}

func (t *traffic) publishAMQP10(socket net.Conn) error {
	if t.exchange == "" {
		return t.sendAMQP10(socket, "/queues/"+t.name)
	}
	return t.sendAMQP10(socket, "/exchanges/"+t.exchange+"/"+t.name)
}

func (t *traffic) sendAMQP10(socket net.Conn, address string) error {
	c, err := openAMQP10(socket, "")
	if err != nil {
		return err
	}
	l, err := c.session.Attach("link", frame.Terminus{Kind: frame.KindTarget, Address: address}, false)
	if err != nil {
		return err
	}
	return t.inBatches(func(batch []*message) error {
		transacted := rand.N(4) == 0
		sendAll := func() error {
			for _, m := range batch {
				err := c.send(l, t.encodeAMQP10(m), func(outcome frame.Kind) {
					if !transacted {
						t.answer(m, outcome == frame.KindAccepted)
					}
				})
				if err != nil {
					return err
				}
			}
			return c.awaitAnswers()
		}
		if !transacted {
			return sendAll()
		}
		return t.transact(batch, func(commit bool) error { return c.transact(commit, sendAll) })
	})
}

// linkSubscription is a subscription of AMQP 1.0.
type linkSubscription struct {
	*amqp10Conn
	t                 *traffic
	source            frame.Terminus
	link              *client10.Link
	prefetch, settled int
	arrived           []transfer
}

type transfer struct {
	id   uint32
	data []byte
}

func (t *traffic) consumeAMQP10(socket net.Conn, queue string) error {
	return t.receiveAMQP10(socket, frame.Terminus{Kind: frame.KindSource, Address: "/queues/" + queue})
}

func (t *traffic) receiveAMQP10(socket net.Conn, source frame.Terminus) error {
	c, err := openAMQP10(socket, t.name)
	if err != nil {
		return err
	}
	s := &linkSubscription{amqp10Conn: c, t: t, source: source, prefetch: t.anyPrefetch()}
	c.session.Delivered = func(_ *client10.Link, id uint32, data []byte) error {
		s.arrived = append(s.arrived, transfer{id, data})
		return nil
	}
	err = s.attach()
	if err != nil {
		return err
	}
	return worker{traffic: t, subscription: s, prefetch: s.prefetch}.run()
}

func (s *linkSubscription) attach() (err error) {
	s.arrived, s.settled = nil, 0
	s.link, err = s.session.Attach("link", s.source, false)
	return err
}

func (s *linkSubscription) next(timeout time.Duration) (*delivery, error) {
	s.t.awaitOpening()
	err := s.write(s.link.AppendGrant(nil, uint64(s.settled+s.prefetch)))
	for err == nil && len(s.arrived) == 0 && !s.socket.silent(timeout) {
		err = s.read()
	}
	if err != nil || len(s.arrived) == 0 {
		return nil, err
	}
	next := s.arrived[0]
	s.arrived = s.arrived[1:]
	var header frame.Fields
	header.Reset(next.data)
	durable, _, _, first := header.Bool(), header.Value(), header.Value(), header.Bool()
	count, _ := header.Value().Unsigned()
	m := s.t.deliver(next.data, !first)
	if !durable || !s.t.converts && !bytes.HasSuffix(next.data, m.bare) {
		s.t.w.violate("messages arrive as they were sent", "%v is %q", m, next.data)
	}
	return &delivery{message: m, tag: uint64(next.id), count: int(count)}, nil
}

// dispose settles deliveries, as one range or one by one.
func (s *linkSubscription) dispose(some []*delivery, state amqp10.Encoded) error {
	var frames []byte
	for part := range slices.Chunk(some, anyOf(1, len(some))) {
		d := frame.Disposition{Receiver: true, First: uint32(part[0].tag), Last: uint32(part[len(part)-1].tag), Settled: true, State: state}
		frames = d.Append(frames, 0)
	}
	s.settled += len(some)
	return s.write(frames)
}

func (s *linkSubscription) acceptInTransaction(some []*delivery, commit bool) error {
	return s.transact(commit, func() error {
		return s.dispose(some, frame.Encode(frame.KindTransactional, s.transaction, frame.Accepted))
	})
}

func (s *linkSubscription) accept(some []*delivery, _ bool) (committed bool, err error) {
	if rand.N(5) == 0 {
		return true, s.acceptInTransaction(some, true)
	}
	return false, s.dispose(some, frame.Accepted)
}

func (s *linkSubscription) counts(failed bool) bool { return failed }

func (s *linkSubscription) requeue(some []*delivery, failed bool) error {
	switch {
	case rand.N(2) == 0:
		return s.dispose(some, frame.Encode(frame.KindModified, failed))
	case failed:
		return s.acceptInTransaction(some, false)
	}
	return s.dispose(some, frame.Released)
}

func (s *linkSubscription) restart() error {
	if s.source.Durable != 0 { // closing the link would delete the subscription
		return errLeaves
	}
	err := s.link.Close()
	if err != nil {
		return err
	}
	return s.attach()
}

// deleteByAMQP10 returns an errand with a management request.
func deleteByAMQP10(path string) errand {
	return errand{portAMQP, func(socket net.Conn) error {
		c, err := openAMQP10(socket, "")
		if err != nil {
			return err
		}
		var links [2]*client10.Link
		for i, kind := range []frame.Kind{frame.KindTarget, frame.KindSource} {
			links[i], err = c.session.Attach("link", frame.Terminus{Kind: kind, Address: "/management"}, true)
			if err != nil {
				return err
			}
		}
		var reply amqp10.Message
		status := func() []byte { return reply.Property(amqp10.FieldSubject).Data }
		c.session.Delivered = func(_ *client10.Link, _ uint32, data []byte) error { return reply.Parse(data) }
		request := slices.Concat(native.Section(amqp10.SectionProperties, amqp10.List{"id", nil, path, "DELETE", "$me"}), native.Section(amqp10.SectionValue, nil))
		err = errors.Join(c.write(links[1].AppendGrant(nil, 1)), links[0].Send(request), c.session.Flush())
		for err == nil && len(status()) == 0 {
			err = c.read()
		}
		if err == nil && status()[0] != '2' {
			return fmt.Errorf("%s: %s", status(), reply.Value.Data)
		}
		return err
	}}
}

func durableTopic(name string) frame.Terminus {
	return frame.Terminus{Kind: frame.KindSource, Address: name, Capabilities: []string{"topic"}, Durable: 1, Expiry: "never"}
}

// jmsSubscription has a durable subscription to a topic.
func jmsSubscription(t *traffic) {
	source := durableTopic(t.name)
	t.w.client("receiver of "+t.name, portAMQP, func(socket net.Conn) error { return t.receiveAMQP10(socket, source) })
	t.w.settle()
	t.w.client("sender of "+t.name, portAMQP, func(socket net.Conn) error { return t.sendAMQP10(socket, "/topic/"+t.name) })
}
