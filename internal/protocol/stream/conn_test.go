package stream

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

func TestHandshake(t *testing.T) {
	f := newFake(t)
	f.send("0011 0001 00000009 00000002 'product' 'test' '"+strings.Repeat("k", 256)+"' 'v'").
		expect("", "8011 0001 00000009 0001 00000001 'version' '4.2.5'")
	f.send("0012 0001 0000000a", "0017 0001").expect("", "8012 0001 0000000a 0001 00000001 'PLAIN'")
	f.send(login[0]).expect("Login PLAIN ok", "8013 0001 00000001 0001", "0014 0001 00100000 0000003c")
	f.send("0014 0001 00001000 00000005", login[2]).expect("Heartbeat 5s; Open / stream [{product test}] 4096",
		"8015 0001 00000002 0001 00000002 'advertised_host' 'a' 'advertised_port' '5552'")
	f.send(login[0]).expect("Renew PLAIN ok", "8013 0001 00000001 0001")
	f.send("0016 0001 00000003 0001 'OK'", "000e 0001 00000004 's'").expect("Close", "8016 0001 00000003 0001")
}

func TestHandshake_Refusals(t *testing.T) {
	refused := amqp.AccessRefused(0, "no")
	for _, c := range []struct {
		before       int // frames of login
		err          error
		frame, reply string
	}{
		{0, refused, login[0], "8013 0001 00000001 0008"},
		{0, errors.New("malformed"), login[0], "8013 0001 00000001 0009"},
		{0, errors.New("not offered"), "0013 0001 00000001 'X' ffffffff", "8013 0001 00000001 0007"},
		{2, refused, login[2], "8015 0001 00000002 000c 00000000"},
		{3, refused, login[0], "8013 0001 00000001 0008"},
		{3, nil, "0013 0001 00000001 'X' ffffffff", "8013 0001 00000001 0014"},
		{3, protocol.ErrOtherUser, login[0], "8013 0001 00000001 0015"},
		{0, nil, login[2], "0016 0001 00000001 000d 'Open is not expected before SaslAuthenticate'"},
		{2, nil, "000e 0001 00000004 's'", "0016 0001 00000001 000d 'Delete is not expected before Open'"},
		{3, nil, "0063 0001", "0016 0001 00000001 000d 'unknown frame'"},
		{3, nil, "0002 0003", "0016 0001 00000001 000d 'unknown frame'"},
		{3, nil, "800e 0001 00000004 's'", "0016 0001 00000001 000d 'unknown frame'"},
		{3, nil, "0017", "0016 0001 00000001 000d 'a frame of 2 bytes has no key and version'"},
	} {
		f := newFake(t).send(login[:c.before]...)
		f.out, f.err = nil, c.err
		if f.send(c.frame); !f.closed || string(f.out) != string(framed(c.reply)) {
			t.Errorf("%s with %v: closed %v, sent %q", c.frame, c.err, f.closed, f.out)
		}
	}
}

const fromJavaScript = "0011 0001 00000009 00000001 'platform' 'javascript'"

func TestHandshake_JavaScriptClientIsReset(t *testing.T) {
	for before, refused := range map[int]error{0: amqp.ConnectionForced("stopping"), 2: amqp.AccessRefused(0, "no")} {
		f := newFake(t).send(fromJavaScript).send(login[:before]...)
		f.out, f.err = nil, refused
		_, err := f.codec.Decode(framed(login[before]))
		if !errors.Is(err, protocol.ErrHangUp) || !slices.Contains(f.calls, "Abort") || len(f.out) > 0 {
			t.Errorf("%v: Decode returns %v after %q, and has sent %q", refused, err, f.calls, f.out)
		}
	}
}

