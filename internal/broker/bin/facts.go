package bin

import (
	"crypto/sha256"
	"fmt"

	"amqpd/internal/broker/peers/peer"
	"amqpd/store"
)

// Some things that happen after a removal decide what its undo may do. The node on which such a thing happens need not be the
// node that has the removal. So each node notes the facts that it sees, for as long as a removal stays, and an undo asks all nodes.

// FactKind is a type of fact. The values are stored, in the field Group of a note.
type FactKind uint64

// The kinds of facts.
const (
	// RolledBack is a confirmed rollback that has found no message in its queue, because a bin may have that message.
	RolledBack FactKind = 100 + iota
	// Granted is a read permission that is new or has changed. Its user sees no message that has left before it.
	Granted
	// UserCreated is a user who is new, and so gets no permission back that an earlier user of that name has lost.
	UserCreated
	// UserDeleted is the deletion of a user with a password hash. A user who comes with the same hash is that user again.
	UserDeleted
	// ReplayBegun is a replay of acknowledged messages that is not complete yet.
	ReplayBegun
)

// maxFacts bounds the facts of one kind. Beyond that, the oldest are forgotten early.
const maxFacts = 250_000

// Fact is the hash of something that has happened.
type Fact = store.Key

// factOf returns the fact that some values describe.
func factOf(values ...any) Fact {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", values))
	return Fact(sum[:len(Fact{})])
}

// Rollback returns the fact that the message with an ID was rolled back in a queue.
func Rollback(vhost, queue string, id store.Key) Fact { return factOf(vhost, queue, id[:]) }

// Grant returns the fact that a user has got its present read permission in a virtual host.
func Grant(vhost, user string) Fact { return factOf(vhost, user) }

// UserName returns the fact for UserCreated.
func UserName(user string) Fact { return factOf(user) }

// Login returns the fact for UserDeleted.
func Login(user, passwordHash string) Fact { return factOf(user, passwordHash) }

// Knows reports whether this node has noted a fact.
func (b *Bin) Knows(kind FactKind, fact Fact) bool {
	return b.timesHere(factQuery{kind, []Fact{fact}})[0] != 0
}

// facts has the facts of one kind. Bin.mu guards it.
type facts struct {
	last  map[Fact]int64 // when each has last happened
	notes []factNote     // oldest first
}

type factNote struct {
	fact Fact
	at   int64
	seq  uint64 // of its note in the store
}

// addFact takes in the stored note of a fact. REQUIRES mu.
func (b *Bin) addFact(note store.Entry) {
	kind := FactKind(note.Group)
	f := b.facts[kind]
	if f == nil {
		f = &facts{last: map[Fact]int64{}}
		b.facts[kind] = f
	}
	f.last[note.Key] = note.Expiry
	f.notes = append(f.notes, factNote{note.Key, note.Expiry, note.Seq})
}

// Note records that a fact has happened now. g is the group in which the bin writes to the store.
func (b *Bin) Note(g *store.Group, kind FactKind, fact Fact) {
	now := b.host.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	note := store.Entry{Seq: b.number(), Group: uint64(kind), Key: fact, Expiry: now}
	g.Enqueue(storeQueue, []store.Entry{note})
	b.addFact(note)
}

// forgetFacts drops the facts from before a time, and those that are too many.
func (b *Bin) forgetFacts(before int64) {
	var gone []uint64
	b.mu.Lock()
	for kind, f := range b.facts {
		for len(f.notes) > maxFacts || (len(f.notes) > 0 && f.notes[0].at < before) {
			oldest := f.notes[0]
			if f.last[oldest.fact] == oldest.at {
				delete(f.last, oldest.fact)
			}
			f.notes, gone = f.notes[1:], append(gone, oldest.seq)
		}
		if len(f.notes) == 0 { // Go never shrinks a map
			delete(b.facts, kind)
		}
	}
	b.mu.Unlock()
	b.settle(gone...)
}

// factQuery asks when some facts have last happened.
type factQuery struct {
	Kind  FactKind
	Facts []Fact
}

// timesHere answers a query from this node's notes. The time of an unknown fact is 0.
func (b *Bin) timesHere(q factQuery) []int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	times := make([]int64, len(q.Facts))
	if f := b.facts[q.Kind]; f != nil {
		for i, fact := range q.Facts {
			times[i] = f.last[fact]
		}
	}
	return times
}

// Times returns when each of some facts has last happened on any node, or 0. missing names the nodes that did not answer.
func (b *Bin) Times(kind FactKind, list []Fact) (times []int64, missing []string) {
	q := factQuery{kind, list}
	times = b.timesHere(q)
	if !b.node.Enabled(peer.FeatureAfter0100) {
		return times, nil
	}
	answers, missing := peer.AskAll[[]int64](b.node, serviceFacts, listTimeout, q)
	for _, theirs := range answers {
		for i, at := range theirs {
			times[i] = max(times[i], at)
		}
	}
	return times, missing
}
