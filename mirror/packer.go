package mirror

import (
	"cmp"
	"encoding/binary"
	"slices"

	"amqpd/store"
)

// Packer encodes a Batch incrementally, including each message body once. The zero value is ready to
// use. The bytes that it returns are valid until the next Begin.
//
//	length u32, kind u8, N u64, message count u32, part count u32, messages, parts
type Packer struct {
	p                   []byte
	start               int
	messages, partCount uint32 // numbers of bodies and parts so far
	parts               []byte // encoded parts, which End appends after the messages
	lazy                bool   // see Lazy

	// These lead from a position to its body. A queue's messages mostly come in the order of the log, and a hash table
	// would miss the processor's cache for each.
	rising []packed          // the messages that were beyond all before them
	guess  int               // index in rising after the last one found, which the next queue of a fan-out asks for
	others map[store.Pos]int // the rest

	large    uint32    // see Defer
	deferred store.Pos // see Deferred

	readable func(store.Pos) bool // see Require
	missed   bool                 // see Missed

	borrow   func(body []byte) bool // see Borrow
	loans    []loan
	borrowed int // bytes in loans
}

// loan is a body that belongs at an offset of Packer.p.
type loan struct {
	at   int
	body []byte
}

// Borrow makes the current batch refer to the bodies for which f returns true, instead of copying them. They must stay
// valid until the batch is sent, and the batch must end with EndInParts.
func (k *Packer) Borrow(f func(body []byte) bool) { k.borrow = f }

// Defer makes the parts of the current batch stop at a message of the given size or more, unless the batch
// has it. 0 means no limit.
func (k *Packer) Defer(size uint32) { k.large = size }

// Deferred returns the message at which a part has stopped since the last call, or 0.
func (k *Packer) Deferred() store.Pos {
	pos := k.deferred
	k.deferred = 0
	return pos
}

// Require makes parts stop at a message for which readable returns false, unless the batch has it.
func (k *Packer) Require(readable func(store.Pos) bool) { k.readable = readable }

// Missed reports whether a part has stopped at such a message since the last call.
func (k *Packer) Missed() bool {
	missed := k.missed
	k.missed = false
	return missed
}

// defers reports whether a part must stop at e.
func (k *Packer) defers(e *store.Entry) bool {
	if k != nil && k.readable != nil && !e.Note() && !k.readable(e.Pos) && !k.has(e.Pos) {
		k.missed = true
		return true
	}
	if k == nil || k.large == 0 || e.Size < k.large || k.has(e.Pos) {
		return false
	}
	k.deferred = e.Pos
	return true
}

type packed struct {
	pos  store.Pos
	body int
}

const batchHead = frameHead + 8 + 4 + 4

// Begin starts a batch.
func (k *Packer) Begin(n uint64) {
	k.p, k.large, k.borrow, k.loans, k.borrowed = k.p[:0], 0, nil, nil, 0
	k.rising = k.rising[:0]
	clear(k.others)
	k.begin(n)
}

func (k *Packer) begin(n uint64) {
	k.start, k.messages, k.partCount, k.parts = len(k.p), 0, 0, k.parts[:0]
	k.p = append(k.p, make([]byte, batchHead)...)
	k.p[k.start+4] = kindBatch
	binary.LittleEndian.PutUint64(k.p[k.start+frameHead:], n)
}

// Size returns the size of the batch so far, in bytes.
func (k *Packer) Size() int { return len(k.p) - k.start + k.borrowed + len(k.parts) }

// Empty reports whether the batch has no parts.
func (k *Packer) Empty() bool { return k.partCount == 0 }

// Lazy is Batch.Lazy for the batch so far.
func (k *Packer) Lazy() bool { return k.lazy && !k.Empty() }

// Message returns the Entry.Body index for the message at pos in the leader's store. If the batch does
// not have the message yet, Message reads and adds it.
func (k *Packer) Message(pos store.Pos, read func(store.Pos) ([]byte, error)) (body int, err error) {
	if body, found := k.find(pos); found {
		return body, nil
	}
	bytes, err := read(pos)
	if err != nil {
		return 0, err
	}
	switch body = k.Record(bytes); {
	case k.beyond(pos):
		k.rising = append(k.rising, packed{pos, body})
	case k.others == nil:
		k.others = map[store.Pos]int{pos: body}
	default:
		k.others[pos] = body
	}
	return body, nil
}

// Record adds a body that no other part shares, and returns its index.
func (k *Packer) Record(bytes []byte) (body int) {
	k.body(bytes)
	return int(k.messages) - 1
}

// Defers reports whether a body of the given size must be sent ahead of the batch. See Defer.
func (k *Packer) Defers(size int) bool { return k.large != 0 && size >= int(k.large) }

// has reports whether the batch has the message at pos. A nil Packer has none.
func (k *Packer) has(pos store.Pos) bool {
	if k == nil {
		return false
	}
	_, found := k.find(pos)
	return found
}

// beyond reports whether pos comes after all messages of the batch.
func (k *Packer) beyond(pos store.Pos) bool {
	return len(k.rising) == 0 || pos > k.rising[len(k.rising)-1].pos
}

// find returns the body of the message at pos, if the batch has it.
func (k *Packer) find(pos store.Pos) (body int, found bool) {
	if k.beyond(pos) {
		return 0, false
	}
	i := k.guess
	if i >= len(k.rising) || k.rising[i].pos != pos {
		if i, found = slices.BinarySearchFunc(k.rising, pos, func(p packed, pos store.Pos) int { return cmp.Compare(p.pos, pos) }); !found {
			body, found = k.others[pos]
			return body, found
		}
	}
	k.guess = i + 1
	return k.rising[i].body, true
}

func (k *Packer) body(bytes []byte) {
	k.p = binary.AppendUvarint(k.p, uint64(len(bytes)))
	if k.borrow != nil && k.borrow(bytes) {
		k.loans, k.borrowed = append(k.loans, loan{len(k.p), bytes}), k.borrowed+len(bytes)
	} else {
		k.p = append(k.p, bytes...)
	}
	k.messages++
}

// Part adds a part whose entries refer to bodies by the indexes from Message.
func (k *Packer) Part(q *Part) {
	var kind byte
	k.parts, kind = q.append(k.parts)
	k.p[k.start+4] = max(k.p[k.start+4], kind)
	k.lazy = q.Lazy && (k.lazy || k.Empty())
	k.partCount++
}

// End returns the encoded batch.
func (k *Packer) End() []byte {
	k.p = append(k.p, k.parts...)
	head := k.p[k.start:]
	binary.LittleEndian.PutUint32(head, uint32(len(head)-4+k.borrowed))
	binary.LittleEndian.PutUint32(head[frameHead+8:], k.messages)
	binary.LittleEndian.PutUint32(head[frameHead+12:], k.partCount)
	return k.p
}

// EndInParts appends the encoded batch to parts: the Packer's own bytes, with the borrowed bodies between them.
func (k *Packer) EndInParts(parts [][]byte) [][]byte {
	own, from := k.End(), 0
	for _, l := range k.loans {
		parts, from = append(parts, own[from:l.at], l.body), l.at
	}
	k.loans = nil
	return append(parts, own[from:])
}
