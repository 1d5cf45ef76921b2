package stomp

import (
	"bytes"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// fake is a broker whose one queue delivers every message to the last consumer. test/protocol/stomp has the real one.
type fake struct {
	protocol.Conn
	codec    protocol.Codec
	in, out  []byte
	posted   []func()
	closed   bool
	channel  uint16 // of the consumer
	delivery protocol.Delivery
}

type fakeChannel struct {
	*fake
	number uint16
}

func (*fake) LoginClient(string, []byte, string, string) error { return nil }

func (*fake) LimitsSize() bool { return false }

func (*fake) Log() *slog.Logger                  { return slog.New(slog.DiscardHandler) }
func (*fake) Settings() protocol.Settings        { return protocol.Settings{MaxMessageSize: 1 << 20} }
func (*fake) Server() protocol.Server            { return protocol.Server{} }
func (*fake) Open(string, protocol.Client) error { return nil }
func (*fake) KeepAlive(_, _ time.Duration)       {}
func (*fake) HasQueue([]byte) bool               { return true }
func (*fake) Admit() error                       { return nil }
func (*fake) Flush()                             {}

func (f *fake) Post(g func())                              { f.posted = append(f.posted, g) }
func (f *fake) Send(_ uint16, m protocol.Method)           { f.out = f.codec.AppendMethod(f.out, 0, m) }
func (f *fake) Close(m protocol.Method, _ time.Duration)   { f.Send(0, m); f.closed = true }
func (f *fake) Channel(n uint16) (protocol.Channel, error) { return fakeChannel{f, n}, nil }

func (fakeChannel) Settle(amqp.MethodID, uint64, bool, protocol.Settlement) error { return nil }
func (fakeChannel) Close()                                                        {}
func (fakeChannel) Free()                                                         {}

func (fakeChannel) CommitWith(_ []protocol.Channel, work func() error) error { return work() }

func (ch fakeChannel) Do(m amqp.Method) error {
	if m, is := m.(*amqp.BasicConsume); is {
		ch.channel, ch.delivery.Consumer = ch.number, m.ConsumerTag
	}
	return nil
}

func (ch fakeChannel) Publish(p *amqp.Publish, header, body []byte) error {
	h, err := amqp.ParseHeader(header)
	if err == nil {
		_, err = amqp.ParseProperties(h.Flags, h.Props)
	}
	if _, _, malformed := amqp.SplitEnvelope(p.Envelope); err != nil || malformed != nil || h.BodySize != uint64(len(body)) {
		panic(fmt.Sprintf("published %q with %q: %v", p.Envelope, header, err))
	}
	if ch.channel != 0 {
		ch.delivery.Message, ch.delivery.Tag = protocol.Message{Envelope: p.Envelope, Header: header, Body: body}, 1
		ch.out = ch.codec.AppendDelivery(ch.out, ch.channel, &ch.delivery)
	}
	return nil
}

func newFake(input string) *fake {
	f := &fake{}
	f.codec = Protocol(Options{User: "u", TopicExchange: DefaultTopicExchange, MaxFrameSize: 1000}).NewCodec(f)
	f.feed(input)
	f.out = nil
	return f
}

// feed is one read.
func (f *fake) feed(input string) {
	f.in = append(f.in, input...)
	p, err := f.codec.Decode(f.in)
	if err != nil {
		panic(err)
	}
	f.in = f.in[:copy(f.in, f.in[p.Used:])]
}

const connected = "CONNECT\naccept-version:1.2\n\n\x00"

func TestReceipts_ConfirmsInAnyOrder(t *testing.T) {
	ack := func(first, last uint64) protocol.Confirm { return protocol.Confirm{First: first, Last: last} }
	nack := func(n uint64) protocol.Confirm { return protocol.Confirm{First: n, Last: n, Nack: true} }
	send := func(receipt string) string { return "SEND\ndestination:q\n" + receipt + "\n\x00" }
	input := send("receipt:a\n") + "BEGIN\ntransaction:t\nreceipt:b\n\n\x00" + send("") + send("receipt:c\n") + send("") + "DISCONNECT\nreceipt:d\n\n\x00"
	for want, confirms := range map[string][]protocol.Confirm{
		"abcd. closed":   {ack(1, 4)},
		"ab.c.d. closed": {ack(1, 2), ack(3, 3), ack(4, 4)},
		"..abcd. closed": {ack(4, 4), ack(2, 3), ack(1, 1)},
		".ab.":           {ack(3, 4), ack(1, 1)},
		"ab..cd. closed": {ack(1, 1), nack(2), ack(3, 4)},
		".ab!c.. closed": {nack(3), ack(1, 2), ack(4, 4)},
		"!a.. closed":    {nack(1), ack(2, 4)},
	} {
		f, got := newFake(connected+input), ""
		for _, c := range confirms {
			f.out = f.codec.AppendConfirm(nil, mainChannel, c)
			for ; len(f.posted) > 0; f.posted = f.posted[1:] {
				f.posted[0]()
			}
			for _, m := range regexp.MustCompile("ERROR|receipt-id:(.)").FindAllStringSubmatch(string(f.out), -1) {
				got += map[bool]string{true: "!", false: m[1]}[m[1] == ""]
			}
			got += "."
		}
		if f.closed {
			got += " closed"
		}
		if got != want {
			t.Errorf("%v: got %s, want %s", confirms, got, want)
		}
	}
}

func TestNoLineBreak(t *testing.T) {
	f, once := roundTrip()
	f.codec.(*codec).options.NoLineBreak = true
	once()
	f.feed("BEGIN\ntransaction:t\nreceipt:1\n\n\x00SEND\ndestination:q\ncontent-length:2\n\n\x00\n\x00WRONG\n\n\x00")
	if got := strings.Count(string(f.out), "\x00"); got != 6 || bytes.Count(f.out, []byte("\x00\n")) != 1 || Split([]byte("a\x00b\x00")) != 2 {
		t.Errorf("got %q", f.out)
	}
}

// The names are those that RabbitMQ 4.2.5 gives.
func TestDurableName(t *testing.T) {
	for _, c := range [][3]string{{"nm", "mine", "Pjus5EaFs7b4dkGKrKj0TA"}, {"nm", "e", "Ui1oY25e5wOLIUcrBFA8cA"}, {"", "f", "0SdpufMLQ_SP1xzv4ETemA"}} {
		if got := durableName([]byte(c[0]), []byte(c[1])); got != subscriptionPrefix+c[2] {
			t.Errorf("%q: %s", c, got)
		}
	}
}

// roundTrip returns a function that publishes, delivers, confirms and acknowledges one message.
func roundTrip() (f *fake, once func()) {
	f = newFake(connected + "SUBSCRIBE\nid:1\ndestination:/queue/q\nack:client\n\n\x00")
	input := "SEND\ndestination:/queue/q\nreceipt:r\npersistent:true\npriority:1\nown:header\ncontent-length:5\n\nhello\x00" +
		"ACK\nid:T_1@@" + f.codec.(*codec).session + ".2@@1\n\n\x00"
	var n uint64
	return f, func() {
		f.out, n = f.out[:0], n+1
		f.feed(input)
		f.out = f.codec.AppendConfirm(f.out, mainChannel, protocol.Confirm{First: n, Last: n})
	}
}

func TestMessagesDoNotAllocate(t *testing.T) {
	f, once := roundTrip()
	least := 1.0
	for range 20 { // the race detector makes a pool drop some of its items
		least = min(least, testing.AllocsPerRun(1, once))
	}
	if least > 0 || !bytes.HasSuffix(f.out, []byte("hello\x00\nRECEIPT\nreceipt-id:r\n\n\x00\n")) {
		t.Errorf("%v allocations for %q", least, f.out)
	}
}

func BenchmarkRoundTrip(b *testing.B) {
	_, once := roundTrip()
	for b.Loop() {
		once()
	}
}

// Whatever is published must be valid, whatever is sent must parse, and neither may depend on how the input is divided into reads.
func FuzzDecode(f *testing.F) {
	const subscribed = "SUBSCRIBE\nid:a\\c\ndestination:/topic/a/b\nack:client\nx-max-length:1\nx-stream-offset:offset=1\nreceipt:1\n\n\x00"
	f.Add(connected+subscribed+"\r\nSEND\r\ndestination:/exchange/x/%2F\nreply-to:/temp-queue/t\ntimestamp:1\na\\n:b\ncontent-length:1\n\n\x00\x00", uint8(1))
	f.Add("STOMP\nheart-beat:1,1\n\n\x00"+subscribed+"BEGIN\ntransaction: t\n\n\x00SEND\ndestination:q\ntransaction:t\n\nx\x00COMMIT\ntransaction:t\n\n\x00", uint8(7))
	f.Add(connected+subscribed+"NACK\nid:a@@b.2@@1\n\n\x00UNSUBSCRIBE\nid:a\\c\ndurable:true\n\n\x00DISCONNECT\nreceipt:1\n\n\x00", uint8(0))
	f.Fuzz(func(t *testing.T, input string, step uint8) {
		run := func(step int) string {
			c := newFake("")
			for rest := input; rest != ""; rest = rest[min(step, len(rest)):] {
				c.feed(rest[:min(step, len(rest))])
			}
			for rest := c.out; len(rest) > 0; {
				var sent frame
				head, err := sent.parseHead(rest)
				size, _ := sent.parseBody(rest, head, 0, 1<<20)
				if head == 0 || size == 0 || size >= len(rest) || string(sent.command) != "MESSAGE" && Split(rest) != size+1 {
					t.Fatalf("sent %q: %v", rest, err)
				}
				rest = rest[size+1:]
			}
			// Of several faults in one frame, a later one may be seen first.
			out, _, _ := strings.Cut(string(c.out), "ERROR\nmessage:Malformed")
			out, _, _ = strings.Cut(out, "ERROR\nmessage:Frame too")
			return strings.ReplaceAll(out, c.codec.(*codec).session, "")
		}
		if whole, parts := run(len(input)), run(int(step)+1); whole != parts {
			t.Errorf("whole: %q\nin parts: %q", whole, parts)
		}
	})
}