// requests has each request of an open connection, with the call that it causes and its response.
var requests = []struct{ frame, calls, reply string }{
	{
		"000d 0001 00000005 's' 00000003 'max-age' '1h' 'other' 'x' 'max-length-bytes' '20'",
		`Create s [{<<"x-max-age">>,longstr,<<"1h">>},{<<"x-max-length-bytes">>,long,20}]`, "800d 0001 00000005 0001",
	},
	{"000d 0001 00000005 's' 00000001 'max-length-bytes' '2kb'", "", "800d 0001 00000005 0011"},
	{"000d 0001 00000005 '' 00000000", "", "800d 0001 00000005 0011"},
	{"000d 0001 00000005 0001ff 00000000", "", "800d 0001 00000005 0011"},
	{"000e 0001 00000005 's'", "Delete s", "800e 0001 00000005 0001"},
	{"000e 0001 00000005 '" + strings.Repeat("s", 256) + "'", "", "800e 0001 00000005 0002"},
	{"001d 0001 00000005 'x' 00000001 'x-0' 00000001 '0' 00000000", "CreateSuper x [x-0] [0] []", "801d 0001 00000005 0001"},
	{"001d 0001 00000005 'x' 00000001 'x-0' 00000000 00000000", "", "801d 0001 00000005 0011"},
	{"001e 0001 00000005 'x'", "DeleteSuper x", "801e 0001 00000005 0001"},
	{"0019 0001 00000005 'x'", "Partitions x", "8019 0001 00000005 0001 00000002 'p' 'q'"},
	{"0018 0001 00000005 'k' 'x'", "Route x k", "8018 0001 00000005 0001 00000001 'p'"},
	{
		"001c 0001 00000005 's'", "Chunks s",
		"801c 0001 00000005 0001 00000003 'first_chunk_id' 0000000000000003 'last_chunk_id' 0000000000000009 'committed_chunk_id' 0000000000000009",
	},
	{
		"000f 0001 00000005 00000003 'a' 'down' 'c'", "",
		"800f 0001 00000005 00000003 0000 'a' 00000001 0001 'b' 00000001 0002 'c' 00000001" +
			"00000003 'a' 0001 0000 00000001 0001 'down' 0006 ffff 00000000 'c' 0001 0002 00000001 0001",
	},
	{"0005 0001 00000005 'n' 's'", "Sequence s n", "8005 0001 00000005 0001 0000000000000007"},
	{"000a 0001 'n' 's' 0000000000000004", "StoreOffset s n 4", ""},
	{"000b 0001 00000005 'known' 's'", "Offset s known", "800b 0001 00000005 0001 0000000000000000"},
	{"000b 0001 00000005 'n' 's'", "Offset s n", "800b 0001 00000005 0013 0000000000000000"},
	{"0001 0001 00000005 01 'other' 's'", "", "8001 0001 00000005 0011"},
	{"0001 0001 00000005 02 'n' 's'", "", "8001 0001 00000005 0011"},
	{"0001 0001 00000005 02 'n' 't'", "Publisher 2 t n", "8001 0001 00000005 0001"},
	{"0006 0001 00000005 01", "End 1", "8006 0001 00000005 0001"},
	{"0006 0001 00000005 02", "", "8006 0001 00000005 0012"},
	{"0002 0001 01 00000001 0000000000000007 00000001 61", "Admit; Publish 1 13 false", ""},
	{"0002 0002 01 00000002 0000000000000007 'f' 00000001 61 0000000000000008 ffff 00000000", "Admit; Publish 1 30 true", ""},
	{"0002 0001 01 00000001 0000000000000007 90 0002 00000009 00000001 61", "Admit; Publish 1 20 false", ""},
	{"0002 0001 02 00000001 0000000000000007 00000001 61", "Admit", "0004 0001 02 00000001 0000000000000007 0012"},
	{"0007 0001 00000005 04 's' 0004 0000000000000009 0002", "Subscribe 4 s {4 9} 2 [] false", "8007 0001 00000005 0001"},
	{"0007 0001 00000005 04 's' 0005 ffffffffffffffff 0002", "Subscribe 4 s {5 0} 2 [] false", "8007 0001 00000005 0001"},
	{"0007 0001 00000005 03 's' 0001 0002", "", "8007 0001 00000005 0003"},
	{"0007 0001 00000005 04 's' 0000 0002", "", "8007 0001 00000005 0011"},
	{"000c 0001 00000005 03", "End 3", "800c 0001 00000005 0001"},
	{"000c 0001 00000005 04", "", "800c 0001 00000005 0004"},
	{"0009 0001 03 0002", "Credit 3 2", ""},
	{"0009 0001 04 0002", "", "8009 0001 0004 04"},
	{"801a 0001 00000003 0001 0001", "", ""},
}

const (
	declareOne     = "0001 0001 00000001 01 'n' 's'"
	subscribeThree = "0007 0001 00000002 03 's' 0001 0001"
)

func TestRequests(t *testing.T) {
	for _, c := range requests {
		f := opened(t, declareOne, subscribeThree)
		f.send(c.frame).expect(c.calls, slices.DeleteFunc([]string{c.reply}, func(s string) bool { return s == "" })...)
	}
}

