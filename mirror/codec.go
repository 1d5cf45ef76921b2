package mirror

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"amqpd/internal/plumbing/varint"
	"amqpd/internal/stream"
	"amqpd/store"
)

// Want is a mirror's request to follow the leader of a queue. It lists the entries that the mirror
// has, which need not be on disk yet.
type Want struct {
	Queue   uint64
	Epoch   uint32
	Version uint64  // the mirror's placement version; a leader with an older one defers the Want
	Join    uint32  // identifies this Want; the parts sent in response repeat it
	Has     Numbers // the replica's live entries
	End     uint64  // greater than every sequence number that the replica ever had

	// A stream's replica has the records from First up to End, and has committed those below Commit. First
	// is 0 for a queue. Commit is above End if the replica has lost records.
	First, Commit uint64
	Epochs        []stream.Epoch
}

// Batch is one transmission from a leader's node to a mirror's node, for any number of queues. Each
// message body appears once, however many queues refer to it.
type Batch struct {
	N      uint64 // batch number, starting at 1 on each connection
	Bodies [][]byte
	Parts  []Part
}

// Lazy reports whether the mirror may put off the sync for b. A batch without parts is a request to sync.
func (b *Batch) Lazy() bool {
	for i := range b.Parts {
		if !b.Parts[i].Lazy {
			return false
		}
	}
	return len(b.Parts) > 0
}

// Part is the portion of a batch for one queue. Its fields are in the order in which the mirror must
// log them.
type Part struct {
	Queue   uint64
	Epoch   uint32
	Join    uint32
	Horizon uint64  // entries below this may have been delivered; logged first
	Anew    bool    // the entries are for a rebuilt replica, which replaces the old one at Level
	First   bool    // with Anew: discard any earlier partial rebuild
	Keep    Numbers // with Anew: entries to copy from the old replica
	Entries []Entry // in sequence order
	Level   bool    // all entries that precede the settlements in Gone have been sent, or the mirror is not awaited
	Gone    Numbers // entries that the mirror has and the leader no longer has
	Delete  bool    // the mirror must delete its replica
	// Receipts lists forwarded messages that the mirror has, or that were settled, once it has taken the part.
	Receipts []Receipt

	// Stream marks a stream's part, which has Records instead of Horizon, Keep, Entries, Level and Gone. With
	// Anew, the first body is the head of a segment, at which the mirror starts a new replica.
	Stream  bool
	Records Records

	// Lazy means that nobody waits for the part, so the mirror need not sync for it.
	Lazy bool
}

// Records is a run of a stream's records, which are consecutive bodies of the batch.
type Records struct {
	From        uint64 // position of the first one; with Part.First, the mirror drops what it has from there on
	Commit      uint64 // the leader's commit
	Body, Count int    // the index of the first body, and the number of bodies
}

// Entry is a queue entry whose message is at Bodies[Body] instead of at Pos.
type Entry struct {
	store.Entry
	Body int // NoBody for a note
}

// NoBody is the Entry.Body of a note.
const NoBody = -1

// Synced acknowledges that all batches up to N are on the mirror's disk, except for the parts listed
// in Refused.
type Synced struct {
	N       uint64
	Refused []Refusal
}

// Refusal identifies parts that a mirror discarded because they answer an outdated Want.
type Refusal struct {
	Queue uint64
	Join  uint32
}

// Piece is a part of a large message. Once all its pieces have arrived, the message replaces the first body
// of the next Batch, which is empty.
type Piece struct {
	Size  uint64 // of the whole message
	Bytes []byte
}

// Busy tells a leader's node that the mirror's node is storing a large message.
type Busy struct{ Size uint64 }

// ErrDecode means that the bytes from the other node are not a valid message.
var ErrDecode = errors.New("malformed replication message")

// Message kinds. The kind byte follows the message's length.
const (
	kindWant byte = 1 + iota
	kindBatch
	kindSynced
	kindReceiptBatch // a batch with receipts
	kindPiece
	kindBusy
	kindStreamWant
	kindDetailBatch // a batch with details or notes, likewise; it may have receipts too
)

