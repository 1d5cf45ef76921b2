package amqp10

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"amqpd/amqp"
	"amqpd/internal/message"
)

// wire returns the bytes that s spells in hexadecimal. Text between single quotes is taken as it is.
func wire(s string) (b []byte) {
	for i, part := range strings.Split(s, "'") {
		if i%2 == 1 {
			b = append(b, part...)
			continue
		}
		var err error
		if b, err = hex.AppendDecode(b, []byte(strings.Join(strings.Fields(part), ""))); err != nil {
			panic(err)
		}
	}
	return b
}

func encode(p amqp.PropertyList, body string) []byte {
	header := amqp.AppendHeaderPayload(nil, uint64(len(body)), &p)
	return append(AppendHead(nil, wire("02'ex' 03'key'"), header, len(body)), body...)
}

// convert converts msg and checks that the result is a valid message.
func convert(t testing.TB, d *Decoder, msg []byte) (envelope string, p amqp.PropertyList, body string) {
	t.Helper()
	e, header, b := d.Convert(msg, "s")
	exchange, key, err := amqp.SplitEnvelope(e)
	if err != nil {
		t.Fatalf("envelope %q: %v", e, err)
	}
	h, _ := amqp.ParseHeader(header)
	parsed, err := amqp.ParseProperties(h.Flags, h.Props)
	if err != nil || h.Class != amqp.ClassBasic || h.BodySize != uint64(len(b)) || len(header) > 127<<10 {
		t.Fatalf("header %x for a body of %d bytes: %v", header, len(b), err)
	}
	p, _ = parsed.List()
	p.Present = 0
	return string(exchange) + "/" + string(key), p, string(b)
}

func table(pairs ...any) (t amqp.Table) {
	for i := 0; i < len(pairs); i += 2 {
		t = append(t, amqp.Field{Key: pairs[i].(string), Value: pairs[i+1].(amqp.Value)})
	}
	return t
}

var full = amqp.PropertyList{
	ContentType: "text/plain", ContentEncoding: "utf-8", DeliveryMode: 2, Priority: 7, CorrelationID: "c", ReplyTo: "a queue/é",
	Expiration: "60000", MessageID: "urn:uuid:550e8400-e29b-41d4-a716-446655440000", Timestamp: 1700000000, Type: "order",
	UserID: "guest", AppID: "shop",
	Headers: table("B", amqp.UnsignedByte(200), "CC", amqp.ArrayOf(amqp.LongStr("k")), "I", amqp.Int32(-70000), "I1", amqp.Int32(-1),
		"S", amqp.LongStr(strings.Repeat("é", 200)), "T", amqp.Timestamp(5), "V", amqp.Void(), "b", amqp.Byte(-3), "d", amqp.Double(1.5),
		"f", amqp.Float(2.5), "i", amqp.Uint32(70000), "i0", amqp.Uint32(0), "l", amqp.Long(-1<<40), "l1", amqp.Long(-128),
		"s", amqp.Short(-300), "t", amqp.Bool(true), "u", amqp.UnsignedShort(60000),
		"x-death", amqp.ArrayOf(amqp.TableOf(table("count", amqp.Long(1), "keys", amqp.ArrayOf()))),
		"x-stream-filter-value", amqp.LongStr("eu")),
}