func TestRequests_CutShort(t *testing.T) {
	for _, c := range requests {
		whole := wire(c.frame)
		for size := 4; size < len(whole); size++ {
			f := opened(t, declareOne, subscribeThree)
			name := commands[whole[1]].name
			f.send(fmt.Sprintf("%x", []byte(whole[:size]))).expect("Close", "0016 0001 00000001 0011 'malformed "+name+" frame'")
		}
	}
}

func TestRequests_ErrorsOfTheBroker(t *testing.T) {
	f := opened(t)
	for err, want := range map[error]string{
		amqp.NotFound(0, ""): "0002", protocol.ErrExists: "0005", protocol.ErrUnavailable: "0006", amqp.InternalError(): "000f",
		amqp.AccessRefused(0, ""): "0010", amqp.PreconditionFailed(0, ""): "0011",
	} {
		f.err = err
		f.send("000e 0001 00000005 's'").expect("Delete s", "800e 0001 00000005"+want)
	}
	if counts := maps.Collect(f.server.Errors()); counts["access_refused"] != 1 || counts["unknown_frame"] != 0 || len(counts) != 17 {
		t.Errorf("counted %v", counts)
	}
	f.err = protocol.ErrHangUp
	if _, err := f.codec.Decode(framed("000e 0001 00000005 's'")); !errors.Is(err, protocol.ErrHangUp) {
		t.Errorf("got %v after the socket closed", err)
	}
}

func TestDecode_AnyDivisionOfTheInput(t *testing.T) {
	input := framed(append(slices.Clone(login), declareOne, subscribeThree)...)
	whole, pieces := newFake(t), newFake(t)
	_, _ = whole.codec.Decode(input)
	for used, end := 0, 0; end <= len(input); end++ {
		p, _ := pieces.codec.Decode(input[used:end])
		used += p.Used
	}
	if string(whole.out) != string(pieces.out) || len(pieces.calls) != 5 {
		t.Errorf("byte by byte: %v and %q, want %q", pieces.calls, pieces.out, whole.out)
	}
}

func TestDecode_Limits(t *testing.T) {
	for _, c := range []struct {
		open         bool
		head, reason string
	}{
		{false, "00004000 0011 0001", ""},
		{false, "00004001 0011 0001", "a frame of 16385 bytes exceeds the limit of 16384"},
		{false, "414d5150 00000901", "this port serves the stream protocol, not AMQP"},
		{false, "16030102 00010001", "this port serves the stream protocol without TLS"},
		{true, "00100001 000f 0001", "a frame of 1048577 bytes exceeds the limit of 1048576"},
		{true, "00110000 0002 0001", ""},
		{true, "ffffffff 0002 0001", "a frame of 4294967295 bytes exceeds the limit of 1114112"},
	} {
		f := newFake(t)
		if c.open {
			f = opened(t)
		}
		if p, _ := f.codec.Decode(wire(c.head)); c.reason == "" && p.Need > frameHead {
			f.expect("")
		} else {
			f.expect("Close", "0016 0001 00000001 000e '"+c.reason+"'")
			f.send("0016 0001 00000003 0001 'OK'").expect("")
		}
	}
	f := opened(t)
	f.server.FrameMax = 100 << 20
	if p, _ := f.codec.Decode(wire("06000000 0002 0001")); p.Need != 2<<20 {
		t.Errorf("asks for %d bytes of memory before they have arrived", p.Need)
	}
}

func TestOutagesAreUnavailable(t *testing.T) {
	for _, e := range []*amqp.Error{
		amqp.NotFound(0, "the queue's node went down").Because(amqp.CauseUnavailable),
		amqp.AccessRefused(0, "the login backend did not answer").Because(amqp.CauseLoginBackend),
	} {
		if got := codeOf(e); got != codeUnavailable {
			t.Errorf("%v gets %v", e, got)
		}
	}
}

func TestClose(t *testing.T) {
	for _, temporary := range []*amqp.Error{amqp.ConnectionForced("by an operator"), protocol.ErrExpired, protocol.ErrSilent} {
		f := opened(t, declareOne)
		f.during = func() { f.codec.Close(temporary) }
		f.send(publishOf(1, 1)).expect("Admit; Close")
	}

	f := opened(t)
	f.during = func() { f.codec.Close(amqp.PreconditionFailed(0, "late")) }
	f.send(declareOne).expect("Publisher 1 s n; Close", "0016 0001 00000001 0011 'late'")
	if _, err := f.codec.Decode(framed("8016 0001 00000001 0001")); !errors.Is(err, protocol.ErrHangUp) {
		t.Errorf("the response to Close gives %v", err)
	}
}

