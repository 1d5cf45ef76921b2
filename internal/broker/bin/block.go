package bin

import (
	"cmp"
	"slices"

	"amqpd/internal/broker/queues/seqrange"
	"amqpd/store"
)

// block has the entries of one step of a removal, or some hundred of a history. Bin.mu guards its fields.
type block struct {
	entries store.Packed
	used    usage
	at      int64  // the time of its newest entry
	last    uint64 // the sequence number of its last entry
	marker  uint64 // the sequence number of its note in the store, or 0 if it needs none

	isHistory bool
	first     int64         // in a history: the time of its oldest entry
	open      []store.Entry // in a history: the entries that follow the packed ones
}

// blockMemory is the memory of a block besides its entries.
const blockMemory = 200

// pack replaces the block's entries.
func (k *block) pack(entries []store.Entry) {
	k.entries, k.open, k.used = nil, nil, usage{}
	if len(entries) == 0 {
		return
	}
	k.entries = store.Pack(entries)
	k.used.memory = int64(cap(k.entries) + blockMemory)
	for i := range entries {
		k.note(&entries[i])
	}
}

// note counts an entry that becomes the block's last.
func (k *block) note(e *store.Entry) {
	k.last = e.Seq
	k.used.messages++
	k.used.bodies += int64(e.Size)
	if e.Pos.Transient() {
		k.used.transient++
	}
	if !k.isHistory {
		return
	}
	k.at = e.Expiry
	k.used.fates.note(e.Priority)
	if k.used.messages == 1 {
		k.first = e.Expiry
	}
}

// unpack appends the block's entries to a list.
func (k *block) unpack(list []store.Entry) []store.Entry {
	return append(k.entries.Unpack(list), k.open...)
}

// appendBlock adds a block to a part. REQUIRES mu.
func (b *Bin) appendBlock(p *part, k *block) {
	p.blocks = append(p.blocks, k)
	p.of.last = max(p.of.last, k.at)
	b.count(p, k.used, 1)
}

// blocksFrom returns the part's blocks, without those that end before a sequence number. REQUIRES Bin.mu.
func (p *part) blocksFrom(seq uint64) []*block {
	first, _ := slices.BinarySearchFunc(p.blocks, seq, func(k *block, seq uint64) int { return cmp.Compare(k.last, seq) })
	return p.blocks[first:]
}

func everyEntry(*store.Entry) bool { return true }

// takeFrom removes the chosen entries from a block, settles them and releases their references. Every message leaves the bin in
// this way. The choice is made under the lock, so an undo and an eviction never release the same entry.
func (b *Bin) takeFrom(p *part, k *block, isChosen func(*store.Entry) bool) (taken int64) {
	var gone []store.Entry
	var logged []store.Range
	b.mu.Lock()
	all := k.unpack(nil)
	rest := all[:0]
	for i := range all {
		e := &all[i]
		if !isChosen(e) {
			rest = append(rest, *e)
			continue
		}
		gone = append(gone, *e)
		if !e.Pos.Transient() {
			logged = seqrange.Append(logged, e.Seq)
		}
	}
	b.count(p, k.used, -1)
	k.pack(rest)
	b.count(p, k.used, 1)
	if len(all) > 0 && len(rest) == 0 {
		p.removeBlock(k)
		if k.marker != 0 {
			logged = append(logged, store.Range{From: k.marker, To: k.marker})
		}
	}
	b.mu.Unlock()
	if k.isHistory {
		b.store.CountKept(gone, -1)
	}
	positions := positionsOf(gone)
	b.store.Update(storeQueue, nil, logged)
	b.store.ReleaseAll(positions)
	return int64(len(positions))
}

// removeBlock takes an empty block out of the list, where it is nearly always the first. REQUIRES Bin.mu.
func (p *part) removeBlock(k *block) {
	i := slices.Index(p.blocks, k)
	copy(p.blocks[1:], p.blocks[:i])
	p.blocks[0] = nil
	p.blocks = p.blocks[1:]
}

// positionsOf returns the positions of entries.
func positionsOf(entries []store.Entry) []store.Pos {
	positions := make([]store.Pos, len(entries))
	for i := range entries {
		positions[i] = entries[i].Pos
	}
	return positions
}
