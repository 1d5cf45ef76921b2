package broker

import (
	"cmp"
	"context"
	"net"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/parttest"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/message"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp091"
	"amqpd/store"
)

// testTimeout limits every wait of a test client.
const testTimeout = parttest.Timeout

// open starts a broker, and stops it at the end of the test unless the test did.
func open(t testing.TB, o Options) *Broker {
	t.Helper()
	if o.DataDir == "" {
		o.DataDir = t.TempDir()
	}
	o.NodeName = "amqpd@test"
	o.PasswordHashing = meta.HashSHA256 // PBKDF2 would take half of a test's time
	o.HandshakeTimeout = cmp.Or(o.HandshakeTimeout, testTimeout)
	if o.LoopbackUsers == nil {
		o.LoopbackUsers = []string{}
	}
	if inTestCluster() && o.Join == nil {
		o.Join = joinOwnTown
	}
	b, err := Open(o)
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	t.Cleanup(func() {
		if !b.isStopping() {
			stop(t, b)
		}
	})
	return b
}

func (b *Broker) isStopping() bool {
	b.registry.mu.Lock()
	defer b.registry.mu.Unlock()
	return b.registry.stopping
}

// stop stops a broker, and drops clients that do not answer.
func stop(t testing.TB, b *Broker) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if err := b.Stop(ctx); err != nil {
		t.Errorf("stop: %v", err)
	}
}

// client is the test's end of a connection.
type client struct {
	t       testing.TB
	nc      net.Conn
	buf     []byte
	caps    amqp.Table
	frame   uint32 // frame_max to ask for
	beat    uint16
	timeout time.Duration // for each read and write, or 0 for none

	confirmedOn   map[uint16]*confirmed
	confirmedUpTo uint64 // without a gap, on the channel of the last confirm
}

// pipe connects to b in memory.
func pipe(t testing.TB, b *Broker) *client {
	t.Helper()
	mine, theirs := net.Pipe()
	b.start(theirs, amqp091.Protocol())
	return newClient(t, mine)
}

// dial connects to b by TCP over loopback.
func dial(t testing.TB, b *Broker) *client {
	t.Helper()
	mine, theirs := parttest.TCPPair(t)
	b.start(theirs, amqp091.Protocol())
	return newClient(t, mine)
}

func newClient(t testing.TB, nc net.Conn) *client {
	k := &client{t: t, nc: nc, frame: 131072, timeout: testTimeout, confirmedOn: map[uint16]*confirmed{}}
	for _, name := range []string{"consumer_cancel_notify", "connection.blocked", "basic.nack", "authentication_failure_close"} {
		k.caps = append(k.caps, amqp.Field{Key: name, Value: amqp.Bool(true)})
	}
	t.Cleanup(func() { _ = nc.Close() })
	return k
}

// wait sets the deadline for the next read or write.
func (k *client) wait() {
	if k.timeout > 0 {
		_ = k.nc.SetDeadline(time.Now().Add(k.timeout))
	}
}

// write sends raw bytes.
func (k *client) write(b []byte) {
	k.t.Helper()
	k.wait()
	if _, err := k.nc.Write(b); err != nil {
		k.t.Fatalf("write: %v", err)
	}
}

// send sends methods on a channel, in one write.
func (k *client) send(ch uint16, ms ...protocol.Method) {
	k.t.Helper()
	var b []byte
	for _, m := range ms {
		b = m.Append(b, ch)
	}
	k.write(b)
}

// frameOrEnd reads the next frame other than a heartbeat. ok is false at the end of the connection.
func (k *client) frameOrEnd() (f amqp.Frame, ok bool) {
	k.t.Helper()
	for {
		f, n, err := amqp.ParseFrame(k.buf, 0)
		if err != nil {
			k.t.Fatalf("frame: %v", err)
		}
		if n > 0 {
			f.Payload = append([]byte(nil), f.Payload...)
			k.buf = k.buf[n:]
			if f.Type == amqp.FrameHeartbeat {
				continue
			}
			return f, true
		}
		if cap(k.buf)-len(k.buf) < 64<<10 {
			k.buf = slices.Grow(k.buf, 128<<10)
		}
		k.wait()
		n, err = k.nc.Read(k.buf[len(k.buf):cap(k.buf)])
		k.buf = k.buf[:len(k.buf)+n]
		if n == 0 && err != nil {
			if ne, is := err.(net.Error); is && ne.Timeout() {
				k.t.Fatalf("read: %v", err)
			}
			return amqp.Frame{}, false
		}
	}
}

// next reads the next frame.
func (k *client) next() amqp.Frame {
	k.t.Helper()
	f, ok := k.frameOrEnd()
	if !ok {
		k.t.Fatal("connection ended")
	}
	return f
}