// publishOf spells a Publish frame of empty messages.
func publishOf(publisher uint8, ids ...uint64) string {
	return fmt.Sprintf("0002 0001 %02x %08x", publisher, len(ids)) + each(ids, "00000000")
}

func confirmOf(ids ...uint64) string {
	return fmt.Sprintf("0003 0001 01 %08x", len(ids)) + each(ids, "")
}

func each(ids []uint64, suffix string) (s string) {
	for _, id := range ids {
		s += fmt.Sprintf("%016x", id) + suffix
	}
	return s
}

func TestPublish_Outcomes(t *testing.T) {
	f := opened(t, declareOne, publishOf(1, 0, 1, 5), publishOf(1), publishOf(1, 6, 6), publishOf(1, 7), publishOf(1, 2))
	f.confirm(1, protocol.Confirm{First: 3, Last: 3, Nack: true, Overtakes: true}).expect("", "0004 0001 01 00000001 0000000000000007 0006")
	f.codec.client.FrameMax = outcomesHead + 3*outcomeSize
	f.confirm(1, protocol.Confirm{First: 1, Last: 2}).expect("", confirmOf(0, 1, 5), confirmOf(6, 6))

	// A new publisher with the same id counts from 1 again.
	f.send("0006 0001 00000005 01", declareOne, publishOf(1, 9))
	f.out, f.calls = nil, nil
	f.confirm(1, protocol.Confirm{First: 1, Last: 1}).expect("", confirmOf(9))
	if f.codec.unconfirmed != 0 {
		t.Errorf("%d runs are left", f.codec.unconfirmed)
	}
}

func TestPublish_ConfirmsInAnyOrder(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		f := opened(t, declareOne)
		f.quiet = true
		calls := uint64(math.MaxUint32 - 3)
		f.codec.publishers[1].calls = uint32(calls)
		open := map[uint64][]uint64{}
		for range 100 {
			if len(open) == 0 || rapid.Bool().Draw(rt, "publish") {
				calls++
				open[calls] = rapid.SliceOfN(rapid.Uint64Max(4), 1, 4).Draw(rt, "ids")
				f.send(publishOf(1, open[calls]...))
				continue
			}
			first := rapid.SampledFrom(slices.Sorted(maps.Keys(open))).Draw(rt, "first")
			var want []uint64
			next := first
			for ; open[next] != nil && next < first+2; next++ {
				want = append(want, open[next]...)
				delete(open, next)
			}
			f.confirm(1, protocol.Confirm{First: first, Last: next - 1}).expect("", confirmOf(want...))
		}
	})
}

func TestPublish_Refusals(t *testing.T) {
	f := opened(t, declareOne, subscribeThree)
	f.send("0002 0001 01 00000003 0000000000000001 00000000 0000000000000002 00000065"+strings.Repeat("00", 101)+"0000000000000003 00000000").
		expect("Admit; Publish 1 12 false; Publish 1 12 false", "0004 0001 01 00000001 0000000000000002 000e")
	f.confirm(1, protocol.Confirm{First: 1, Last: 2}).expect("", confirmOf(1, 3))

	f.during = func() { f.err = amqp.AccessRefused(0, "revoked") }
	f.send(publishOf(1, 4), publishOf(1, 5)).expect("Admit; Publish 1 12 false; End 1; End 3",
		"0004 0001 01 00000001 0000000000000004 0010", "0010 0001 0006 's'", "0004 0001 01 00000001 0000000000000005 0012")

	opened(t, declareOne).send(publishOf(1, 4)+"00").expect("Close", "0016 0001 00000001 0011 'malformed Publish frame'")

	f = opened(t, declareOne)
	f.codec.unconfirmed = maxUnconfirmed
	f.send(publishOf(1, 4)).expect("Admit; Close", "0016 0001 00000001 0011 'more than 4194304 publishes are unconfirmed'")
}

func TestSubscribe_DelaysTheFirstChunkForJavaScript(t *testing.T) {
	f := newFake(t).send(fromJavaScript).send(login...)
	f.out, f.calls = nil, nil
	f.send("0007 0001 00000005 04 's' 0001 0002").expect("Delay 2ms; Subscribe 4 s {1 0} 2 [] false", "8007 0001 00000005 0001")
}

