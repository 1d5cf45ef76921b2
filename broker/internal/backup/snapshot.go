package backup

import (
	"iter"

	"amqpd/internal/archive"
	"amqpd/store"
)

// Part describes messages that one node has for one queue or delayed exchange.
type Part struct {
	ID       uint64 // of the queue or exchange
	Messages int64
	Leads    bool // the part is the queue or shared delay queue itself, which no other node may add again
	Details  bool // it may have due times or keys
	// Departing marks a part without messages. It says that the queue has dead letters behind the gate,
	// which reach their targets even if the queue is deleted.
	Departing bool
}

// Snapshot is a Part with its messages. It holds a store reference for each of its entries.
type Snapshot struct {
	Part
	Entries iter.Seq[store.Entry] // may be used once
	Keys    iter.Seq[store.Entry] // notes with remembered keys; may be nil
	Read    func(r *store.Reader, e *store.Entry) ([]byte, error)
	// Archived returns an entry as a message of the archive.
	Archived func(e *store.Entry, payload []byte) archive.Message
	stream   *streamSnapshot // of a stream, in place of the functions
}
