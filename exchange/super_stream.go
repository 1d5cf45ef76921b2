package exchange

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"strconv"

	"amqpd/amqp"
)

const (
	argSuperStream     = "x-super-stream"
	argPartitionOrder  = "x-stream-partition-order"
	headerPartitionKey = "x-stream-partition-key"

	// partitionSeed is the seed with which RabbitMQ's stream clients hash a key.
	partitionSeed = 104729
)

// IsSuperStream reports whether x is the exchange of a super stream, whose bound streams are its
// partitions.
func (x Exchange) IsSuperStream() bool {
	v, _ := x.Arguments.Get(argSuperStream)
	set, _ := v.Bool()
	return set && x.Type == Direct
}

// superStream routes a message with a partition key to one partition, and any other like direct.
type superStream struct {
	direct
	partitions
	streams  partitions              // the bindings to streams
	isStream func(queue string) bool // may be nil
}

func newSuperStream(e env) *superStream {
	return &superStream{direct: direct{keys: map[string]*targets{}}, isStream: e.isStream}
}

func (s *superStream) add(b *bound) {
	s.direct.add(b)
	s.partitions.add(b)
	if s.isStream != nil && s.isStream(b.dest.name) {
		s.streams.add(b)
	}
}

func (s *superStream) remove(b *bound) {
	s.direct.remove(b)
	s.partitions.remove(b)
	s.streams.remove(b)
}

func (s *superStream) match(m *Message, keys [][]byte, res *Result) {
	v, keyed := amqp.Lookup(m.Headers, headerPartitionKey)
	if !keyed || v.Kind == amqp.KindVoid {
		s.direct.match(m, keys, res)
		return
	}
	list := s.streams.list
	if len(list) == 0 { // other queues take the keys only if no stream is bound
		list = s.list
	}
	if len(list) > 0 {
		res.add(list[hashPartitionKey(v)%uint32(len(list))].dest)
	}
}

// hashPartitionKey hashes a key that is not a string as its text, so that 42 and "42" are one key.
func hashPartitionKey(v amqp.RawValue) uint32 {
	if v.Kind == amqp.KindLongStr || v.Kind == amqp.KindBinary {
		return murmur3(v.Data, partitionSeed)
	}
	if n, ok := v.Int(); ok {
		var digits [20]byte
		return murmur3(strconv.AppendInt(digits[:0], n, 10), partitionSeed)
	}
	return murmur3([]byte(v.Value().Format()), partitionSeed)
}

// murmur3 is the 32-bit MurmurHash3.
func murmur3(data []byte, h uint32) uint32 {
	scramble := func(k uint32) uint32 { return bits.RotateLeft32(k*0xcc9e2d51, 15) * 0x1b873593 }
	size := uint32(len(data))
	for ; len(data) >= 4; data = data[4:] {
		h = bits.RotateLeft32(h^scramble(binary.LittleEndian.Uint32(data)), 13)*5 + 0xe6546b64
	}
	var tail [4]byte
	copy(tail[:], data)
	h ^= scramble(binary.LittleEndian.Uint32(tail[:])) ^ size
	h = (h ^ h>>16) * 0x85ebca6b
	h = (h ^ h>>13) * 0xc2b2ae35
	return h ^ h>>16
}

// partitions orders an exchange's bindings to queues, in the same way on every node. A queue with two bindings has two
// places, as in RabbitMQ, whose clients hash a key by the length of that list.
type partitions struct {
	list []*bound // sorted by comparePartitions
}

func (p *partitions) add(b *bound) {
	if b.dest.kind == ToQueue {
		at, _ := slices.BinarySearchFunc(p.list, b, comparePartitions)
		p.list = slices.Insert(p.list, at, b)
	}
}

func (p *partitions) remove(b *bound) {
	p.list = slices.DeleteFunc(p.list, func(other *bound) bool { return other == b })
}

func comparePartitions(a, b *bound) int {
	if order := cmp.Compare(partitionOrder(a), partitionOrder(b)); order != 0 {
		return order
	}
	return compareBound(a, b)
}

// partitionOrder returns the place that a binding asks for. One without a number comes last.
func partitionOrder(b *bound) int64 {
	v, _ := b.binding().Arguments.Get(argPartitionOrder)
	if n, ok := v.Int(); ok {
		return n
	}
	if text, ok := v.Str(); ok {
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return n
		}
	}
	return math.MaxInt64
}

// Partitions returns the queues that are bound to an exchange of any type, once for each binding, in the order of
// their bindings' x-stream-partition-order.
func (r *Router) Partitions(exchange string) (queues []string, exists bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	n := r.exchanges[exchange]
	if n == nil {
		return nil, false
	}
	var p partitions
	if super, ok := n.match.(*superStream); ok {
		p = super.partitions
	} else {
		for _, b := range n.from.list() {
			p.add(b)
		}
	}
	for _, b := range p.list {
		queues = append(queues, b.dest.name)
	}
	return queues, true
}
