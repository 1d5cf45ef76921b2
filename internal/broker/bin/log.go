package bin

import (
	"encoding/json"
	"log/slog"
	"slices"

	"amqpd/internal/api"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/queues/seqrange"
	"amqpd/store"
)

// The whole bin is one queue of the store. So a removal needs no number of its own there, and leaves no tombstone. The field
// Group, which the entry of a message does not need in the bin, tells the kinds of entries apart:
//
//	entry    Group        About          other fields
//	message  0                           those that it had in its queue
//	dropped  0            the record     of a history, which has no block notes: Expiry is when it left, Priority its fate, and -Due its consumer
//	consumer consumerEntry the record    its message is the Consumer as JSON; Expiry is its time
//	record   recordEntry                 its message is the Record as JSON
//	edits    editsEntry                  the same for a part with edits, which has no other entries
//	block    blockNote    the record     the next Due numbers are the block's messages; Expiry is the time of the block
//	fill     fillNote     the record     Due is the number of expected messages, and Expiry the source of a deletion
//	doubt    doubtNote    the record     messages up to the number Due may have returned to a queue already; for a stream see stream.go
//	cut      cutNote      the record     Due messages were not kept, and the last of them left at the time Expiry
//	fullest  fullestNote  the record     the queue of a history held Due bytes at the time Expiry
//	fact     its kind                    Key is the fact, and Expiry its time; see facts.go
//
// A block's note says how many messages follow it. So if damage takes away a note, its messages do not pass to the block before
// it, which may belong to another virtual host. A transient message has a number but no entry. A removal of only such messages
// writes nothing, unless it has deleted a durable queue.
//
// Release 0.10.0 drops unknown entries, so a node that returns to that release loses the histories and the edits, and nothing else.
const (
	recordEntry = iota + 1
	blockNote
	fillNote
	doubtNote
	cutNote
	fullestNote
	editsEntry
	consumerEntry
)

// storeQueue is the bin's queue in the store. It is neither a queue's ID nor a replica's number, nor that of the retained messages.
const storeQueue = 1<<63 | 1

// number returns the next sequence number. REQUIRES mu, and the group in which an entry with that number is written.
func (b *Bin) number() uint64 {
	b.next++
	return b.next - 1
}

// writeRecord writes the record of a part, unless the store has it already. REQUIRES mu.
func (b *Bin) writeRecord(g *store.Group, p *part) {
	if p.stored.Seq != 0 {
		return
	}
	r, kind := p.Record, uint64(recordEntry)
	if r.Kind == api.RemovedDefinitions {
		r.Edits, kind = p.edits, editsEntry
	}
	text, _ := json.Marshal(&r) // it has only strings and numbers
	p.stored = store.Entry{Seq: b.number(), Pos: g.PutDurable(text, nil, nil), Size: uint32(len(text)), Group: kind}
	g.Enqueue(storeQueue, []store.Entry{p.stored})
}

// write numbers the entries of a new block, and writes those that are to survive a restart. REQUIRES mu.
func (b *Bin) write(g *store.Group, p *part, f *Fill, k *block, entries []store.Entry) {
	isUnlogged := func(e store.Entry) bool { return e.Pos.Transient() }
	isLogged := slices.ContainsFunc(entries, func(e store.Entry) bool { return !isUnlogged(e) })
	if isLogged || p.hasDefinitions() || p.replica() != nil {
		b.writeRecord(g, p)
	}
	var head []store.Entry
	if f != nil && f.note == 0 && p.stored.Seq != 0 {
		f.note = b.number()
		head = append(head, store.Entry{Seq: f.note, Group: fillNote, About: p.stored.Seq, Due: f.expected.Messages, Expiry: int64(f.source)})
	}
	if isLogged {
		k.marker = b.number()
		head = append(head, store.Entry{Seq: k.marker, Group: blockNote, About: p.stored.Seq, Due: int64(len(entries)), Expiry: k.at})
	}
	for i := range entries {
		entries[i].Seq, entries[i].Group = b.number(), 0
	}
	g.Update(storeQueue, head, nil)
	if slices.ContainsFunc(entries, isUnlogged) {
		entries = slices.DeleteFunc(slices.Clone(entries), isUnlogged)
	}
	g.Update(storeQueue, entries, nil)
}