func TestSubscribe_Group(t *testing.T) {
	f := opened(t)
	f.send("0007 0001 00000002 03 's' 0003 0001 00000001 'single-active-consumer' 'true'").expect("", "8007 0001 00000002 0011")
	f.during = func() { f.codec.Activate(3, true) }
	f.send("0007 0001 00000002 03 's' 0003 0001 00000006 'single-active-consumer' 'true' 'name' 'g' 'super-stream' 'x'"+
		"'filter.0' 'a' 'filter.1' 'b' 'match-unfiltered' 'true'").
		expect("Subscribe 3 s {3 0} 1 [a b] true g x", "8007 0001 00000002 0001", "001a 0001 00000103 03 01")
	const answer = "001a 0001 00000103 0001 0004 0000000000000009"
	f.send(answer, answer).expect("Answer 3 {4 9}")
	f.codec.Activate(3, false)
	f.err = errInactive
	f.send("0009 0001 03 0002", "801a 0001 00000203 0001 0000").expect("Credit 3 2; Answer 3 {0 0}", "001a 0001 00000203 03 00", "8009 0001 0011 03")
	for _, stream := range []string{"other", "s", "s"} {
		f.codec.Unavailable(stream)
	}
	f.codec.Activate(3, true)
	f.expect("End 3", "0010 0001 0006 's'")
}

func TestDeliver_Versions(t *testing.T) {
	f := opened(t)
	f.out = append(f.codec.AppendChunkHead(nil, 3, 9, 1), 0x50)
	f.expect("", "0008 0001 03 50")
	versions := "801b 0001 00000005 0001 00000013 0001 0001 0001 0002 0001 0002"
	for _, key := range []int{5, 6, 7, 9, 10, 11, 12, 13, 14, 15, 22, 23, 24, 25, 28, 29, 30} {
		versions += fmt.Sprintf("%04x 0001 0001", key)
	}
	f.send("001b 0001 00000005 00000001 0008 0001 0002").expect("", versions)
	f.out = f.codec.AppendHeartbeat(append(f.codec.AppendChunkHead(nil, 3, 9, 1), 0x50))
	f.Send(0, &amqp.ConnectionBlocked{})
	f.expect("", "0008 0002 03 0000000000000009 50", "0017 0001")
}

// publishAndConfirm returns a function that publishes a frame of 100 messages and confirms it.
func publishAndConfirm(t testing.TB) func() {
	f := opened(t, declareOne)
	f.quiet = true
	list := newFrame(keyPublish).u8(1).count(100)
	for id := range uint64(100) {
		list = append(list.u64(id).u32(100), make([]byte, 100)...)
	}
	input, call := list.Append(nil, 0), uint64(0)
	return func() {
		_, _ = f.codec.Decode(input)
		call++
		if f.out = f.codec.AppendConfirm(f.out[:0], 2, protocol.Confirm{First: call, Last: call}); len(f.out) != outcomesHead+800 {
			t.Fatalf("a confirm of %d bytes", len(f.out))
		}
	}
}

func TestPublish_DoesNotAllocate(t *testing.T) {
	if n := testing.AllocsPerRun(10, publishAndConfirm(t)); n != 0 {
		t.Errorf("%v allocations for a frame", n)
	}
}

func BenchmarkPublish(b *testing.B) {
	step := publishAndConfirm(b)
	for b.Loop() {
		step()
	}
	b.ReportMetric(float64(b.Elapsed())/float64(100*b.N), "ns/message")
}

// Whatever arrives, the codec calls no closed connection and writes only whole frames.
func FuzzDecode(f *testing.F) {
	f.Add(false, framed(login...))
	for _, c := range requests {
		f.Add(true, framed(c.frame, publishOf(1, 1, 3)))
	}
	f.Fuzz(func(t *testing.T, open bool, input []byte) {
		broker := newFake(t)
		if open {
			broker = opened(t, declareOne, subscribeThree)
		}
		if p, _ := broker.codec.Decode(input); p.Used > len(input) || p.Need > 2<<20 {
			t.Fatalf("%+v for %d bytes", p, len(input))
		}
		out := fields{rest: broker.confirm(1, protocol.Confirm{First: 1, Last: 9}).out}
		for len(out.rest) > 0 {
			if len(out.bytes()) < 4 {
				t.Fatalf("wrote %q", broker.out)
			}
		}
	})
}
