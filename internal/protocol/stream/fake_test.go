package stream

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// wire returns the bytes that s spells in hexadecimal. Text between single quotes is a string with its
// length.
func wire(s string) (f frame) {
	for i, part := range strings.Split(s, "'") {
		if i%2 == 1 {
			f = f.str(part)
			continue
		}
		var err error
		if f, err = hex.AppendDecode(f, []byte(strings.Join(strings.Fields(part), ""))); err != nil {
			panic(err)
		}
	}
	return f
}

// framed returns the frames that the specs spell for wire, each behind its size.
func framed(specs ...string) (b []byte) {
	for _, spec := range specs {
		f := wire(spec)
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(f))), f...)
	}
	return b
}

// fake is the broker's side of a connection. It records the calls of the codec.
type fake struct {
	protocol.Conn // the methods that the codec must not call

	t      testing.TB
	server Server
	codec  *conn
	out    []byte
	calls  []string
	closed bool
	quiet  bool // record no publishes

	err    error  // the result of the next call
	during func() // runs in the next call, as if that waited
}

func newFake(t testing.TB) *fake {
	f := &fake{t: t}
	f.server.FrameMax, f.server.Heartbeat = DefaultFrameMax, DefaultHeartbeat
	f.codec = f.server.Protocol().NewCodec(f).(*conn)
	return f
}

var login = []string{"0013 0001 00000001 'PLAIN' 00000002 6f6b", "8014 0001 00100000 00000005", "0015 0001 00000002 '/'"}

// opened returns a fake whose connection is open, and has handled the given frames.
func opened(t testing.TB, frames ...string) *fake {
	f := newFake(t)
	f.send(login...)
	f.send(frames...)
	f.out, f.calls = nil, nil
	return f
}

func (f *fake) send(specs ...string) *fake {
	f.t.Helper()
	b := framed(specs...)
	if p, err := f.codec.Decode(b); err != nil || p.Used != len(b) {
		f.t.Fatalf("%.80v: used %d of %d bytes: %v", specs, p.Used, len(b), err)
	}
	return f
}

// expect checks and forgets the calls, which semicolons separate, and the output.
func (f *fake) expect(calls string, frames ...string) {
	f.t.Helper()
	if got := strings.Join(f.calls, "; "); got != calls {
		f.t.Errorf("calls:\n got %s\nwant %s", got, calls)
	}
	if want := framed(frames...); string(f.out) != string(want) {
		f.t.Errorf("output:\n got %q\nwant %q", f.out, want)
	}
	f.out, f.calls = nil, nil
}

func (f *fake) confirm(id uint8, c protocol.Confirm) *fake {
	f.out = f.codec.AppendConfirm(f.out, uint16(id)+1, c)
	return f
}

func (f *fake) call(args ...any) error {
	if f.closed {
		f.t.Errorf("%v after Close", args)
	}
	f.calls = append(f.calls, strings.TrimSpace(fmt.Sprintln(args...)))
	err, during := f.err, f.during
	if f.err, f.during = nil, nil; during != nil {
		during()
	}
	return err
}

func (f *fake) Settings() protocol.Settings { return protocol.Settings{MaxMessageSize: 100} }
func (f *fake) Log() *slog.Logger           { return slog.New(slog.DiscardHandler) }
func (f *fake) Heartbeat(d time.Duration)   { _ = f.call("Heartbeat", d) }
func (f *fake) Streams() protocol.Streams   { return f }
func (f *fake) Address() protocol.Address   { return protocol.Address{Host: "a", Port: 5552} }

func (f *fake) Server() protocol.Server {
	return protocol.Server{Mechanisms: []string{"PLAIN"}, Properties: amqp.Table{{Key: "version", Value: amqp.LongStr("3.10.8")}}}
}

func (f *fake) Admit() error {
	if f.quiet {
		return nil
	}
	return f.call("Admit")
}

func (f *fake) Send(_ uint16, m protocol.Method) { f.out = f.codec.AppendMethod(f.out, 0, m) }

func (f *fake) Close(last protocol.Method, _ time.Duration) {
	_ = f.call("Close")
	if f.closed = true; last != nil {
		f.Send(0, last)
	}
}

func (f *fake) Abort([]byte) { _ = f.call("Abort") }

func (f *fake) Login(mechanism string, response []byte) error {
	return f.call("Login", mechanism, string(response))
}
func (f *fake) Renew(mechanism string, response []byte) error {
	return f.call("Renew", mechanism, string(response))
}
func (f *fake) Open(vhost string, c protocol.Client) error {
	return f.call("Open", vhost, c.Protocol, c.Properties, c.FrameMax)
}
func (f *fake) Create(name string, args amqp.Table) error {
	return f.call("Create", name, amqp.TableOf(args))
}
func (f *fake) Delete(name string) error      { return f.call("Delete", name) }
func (f *fake) DeleteSuper(name string) error { return f.call("DeleteSuper", name) }
func (f *fake) CreateSuper(name string, partitions, keys []string, args amqp.Table) error {
	return f.call("CreateSuper", name, partitions, keys, args)
}
func (f *fake) Partitions(super string) ([]string, error) {
	return []string{"p", "q"}, f.call("Partitions", super)
}
func (f *fake) Route(super, key string) ([]string, error) {
	return []string{"p"}, f.call("Route", super, key)
}
func (f *fake) Chunks(stream string) (first, last int64, err error) {
	return 3, 9, f.call("Chunks", stream)
}
func (f *fake) Sequence(stream, producer string) (uint64, error) {
	return 7, f.call("Sequence", stream, producer)
}
func (f *fake) StoreOffset(stream, name string, offset uint64) error {
	return f.call("StoreOffset", stream, name, offset)
}
func (f *fake) Offset(stream, name string) (uint64, bool, error) {
	return 0, name == "known", f.call("Offset", stream, name)
}

func (f *fake) Locate(stream string) (protocol.Address, []protocol.Address, error) {
	if stream == "down" {
		return protocol.Address{}, nil, protocol.ErrUnavailable
	}
	return protocol.Address{Host: stream, Port: 1}, []protocol.Address{{Host: "b", Port: 1}}, nil
}

func (f *fake) Publisher(id uint8, stream, name string) (protocol.Publisher, error) {
	return fakeEnd{f, id}, f.call("Publisher", id, stream, name)
}

func (f *fake) Subscribe(id uint8, s protocol.Subscribe) (protocol.Subscription, error) {
	if s.Delay > 0 {
		_ = f.call("Delay", s.Delay)
	}
	return fakeEnd{f, id}, f.call("Subscribe", id, s.Stream, s.Start, s.Credit, s.Filter, s.Unfiltered, s.Group, s.Super)
}

// fakeEnd is a publisher or a subscription.
type fakeEnd struct {
	f  *fake
	id uint8
}

var errInactive = errors.New("inactive")

func (e fakeEnd) Close()                  { _ = e.f.call("End", e.id) }
func (e fakeEnd) Credit(chunks int) bool  { return e.f.call("Credit", e.id, chunks) == nil }
func (e fakeEnd) Answer(s protocol.Start) { _ = e.f.call("Answer", e.id, s) }

func (e fakeEnd) Publish(entries []byte, filtered bool) error {
	if e.f.quiet {
		return nil
	}
	return e.f.call("Publish", e.id, len(entries), filtered)
}
