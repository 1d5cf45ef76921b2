package websocket

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/plumbing/testseed"
	"amqpd/internal/protocol"
)

// fake is the broker's side of a connection.
type fake struct {
	protocol.Conn
	codec  protocol.Codec
	inner  *lines
	in     []byte
	out    []byte
	client protocol.Client
	linger time.Duration // -1 while open
}

func (f *fake) Log() *slog.Logger                      { return slog.New(slog.DiscardHandler) }
func (f *fake) Send(_ uint16, m protocol.Method)       { f.out = f.codec.AppendMethod(f.out, 0, m) }
func (f *fake) Open(_ string, c protocol.Client) error { f.client = c; return nil }

func (f *fake) Close(last protocol.Method, linger time.Duration) {
	f.codec.(protocol.Ender).End()
	f.Send(0, last)
	f.linger = linger
}

// feed is one read. It checks that the lines which were decoded are still intact afterwards.
func (f *fake) feed(b []byte) error {
	f.in = append(f.in, b...)
	p, err := f.codec.Decode(f.in)
	for i, line := range f.inner.borrowed {
		if string(line) != f.inner.got[len(f.inner.got)-len(f.inner.borrowed)+i] {
			panic("decoded bytes have changed")
		}
	}
	f.inner.borrowed = f.inner.borrowed[:0]
	f.in = f.in[:copy(f.in, f.in[p.Used:])]
	return err
}

// lines is an inner protocol whose frames are lines.
type lines struct {
	protocol.Codec
	conn     protocol.Conn
	got      []string
	borrowed [][]byte
	discard  bool
	ended    bool
}

type text string

func (t text) Append(b []byte, _ uint16) []byte { return append(b, t...) }

func (l *lines) Decode(b []byte) (p protocol.Progress, _ error) {
	for {
		line, _, complete := bytes.Cut(b[p.Used:], []byte("\n"))
		if !complete {
			return p, nil
		}
		if p.Used += len(line) + 1; !l.discard {
			l.got, l.borrowed = append(l.got, string(line)), append(l.borrowed, line)
		}
	}
}

func (l *lines) Close(e *amqp.Error)                                     { l.conn.Close(text(e.Text), 0) }
func (l *lines) End()                                                    { l.ended = true }
func (*lines) AppendHeartbeat(b []byte) []byte                           { return append(b, '\n') }
func (*lines) AppendMethod(b []byte, _ uint16, m protocol.Method) []byte { return m.Append(b, 0) }
func (*lines) AppendDelivery(b []byte, _ uint16, d *protocol.Delivery) []byte {
	return append(b, d.Body...)
}

const request = "GET /ws?x=1 HTTP/1.1\r\nHost: h\r\nUpgrade: WebSocket\r\nConnection: keep-alive, Upgrade\r\n" +
	"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: old, new\r\n" +
	"Authorization: Basic dTpw\r\n\r\n"

var usual = Options{
	Path: "/ws", Subprotocols: []string{"new", "old"}, RequireSubprotocol: true, Text: true, MaxConnections: 1,
	Split: func(b []byte) int { return min(len(b), len(bytes.SplitAfterN(b, []byte("\n"), 2)[0])) },
}

func serve(o Options) func() *fake {
	p := Wrap(protocol.Protocol{NewCodec: func(c protocol.Conn) protocol.Codec { return &lines{conn: c} }}, o)
	return func() *fake {
		f := &fake{linger: -1}
		f.codec = p.NewCodec(f)
		f.inner = f.codec.(*codec).inner.(*lines)
		return f
	}
}

func upgraded() *fake {
	f := serve(usual)()
	_ = f.feed([]byte(request))
	f.out = nil
	return f
}

// masks draws the masking keys of frames.
var masks = testseed.New()

// frame returns a client's frame.
func frame(first byte, payload string) []byte {
	b := appendHeader(nil, 0, len(payload))
	b[0], b[1] = first, b[1]|maskedBit
	mask := binary.LittleEndian.AppendUint32(nil, masks.Uint32())
	b = append(b, mask...)
	for i := range len(payload) {
		b = append(b, payload[i]^mask[i%4])
	}
	return b
}

