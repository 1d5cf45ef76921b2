package termhash

import (
	"testing"

	"amqpd/amqp"
)

// The expected hashes are from erlang:phash2(Term, 1 bsl 32) in Erlang 25.
func TestTermHash(t *testing.T) {
	whole := func(n int64) func(*termHash) { return func(h *termHash) { h.integer(n) } }
	size := func(s string) func(*termHash) { return func(h *termHash) { h.binary(s) } }
	atom := func(s string) func(*termHash) { return func(h *termHash) { h.atom(s) } }
	float := func(f float64) func(*termHash) { return func(h *termHash) { h.float(f) } }
	for _, test := range []struct {
		term string
		feed func(*termHash)
		want termHash
	}{
		{"1", whole(1), 0x2027e3ea}, {"-1", whole(-1), 0x42a07b5d}, {"70000", whole(70000), 0x4e39a27c},
		{"2^27-1", whole(1<<27 - 1), 0xfeb62f77}, {"2^27", whole(1 << 27), 0x98bc856b},
		{"-2^27", whole(-1 << 27), 0x34272007}, {"-2^27-1", whole(-1<<27 - 1), 0x5492f3ae},
		{"2^40", whole(1 << 40), 0x10d4011f}, {"-2^40", whole(-1 << 40), 0x92df2eb9},
		{"2^59-1", whole(1<<59 - 1), 0x61a3ed08}, {"-2^59-1", whole(-1<<59 - 1), 0xaa2c5ee7}, {"-2^63", whole(-1 << 63), 0x6785dd07},
		{"2^64-1", func(h *termHash) { h.seconds(1<<64 - 1) }, 0x132f5bd6},
		{"1.5", float(1.5), 0x789e641b}, {"0.0", float(0), 0x193e89d8}, {"-2.25", float(-2.25), 0x865d9e2a},
		{"true", atom("true"), 0x7b9b5}, {"undefined", atom("undefined"), 0xabc98f4}, {"longstr", atom("longstr"), 0x364eac2},
		{"[]", (*termHash).end, 0xcec2c42e}, {"<<>>", size(""), 0x8d12e65}, {"<<a>>", size("a"), 0x5eb93a8f},
		{"<<a...m>>", size("abcdefghijklm"), 0xd0ae95a4}, {"<<a...z>>", size("abcdefghijklmnopqrstuvwxyz"), 0xb145bfef},
	} {
		var h termHash
		if test.feed(&h); h != test.want {
			t.Errorf("%s: %08x, want %08x", test.term, h, test.want)
		}
	}
	for _, test := range []struct {
		args amqp.Table
		want uint32
	}{
		{amqp.Table{{Key: "a", Value: amqp.Long(1)}}, 0x236adfd},
		{amqp.Table{{Key: "x-match", Value: amqp.LongStr("all")}, {Key: "k", Value: amqp.LongStr("v")}}, 0x83ed7016},
		{amqp.Table{
			{Key: "t", Value: amqp.TableOf(amqp.Table{{Key: "b", Value: amqp.Bool(true)}, {Key: "n", Value: amqp.Void()}})},
			{Key: "u", Value: amqp.ArrayOf(amqp.Long(1), amqp.Double(1.5))},
		}, 0x8718ab86},
		{amqp.Table{{Key: "e", Value: amqp.TableOf(nil)}}, 0x968dc7f6},
		{amqp.Table{{Key: "d", Value: amqp.Decimal(2, 314)}}, 0x60df46ca},
	} {
		if got := Arguments(test.args); got != test.want {
			t.Errorf("%v: %08x, want %08x", test.args, got, test.want)
		}
	}
}