// method reads the next method.
func (k *client) method() (uint16, amqp.Method) {
	k.t.Helper()
	f := k.next()
	if f.Type != amqp.FrameMethod {
		k.t.Fatalf("frame type %d on channel %d, want a method", f.Type, f.Channel)
	}
	id, args := amqp.SplitMethod(f.Payload)
	m := amqp.NewMethod(id)
	if m == nil {
		k.t.Fatalf("unknown method %v", id)
	}
	if err := m.Parse(args); err != nil {
		k.t.Fatalf("%v: %v", id, err)
	}
	k.noteConfirm(f.Channel, m)
	return f.Channel, m
}

// confirmed holds the tags that a channel has had an ack or nack for.
type confirmed struct {
	upTo   uint64
	ahead  map[uint64]bool // they have overtaken one that waits for a slow node
	nacked []uint64
}

func (k *client) noteConfirm(ch uint16, m amqp.Method) {
	var tag uint64
	var multiple bool
	switch m := m.(type) {
	case *amqp.BasicAck:
		tag, multiple = m.DeliveryTag, m.Multiple
	case *amqp.BasicNack:
		tag, multiple = m.DeliveryTag, m.Multiple
	case *amqp.ChannelOpenOk:
		k.confirmedOn[ch] = &confirmed{ahead: map[uint64]bool{}}
		return
	default:
		return
	}
	c := k.confirmedOn[ch]
	if tag <= c.upTo || c.ahead[tag] {
		k.t.Errorf("%+v confirms a message again", m)
	}
	_, nack := m.(*amqp.BasicNack)
	for each := tag; each > c.upTo && (multiple || each == tag); each-- {
		if nack && !c.ahead[each] {
			c.nacked = append(c.nacked, each)
		}
		c.ahead[each] = true
	}
	for c.ahead[c.upTo+1] {
		c.upTo++
		delete(c.ahead, c.upTo)
	}
	k.confirmedUpTo = c.upTo
}

// want reads the next method, which must be an M on channel ch.
func want[M any](k *client, ch uint16) M {
	k.t.Helper()
	got, m := k.method()
	v, ok := any(m).(*M)
	if !ok || got != ch {
		k.t.Fatalf("got %T %+v on channel %d, want %v on channel %d", m, m, got, reflect.TypeFor[M](), ch)
	}
	return *v
}

// call sends a method and reads its reply.
func call[M any](k *client, ch uint16, m protocol.Method) M {
	k.t.Helper()
	k.send(ch, m)
	return want[M](k, ch)
}

// delivery is a message as a client received it.
type delivery struct {
	amqp.BasicDeliver
	header []byte
	body   string
}

