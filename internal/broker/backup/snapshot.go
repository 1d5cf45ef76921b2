package backup

import (
	"iter"
	"slices"

	"amqpd/internal/api/archive"
	"amqpd/internal/stream"
	"amqpd/queue"
	"amqpd/store"
)

// Queue is a queue, a stream or a delay queue that this node runs. Two values are equal if they stand for the same queue.
type Queue interface {
	Identity() Identity
	// WithCore calls f under the queue's lock, unless the queue is a stream or is gone.
	WithCore(f func(core *queue.Queue))
	// StreamLog returns the log of a stream, and otherwise nil.
	StreamLog() *stream.Log
	// EndSnapshot calls queue.Queue.EndSnapshot and takes the references, and returns the parts of the queue. The result is
	// empty if the queue is gone. Moves are stopped.
	EndSnapshot(s *queue.Snapshot) []Snapshot
}

// Identity says which queue a Queue is.
type Identity struct {
	ID    uint64 // of the queue, or of the exchange for a node's own delay queue
	Vhost string
	Name  string // "" for a delay queue
	Leads bool   // see Part
}

// Part describes messages that one node has for one queue or delayed exchange.
type Part struct {
	ID       uint64 // of the queue or exchange
	Messages int64
	Leads    bool // the part is the queue or shared delay queue itself, which no other node may add again
	Details  bool // it may have due times or keys
	// Departing marks a part without messages. It says that the queue has dead letters behind the gate,
	// which reach their targets even if the queue is deleted.
	Departing bool
	Copy      archive.Copy // only for an increment
}

// Snapshot is a Part with its messages. It holds a store reference for each of its entries.
type Snapshot struct {
	Part
	// Queued is the snapshot of the queue. It is nil for a stream, and for delayed messages that wait for this part's queue.
	// Those are in Routed, and have no numbers.
	Queued *queue.Snapshot
	Routed []store.Entry
	Read   func(r *store.Reader, e *store.Entry) ([]byte, error)
	// Archived returns an entry as a message of the archive.
	Archived func(e *store.Entry, payload []byte) archive.Message
	stream   *streamSnapshot // of a stream, in place of the functions
}

// entries yields the messages of a part that is no stream.
func (s *Snapshot) entries() iter.Seq[store.Entry] {
	if s.Queued != nil {
		return s.Queued.All()
	}
	return slices.Values(s.Routed)
}
