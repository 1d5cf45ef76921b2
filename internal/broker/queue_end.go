package broker

import (
	"sync/atomic"

	"amqpd/internal/broker/stats/undelivered"
)

// A queue ends on its leader in these states:
//
//	                          ┌── it has dead letters ─► retired ── the last is settled ─┐
//	serving ◄─► deleting ─────┤                                                          ▼
//	                          └──────────────────────────────────────────────────────► gone
//
//	state      means                                                              after a restart or failover
//	deleting   a delete is proposed, and a barrier keeps its condition true       serving, unless the delete was committed
//	retired    clients find no queue, and its name is free (queue_retire.go)      retired, by its definition
//	gone       it has left the definitions, or another node leads it
//
// A client, x-expires, or the end of the last consumer or of the owner proposes the delete (queue_delete.go). The leader
// retires the queue instead if it has dead letters or messages that are due, once their notes are safe. A retired queue
// dead-letters what is due and purges the rest, under any leader, and proposes its own delete after its last dead letter. An
// operator finds it under a reserved name, and can delete it earlier.

// queueEnd is how far a localQueue is on that way. The queue's mu guards all fields but the atomic ones.
type queueEnd struct {
	deleteScheduled bool              // it is listed in Broker.expired, so its timer rests
	deleting        use               // the uses that a proposed conditional delete blocks
	keptEmpty       atomic.Bool       // deleting blocks publishes
	undecided       int32             // proposed deletes whose outcome is unknown
	declaredAt      atomic.Int64      // of the last declare since the last new consumer, or 0
	reattached      int32             // guarded by mu: how many consumers have reattached since the last declare
	endReason       undelivered.Cause // of the delete that is proposed or committed; 0 if a client has asked

	retired      bool
	uncounted    bool        // it is retired, but keeps its messages until retire has counted them
	undefined    bool        // it is retired only in memory; see retireInMemory
	ignoresQuota atomic.Bool // an unconditional delete has retired it, so its dead letters pass max-stored-bytes

	gone       bool // all operations fail
	bySnapshot bool // a snapshot has removed it, so another node may have led and deleted it
	moved      bool // it is gone because another node leads it now; core belongs to a replica
}

// closed reports whether the queue takes no more messages or consumers.
func (e *queueEnd) closed() bool { return e.gone || e.retired }