func TestAppendHead_Bytes(t *testing.T) {
	const annotations = "a30a'x-exchange' a102'ex' a30d'x-routing-key' a103'key'"
	const plain = "005370 c00605 42 40 40 41 43  005372 c12504" + annotations
	for name, c := range map[string]struct {
		p    amqp.PropertyList
		want string
	}{
		"nothing": {amqp.PropertyList{}, plain + "005373 45"},
		"header": {
			amqp.PropertyList{DeliveryMode: 2, Priority: 3, Expiration: "99999999999"},
			"005370 c00b05 41 5003 70ffffffff 41 43  005372 c12504" + annotations + "005373 45",
		},
		"properties": {
			amqp.PropertyList{UserID: "u", ReplyTo: "a b", CorrelationID: "\xff", Timestamp: 1},
			plain + "005373 c0250a 40 a001'u' 40 40 a10d'/queues/a%20b' a001ff 40 40 40 8300000000000003e8",
		},
		"decimals": {
			amqp.PropertyList{Headers: table("a", amqp.Decimal(3, 15), "b", amqp.Decimal(1, 125), "c", amqp.Decimal(0, 7))},
			plain + "005373 45  005374 c11a06 a101'a' a105'0.015' a101'b' a104'12.5' a101'c' a101'7'",
		},
		"headers without a place": {
			amqp.PropertyList{Headers: table("BCC", amqp.ArrayOf(), "t", amqp.TableOf(nil), "x-exchange", amqp.LongStr("other"))},
			plain + "005373 45",
		},
	} {
		if got, want := encode(c.p, "hi"), wire(c.want+"005375 a002'hi'"); !bytes.Equal(got, want) {
			t.Errorf("%s:\n got %x\nwant %x", name, got, want)
		}
	}
}

func TestConvert_ReversesAppendHead(t *testing.T) {
	for _, size := range []int{0, 255, 256} {
		want := strings.Repeat("b", size)
		envelope, p, body := convert(t, new(Decoder), encode(full, want))
		if envelope != "ex/key" || !reflect.DeepEqual(p, full) || body != want {
			t.Errorf("got %s, %d bytes and\n%+v, want\n%+v", envelope, len(body), p, full)
		}
	}
}

func TestConvert_Messages(t *testing.T) {
	type list = amqp.PropertyList
	long := strings.Repeat("é", 128)
	for name, c := range map[string]struct {
		msg  string
		p    list
		body string
	}{
		"only data":       {"005375 a001'a'", list{}, "a"},
		"several data":    {"005375 a001'a' 005375 b000000001'b' 005375 a001'c' 005378 c10100", list{}, "abc"},
		"long descriptor": {"00800000000000000075 a001'a'  00a310'amqp:data:binary' a001'b'", list{}, "ab"},
		"no body":         {"005370 45", list{DeliveryMode: 1}, ""},
		"value":           {"005373 c00301 5307  005377 a101'v' 005378 c10100", list{MessageID: "7", Type: "amqp-1.0"}, "\x00\x53\x77\xa1\x01v"},
		"binary id":       {"005373 c00401 a001'i'", list{Headers: table("x-message-id", amqp.Binary([]byte("i")))}, ""},
		"long id":         {"005373 d0 00000109 00000001 b100000100'" + long + "'", list{Headers: table("x-message-id", amqp.LongStr(long))}, ""},
		"long name":       {"005374 d1 0000010a 00000002 b100000100'" + long + "' 41", list{Headers: table(long[:254], amqp.Bool(true))}, ""},
		"other address":   {"005373 c00805 40404040 a101'q'", list{ReplyTo: "q"}, ""},
		"any annotation":  {"005372 c10804 a101'k' 41 5309 42", list{Headers: table("9", amqp.Bool(false), "k", amqp.Bool(true))}, ""},
		"same name":       {"005372 c10702 a303'x-a' 41  005374 c10702 a103'x-a' 42", list{Headers: table("x-a", amqp.Bool(true))}, ""},
	} {
		envelope, p, body := convert(t, new(Decoder), wire(c.msg))
		if envelope != "/s" || !reflect.DeepEqual(p, c.p) || body != c.body {
			t.Errorf("%s: got %s %+v %q, want %+v %q", name, envelope, p, body, c.p, c.body)
		}
	}
}

// withProperty returns a message with one application property, named k.
func withProperty(value []byte) []byte {
	b, at := Begin(wire("005374"), CodeMap)
	return End(append(append(b, wire("a101'k'")...), value...), at, 2)
}

