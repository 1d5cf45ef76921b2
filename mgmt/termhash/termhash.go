package termhash

import (
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"amqpd/amqp"
)

// termHash computes the full 32 bits of Erlang's phash2. A term is fed in the order in which it would
// be written. The mixing function is Bob Jenkins's from 1996.
type termHash uint32

// golden seeds every mix. Each kind of term uses its own multiple.
const golden uint32 = 0x9e3779b9

// Multiples of golden by kind of term.
const (
	ofInteger  = 1
	ofNil      = 2
	ofAtom     = 3
	ofTuple    = 9
	ofNegative = 10
	ofPositive = 11
	ofFloat    = 12
	ofBinary   = 13
)

// seed returns the initial value for a kind of term.
func seed(kind uint32) uint32 { return golden * kind }

// jenkins mixes three words and returns them.
func jenkins(a, b, c uint32) (x, y, z uint32) {
	for _, by := range [...][3]uint{{13, 8, 13}, {12, 16, 5}, {3, 10, 15}} {
		a = (a - b - c) ^ c>>by[0]
		b = (b - c - a) ^ a<<by[1]
		c = (c - a - b) ^ b>>by[2]
	}
	return a, b, c
}

// mix feeds two words of a term of the given kind.
func (h *termHash) mix(kind, x, y uint32) {
	_, _, c := jenkins(seed(kind)+x, seed(kind)+y, uint32(*h))
	*h = termHash(c)
}

// tuple starts a tuple. The caller feeds its n elements next.
func (h *termHash) tuple(n uint32) { h.mix(ofTuple, n, 0) }

// end feeds nil, which terminates a list and is also the empty list.
func (h *termHash) end() {
	const alone, within = 3468870702, 2
	if *h == 0 {
		*h = alone
		return
	}
	h.mix(ofNil, within, 0)
}

// atom feeds an Erlang atom, which must be ASCII.
func (h *termHash) atom(name string) {
	var sum uint32
	for i := range len(name) {
		sum = sum<<4 + uint32(name[i])
		if high := sum & 0xf0000000; high != 0 {
			sum ^= high>>24 | high
		}
	}
	if *h == 0 {
		*h = termHash(sum)
		return
	}
	h.mix(ofAtom, sum, 0)
}

// integer feeds an integer. One wider than 28 bits is hashed as two words.
func (h *termHash) integer(n int64) {
	switch {
	case n < -1<<27:
		h.mix(ofNegative, uint32(-n), uint32(uint64(-n)>>32))
	case n >= 1<<27:
		h.mix(ofPositive, uint32(n), uint32(n>>32))
	case n < 0:
		h.mix(ofInteger, uint32(-n), 0)
		fallthrough
	default:
		h.mix(ofInteger, uint32(n), 0)
	}
}

func (h *termHash) float(f float64) {
	bits := math.Float64bits(f + 0) // -0 is 0
	h.mix(ofFloat, uint32(bits>>32), uint32(bits))
}

// binary feeds bytes, twelve at a time.
func (h *termHash) binary(s string) {
	c := seed(ofBinary) + uint32(*h)
	if s == "" {
		*h = termHash(c)
		return
	}
	a, b := golden, golden
	rest := []byte(s)
	for ; len(rest) >= 12; rest = rest[12:] {
		a, b, c = jenkins(a+binary.LittleEndian.Uint32(rest), b+binary.LittleEndian.Uint32(rest[4:]), c+binary.LittleEndian.Uint32(rest[8:]))
	}
	var last [12]byte // the low byte of the third word is reserved for the length
	copy(last[:8], rest)
	if len(rest) > 8 {
		copy(last[9:], rest[8:])
	}
	_, _, c = jenkins(a+binary.LittleEndian.Uint32(last[:]), b+binary.LittleEndian.Uint32(last[4:]),
		c+uint32(len(s))+binary.LittleEndian.Uint32(last[8:]))
	*h = termHash(c)
}

// table feeds a table in RabbitMQ's representation, a list of {Name, Type, Value}.
func (h *termHash) table(t amqp.Table) {
	for i := range t {
		h.tuple(3)
		h.binary(t[i].Key)
		h.typed(t[i].Value)
	}
	h.end()
}

// typed feeds a value's type and then the value.
func (h *termHash) typed(v amqp.Value) {
	h.atom(v.TypeName())
	if n, ok := v.Int(); ok {
		h.integer(n)
		return
	}
	if f, ok := v.Float(); ok {
		h.float(f)
		return
	}
	switch v.Kind() {
	case amqp.KindLongStr:
		s, _ := v.Str()
		h.binary(s)
	case amqp.KindBinary:
		s, _ := v.Binary()
		h.binary(s)
	case amqp.KindBool:
		yes, _ := v.Bool()
		h.atom(map[bool]string{true: "true", false: "false"}[yes])
	case amqp.KindTimestamp:
		seconds, _ := v.Time()
		h.seconds(seconds)
	case amqp.KindDecimal:
		scale, unscaled, _ := v.Decimal()
		h.tuple(2)
		h.integer(int64(scale))
		h.integer(int64(unscaled))
	case amqp.KindTable:
		fields, _ := v.Table()
		h.table(fields)
	case amqp.KindArray:
		values, _ := v.Array()
		for _, e := range values {
			h.tuple(2)
			h.typed(e)
		}
		h.end()
	default:
		h.atom("undefined")
	}
}

// seconds feeds an unsigned integer.
func (h *termHash) seconds(n uint64) {
	if n <= math.MaxInt64 {
		h.integer(int64(n))
		return
	}
	h.mix(ofPositive, uint32(n), uint32(n>>32))
}

// Arguments returns the hash of binding arguments, regardless of their order.
func Arguments(args amqp.Table) uint32 {
	fields := slices.Clone(args)
	slices.SortStableFunc(fields, func(a, b amqp.Field) int { return strings.Compare(a.Key, b.Key) })
	var h termHash
	h.table(fields)
	return uint32(h)
}
