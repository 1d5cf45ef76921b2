package amqp10

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	types "amqpd/internal/message/amqp10"
	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// client is a connection with one session.
type client struct {
	t       *testing.T
	conn    net.Conn
	in      *bufio.Reader
	backlog []frame.Frame // read, but not yet expected
	open    frame.Open    // the broker's

	window, received, sent, nextID, handles uint32
}

// nearWrap is where the client's counters begin.
const nearWrap = 1<<32 - 3

func connect(t *testing.T, n *node.Node) *client {
	conn, err := net.Dial("tcp", n.Addr)
	must.OK(t, err)
	t.Cleanup(func() { conn.Close() })
	return &client{t: t, conn: conn, in: bufio.NewReader(conn), window: 1 << 30, sent: nearWrap, nextID: nearWrap}
}

// login returns the code of the outcome. A user's password is its name, and "" is anonymous.
func (c *client) login(user string) uint32 {
	c.header(frame.HeaderSASL, frame.HeaderSASL)
	mechanism := types.Symbol("PLAIN")
	if user == "" {
		mechanism = "ANONYMOUS"
	}
	c.write(frame.Append(nil, 0, frame.KindInit, mechanism, []byte("\x00"+user+"\x00"+user)))
	return c.expect(frame.KindOutcome).Uint()
}

func (c *client) header(send, want string) {
	c.write([]byte(send))
	got := make([]byte, len(want))
	_, err := io.ReadFull(c.in, got)
	must.OK(c.t, err)
	same(c.t, string(got), want)
}

func dial(t *testing.T, n *node.Node) *client {
	return dialAs(t, n, "", frame.Open{Container: t.Name()})
}

func dialAs(t *testing.T, n *node.Node, user string, o frame.Open) *client {
	c := beginOpen(t, n, user, o)
	must.OK(t, c.open.Read(&c.expect(frame.KindOpen).Fields))
	return c
}

func beginOpen(t *testing.T, n *node.Node, user string, o frame.Open) *client {
	c := connect(t, n)
	same(t, c.login(user), 0)
	c.header(frame.HeaderAMQP, frame.HeaderAMQP)
	o.FrameMax, o.ChannelMax = cmp.Or(o.FrameMax, 1<<20), 1000
	c.write((&frame.Begin{NextOutgoingID: c.sent, IncomingWindow: c.window, HandleMax: 1 << 20}).Append(o.Append(nil, 0), 0))
	return c
}

func same[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %+.300v, want %+.300v", fmt.Sprint(got), fmt.Sprint(want))
	}
}

func (c *client) write(b []byte) {
	c.conn.SetDeadline(time.Now().Add(must.Timeout))
	_, err := c.conn.Write(b)
	must.OK(c.t, err)
}

// expect returns the first frame of one of the kinds. One that ends something with an error must be expected in its turn.
func (c *client) expect(kinds ...frame.Kind) *frame.Frame {
	c.t.Helper()
	for {
		if i := slices.IndexFunc(c.backlog, func(f frame.Frame) bool { return slices.Contains(kinds, f.Kind) }); i >= 0 {
			f := c.backlog[i]
			c.backlog = slices.Delete(c.backlog, i, i+1)
			return &f
		}
		c.conn.SetDeadline(time.Now().Add(must.Timeout))
		size, err := c.in.Peek(4)
		must.OK(c.t, err)
		b := make([]byte, binary.BigEndian.Uint32(size))
		_, err = io.ReadFull(c.in, b)
		must.OK(c.t, err)
		var f frame.Frame
		_, err = f.Parse(b, 1<<20)
		must.OK(c.t, err)
		if !slices.Contains(kinds, f.Kind) && f.Kind >= frame.KindDetach && f.Kind <= frame.KindClose {
			c.t.Fatalf("waiting for %#x: %q", kinds, b)
		}
		if f.Kind == frame.KindTransfer {
			c.received++
		}
		c.backlog = append(c.backlog, f)
	}
}

// ends expects a detach, an end or a close with a condition, which is "" for none.
func (c *client) ends(kind frame.Kind, condition string) {
	c.t.Helper()
	f := c.expect(kind)
	if kind == frame.KindDetach {
		f.Uint()
		f.Bool()
	}
	if e := cmp.Or(f.Cause(), &frame.Error{}); e.Condition != condition {
		c.t.Fatalf("got %v, want %s", e, condition)
	}
}

func (c *client) flow(w frame.Flow) {
	w.NextIncomingID, w.IncomingWindow, w.NextOutgoingID = frame.Some(c.received), c.window, c.sent
	c.write(w.Append(nil, 0))
}

// awaitFlow skips flows up to one that matches.
func (c *client) awaitFlow(matches func(frame.Flow) bool) (w frame.Flow) {
	c.t.Helper()
	for ok := false; !ok; ok = matches(w) {
		must.OK(c.t, w.Read(&c.expect(frame.KindFlow).Fields))
	}
	return w
}

type link struct {
	*client
	handle, count uint32
	terminus      frame.Terminus // the broker's
}

func (c *client) beginAttach(a frame.Attach) *link {
	l := &link{client: c, handle: c.handles}
	c.handles++
	a.Name, a.Handle, a.DeliveryCount = cmp.Or(a.Name, fmt.Sprint(l.handle)), l.handle, nearWrap
	c.write(a.Append(nil, 0))
	return l
}

func (c *client) attach(a frame.Attach) *link {
	c.t.Helper()
	l := c.beginAttach(a)
	must.OK(c.t, a.Read(&c.expect(frame.KindAttach).Fields))
	own := a.Source
	if a.Receiver {
		own = a.Target
	}
	l.terminus, _ = frame.ParseTerminus(own)
	return l
}

