package bin

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"amqpd/internal/plumbing/tick"
	"amqpd/store"
)

// Bounds says how much the bin may hold. With the zero value it holds nothing.
type Bounds struct {
	Time   int64 // milliseconds for which a removal stays
	Memory int64 // bytes
	Volume Volume
	// NoTransient is set during a memory alarm, because transient messages take memory.
	NoTransient bool
	// DiskFull is set while publishers are blocked for lack of disk space.
	DiskFull bool
}

const (
	// fastestWrites is the bytes per second by which the free space is assumed to shrink at most.
	fastestWrites = 2 << 30
	shortestPause = 50 * time.Millisecond
	// spillAt is the size of the transient bodies from which the bin has them written to the disk.
	spillAt = 1 << 20
)

func (l Bounds) takesRemovals() bool { return l.Time > 0 }

// isOverBounds reports whether something must be evicted or cut. REQUIRES mu.
func (b *Bin) isOverBounds() bool {
	return len(b.removals)-b.historyCount > maxRemovals || !b.limit().allows(b.used) || (b.bounds.NoTransient && b.used.transient > 0)
}

// Review makes Run apply the bounds now. It does not block.
func (b *Bin) Review() {
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// Measure updates the bounds that decide about new removals. It evicts nothing.
func (b *Bin) Measure() {
	bounds, now := b.host.Bounds(), b.host.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bounds = bounds
	b.followOthers(now)
}

// Run keeps the bin within its bounds, until done is closed.
func (b *Bin) Run(done <-chan struct{}) {
	for {
		b.Measure()
		b.enforce()
		select {
		case <-b.wake:
		case <-time.After(b.pause()):
		case <-done:
			b.writeMarks()
			return
		}
	}
}

// pause returns a time in which publishers cannot fill the disk up to its alarm.
func (b *Bin) pause() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	room := b.diskRoom()
	if b.used.messages+b.used.bodies == 0 || room >= fastestWrites {
		return tick.Until(time.Second)
	}
	return max(time.Duration(room)*time.Second/fastestWrites, shortestPause)
}

// enforce drops what is too old or erased, and then what does not fit. Purges and deletions are judged without the histories, so no
// history evicts one of them.
func (b *Bin) enforce() {
	now := b.host.Now()
	b.applyErasures()
	b.expire(now)
	b.cutClients()
	b.evictCrowded(now)
	b.cutHistories(now)
	b.cutToQuotas(now)
	b.writeMarks()
	b.spill()
}

// expire drops the removals, messages and facts whose time is over, and the transient messages during a memory alarm.
func (b *Bin) expire(now int64) {
	var expired, ageing, inMemory, withConsumers []*removal
	b.mu.Lock()
	bounds := b.bounds
	before := now - bounds.Time
	for _, x := range b.removals {
		p := x.parts[0]
		if p.isHistory() {
			b.tidy(p, before)
		}
		if p.unusedConsumers() > 0 {
			withConsumers = append(withConsumers, x)
		}
		switch {
		case bounds.Time == 0 || (x.last <= before && !x.isBeingUndone(now)) || x.isSpent():
			b.unlist(x)
			expired = append(expired, x)
		case p.isHistory() && len(p.blocks) > 0 && p.blocks[0].first <= before && !x.isBeingUndone(now):
			ageing = append(ageing, x)
		case bounds.NoTransient && x.used.transient > 0:
			inMemory = append(inMemory, x)
		}
	}
	b.mu.Unlock()
	for _, x := range sorted(expired) {
		b.erase(x)
	}
	for _, x := range sorted(ageing) {
		b.age(x.parts[0], before)
	}
	for _, x := range sorted(inMemory) {
		b.dropTransient(x)
		b.dropIfSpent(x)
	}
	for _, x := range sorted(withConsumers) {
		b.dropConsumers(x.parts[0])
	}
	b.forgetFacts(before)
}

// sorted orders removals by ID, so that what the bin writes does not depend on the order of a map.
func sorted(list []*removal) []*removal {
	slices.SortFunc(list, func(a, b *removal) int { return cmp.Compare(a.id, b.id) })
	return list
}

func (b *Bin) sortedRemovals() []*removal {
	b.mu.Lock()
	defer b.mu.Unlock()
	return sorted(slices.Collect(maps.Values(b.removals)))
}

func isTransient(e *store.Entry) bool { return e.Pos.Transient() }

func (b *Bin) dropTransient(x *removal) {
	b.mu.Lock()
	parts := x.parts
	b.mu.Unlock()
	for _, p := range parts {
		b.mu.Lock()
		blocks := slices.DeleteFunc(slices.Clone(p.blocks), func(k *block) bool { return k.used.transient == 0 })
		b.mu.Unlock()
		for _, k := range blocks {
			b.noteNotKept(&p.Record, b.takeFrom(p, k, isTransient))
		}
	}
}

// unspilled lists the blocks whose transient messages may still be in memory. Bin.mu guards it.
type unspilled struct {
	blocks []*block
	bytes  int64
}

// spill frees the memory of the transient messages that have come into the bin, once they are worth a write.
func (b *Bin) spill() {
	b.mu.Lock()
	var blocks []*block
	if b.unspilled.bytes >= spillAt {
		blocks, b.unspilled = b.unspilled.blocks, unspilled{}
	}
	b.mu.Unlock()
	for _, k := range blocks {
		b.mu.Lock()
		positions := positionsOf(slices.DeleteFunc(k.unpack(nil), func(e store.Entry) bool { return !isTransient(&e) }))
		b.store.RetainAll(positions)
		b.mu.Unlock()
		b.store.Spill(positions)
		b.store.ReleaseAll(positions)
	}
}