func TestUpgrade(t *testing.T) {
	f := serve(usual)()
	for _, c := range append([]byte(request), frame(finalBit|opText, "a\n")...) {
		_ = f.feed([]byte{c})
	}
	user, password, _ := f.inner.conn.(protocol.HTTPConn).BasicAuth()
	if !strings.HasSuffix(string(f.out), "Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\nSec-WebSocket-Protocol: new\r\n\r\n") ||
		fmt.Sprint(f.inner.got) != "[a]" || user+password != "up" {
		t.Errorf("%q, %q, %s:%s", f.out, f.inner.got, user, password)
	}
}

func TestUpgrade_Refusals(t *testing.T) {
	for _, c := range []struct{ old, new, status string }{
		{"GET", "CONNECT\n", "400"}, {"/ws", "/other", "404"}, {"HTTP/1.1", "x", "400"}, {"WebSocket\r", "h2c\r", "426"},
		{": 13", ": 8", "426"}, {"-Key", "-Lock", "400"}, {"old, new", "other", "400"}, {"Host: h", "Host: " + strings.Repeat("h", maxRequest), "431"},
	} {
		f := serve(usual)()
		_ = f.feed([]byte(strings.Replace(request, c.old, c.new, 1)))
		_ = f.feed([]byte(request))
		if !bytes.HasPrefix(f.out, []byte("HTTP/1.1 "+c.status)) || bytes.Contains(f.out, []byte("101")) || f.linger != closeLinger || len(f.in) > 0 {
			t.Errorf("without %q: %q", c.old, f.out)
		}
	}
}

func TestDecode_AnyFragmentsInAnyReads(t *testing.T) {
	random := testseed.New()
	for round := range 200 {
		var want []string
		for range 20 {
			want = append(want, strings.Repeat("abcdefg", 12000)[:random.IntN(1+[]int{10, 300, 80000}[random.IntN(1+round%3)])])
		}
		var wire []byte
		pings, op := 0, byte(opText)
		for rest := strings.Join(want, "\n") + "\n"; rest != ""; {
			n, final := min(len(rest), random.IntN([]int{5, 200, 100000}[random.IntN(3)])), byte(random.IntN(2))*finalBit
			wire, rest, op = append(wire, frame(final|op, rest[:n])...), rest[n:], opContinuation
			if final != 0 {
				op = opText + byte(random.IntN(2))
			}
			if random.IntN(4) == 0 {
				wire, pings = append(wire, frame(finalBit|opPing, "hi")...), pings+1
			}
		}
		f := upgraded()
		for len(wire) > 0 {
			n := min(len(wire), 1+random.IntN([]int{3, 50, 50000}[random.IntN(3)]))
			_ = f.feed(wire[:n])
			wire = wire[n:]
		}
		if fmt.Sprint(f.inner.got) != fmt.Sprint(want) || string(f.out) != strings.Repeat("\x8a\x02hi", pings) || len(f.in) > 0 {
			t.Fatalf("%d of %d lines, %d bytes left, output %q", len(f.inner.got), len(want), len(f.in), f.out)
		}
	}
}

func TestDecode_InvalidFrames(t *testing.T) {
	for name, wire := range map[string][]byte{
		"masked": {0x81, 0}, "reserved": frame(0xc1, ""), "opcode": frame(0x83, ""), "fragmented": frame(opPing, ""),
		"too long": frame(finalBit|opPing, strings.Repeat("x", 126)), "order": frame(finalBit, ""), "code": frame(finalBit|opClose, "\x03\xed"),
		"size": []byte("\x82\xff\x80\x00\x00\x00\x00\x00\x00\x00mask"),
	} {
		f := upgraded()
		_ = f.feed(append(frame(finalBit|opText, "a\n"), wire...))
		_ = f.feed(frame(finalBit|opText, "b\n"))
		if len(f.out) < 4 || f.out[0] != 0x88 || string(f.out[2:4]) != "\x03\xea" || !bytes.Contains(f.out, []byte(name)) || len(f.inner.got) != 1 || !f.inner.ended {
			t.Errorf("%s: %q, %q", name, f.out, f.inner.got)
		}
	}
}