// Flags in the byte before each entry of a part, which say which fields follow.
const (
	entryExpiry byte = 1 << iota
	entryDeliveries
	entryPriority
	entryRedelivered
	entryNextBody // Body is the previous entry's plus one
	entryNextSeq  // Seq is the previous entry's plus one
	entryDetails  // a second byte of flags follows; see codec_details.go
)

// Flags in the header of each part.
const (
	partAnew byte = 1 << iota
	partLevel
	partDelete
	partFirst
	partReceipts
	partStream // only in answer to a kindStreamWant
	partLazy   // see Part.Lazy
)

// Append appends the encoding of w to p.
func (w *Want) Append(p []byte) []byte {
	kind := kindWant
	if w.First != 0 {
		kind = kindStreamWant
	}
	return frame(p, kind, func(p []byte) []byte {
		p = binary.AppendUvarint(p, w.Queue)
		p = binary.AppendUvarint(p, uint64(w.Epoch))
		p = binary.AppendUvarint(p, w.Version)
		p = binary.AppendUvarint(p, uint64(w.Join))
		p = binary.AppendUvarint(p, w.End)
		if kind == kindWant {
			return w.Has.append(p)
		}
		p = appendUvarints(p, w.First, w.Commit, uint64(len(w.Epochs)))
		for _, e := range w.Epochs {
			p = appendUvarints(p, e.Epoch, e.First)
		}
		return p
	})
}

// Append appends the encoding of s to p.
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

// Append appends the encoding of c to p.
func (c *Piece) Append(p []byte) []byte { return append(c.AppendHead(p), c.Bytes...) }

// AppendHead appends the part of the encoding that precedes c.Bytes.
func (c *Piece) AppendHead(p []byte) []byte {
	at := len(p)
	p = binary.AppendUvarint(append(p, 0, 0, 0, 0, kindPiece), c.Size)
	p = binary.AppendUvarint(p, uint64(len(c.Bytes)))
	binary.LittleEndian.PutUint32(p[at:], uint32(len(p)-at-4+len(c.Bytes)))
	return p
}

// Append appends the encoding of b to p.
func (b *Busy) Append(p []byte) []byte {
	return frame(p, kindBusy, func(p []byte) []byte { return binary.AppendUvarint(p, b.Size) })
}

// Append appends the encoding of b to p.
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

// frameHead is the size of a message header: a four-byte length, which excludes itself, and the kind.
const frameHead = 5

func frame(p []byte, kind byte, fill func([]byte) []byte) []byte {
	at := len(p)
	p = fill(append(p, 0, 0, 0, 0, kind))
	binary.LittleEndian.PutUint32(p[at:], uint32(len(p)-at-4))
	return p
}

// append appends the encoding of q to p, and returns the oldest kind of batch that can carry it.
func (q *Part) append(p []byte) (_ []byte, kind byte) {
	kind = kindBatch
	p = binary.AppendUvarint(p, q.Queue)
	p = binary.AppendUvarint(p, uint64(q.Epoch))
	p = binary.AppendUvarint(p, uint64(q.Join))
	p = binary.AppendUvarint(p, q.Horizon)
	p = append(p, bit(q.Anew, partAnew)|bit(q.Level, partLevel)|bit(q.Delete, partDelete)|bit(q.First, partFirst)|
		bit(len(q.Receipts) > 0, partReceipts)|bit(q.Stream, partStream)|bit(q.Lazy, partLazy))
	if len(q.Receipts) > 0 {
		kind = kindReceiptBatch
		p = binary.AppendUvarint(p, uint64(len(q.Receipts)))
		for _, r := range q.Receipts {
			p = binary.LittleEndian.AppendUint64(p, r.Origin)
			p = binary.LittleEndian.AppendUint64(p, r.From)
			p = binary.AppendUvarint(p, r.To-r.From)
		}
	}
	if r := &q.Records; q.Stream {
		return appendUvarints(p, r.From, r.Commit, uint64(r.Body), uint64(r.Count)), kind
	}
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
		details := e.details()
		p = append(p, bit(e.Expiry != 0, entryExpiry)|bit(e.Deliveries != 0, entryDeliveries)|
			bit(e.Priority != 0, entryPriority)|bit(e.Flags&store.FlagRedelivered != 0, entryRedelivered)|
			bit(e.Body == body+1, entryNextBody)|bit(e.Seq == seq+1, entryNextSeq)|bit(details != 0, entryDetails))
		if details != 0 {
			p, kind = e.appendDetails(p, details), kindDetailBatch
		}
		if e.Seq != seq+1 {
			p = binary.AppendUvarint(p, e.Seq-seq)
		}
		if e.Body != NoBody {
			if e.Body != body+1 {
				p = binary.AppendUvarint(p, uint64(e.Body))
			}
			p, body = binary.AppendUvarint(p, uint64(e.Size)), e.Body
		}
		if e.Expiry != 0 {
			p = binary.AppendVarint(p, e.Expiry)
		}
		if e.Deliveries != 0 {
			p = binary.AppendUvarint(p, uint64(e.Deliveries))
		}
		if e.Priority != 0 {
			p = append(p, e.Priority)
		}
		seq = e.Seq
	}
	return p, kind
}

