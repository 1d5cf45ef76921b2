package mirror

import (
	"encoding/binary"
	"math/bits"

	"amqpd/store"
)

// Packer writes a Batch piece by piece, each message once. The zero value is ready; what it
// returns is valid until the next Begin.
//
//	length u32, kind u8, N u64, number of messages u32, of parts u32, messages, parts
type Packer struct {
	p              []byte
	start          int
	messages, many uint32 // bodies and parts so far
	parts          []byte // they come behind the messages

	// where finds a message by its position: an open table, in which only places with this
	// round count.
	where []packed
	round uint32
}

type packed struct {
	pos   store.Pos
	body  uint32
	round uint32
}

const batchHead = frameHead + 8 + 4 + 4

// Begin starts a batch.
func (k *Packer) Begin(n uint64) {
	k.p = k.p[:0]
	if k.round++; k.round == 0 {
		clear(k.where)
		k.round = 1
	}
	k.begin(n)
}

func (k *Packer) begin(n uint64) {
	k.start, k.messages, k.many, k.parts = len(k.p), 0, 0, k.parts[:0]
	k.p = append(k.p, make([]byte, batchHead)...)
	k.p[k.start+4] = kindBatch
	binary.LittleEndian.PutUint64(k.p[k.start+frameHead:], n)
}

// Size is how many bytes the batch has so far.
func (k *Packer) Size() int { return len(k.p) - k.start + len(k.parts) }

// Empty says that there is no part.
func (k *Packer) Empty() bool { return k.many == 0 }

// Message finds the message at a position of the leader's store among those in the batch, or
// reads and adds it. It returns what Entry.Body is to be.
func (k *Packer) Message(pos store.Pos, read func(store.Pos) ([]byte, error)) (body int, err error) {
	if uint32(len(k.where)) <= 2*k.messages {
		k.grow()
	}
	for i := k.place(pos); ; i = (i + 1) & uint64(len(k.where)-1) {
		switch at := &k.where[i]; {
		case at.round != k.round:
			octets, err := read(pos)
			if err != nil {
				return 0, err
			}
			*at = packed{pos, k.messages, k.round}
			k.body(octets)
			return int(at.body), nil
		case at.pos == pos:
			return int(at.body), nil
		}
	}
}

// place is where a position is looked for first.
func (k *Packer) place(pos store.Pos) uint64 {
	return uint64(pos) * 0x9E3779B97F4A7C15 >> (64 - bits.TrailingZeros(uint(len(k.where))))
}

func (k *Packer) grow() {
	old := k.where
	k.where = make([]packed, max(256, 2*len(old)))
	for _, at := range old {
		if at.round == k.round {
			i := k.place(at.pos)
			for k.where[i].round == k.round {
				i = (i + 1) & uint64(len(k.where)-1)
			}
			k.where[i] = at
		}
	}
}

func (k *Packer) body(octets []byte) {
	k.p = binary.AppendUvarint(k.p, uint64(len(octets)))
	k.p = append(k.p, octets...)
	k.messages++
}

// Part adds a part, whose entries name messages by what Message has returned.
func (k *Packer) Part(q *Part) {
	k.parts = q.append(k.parts)
	k.many++
}

// End returns the batch as a message.
func (k *Packer) End() []byte {
	k.p = append(k.p, k.parts...)
	head := k.p[k.start:]
	binary.LittleEndian.PutUint32(head, uint32(len(head)-4))
	binary.LittleEndian.PutUint32(head[frameHead+8:], k.messages)
	binary.LittleEndian.PutUint32(head[frameHead+12:], k.many)
	return k.p
}
