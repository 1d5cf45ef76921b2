package bin

import (
	"cmp"
	"math"
	"slices"
	"time"

	"amqpd/internal/api"
)

const (
	// maxRemovals bounds the number of histories, and that of the other removals. Choosing which to evict visits all of them, so a
	// hundred go at a time.
	maxRemovals   = 10_000
	evictedAtOnce = 100
	// routineWeight is for how many removals a repeated removal of the same queue counts in a crowd.
	routineWeight = 10
)

// evictCrowded evicts whole removals, if there are too many or if they do not fit even without the histories.
func (b *Bin) evictCrowded(now int64) {
	b.mu.Lock()
	room, others := b.limit(), b.used
	others.add(b.histories, -1)
	hasTooMany := len(b.removals)-b.historyCount > maxRemovals || !room.allows(others)
	hasTooManyHistories := b.historyCount > maxRemovals
	b.mu.Unlock()
	var evicted []candidate
	if hasTooMany {
		evicted = chooseEvicted(b.candidates(now, func(x *removal) bool { return !x.parts[0].isHistory() }), room)
	}
	if hasTooManyHistories {
		histories := b.candidates(now, func(x *removal) bool { return x.parts[0].isHistory() })
		evicted = append(evicted, chooseEvicted(histories, limit{math.MaxInt64, math.MaxInt64})...)
	}
	for _, c := range evicted {
		b.evict(c)
	}
}

// evict erases a removal for lack of room. Unless the removal is part of a routine, somebody may miss it, so the host is told.
func (b *Bin) evict(c candidate) {
	b.mu.Lock()
	wasListed, messages := b.unlist(c.removal), c.removal.used.messages
	b.mu.Unlock()
	if !wasListed {
		return
	}
	b.noteNotKept(&c.first.Record, messages)
	b.erase(c.removal)
	if c.crowd < routineWeight && !c.first.isHistory() && !c.first.isOfTemporaryQueue() && !c.first.ByClient {
		b.host.Evicted(&c.first.Record, messages)
	}
}

// candidate is a copy of what chooseEvicted needs of a removal, because that function runs without the lock.
type candidate struct {
	removal *removal
	first   *part // only its Record may be read
	used    usage
	crowd   int // see sortByCrowding
}

// candidates returns the chosen removals, unless they are spared, from the smallest to the largest. It calls isChosen with mu.
func (b *Bin) candidates(now int64, isChosen func(*removal) bool) (all []candidate) {
	b.mu.Lock()
	for _, x := range b.removals {
		if isChosen(x) && !b.spares(x, now) {
			all = append(all, candidate{removal: x, first: x.parts[0], used: x.used})
		}
	}
	b.mu.Unlock()
	sortBySize(all)
	return all
}

func sortBySize(list []candidate) {
	slices.SortFunc(list, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.used.onDisk(), b.used.onDisk()), cmp.Compare(a.first.At, b.first.At), cmp.Compare(a.first.ID, b.first.ID))
	})
}

// spares reports whether a removal stays although the bin is short of disk space, because somebody is undoing it. An undo writes
// a second copy of each message, and the store frees the first copy only a little later. So the undo itself can cause the
// shortage, and must not lose the messages that it has not reached yet. Only an alarm takes precedence. REQUIRES mu.
func (b *Bin) spares(x *removal, now int64) bool {
	return x.isBeingUndone(now) && !b.bounds.DiskFull && x.used.memory <= b.bounds.Memory
}

// isBeingUndone reports whether an undo is running, or has just returned messages. REQUIRES Bin.mu.
func (x *removal) isBeingUndone(now int64) bool { return x.undos > 0 || now < x.copyingUntil }

// chooseEvicted returns the removals that must go so that the others fit. The list must be sorted by size.
//
// A removal that is too large by itself goes first, and so pushes nothing out. After that, the largest crowd loses its smallest
// removal. So an application or a test suite that purges all day evicts its own removals, and not yesterday's mistake.
func chooseEvicted(all []candidate, room limit) (evicted []candidate) {
	most := maxRemovals
	if len(all) > maxRemovals {
		most -= evictedAtOnce
	}
	var used usage
	var others []candidate
	for _, c := range all {
		if room.allows(c.used) {
			others = append(others, c)
			used.add(c.used, 1)
		} else {
			evicted = append(evicted, c)
		}
	}
	sortByCrowding(others)
	for ; len(others) > most || !room.allows(used); others = others[1:] {
		evicted = append(evicted, others[0])
		used.add(others[0].used, -1)
	}
	return evicted
}

// sortByCrowding puts candidates, which must be sorted by size, into the order in which they are evicted.
//
// A removal belongs to two crowds. One is the removals of its queue, which a routine fills. The other is those that one user has
// caused in the same way in one virtual host and hour, which a test suite fills. The field crowd becomes the size that the larger
// of the two still has when all its smaller removals are gone.
func sortByCrowding(list []candidate) {
	type hour struct {
		vhost, user string
		reason      api.RemovalReason
		number      int64
		isTemporary bool
	}
	ofQueue, ofHour := map[Target]int{}, map[hour]int{}
	for i := range slices.Backward(list) {
		r := &list[i].first.Record
		key := hour{r.Vhost, r.User, r.Reason, r.At / time.Hour.Milliseconds(), r.isOfTemporaryQueue()}
		ofHour[key]++
		list[i].crowd = ofHour[key]
		if r.Name != "" {
			queue := Target{Vhost: r.Vhost, Kind: r.Kind, Name: r.Name}
			list[i].crowd = max(list[i].crowd, routineWeight*ofQueue[queue])
			ofQueue[queue]++
		}
	}
	slices.SortStableFunc(list, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(b.crowd, a.crowd), cmp.Compare(a.first.At, b.first.At))
	})
}