func TestDecode_TextMustBeUTF8(t *testing.T) {
	for text, valid := range map[string]bool{"aü€😀\ufffd": true, "K\xfcche": false, "a\xe2\x82": false, "\xed\xa0\x80": false, "\xe2\xc3\xbc": false} {
		wires := [][]byte{frame(finalBit|opClose, "\x03\xe8"+text)}
		for cut := range len(text) + 1 {
			wires = append(wires, append(frame(opText, text[:cut]), frame(finalBit, text[cut:])...))
		}
		for _, wire := range wires {
			f := upgraded()
			_ = f.feed(append(frame(finalBit|opBinary, "\xff\n"), wire...))
			if refused := bytes.Contains(f.out, []byte("\x03\xef")); refused == valid {
				t.Errorf("%q as %q: got %q", text, wire, f.out)
			}
		}
	}
}

func TestClose(t *testing.T) {
	f := upgraded()
	err := f.feed(append(frame(finalBit|opText, "a\n"), frame(finalBit|opClose, "\x03\xe9bye")...))
	if !errors.Is(err, protocol.ErrHangUp) || string(f.out) != "\x88\x02\x03\xe9" || len(f.inner.got) != 1 || !f.inner.ended {
		t.Errorf("by the client: %v, %q", err, f.out)
	}
	f = upgraded()
	f.codec.Close(amqp.ConnectionForced("why"))
	f.out = f.codec.AppendHeartbeat(f.out)
	if err := f.feed(frame(finalBit|opText, "a\n")); err != nil || f.linger != closeLinger {
		t.Errorf("no linger: %v", err)
	}
	if err := f.feed(frame(finalBit|opClose, "")); !errors.Is(err, protocol.ErrHangUp) || string(f.out) != "\x81\x03why\x88\x02\x03\xe8" {
		t.Errorf("by the server: %v, %q", err, f.out)
	}
}

func TestEncode(t *testing.T) {
	medium, large := strings.Repeat("m", 125)+"\n", strings.Repeat("l", 1<<16)
	f := upgraded()
	f.Send(0, text(""))
	f.Send(0, text("a\n"+medium+"\xff\n"+large))
	f.out = f.codec.AppendDelivery(f.out, 1, &protocol.Delivery{Message: protocol.Message{Body: []byte("b\nc")}})
	if want := "\x81\x02a\n\x81\x7e\x00\x7e" + medium + "\x82\x02\xff\n\x81\x7f\x00\x00\x00\x00\x00\x01\x00\x00" + large + "\x81\x03b\nc"; string(f.out) != want {
		t.Errorf("got %.200q", f.out)
	}
}

func TestOpen_ConnectionLimit(t *testing.T) {
	dial := serve(usual)
	first, second := dial(), dial()
	if err := first.inner.conn.Open("/", protocol.Client{Protocol: "Lines 1"}); err != nil || first.client.Protocol != "Web Lines 1" {
		t.Errorf("%v, %+v", err, first.client)
	}
	if second.inner.conn.Open("/", protocol.Client{}) == nil {
		t.Error("the limit is not applied")
	}
	first.inner.conn.Close(nil, 0)
	if err := second.inner.conn.Open("/", protocol.Client{}); err != nil {
		t.Error(err)
	}
}

func TestMessagesDoNotAllocate(t *testing.T) {
	f, wire, d := upgraded(), frame(finalBit|opText, "hello\n"), &protocol.Delivery{Message: protocol.Message{Body: []byte("hello")}}
	f.inner.discard = true
	if n := testing.AllocsPerRun(100, func() {
		_ = f.feed(wire)
		f.out = f.codec.AppendDelivery(f.out[:0], 1, d)
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// The result must not depend on how the input is divided into reads.
func FuzzDecode(f *testing.F) {
	f.Add(bytes.Join([][]byte{frame(opText, "a\nb"), frame(finalBit|opPing, "p"), frame(finalBit, "\n"), frame(finalBit|opClose, "")}, nil), uint8(3), true)
	f.Add([]byte(request), uint8(9), false)
	f.Fuzz(func(t *testing.T, wire []byte, step uint8, open bool) {
		run := func(step int) string {
			c := serve(usual)()
			if open {
				c = upgraded()
			}
			for rest := wire; len(rest) > 0 && c.feed(rest[:min(step, len(rest))]) == nil; {
				rest = rest[min(step, len(rest)):]
			}
			return fmt.Sprintf("%q %q", c.inner.got, c.out)
		}
		if whole, parts := run(len(wire)), run(int(step)+1); whole != parts {
			t.Errorf("whole: %s\nin parts: %s", whole, parts)
		}
	})
}