func appendUvarints(p []byte, values ...uint64) []byte {
	for _, v := range values {
		p = binary.AppendUvarint(p, v)
	}
	return p
}

func bit(set bool, b byte) byte {
	if set {
		return b
	}
	return 0
}

// Message is a *Want, a *Batch, a *Synced, a *Piece or a *Busy.
type Message interface{ Append(p []byte) []byte }

// Size returns the encoded size of the message at the start of p, or 0 if p is too short to tell.
func Size(p []byte) int {
	if len(p) < frameHead {
		return 0
	}
	return 4 + int(binary.LittleEndian.Uint32(p))
}

// Parse decodes the message at the start of p and returns the remaining bytes. The bytes of a Batch or
// Piece alias p. If p holds an incomplete message, both m and err are nil.
func Parse(p []byte) (m Message, rest []byte, err error) {
	if len(p) < frameHead {
		return nil, p, nil
	}
	n := uint64(binary.LittleEndian.Uint32(p))
	if n == 0 || n > maxMessage {
		return nil, p, fmt.Errorf("%w: invalid length %d", ErrDecode, n)
	}
	if uint64(len(p)) < 4+n {
		return nil, p, nil
	}
	d := decoder{varint.NewReader(p[frameHead : 4+n])}
	switch kind := p[4]; kind {
	case kindWant:
		w := d.want()
		m, w.Has = w, d.numbers()
	case kindStreamWant:
		m = d.streamWant()
	case kindBatch, kindReceiptBatch, kindDetailBatch:
		m = d.batch()
	case kindSynced:
		m = d.synced()
	case kindPiece:
		m = &Piece{Size: d.size(), Bytes: d.Prefixed()}
	case kindBusy:
		m = &Busy{Size: d.size()}
	default:
		return nil, p, fmt.Errorf("%w: kind %d", ErrDecode, kind)
	}
	if !d.Done() {
		return nil, p, fmt.Errorf("%w: %T", ErrDecode, m)
	}
	return m, p[4+n:], nil
}

// maxMessage is the maximum size of a message in bytes. A batch grows while it is below its size
// limit, so it can exceed the limit by the largest client message.
const maxMessage = 3 << 30

// decoder reads the fields of a message.
type decoder struct{ varint.Reader }

// uvarint32 reads a uvarint of at most 32 bits.
func (d *decoder) uvarint32() uint32 { return uint32(d.AtMost(math.MaxUint32)) }

func (d *decoder) want() *Want {
	return &Want{Queue: d.Uvarint(), Epoch: d.uvarint32(), Version: d.Uvarint(), Join: d.uvarint32(), End: d.number()}
}

func (d *decoder) streamWant() *Want {
	w := d.want()
	w.First, w.Commit = d.number(), d.number()
	d.FailIf(w.First == 0 || w.First > w.End)
	for n, first := d.Count(2), uint64(0); n > 0 && !d.Failed(); n-- {
		e := stream.Epoch{Epoch: d.Uvarint(), First: d.number()}
		d.FailIf(e.First < first)
		first = e.First
		w.Epochs = append(w.Epochs, e)
	}
	return w
}

