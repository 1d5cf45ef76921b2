package bin

import (
	"cmp"
	"slices"

	"amqpd/internal/api"
	"amqpd/store"
)

// All messages that one queue or exchange drops form its history. With bin-keeps=all, the acknowledged ones are there too.
// A history is a removal with one part, which grows at one end and
// ages at the other, and which outlives its queue. Drops often come one at a time, so the last block stays open for more, and each
// entry says for itself where it belongs (log.go).
//
// Adding to a history evicts nothing and wakes nobody. Run cuts the histories back to their bounds (cut.go).

// A block of a history takes no more entries once it has so many, or so many bytes of bodies.
const (
	blockMessages = 512
	blockBodies   = 1 << 20
)

// history is what the part of a history has besides its messages. Bin.mu guards it.
type history struct {
	// fullest is the most bytes that the queue has held lately. So many may stay beyond the histories' share of the volume,
	// because a lowered limit or a short TTL drops a whole backlog at once.
	fullest mark
	// isClosed means that an exchange's history was cut, and takes nothing until some of its messages age or are undone.
	isClosed bool
	crashAt  int64 // when a start last found that the node had crashed, or 0

	consumers consumers
}

// HistoryID returns the ID of the history of the queue or exchange that a record names. It is the same on all nodes.
func HistoryID(r *Record) string {
	return IDOf(api.History, r.Cluster, r.Vhost, r.Birth, r.Kind, r.Name)
}

func (p *part) isHistory() bool { return p.Reason == api.History }

// historyFor returns the part of a history, and creates the part if necessary. REQUIRES mu.
func (b *Bin) historyFor(r *Record, now int64) *part {
	if x := b.removals[r.ID]; x != nil {
		return x.parts[0]
	}
	first := *r
	first.At = now
	if b.historyCount >= maxRemovals {
		b.Review()
	}
	return b.partFor(&first)
}

// Keep adds messages to a history, and overwrites the slice. The field Priority of each entry has its Fate. The messages must be in
// the log. The caller must hold a reference to each, and still has that afterwards. queued is what the queue has besides them.
// by is the consumer through which all of them have left, or nil.
func (b *Bin) Keep(g *store.Group, r *Record, entries []store.Entry, queued Size, by *Consumer) {
	now := b.host.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.bounds.takesRemovals() {
		return
	}
	p := b.historyFor(r, now)
	if b.diskRoom() == 0 || (p.of.isBeingUndone(now) && b.isOverBounds()) { // a history is not cut during its undo
		b.skip(p, int64(len(entries)), now)
		return
	}
	b.writeRecord(g, p)
	now = max(now, p.of.last) // the entries of a history are in the order of their times
	var consumer int64
	if by != nil {
		consumer = b.referTo(g, p, by, now)
	}
	for i := range entries {
		e := &entries[i]
		e.Seq, e.Group, e.About, e.Expiry, e.Due = b.number(), 0, p.stored.Seq, now, cmp.Or(consumer, e.Due)
		queued.Messages++
		queued.Bodies += int64(e.Size)
	}
	b.store.RetainAll(positionsOf(entries))
	g.Update(storeQueue, entries, nil)
	b.extend(p, entries)
	if size := queued.usage().onDisk(); size > p.fullest.value {
		p.fullest.set(size, now)
	}
}

// Affords reports whether the caller may write messages to the log only in order to Keep them. If not, they count as not kept. Such
// messages cost nothing without the bin, so they need room that is free now, and they share the store's budget with what it carries.
func (b *Bin) Affords(r *Record, size Size) bool {
	now, more := b.host.Now(), size.usage().onDisk()
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.bounds.takesRemovals() {
		return false
	}
	p := b.historyFor(r, now)
	own := p.used.onDisk()
	hasRoom := !p.isClosed && own+more <= b.bounds.historyShare() && b.used.onDisk()-b.histories.onDisk()+own+more <= b.diskRoom()
	if hasRoom && b.store.AffordKept(more, min(own, store.KeptBurst/4)) {
		return true
	}
	b.skip(p, size.Messages, now)
	return false
}

