package mirror

import (
	"encoding/binary"
	"errors"
	"fmt"

	"amqpd/store"
)

// Want is what a mirror says to the leader of a queue: I follow you, and this is what I
// have. It need not be on disk yet.
type Want struct {
	Queue   uint64
	Epoch   uint32
	Version uint64  // of the placement that the mirror knows: a leader with an older one waits
	Join    uint32  // names this Want: what the leader sends because of it carries it too
	Has     Numbers // entries of the copy
	End     uint64  // above every number that the copy ever had
}

// Batch is what a leader's node sends to a mirror's node at a time, of any number of
// queues. A message is in it once, whatever number of queues has it.
type Batch struct {
	N      uint64 // counted from 1 for each connection
	Bodies [][]byte
	Parts  []Part
}

// Part is what a batch says of one queue, in the order in which the mirror has to log it.
type Part struct {
	Queue   uint64
	Epoch   uint32
	Join    uint32
	Horizon uint64  // entries before it may have been delivered; the mirror logs that first
	Anew    bool    // the entries are for a second copy, which takes the place of the first with Level
	First   bool    // with Anew: of the second copy nothing counts that came before
	Keep    Numbers // with Anew: entries that are to be taken over from the first copy
	Entries []Entry // in the order of their numbers
	Level   bool    // what follows is behind everything that came before it
	Gone    Numbers // entries that the mirror has and the leader has not
	Delete  bool    // give up your copy
}

// Entry is an entry of a queue, with its message at Bodies[Body] instead of Pos.
type Entry struct {
	store.Entry
	Body int
}

// Synced says that all batches up to N are on the mirror's disk, but for the parts with a
// Join of Refused.
type Synced struct {
	N       uint64
	Refused []Refusal
}

// Refusal names parts that a mirror has not taken: those of a Want that holds no more.
type Refusal struct {
	Queue uint64
	Join  uint32
}

// ErrDecode says that bytes are no message of the other node.
var ErrDecode = errors.New("a message between nodes cannot be read")

// The kinds of messages. Each stands behind its length.
const (
	kindWant byte = 1 + iota
	kindBatch
	kindSynced
)

// Bits of the byte before each entry of a part: which fields follow.
const (
	entryExpiry byte = 1 << iota
	entryDeliveries
	entryPriority
	entryRedelivered
	entryNextBody // the message behind the one before
	entryNextSeq  // the number behind the one before
)

// Bits of the byte before each part.
const (
	partAnew byte = 1 << iota
	partLevel
	partDelete
	partFirst
)

// Append writes w as a message.
func (w *Want) Append(p []byte) []byte {
	return frame(p, kindWant, func(p []byte) []byte {
		p = binary.AppendUvarint(p, w.Queue)
		p = binary.AppendUvarint(p, uint64(w.Epoch))
		p = binary.AppendUvarint(p, w.Version)
		p = binary.AppendUvarint(p, uint64(w.Join))
		p = binary.AppendUvarint(p, w.End)
		return w.Has.append(p)
	})
}

// Append writes s as a message.
func (s *Synced) Append(p []byte) []byte {
	return frame(p, kindSynced, func(p []byte) []byte {
		p = binary.AppendUvarint(p, s.N)
		p = binary.AppendUvarint(p, uint64(len(s.Refused)))
		for _, r := range s.Refused {
			p = binary.AppendUvarint(p, r.Queue)
			p = binary.AppendUvarint(p, uint64(r.Join))
		}
		return p
	})
}

// Append writes b as a message.
func (b *Batch) Append(p []byte) []byte {
	k := Packer{p: p}
	k.begin(b.N)
	for _, body := range b.Bodies {
		k.body(body)
	}
	for i := range b.Parts {
		k.Part(&b.Parts[i])
	}
	return k.End()
}

// frameHead is a message's length, without these four bytes, and its kind.
const frameHead = 5

func frame(p []byte, kind byte, fill func([]byte) []byte) []byte {
	at := len(p)
	p = fill(append(p, 0, 0, 0, 0, kind))
	binary.LittleEndian.PutUint32(p[at:], uint32(len(p)-at-4))
	return p
}