func TestConvert_ValuesWithoutCounterpart(t *testing.T) {
	for encoded, want := range map[string]amqp.Value{
		"98 550e8400e29b41d4a716446655440000": amqp.LongStr("550e8400-e29b-41d4-a716-446655440000"),
		"73 000020ac":                         amqp.LongStr("€"),
		"80 ffffffffffffffff":                 amqp.LongStr("18446744073709551615"),
		"83 ffffffffffffffff":                 amqp.LongStr("-1"),
		"82 7ff8000000000000":                 amqp.LongStr("NaN"),
		"72 ff800000":                         amqp.LongStr("-Inf"),
		"74 b100000f":                         amqp.LongStr("-15e-3"),
		"74 77f8967f":                         amqp.LongStr("9999999e90"),
		"84 31c0000000000001":                 amqp.LongStr("1"),
		"94 303e000000000000000000000000007d": amqp.LongStr("125e-1"),
		"5f 2a":                               amqp.LongStr("2a"),
		"00 a301'd' 5405":                     amqp.Int32(5),
		"e0 04 02 54 01 02":                   amqp.ArrayOf(amqp.Int32(1), amqp.Int32(2)),
	} {
		_, p, _ := convert(t, new(Decoder), withProperty(wire(encoded)))
		if got, _ := p.Headers.Get("k"); got != want {
			t.Errorf("%s: got %s, want %s", encoded, got.Describe(), want.Describe())
		}
	}
}

func TestConvert_DeliversWhatItCannotConvertWhole(t *testing.T) {
	nested := wire("45")
	for range maxDepth {
		b, at := Begin(nil, CodeList)
		nested = End(append(b, nested...), at, 1)
	}
	for name, msg := range map[string][]byte{
		"empty":              {},
		"text":               []byte("hello"),
		"truncated":          wire("005375 a005'abc'"),
		"unknown section":    wire("005379 45"),
		"key without value":  wire("005374 c10401 a101'k'"),
		"nested too deeply":  withProperty(nested),
		"endless descriptor": make([]byte, 1<<20),
		"billions of nulls":  withProperty(wire("f0 00000005 ffffffff 40")),
		"headers too large":  withProperty(AppendSized(nil, CodeString, make([]byte, 128<<10))),
	} {
		envelope, p, body := convert(t, new(Decoder), msg)
		if envelope != "/s" || !reflect.DeepEqual(p, amqp.PropertyList{Type: "amqp-1.0"}) || body != string(msg) {
			t.Errorf("%s: got %s %+v and %d of %d bytes", name, envelope, p, len(body), len(msg))
		}
	}
}

func TestAppendHead_LimitsNesting(t *testing.T) {
	deep := amqp.Void()
	for range 1000 {
		deep = amqp.ArrayOf(deep)
	}
	if _, p, body := convert(t, new(Decoder), encode(amqp.PropertyList{Headers: table("x-deep", deep)}, "b")); len(p.Headers) != 1 || body != "b" {
		t.Errorf("got %+v with a body of %d bytes", p, len(body))
	}
}

func TestNoAllocation(t *testing.T) {
	header, envelope := amqp.AppendHeaderPayload(nil, 0, &full), wire("00 01'k'")
	var d Decoder
	entry := make([]byte, 4)
	if n := testing.AllocsPerRun(10, func() {
		entry = AppendHead(entry[:4], envelope, header, 0)
		for msg := range d.Messages(entry) {
			d.Convert(msg, "s")
		}
	}); n != 0 {
		t.Errorf("%v allocations for a message", n)
	}
}

// pack returns a sub-batch that announces count messages.
func pack(compression byte, count int, list []byte) []byte {
	var packed bytes.Buffer
	var w io.WriteCloser
	switch compression {
	case packedGzip:
		w = gzip.NewWriter(&packed)
	case packedSnappy:
		w = snappy.NewBufferedWriter(&packed)
	case packedLZ4:
		w = lz4.NewWriter(&packed)
	case packedZstd:
		w, _ = zstd.NewWriter(&packed, zstd.WithEncoderLevel(zstd.SpeedFastest))
	default:
		return subBatch(compression, count, list)
	}
	_, _ = w.Write(list)
	_ = w.Close()
	return subBatch(compression, count, packed.Bytes())
}

