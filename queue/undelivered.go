package queue

import "amqpd/internal/plumbing/seqset"

// The store and the replicas know of deliveries only as one number, below which every entry may have been delivered. That is exact
// while messages leave in their order of arrival. Keys, groups, priorities and delays let later messages overtake, and then a restart or a
// new leader would mark a whole backlog as redelivered. So a leader that ends in good order hands on the set of the entries that it
// has never delivered. After a crash there is no such set, and the number decides.

// Undelivered returns the queued messages below a sequence number that have certainly never been delivered.
func (q *Queue) Undelivered(below uint64) (set seqset.Set) {
	if below == 0 {
		return nil
	}
	var spare slots
	for i := q.ring.firstMessages(); i < len(q.ring.dir) && q.ring.dir[i].seq(0) < below; i++ {
		c := &q.ring.dir[i]
		queued := q.ring.queuedAt(c.num) & within(c.num, 0, below-1)
		if queued == 0 {
			continue
		}
		entries := c.view(&spare)
		for left := queued; left != 0; left &= left - 1 {
			if q.mayBeSeen(&entries[lowest(left)&slotMask], c.seq(lowest(left))) {
				queued &^= left & -left
			}
		}
		set.AddWord(c.num, queued)
	}
	return set
}

// mostUndeliveredWords bounds the memory for unpacking a set. It is enough for 268 million messages.
const mostUndeliveredWords = 1 << 22

// MarkExactly removes the redelivered flag from the messages in packed, which is the result of an earlier leader's Undelivered, and sets
// that flag on all other messages below seen. The caller can then pass 0 to SetSeen. MarkExactly changes nothing and returns false
// if the set is empty or invalid. REQUIRES: this leader has delivered nothing yet.
func (q *Queue) MarkExactly(seen uint64, packed []byte) bool {
	undelivered, err := seqset.Unpack(packed, mostUndeliveredWords)
	if err != nil || len(undelivered) == 0 {
		return false
	}
	end := max(seen, undelivered.Last()+1)
	var spare slots
	for i := q.ring.firstMessages(); i < len(q.ring.dir) && q.ring.dir[i].seq(0) < end; i++ {
		c := &q.ring.dir[i]
		messages := q.ring.messages(c)
		if messages == 0 {
			continue
		}
		flagged := flaggedIn(c.view(&spare), messages)
		wanted := flagged
		if c.seq(0) < seen {
			wanted |= messages & within(c.num, 0, seen-1)
		}
		wanted &^= undelivered.Word(c.num)
		for set := flagged ^ wanted; set != 0; set &= set - 1 {
			q.ring.touch(c)
			c.slots[lowest(set)&slotMask].flags ^= flagRedelivered
		}
	}
	return true
}

// flaggedIn returns the slots in set whose entries have the redelivered flag.
func flaggedIn(entries *slots, set uint64) (flagged uint64) {
	for ; set != 0; set &= set - 1 {
		if entries[lowest(set)&slotMask].flags&flagRedelivered != 0 {
			flagged |= set & -set
		}
	}
	return flagged
}