func to(address string, capabilities ...string) frame.Attach {
	return frame.Attach{Target: (&frame.Terminus{Kind: frame.KindTarget, Address: address, Capabilities: capabilities}).Encode()}
}

func from(t frame.Terminus) frame.Attach {
	t.Kind = frame.KindSource
	return frame.Attach{Receiver: true, Source: t.Encode()}
}

func named(name string, a frame.Attach) frame.Attach { a.Name = name; return a }

func settled(a frame.Attach) frame.Attach { a.SenderMode = frame.SendSettled; return a }

func (c *client) sender(queue string) *link { return c.attach(to("/queues/" + queue)) }

func (c *client) receiver(queue string) *link {
	return c.attach(from(frame.Terminus{Address: "/queues/" + queue}))
}

func filter(descriptor, value any) types.Encoded {
	return types.Append(nil, types.Map{types.Symbol("f"), types.Encoded(types.Append(types.Append([]byte{0}, descriptor), value))})
}

func selector(text string) types.Encoded { return filter(uint64(0x468C_0000_0004), text) }

func (l *link) detach(closed bool) {
	l.t.Helper()
	l.write((&frame.Detach{Handle: l.handle, Closed: closed}).Append(nil, 0))
	l.ends(frame.KindDetach, "")
}

func section(code byte, v any) []byte { return types.Append(types.AppendDescriptor(nil, code), v) }

var durable = section(types.SectionHeader, types.List{true})

// text returns a durable message whose body is also its property "text".
func text(body string) []byte {
	return slices.Concat(durable, section(types.SectionApplication, types.Map{"text", body}), section(types.SectionData, []byte(body)))
}

func (l *link) transfer(t frame.Transfer, payload []byte) {
	t.Handle, t.ID = l.handle, frame.Some(l.nextID)
	l.write(t.Append(nil, 0, payload, nil))
	l.sent++
	if !t.More {
		l.nextID++
	}
}

// send returns the outcome of a message.
func (l *link) send(state types.Encoded, sections ...[]byte) (outcome *frame.Fields) {
	l.t.Helper()
	rest := slices.Concat(sections...)
	for ; len(rest) > 60_000; rest = rest[60_000:] {
		l.transfer(frame.Transfer{More: true, State: state}, rest[:60_000])
	}
	l.transfer(frame.Transfer{State: state}, rest)
	var d frame.Disposition
	must.OK(l.t, d.Read(&l.expect(frame.KindDisposition).Fields))
	same(l.t, d.First, l.nextID-1)
	outcome = new(frame.Fields)
	outcome.Reset(d.State)
	return outcome
}

func (l *link) accepted(sections ...[]byte) {
	l.t.Helper()
	if outcome := l.send(nil, sections...); outcome.Kind != frame.KindAccepted {
		l.t.Fatalf("outcome %#x: %v", outcome.Kind, outcome.Cause())
	}
}

func (l *link) rejected(condition string, sections ...[]byte) {
	l.t.Helper()
	outcome := l.send(nil, sections...)
	same(l.t, outcome.Kind, frame.KindRejected)
	same(l.t, outcome.Cause().Condition, condition)
}

func (l *link) put(bodies ...string) *link {
	l.t.Helper()
	for _, body := range bodies {
		l.accepted(text(body))
	}
	return l
}

func (l *link) credit(n uint32, drain bool) {
	l.flow(frame.Flow{Handle: frame.Some(l.handle), DeliveryCount: frame.Some(l.count), Credit: frame.Some(n), Drain: drain})
}

type delivery struct {
	types.Message
	id, failures uint32
	first        bool
	encoded      []byte
	body         string
}

// next returns the next message, which must be for this link.
func (l *link) next() *delivery {
	l.t.Helper()
	d := new(delivery)
	for t := (frame.Transfer{More: true}); t.More; {
		f := l.expect(frame.KindTransfer)
		must.OK(l.t, t.Read(&f.Fields))
		same(l.t, t.Handle, l.handle)
		d.id, d.encoded = t.ID.N, append(d.encoded, f.Payload...)
	}
	l.count++
	must.OK(l.t, d.Parse(d.encoded))
	for code, v, rest, ok := types.NextSection(d.encoded); ok; code, v, rest, ok = types.NextSection(rest) {
		var header [5]types.Value
		if code == types.SectionHeader && v.Fields(header[:]) {
			n, _ := header[4].Unsigned()
			d.first, d.failures = header[3].IsTrue(), uint32(n)
		} else if code == types.SectionData {
			d.body += string(v.Data)
		}
	}
	return d
}

func (l *link) get() *delivery {
	l.t.Helper()
	l.credit(1, false)
	return l.next()
}

func (c *client) settle(d *delivery, state types.Encoded) {
	c.write((&frame.Disposition{Receiver: true, First: d.id, Last: d.id, Settled: true, State: state}).Append(nil, 0))
}

func (c *client) hasTransfer() bool {
	return slices.ContainsFunc(c.backlog, func(f frame.Frame) bool { return f.Kind == frame.KindTransfer })
}

// drains accepts all that the link can get now, and checks the bodies.
func (l *link) drains(want ...string) {
	l.t.Helper()
	l.credit(1000, true)
	w := l.awaitFlow(func(w frame.Flow) bool { return w.Drain })
	same(l.t, w.DeliveryCount.N, l.count+1000)
	var got []string
	for l.hasTransfer() {
		d := l.next()
		got = append(got, d.body)
		l.settle(d, frame.Accepted)
	}
	l.count = w.DeliveryCount.N
	same(l.t, fmt.Sprint(got), fmt.Sprint(want))
}
