package queue

import "amqpd/store"

// entry is one message in the queue. It takes 24 bytes and has no pointers, so the garbage collector
// never scans a backlog. Entries in the middle of a long queue are packed (pack.go). The entry's chunk
// records whether it is ready or unacknowledged.
type entry struct {
	pos        store.Pos // position in the message store; the entry owns one reference
	expiry     int64     // deadline in Unix ms; 0 means none
	size       uint32    // body size in bytes
	deliveries uint16    // number of times it was requeued after a delivery
	flags      entryFlags
	level      uint8 // priority level, highest first; 0 in a queue without levels
}

type entryFlags uint8

const (
	flagRedelivered entryFlags = 1 << iota // it may have been delivered before
	flagLogged                             // it was listed in Persist, so its removal goes in Settled
	flagUnsent                             // it is being requeued without having been sent; set only until it is ready

	// These are logged with the same values, and only on entries with details.
	flagPrepared    // the message needed a decision when it arrived
	flagCancellable // with flagPrepared: it commits itself when it is due
	flagCommitted   // the outcome in a note, or of a restored message
	flagRolledBack  // the outcome in a note
	flagInstant     // the message has a TTL of 0, and must be offered to a consumer when its wait ends

	flagExpired     = flagInstant     // in a note, with flagRolledBack: the message is dead-lettered
	flagAfterLetter = flagRolledBack  // in a message: an older one with its key may be a dead letter on its way
	flagReleased    = flagCancellable // without flagPrepared, and not logged: see entry.released
	loggedFlags     = store.FlagRedelivered | flagPrepared | flagCancellable | flagCommitted | flagRolledBack | flagInstant
)

// expired reports whether the entry's deadline has passed (amqp-behaviour §5.7).
func (e *entry) expired(now int64) bool { return e.expiry != 0 && now >= e.expiry }

func (e *entry) logged() bool { return e.flags&flagLogged != 0 }

// released reports whether the entry has flagRedelivered only because this leader's consumers have given it back unused.
func (e *entry) released() bool { return e.flags&(flagPrepared|flagReleased) == flagReleased }

// markRequeued flags the entry as redelivered, counts the delivery and returns true. If the entry was
// never sent to the consumer, it only clears flagUnsent and returns false.
func (e *entry) markRequeued() bool {
	if e.flags&flagUnsent != 0 {
		e.flags &^= flagUnsent
		return false
	}
	e.flags |= flagRedelivered
	if e.deliveries != ^uint16(0) {
		e.deliveries++
	}
	return true
}

// record fills in r from the entry, without details.
func (e *entry) record(r *store.Entry, seq uint64) {
	r.Seq, r.Pos, r.Expiry, r.Size = seq, e.pos, e.expiry, e.size
	r.Deliveries, r.Priority, r.Flags = e.deliveries, e.level, uint8(e.flags&loggedFlags)
	if e.released() {
		r.Flags &^= uint8(flagReleased)
	}
	r.Due, r.Group, r.About, r.Key = 0, 0, 0, noKey
}

// restore fills in e, except for its level, from the stored record r.
func (e *entry) restore(r *store.Entry) {
	e.pos, e.expiry, e.size = r.Pos, r.Expiry, r.Size
	e.deliveries, e.flags = r.Deliveries, flagLogged|entryFlags(r.Flags)&loggedFlags
}