// settle settles entries without messages. The number 0 stands for none.
func (b *Bin) settle(numbers ...uint64) {
	var gone []store.Range
	for _, seq := range numbers {
		if seq != 0 {
			gone = seqrange.Append(gone, seq)
		}
	}
	b.store.Update(storeQueue, nil, gone)
}

// Open loads the bin from a store that is being recovered. The bin keeps no new removal until the first call of Measure.
func Open(node *peer.Node, host Host, s *store.Store) *Bin {
	b := &Bin{node: node, host: host, store: s, wake: make(chan struct{}, 1), removals: map[string]*removal{}, named: map[string]map[string]*removal{}}
	b.facts, b.byClients = map[FactKind]*facts{}, map[string][]*removal{}
	l := loader{b: b, reader: s.NewReader(), parts: map[uint64]*part{}}
	b.next = max(s.RecoveredEach(storeQueue, l.load), 1)
	l.endBlock()
	l.reader.Done()
	if s.Unclean() {
		b.noteCrash()
	}
	return b
}

// loader rebuilds the bin from its entries, which come in the order of their numbers.
type loader struct {
	b      *Bin
	reader *store.Reader
	parts  map[uint64]*part // by the number of the record

	// The block that is being read.
	part    *part // nil if there is none
	note    store.Entry
	entries []store.Entry
}

func (l *loader) load(some []store.Entry) {
	for _, e := range some {
		if e.Group == 0 && l.part != nil && e.Seq <= l.note.Seq+uint64(l.note.Due) {
			l.entries = append(l.entries, e)
			continue
		}
		l.endBlock()
		p := l.parts[e.About]
		switch {
		case e.Group == recordEntry || e.Group == editsEntry:
			l.loadRecord(e)
		case e.Group == 0 && !e.Note() && p != nil && p.isHistory():
			l.b.extend(p, []store.Entry{e})
		case e.Group == consumerEntry && p != nil:
			l.loadConsumer(p, e)
		case e.Group == cutNote && p != nil:
			p.cut = markOf(e)
		case e.Group == fullestNote && p != nil:
			p.fullest = markOf(e)
		case e.Group == blockNote && p != nil:
			l.part, l.note = p, e
		case e.Group == fillNote && p != nil:
			p.fills = append(p.fills, &Fill{b: l.b, p: p, expected: Size{Messages: e.Due}, source: uint64(e.Expiry), note: e.Seq})
		case e.Group == doubtNote && p != nil:
			p.doubt = doubt{note: e.Seq, upTo: uint64(e.Due)}
		case e.Group >= uint64(RolledBack) && e.Note():
			l.b.addFact(e)
		default:
			l.drop(e)
		}
	}
}

// loadRecord starts a part. Without its record nobody could tell whose the messages are, so the part is dropped then.
func (l *loader) loadRecord(e store.Entry) {
	var r Record
	if err := l.decode(e, &r); err != nil {
		l.b.node.Log().Error("a removal in the bin cannot be read, so it cannot be undone", slog.Any("error", err))
		l.drop(e)
		return
	}
	p := l.b.partFor(&r)
	if p.stored.Seq != 0 { // a crash has interrupted the erasure of an earlier removal with that ID
		l.drop(p.stored)
	}
	p.stored, l.parts[e.Seq] = e, p
}

// loadConsumer adds a consumer to a history. If its entry is damaged, its messages only lack its names.
func (l *loader) loadConsumer(p *part, e store.Entry) {
	var c Consumer
	if l.decode(e, &c) != nil {
		l.drop(e)
		return
	}
	l.b.addConsumer(p, c, e)
}

func (l *loader) decode(e store.Entry, into any) error {
	text, err := l.reader.ReadRetrying(e.Pos)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

func (l *loader) endBlock() {
	switch {
	case l.part == nil:
	case len(l.entries) == 0:
		l.drop(l.note)
	default:
		k := &block{at: l.note.Expiry, marker: l.note.Seq}
		k.pack(l.entries)
		l.b.appendBlock(l.part, k)
		for _, f := range l.part.fills {
			f.added += k.used.messages
		}
	}
	l.part, l.entries = nil, l.entries[:0]
}

// drop removes an entry that belongs to nothing.
func (l *loader) drop(e store.Entry) {
	l.b.settle(e.Seq)
	if !e.Note() {
		l.b.store.Release(e.Pos)
	}
}