func (q *Part) append(p []byte) []byte {
	p = binary.AppendUvarint(p, q.Queue)
	p = binary.AppendUvarint(p, uint64(q.Epoch))
	p = binary.AppendUvarint(p, uint64(q.Join))
	p = binary.AppendUvarint(p, q.Horizon)
	p = append(p, bit(q.Anew, partAnew)|bit(q.Level, partLevel)|bit(q.Delete, partDelete)|bit(q.First, partFirst))
	if q.Anew {
		p = q.Keep.append(p)
	}
	if q.Level {
		p = q.Gone.append(p)
	}
	p = binary.AppendUvarint(p, uint64(len(q.Entries)))
	seq, body := uint64(0), -1
	for i := range q.Entries {
		e := &q.Entries[i]
		p = append(p, bit(e.Expiry != 0, entryExpiry)|bit(e.Deliveries != 0, entryDeliveries)|
			bit(e.Priority != 0, entryPriority)|bit(e.Flags&store.FlagRedelivered != 0, entryRedelivered)|
			bit(e.Body == body+1, entryNextBody)|bit(e.Seq == seq+1, entryNextSeq))
		if e.Seq != seq+1 {
			p = binary.AppendUvarint(p, e.Seq-seq)
		}
		if e.Body != body+1 {
			p = binary.AppendUvarint(p, uint64(e.Body))
		}
		p = binary.AppendUvarint(p, uint64(e.Size))
		if e.Expiry != 0 {
			p = binary.AppendVarint(p, e.Expiry)
		}
		if e.Deliveries != 0 {
			p = binary.AppendUvarint(p, uint64(e.Deliveries))
		}
		if e.Priority != 0 {
			p = append(p, e.Priority)
		}
		seq, body = e.Seq, e.Body
	}
	return p
}

func bit(set bool, b byte) byte {
	if set {
		return b
	}
	return 0
}

// Message is one of *Want, *Batch and *Synced.
type Message interface{ Append(p []byte) []byte }

// Size is how many bytes the message takes that p begins with, 0 if p is too short to tell.
func Size(p []byte) int {
	if len(p) < frameHead {
		return 0
	}
	return 4 + int(binary.LittleEndian.Uint32(p))
}

// Parse reads the message that p begins with, and returns the bytes behind it. The bytes
// of a Batch lie in p. Without an error and without a message p ends too early.
func Parse(p []byte) (m Message, rest []byte, err error) {
	if len(p) < frameHead {
		return nil, p, nil
	}
	n := uint64(binary.LittleEndian.Uint32(p))
	if n == 0 || n > maxMessage {
		return nil, p, fmt.Errorf("%w: it says that it has %d octets", ErrDecode, n)
	}
	if uint64(len(p)) < 4+n {
		return nil, p, nil
	}
	d := decoder{p: p[frameHead : 4+n]}
	switch kind := p[4]; kind {
	case kindWant:
		m = d.want()
	case kindBatch:
		m = d.batch()
	case kindSynced:
		m = d.synced()
	default:
		return nil, p, fmt.Errorf("%w: kind %d", ErrDecode, kind)
	}
	if d.bad || len(d.p) > 0 {
		return nil, p, fmt.Errorf("%w: %T", ErrDecode, m)
	}
	return m, p[4+n:], nil
}

// maxMessage is how many bytes a message may have. A batch goes on as long as it is
// smaller than its limit, so the largest message of a client comes on top.
const maxMessage = 3 << 30

// decoder reads fields from the start of p. After the first that is not there, bad is set
// and everything reads as zero.
type decoder struct {
	p   []byte
	bad bool
}

func (d *decoder) uvarint() uint64 {
	v, n := binary.Uvarint(d.p)
	if n <= 0 {
		d.bad, d.p = true, nil
		return 0
	}
	d.p = d.p[n:]
	return v
}

// small is a uvarint of at most 32 bits.
func (d *decoder) small() uint32 {
	v := d.uvarint()
	d.bad = d.bad || v>>32 != 0
	return uint32(v)
}

func (d *decoder) varint() int64 {
	v, n := binary.Varint(d.p)
	if n <= 0 {
		d.bad, d.p = true, nil
		return 0
	}
	d.p = d.p[n:]
	return v
}