// properties parses the header.
func (d delivery) properties(t testing.TB) amqp.PropertyList {
	t.Helper()
	m := batchMessage{header: d.header}
	p := m.properties()
	list, err := p.List()
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// content reads a content header and body.
func (k *client) content() (header []byte, body string) {
	k.t.Helper()
	f := k.next()
	if f.Type != amqp.FrameHeader {
		k.t.Fatalf("frame type %d, want a content header", f.Type)
	}
	header = f.Payload
	var all strings.Builder
	size := message.BodySize(header)
	all.Grow(size)
	for all.Len() < size {
		f := k.next()
		if f.Type != amqp.FrameBody {
			k.t.Fatalf("frame type %d, want a body", f.Type)
		}
		all.Write(f.Payload)
	}
	return header, all.String()
}

// deliver reads a basic.deliver with its content.
func (k *client) deliver(ch uint16) delivery {
	k.t.Helper()
	d := delivery{BasicDeliver: want[amqp.BasicDeliver](k, ch)}
	d.header, d.body = k.content()
	return d
}

// get runs basic.get. ok is false if the queue is empty.
func (k *client) get(ch uint16, queue string, noAck bool) (d delivery, ok bool) {
	k.t.Helper()
	k.send(ch, &amqp.BasicGet{Queue: queue, NoAck: noAck})
	_, m := k.method()
	switch m := m.(type) {
	case *amqp.BasicGetEmpty:
		return d, false
	case *amqp.BasicGetOk:
		d.DeliveryTag, d.Redelivered, d.Exchange, d.RoutingKey = m.DeliveryTag, m.Redelivered, m.Exchange, m.RoutingKey
		d.header, d.body = k.content()
		return d, true
	}
	k.t.Fatalf("got %T %+v, want an answer to basic.get", m, m)
	return d, false
}

// awaitGet polls with basic.get until a message arrives.
func (k *client) awaitGet(ch uint16, queue string) delivery {
	k.t.Helper()
	for end := time.Now().Add(testTimeout); time.Now().Before(end); {
		if d, ok := k.get(ch, queue, true); ok {
			return d
		}
		time.Sleep(time.Millisecond)
	}
	k.t.Fatalf("queue %s stays empty", queue)
	return delivery{}
}

// publishing returns the frames of a publish.
func publishing(ch uint16, exchange, key string, mandatory bool, p *amqp.PropertyList, body string) []byte {
	if p == nil {
		p = &amqp.PropertyList{}
	}
	b := amqp.BasicPublish{Exchange: exchange, RoutingKey: key, Mandatory: mandatory}.Append(nil, ch)
	b = amqp.AppendHeaderFrame(b, ch, amqp.AppendHeaderPayload(nil, uint64(len(body)), p))
	return amqp.AppendBodyFrames(b, ch, []byte(body), 131072)
}

// publish sends a message.
func (k *client) publish(ch uint16, exchange, key string, p *amqp.PropertyList, body string) {
	k.t.Helper()
	k.write(publishing(ch, exchange, key, false, p, body))
}

// persistent holds the properties of a persistent message.
var persistent = &amqp.PropertyList{DeliveryMode: 2}

// login runs the handshake up to open-ok.
func (k *client) login(user, password, vhost string) *client {
	k.t.Helper()
	k.tune(user, password)
	call[amqp.ConnectionOpenOk](k, 0, &amqp.ConnectionOpen{VirtualHost: vhost})
	return k
}

// tune runs the handshake up to tune-ok.
func (k *client) tune(user, password string) {
	k.t.Helper()
	k.write([]byte(offeredHeader))
	want[amqp.ConnectionStart](k, 0)
	call[amqp.ConnectionTune](k, 0, &amqp.ConnectionStartOk{
		ClientProperties: amqp.Table{{Key: "capabilities", Value: amqp.TableOf(k.caps)}},
		Mechanism:        "PLAIN", Response: "\x00" + user + "\x00" + password, Locale: "en_US",
	})
	k.send(0, &amqp.ConnectionTuneOk{ChannelMax: 2047, FrameMax: k.frame, Heartbeat: k.beat})
}

// guest logs in as guest and opens channel 1.
func (k *client) guest() *client {
	k.t.Helper()
	k.login("guest", "guest", "/")
	k.channel(1)
	return k
}

func (k *client) channel(ch uint16) {
	k.t.Helper()
	call[amqp.ChannelOpenOk](k, ch, &amqp.ChannelOpen{})
}

// durable declares a durable queue.
func (k *client) durable(ch uint16, name string, args amqp.Table) {
	k.t.Helper()
	call[amqp.QueueDeclareOk](k, ch, &amqp.QueueDeclare{Queue: name, Durable: true, Arguments: args})
}

// consume starts a consumer whose tag is the queue's name.
func (k *client) consume(ch uint16, queue string, noAck bool) {
	k.t.Helper()
	call[amqp.BasicConsumeOk](k, ch, &amqp.BasicConsume{Queue: queue, ConsumerTag: queue, NoAck: noAck})
}

// confirms puts a channel into confirm mode.
func (k *client) confirms(ch uint16) {
	k.t.Helper()
	call[amqp.ConfirmSelectOk](k, ch, &amqp.ConfirmSelect{})
}

// closed reads up to the broker's connection.close, answers it and expects EOF.
func (k *client) closed() amqp.ConnectionClose {
	k.t.Helper()
	for {
		f := k.next()
		if f.Type != amqp.FrameMethod || f.Channel != 0 {
			continue
		}
		id, args := amqp.SplitMethod(f.Payload)
		if id != amqp.MethodConnectionClose {
			continue
		}
		var m amqp.ConnectionClose
		if err := m.Parse(args); err != nil {
			k.t.Fatal(err)
		}
		k.send(0, &amqp.ConnectionCloseOk{})
		if f, ok := k.frameOrEnd(); ok {
			k.t.Fatalf("frame %+v behind close-ok", f)
		}
		return m
	}
}

// bye closes the connection with connection.close.
func (k *client) bye() {
	k.t.Helper()
	call[amqp.ConnectionCloseOk](k, 0, &amqp.ConnectionClose{ReplyCode: 200})
	_ = k.nc.Close()
}

// theOnly returns the broker's side of its only connection.
func (b *Broker) theOnly(t testing.TB) *conn {
	t.Helper()
	b.registry.mu.Lock()
	defer b.registry.mu.Unlock()
	if len(b.registry.conns) != 1 {
		t.Fatalf("%d connections, want one", len(b.registry.conns))
	}
	for c := range b.registry.conns {
		return c
	}
	return nil
}

// put applies a change of definitions, as the management API does.
func put(t testing.TB, b *Broker, c meta.Command) {
	t.Helper()
	if err := b.Apply(c); err != nil {
		t.Fatalf("%T: %v", c, err)
	}
}

var eventually = parttest.Eventually

// awaitLog waits until everything in the store is durable.
func awaitLog(b *Broker) store.LSN {
	end := b.store.End()
	b.awaitDurable(end)
	return end
}

// offeredHeader is the protocol header of AMQP 0-9-1.
const offeredHeader = "AMQP\x00\x00\x09\x01"
