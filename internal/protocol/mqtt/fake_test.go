package mqtt

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// fakeBroker delivers every publish to every consumer of its one connection, and records the calls that make
// something durable.
type fakeBroker struct {
	protocol.Conn // the methods that the codec must not call

	t            testing.TB
	codec        *conn
	out          []byte
	postMu       sync.Mutex // timers post too
	posted       []func()
	durable      []string
	closed       bool
	channels     []*fakeChannel
	listens      bool
	state        []byte
	stateExpires time.Time
	outdated     bool // another node may have a newer state
	retained     []protocol.Retained
	// commitErr is the result of tx.commit.
	commitErr error
	// openErr is the result of Open, and createErr that of the next Create.
	openErr, createErr error
	// wait, if set, ends Publish and Settle, which may wait for the client after they have taken effect.
	wait func() error
}

func testServer() *Server {
	return &Server{
		Vhost: "/", Exchange: "amq.topic", AnonymousUser: "guest", MaxSessionExpiry: 86400, Prefetch: 10, MaxTopicAliases: 16,
		MaxConnectSize: 64 << 10, MaxPacketSize: 1 << 20,
	}
}

func newFakeBroker(t testing.TB, s *Server) *fakeBroker {
	b := &fakeBroker{t: t}
	b.codec = s.Protocol().NewCodec(b).(*conn)
	t.Cleanup(func() { b.Close(nil, 0) })
	return b
}

func (*fakeBroker) LimitsSize() bool { return false }

func (*fakeBroker) LoginClient(string, []byte, string, string) error { return nil }

func (*fakeBroker) ShutOut() bool { return false }

// read passes input to the codec, and returns how much of it is used.
func (b *fakeBroker) read(input []byte) int {
	p, err := b.codec.Decode(input)
	if err != nil {
		b.t.Fatal(err)
	}
	b.runPosted()
	return p.Used
}

func (b *fakeBroker) runPosted() {
	b.postMu.Lock()
	defer b.postMu.Unlock()
	for len(b.posted) > 0 && !b.closed {
		f := b.posted[0]
		b.posted = b.posted[1:]
		b.postMu.Unlock()
		f()
		b.postMu.Lock()
	}
}

func (b *fakeBroker) Post(f func()) {
	b.postMu.Lock()
	defer b.postMu.Unlock()
	b.posted = append(b.posted, f)
}

type fakeMemory struct{ spare []byte }

func (m *fakeMemory) Get(n int) []byte { return slices.Grow(m.spare[:0], n) }
func (*fakeMemory) Spare(int) []byte   { return nil }
func (m *fakeMemory) Put(b []byte)     { m.spare = b }

func (*fakeBroker) Settings() protocol.Settings {
	return protocol.Settings{MaxMessageSize: 1 << 20, Memory: &fakeMemory{}}
}
func (*fakeBroker) Server() protocol.Server              { return protocol.Server{} }
func (*fakeBroker) Log() *slog.Logger                    { return slog.New(slog.DiscardHandler) }
func (*fakeBroker) KeepAlive(_, _ time.Duration)         {}
func (b *fakeBroker) Open(string, protocol.Client) error { return b.openErr }
func (*fakeBroker) Admit() error                         { return nil }
func (*fakeBroker) Flush()                               {}
func (b *fakeBroker) PostWhenDrained(f func())           { b.Post(f) }
func (b *fakeBroker) Sessions() protocol.Sessions        { return fakeSessions{b} }
func (b *fakeBroker) Table() protocol.Table              { return fakeTable{b} }

func (b *fakeBroker) Send(channel uint16, m protocol.Method) {
	b.out = b.codec.AppendMethod(b.out, channel, m)
}

func (b *fakeBroker) Close(last protocol.Method, _ time.Duration) {
	if b.closed {
		return
	}
	b.codec.End()
	if b.closed = true; last != nil {
		b.Send(0, last)
	}
}

func (b *fakeBroker) Channel(number uint16) (protocol.Channel, error) {
	if b.closed || slices.ContainsFunc(b.channels, func(ch *fakeChannel) bool { return ch.number == number }) {
		b.t.Fatalf("channel %d is not available", number)
	}
	ch := &fakeChannel{b: b, number: number}
	b.channels = append(b.channels, ch)
	return ch, nil
}

type fakeChannel struct {
	b                    *fakeBroker
	number               uint16
	published, delivered uint64
	consumers            []string
	unacked              []uint64
	delivery             protocol.Delivery
}