func (d *decoder) octets(n uint64) []byte {
	if n > uint64(len(d.p)) {
		d.bad, d.p = true, nil
		return nil
	}
	p := d.p[:n:n]
	d.p = d.p[n:]
	return p
}

func (d *decoder) octet() byte {
	if p := d.octets(1); p != nil {
		return p[0]
	}
	return 0
}

func (d *decoder) uint32() uint32 {
	if p := d.octets(4); p != nil {
		return binary.LittleEndian.Uint32(p)
	}
	return 0
}

func (d *decoder) uint64() uint64 {
	if p := d.octets(8); p != nil {
		return binary.LittleEndian.Uint64(p)
	}
	return 0
}

// count is the length of a list whose items take at least size bytes each.
func (d *decoder) count(size int) int {
	n := d.uvarint()
	if n > uint64(len(d.p)/size) {
		d.bad, d.p = true, nil
		return 0
	}
	return int(n)
}

func (d *decoder) want() *Want {
	return &Want{Queue: d.uvarint(), Epoch: d.small(), Version: d.uvarint(), Join: d.small(), End: d.number(), Has: d.numbers()}
}

// number is a sequence number, or the one behind the last.
func (d *decoder) number() uint64 {
	n := d.uvarint()
	d.bad = d.bad || n > maxNumber
	return n
}

func (d *decoder) synced() *Synced {
	s := &Synced{N: d.uvarint()}
	for n := d.count(2); n > 0 && !d.bad; n-- {
		s.Refused = append(s.Refused, Refusal{Queue: d.uvarint(), Join: d.small()})
	}
	return s
}

func (d *decoder) batch() *Batch {
	b := &Batch{N: d.uint64()}
	bodies, parts := int(d.uint32()), int(d.uint32())
	if bodies+parts*partLeast > len(d.p) {
		d.bad = true
		return b
	}
	b.Bodies = make([][]byte, 0, bodies)
	for ; bodies > 0 && !d.bad; bodies-- {
		b.Bodies = append(b.Bodies, d.octets(d.uvarint()))
	}
	b.Parts = make([]Part, 0, parts)
	for ; parts > 0 && !d.bad; parts-- {
		b.Parts = append(b.Parts, d.part(len(b.Bodies)))
	}
	return b
}

// partLeast is how many bytes a part has at least, and entryLeast an entry.
const (
	partLeast  = 6
	entryLeast = 2
)

func (d *decoder) part(bodies int) Part {
	q := Part{Queue: d.uvarint(), Epoch: d.small(), Join: d.small(), Horizon: d.number()}
	flags := d.octet()
	q.Anew, q.Level, q.Delete, q.First = flags&partAnew != 0, flags&partLevel != 0, flags&partDelete != 0, flags&partFirst != 0
	if q.Anew {
		q.Keep = d.numbers()
	}
	if q.Level {
		q.Gone = d.numbers()
	}
	n := d.count(entryLeast)
	if n > 0 {
		q.Entries = make([]Entry, n)
	}
	seq, body := uint64(0), -1
	for i := range q.Entries {
		e := &q.Entries[i]
		flags := d.octet()
		seq, body = seq+1, body+1
		if flags&entryNextSeq == 0 {
			more := d.uvarint()
			d.bad = d.bad || more == 0 || more > maxNumber
			seq += more - 1
		}
		if flags&entryNextBody == 0 {
			body = int(d.small())
		}
		e.Seq, e.Body, e.Size = seq, body, d.small()
		if flags&entryExpiry != 0 {
			e.Expiry = d.varint()
		}
		if flags&entryDeliveries != 0 {
			deliveries := d.uvarint()
			d.bad = d.bad || deliveries>>16 != 0
			e.Deliveries = uint16(deliveries)
		}
		if flags&entryPriority != 0 {
			e.Priority = d.octet()
		}
		if flags&entryRedelivered != 0 {
			e.Flags = store.FlagRedelivered
		}
		if d.bad = d.bad || seq >= maxNumber || body >= bodies; d.bad {
			break
		}
	}
	return q
}