func subBatch(compression byte, count int, packed []byte) []byte {
	b := append(binary.BigEndian.AppendUint16([]byte{0x80 | compression<<4}, uint16(count)), 0, 0, 0, 0)
	return append(binary.BigEndian.AppendUint32(b, uint32(len(packed))), packed...)
}

func TestMessages(t *testing.T) {
	var d Decoder
	check := func(name string, entry []byte, want ...string) {
		t.Helper()
		var got []string
		for msg := range d.Messages(entry) {
			got = append(got, string(msg))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s, flags %x: got %.40q, want %.40q", name, entry[0], got, want)
		}
	}
	list := wire("00000003'one' 00000000 00000005'three'")
	check("single", list[:7], "one")
	check("snappy block", subBatch(packedSnappy, 3, snappy.Encode(nil, list)), "one", "", "three")
	for compression := range byte(packedZstd + 1) {
		entry := pack(compression, 3, list)
		damaged := entry[:message.BatchHead+12]
		check("truncated", damaged, string(damaged), "", "")
		check("intact", entry, "one", "", "three")
		entry[2] = 2
		check("wrong count", entry, string(entry), "")
	}
	unknown := pack(7, 3, list)
	check("unknown compression", unknown, string(unknown), "", "")
	large := make([]byte, maxUnpacked+1)
	binary.BigEndian.PutUint32(large, maxUnpacked-3)
	bomb := pack(packedZstd, 1, large)
	check("too large", bomb, string(bomb))
}

func FuzzConvert(f *testing.F) {
	f.Add(encode(full, "body"))
	f.Add(withProperty(wire("e0 06 01 74 b100000f")))
	f.Add(wire("005376 45 005377 00 5301 40"))
	var d Decoder
	f.Fuzz(func(t *testing.T, msg []byte) { convert(t, &d, msg) })
}

// Whatever a 0-9-1 client publishes must be encoded so that it can be read.
func FuzzAppendHead(f *testing.F) {
	f.Add(wire("00 01'k'"), amqp.AppendHeaderPayload(nil, 1, &full))
	var d Decoder
	f.Fuzz(func(t *testing.T, envelope, header []byte) {
		if _, _, body := convert(t, &d, append(AppendHead(nil, envelope, header, 1), 'b')); body != "b" && len(header) < 1000 {
			t.Errorf("got the body %q", body)
		}
	})
}

func FuzzMessages(f *testing.F) {
	for compression := range byte(packedZstd + 1) {
		f.Add(compression, uint8(2), pack(compression, 2, wire("00000003'one' 00000003'two'"))[message.BatchHead:])
	}
	var d Decoder
	f.Fuzz(func(t *testing.T, compression, count uint8, packed []byte) {
		if got := slices.Collect(d.Messages(subBatch(compression, int(count), packed))); len(got) != int(count) {
			t.Errorf("%d messages, want %d", len(got), count)
		}
	})
}

// The property is an array of a million arrays, each of 255 nulls in three bytes.
func BenchmarkAppendStored_ArraysOfNulls(b *testing.B) {
	const arrays = 1 << 20
	value, at := Begin(nil, CodeArray)
	value = End(append(append(value, CodeArray), bytes.Repeat([]byte{2, 255, CodeNull}, arrays)...), at, arrays)
	encoded := Append(AppendDescriptor(nil, SectionApplication), Map{"p", Encoded(value)})
	encoded = Append(AppendDescriptor(encoded, SectionData), []byte("m"))
	b.SetBytes(int64(len(encoded)))
	for b.Loop() {
		var m Message
		err := m.Parse(encoded)
		if err == nil {
			_, _, err = new(Decoder).AppendStored(nil, &m, false)
		}
		if err != nil {
			b.Fatal(err)
		}
	}
}