func (ch *fakeChannel) Publish(p *amqp.Publish, header, body []byte) error {
	b := ch.b
	h, err := amqp.ParseHeader(header)
	if err == nil {
		_, err = amqp.ParseProperties(h.Flags, h.Props)
	}
	_, key, bad := amqp.SplitEnvelope(p.Envelope)
	if b.closed || err != nil || bad != nil || !bytes.HasPrefix(p.RoutingKey, key) || h.BodySize != uint64(len(body)) {
		b.t.Fatalf("invalid publish %q %q: %v, %v", p.Envelope, header, err, bad)
	}
	m := protocol.Message{Envelope: p.Envelope, Header: header, Body: body}
	if b.listens {
		ch.delivery = protocol.Delivery{Message: m}
		b.out = b.codec.AppendDelivery(b.out, 0, &ch.delivery)
	}
	for _, to := range b.channels {
		for _, tag := range to.consumers {
			to.delivered++
			to.unacked = append(to.unacked, to.delivered)
			to.delivery = protocol.Delivery{Message: m, Consumer: tag, Tag: to.delivered}
			b.out = b.codec.AppendDelivery(b.out, to.number, &to.delivery)
		}
	}
	if b.wait != nil {
		return b.wait()
	}
	if ch.published++; ch.number == confirmChannel {
		b.out = b.codec.AppendConfirm(b.out, ch.number, protocol.Confirm{First: ch.published, Last: ch.published})
	}
	return nil
}

func (ch *fakeChannel) Settle(_ amqp.MethodID, tag uint64, multiple bool, _ protocol.Settlement) error {
	if !slices.Contains(ch.unacked, tag) {
		ch.b.t.Fatalf("tag %d of channel %d is not outstanding", tag, ch.number)
	}
	ch.unacked = slices.DeleteFunc(ch.unacked, func(n uint64) bool { return n == tag || multiple && n < tag })
	if ch.b.wait != nil {
		return ch.b.wait()
	}
	return nil
}

func (ch *fakeChannel) Do(m amqp.Method) error {
	switch m := m.(type) {
	case *amqp.BasicConsume:
		ch.consumers = append(ch.consumers, m.ConsumerTag)
	case *amqp.BasicCancel:
		ch.consumers = slices.DeleteFunc(ch.consumers, func(tag string) bool { return tag == m.ConsumerTag })
	case *amqp.TxCommit:
		ch.b.durable = append(ch.b.durable, "queues")
		return ch.b.commitErr
	}
	return nil
}

func (*fakeChannel) CommitWith(_ []protocol.Channel, work func() error) error { return work() }

func (*fakeChannel) Close() {}

func (ch *fakeChannel) Free() {
	ch.b.channels = slices.DeleteFunc(ch.b.channels, func(other *fakeChannel) bool { return other == ch })
}

type fakeSessions struct{ *fakeBroker }

func (fakeSessions) Superseded() bool                         { return false }
func (fakeSessions) Authorize(_, _ string, _ ...string) error { return nil }
func (fakeSessions) Claim() error                             { return nil }
func (fakeSessions) SetExpires(string, time.Duration) error   { return nil }
func (fakeSessions) Discard(string) error                     { return nil }
func (fakeSessions) Unlisten(_, _ string)                     {}

func (fakeSessions) Queue(string) (protocol.QueueInfo, bool) { return protocol.QueueInfo{}, false }

func (s fakeSessions) Create(*amqp.QueueDeclare, protocol.Binding) error {
	err := s.createErr
	s.createErr = nil
	return err
}

func (s fakeSessions) Listen(_, _, _ string) error {
	s.listens = true
	return nil
}

func (s fakeSessions) Changes() protocol.SubscriptionChanges  { return fakeChanges{s} }
func (fakeSessions) Memberships() map[string]protocol.Binding { return nil }

type fakeChanges struct{ fakeSessions }

func (fakeChanges) Bind(string, protocol.Binding) error   { return nil }
func (fakeChanges) Unbind(string, protocol.Binding) error { return nil }
func (fakeChanges) Commit() error                         { return nil }

type fakeTable struct{ *fakeBroker }

func (fakeTable) DelayWill(*protocol.Retained, time.Duration) error { return nil }
func (fakeTable) EndWill(bool) error                                { return nil }
func (fakeTable) BeginLookups()                                     {}
func (fakeTable) EndLookups()                                       {}
func (t fakeTable) StateIsCurrent() bool                            { return !t.outdated }
func (t fakeTable) State() []byte                                   { return t.state }

func (t fakeTable) SetState(state []byte, expires time.Time) error {
	t.stateExpires = expires
	if _, ok := t.codec.server.readState(state); !ok && state != nil {
		t.t.Fatalf("unreadable state %q", state)
	}
	t.state = state
	return nil
}

func (t fakeTable) Commit() error {
	t.durable = append(t.durable, "table")
	return nil
}

func (t fakeTable) Retain(r *protocol.Retained) error {
	kept := *r
	kept.Header, kept.Body = bytes.Clone(r.Header), bytes.Clone(r.Body)
	t.retained = append(t.retained, kept)
	slices.SortFunc(t.retained, func(x, y protocol.Retained) int { return strings.Compare(x.Topic, y.Topic) })
	return nil
}

func (t fakeTable) NextRetained(prefix, after string, match func(string) bool) (protocol.Retained, bool) {
	for _, r := range t.retained {
		if strings.HasPrefix(r.Topic, prefix) && r.Topic > after && match(r.Topic) {
			return r, true
		}
	}
	return protocol.Retained{}, false
}

func (t fakeTable) SeekRetained(prefix, after string, match func(string) bool, _ func(string) string) (protocol.Retained, bool) {
	return t.NextRetained(prefix, after, match)
}