// number reads a sequence number, or the exclusive end of a range of them.
func (d *decoder) number() uint64 { return d.AtMost(maxNumber) }

// size reads the size of a client's message.
func (d *decoder) size() uint64 {
	n := d.Uvarint()
	d.FailIf(n == 0 || n > maxMessage)
	return n
}

func (d *decoder) synced() *Synced {
	s := &Synced{N: d.Uvarint()}
	for n := d.Count(2); n > 0 && !d.Failed(); n-- {
		s.Refused = append(s.Refused, Refusal{Queue: d.Uvarint(), Join: d.uvarint32()})
	}
	return s
}

func (d *decoder) batch() *Batch {
	b := &Batch{N: d.Uint64()}
	bodies, parts := int(d.Uint32()), int(d.Uint32())
	if bodies+parts*minPartSize > d.Len() {
		d.Fail()
		return b
	}
	b.Bodies = make([][]byte, 0, bodies)
	for ; bodies > 0 && !d.Failed(); bodies-- {
		b.Bodies = append(b.Bodies, d.Prefixed())
	}
	b.Parts = make([]Part, 0, parts)
	for ; parts > 0 && !d.Failed(); parts-- {
		b.Parts = append(b.Parts, d.part(len(b.Bodies)))
	}
	return b
}

func (d *decoder) receipts() []Receipt {
	list := make([]Receipt, d.Count(minReceiptSize))
	for i := range list {
		r := &list[i]
		r.Origin, r.From = d.Uint64(), d.Uint64()
		r.To = r.From + d.Uvarint()
		d.FailIf(r.From == 0 || r.To < r.From)
	}
	return list
}

// The minimum encoded sizes of a part, an entry and a receipt, in bytes.
const (
	minReceiptSize = 17
	minPartSize    = 6
	minEntrySize   = 2
)

func (d *decoder) part(bodies int) Part {
	q := Part{Queue: d.Uvarint(), Epoch: d.uvarint32(), Join: d.uvarint32(), Horizon: d.number()}
	flags := d.Uint8()
	q.Anew, q.Level, q.Delete, q.First = flags&partAnew != 0, flags&partLevel != 0, flags&partDelete != 0, flags&partFirst != 0
	q.Lazy = flags&partLazy != 0
	if flags&partReceipts != 0 {
		q.Receipts = d.receipts()
	}
	if q.Stream = flags&partStream != 0; q.Stream {
		from, commit, body, count := d.number(), d.number(), d.number(), d.number()
		q.Records = Records{from, commit, int(body), int(count)}
		d.FailIf(body+count > uint64(bodies) || q.Anew && count == 0)
		return q
	}
	if q.Anew {
		q.Keep = d.numbers()
	}
	if q.Level {
		q.Gone = d.numbers()
	}
	n := d.Count(minEntrySize)
	if n > 0 {
		q.Entries = make([]Entry, n)
	}
	seq, body := uint64(0), -1
	for i := range q.Entries {
		e := &q.Entries[i]
		flags := d.Uint8()
		if flags&entryDetails != 0 {
			d.details(e)
		}
		if seq++; flags&entryNextSeq == 0 {
			more := d.Uvarint()
			d.FailIf(more == 0 || more > maxNumber)
			seq += more - 1
		}
		if e.Seq = seq; e.Body != NoBody {
			if body++; flags&entryNextBody == 0 {
				body = int(d.uvarint32())
			}
			e.Body, e.Size = body, d.uvarint32()
		}
		if flags&entryExpiry != 0 {
			e.Expiry = d.Varint()
		}
		if flags&entryDeliveries != 0 {
			deliveries := d.Uvarint()
			d.FailIf(deliveries>>16 != 0)
			e.Deliveries = uint16(deliveries)
		}
		if flags&entryPriority != 0 {
			e.Priority = d.Uint8()
		}
		if flags&entryRedelivered != 0 {
			e.Flags |= store.FlagRedelivered
		}
		d.FailIf(seq >= maxNumber || body >= bodies)
		if d.Failed() {
			break
		}
	}
	return q
}