// skip counts messages that a history does not take. REQUIRES mu.
func (b *Bin) skip(p *part, messages, now int64) {
	p.of.last = max(p.of.last, now)
	b.noteCut(p, messages, now)
}

// extend appends stored entries to the blocks of a history. REQUIRES mu.
func (b *Bin) extend(p *part, entries []store.Entry) {
	b.store.CountKept(entries, 1)
	for len(entries) > 0 {
		if len(p.blocks) == 0 || p.blocks[len(p.blocks)-1].isFull() {
			p.blocks = append(p.blocks, &block{isHistory: true})
		}
		k := p.blocks[len(p.blocks)-1]
		b.count(p, k.used, -1)
		for ; len(entries) > 0 && !k.isFull(); entries = entries[1:] {
			k.push(entries[0])
		}
		if k.isFull() {
			k.packOpen()
		}
		b.count(p, k.used, 1)
		p.of.last = max(p.of.last, k.at)
	}
}

func (k *block) isFull() bool {
	return k.used.messages >= blockMessages || k.used.bodies >= blockBodies
}

// push adds an entry to the block of a history without packing it.
func (k *block) push(e store.Entry) {
	e.About = 0
	k.open = append(k.open, e)
	k.note(&e)
	k.used.memory += entryMemory
}

func (k *block) packOpen() {
	if len(k.open) > 0 {
		k.pack(k.unpack(nil))
	}
}

// tidy packs a history's newest entries, and forgets what has happened to the history before a time. REQUIRES mu.
func (b *Bin) tidy(p *part, before int64) {
	if n := len(p.blocks); n > 0 && len(p.blocks[n-1].open) > 0 {
		k := p.blocks[n-1]
		b.count(p, k.used, -1)
		k.packOpen()
		b.count(p, k.used, 1)
	}
	p.fullest.expire(before)
	p.cut.expire(before)
	if p.crashAt < before {
		p.crashAt = 0
	}
}

// age drops the messages of a history that have left their queue before a time.
func (b *Bin) age(p *part, before int64) {
	for k := b.oldestBlock(p); k != nil; k = b.oldestBlock(p) {
		if b.takeFrom(p, k, func(e *store.Entry) bool { return e.Expiry <= before }) == 0 {
			return
		}
		b.reopen(p)
	}
}

func (b *Bin) reopen(p *part) {
	b.mu.Lock()
	defer b.mu.Unlock()
	p.isClosed = false
}

func (b *Bin) oldestBlock(p *part) *block {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(p.blocks) == 0 {
		return nil
	}
	return p.blocks[0]
}

// usedSince returns the usage of the messages that have come into a history after a time. REQUIRES Bin.mu.
func (p *part) usedSince(since int64) (used usage) {
	if len(p.blocks) == 0 || p.blocks[0].first > since {
		return p.used
	}
	for _, k := range slices.Backward(p.blocks) {
		if k.first <= since {
			var later block
			later.isHistory = true
			later.pack(slices.DeleteFunc(k.unpack(nil), func(e store.Entry) bool { return e.Expiry <= since }))
			used.add(later.used, 1)
			break
		}
		used.add(k.used, 1)
	}
	return used
}

// Doubt makes an undo flag the messages that a history has now as redelivered. It is for a node that has lost the lead of the
// queue, because the next leader may not know of the last drops.
func (b *Bin) Doubt(id string) {
	b.mu.Lock()
	x, last := b.removals[id], b.next-1
	b.mu.Unlock()
	if x != nil {
		b.setDoubt(x.parts[0], last)
	}
}

// noteCrash is Doubt for all histories, at a start after a crash. A queue may have got its last dropped messages back, and the
// drops of the last second may be missing.
func (b *Bin) noteCrash() {
	for _, x := range b.sortedRemovals() {
		if p := x.parts[0]; p.isHistory() {
			p.crashAt = b.host.Now()
			b.Doubt(x.id)
		}
	}
}
