package relaywire

import (
	"slices"

	"amqpd/internal/broker/peers/peer"
	"amqpd/queue"
	"amqpd/store"
)

// Claim is what one consumer, or a channel's basic.get calls, had from a queue's previous leader. The
// ranges hold sequence numbers, which mean the same on every leader.
type Claim struct {
	Queue  uint64
	Issuer peer.Process

	Consume  []byte        `json:",omitempty"` // the arguments of basic.consume; empty if there is no consumer
	Prefetch uint16        `json:",omitempty"`
	Since    int64         `json:",omitempty"` // see queue.Consumer
	Active   bool          `json:",omitempty"` // the consumer holds deliveries, or had some from that leader
	Credit   *queue.Credit `json:",omitempty"`
	Browsed  []store.Range `json:",omitempty"` // see Browsed.Ranges

	Held      []store.Range `json:",omitempty"` // unacknowledged, in the order of delivery
	Acked     []store.Range `json:",omitempty"` // settlements that the previous leader may not have replicated
	Discarded []store.Range `json:",omitempty"`
	Durable   bool          `json:",omitempty"` // a commit waits for the settlements
}

// AddSettled adds a settlement that does not requeue.
func (c *Claim) AddSettled(seqs store.Range, how queue.Settlement) {
	if how == queue.Ack {
		c.Acked = append(c.Acked, seqs)
	} else {
		c.Discarded = append(c.Discarded, seqs)
	}
}

// ClaimResult is the leader's answer to a claim.
type ClaimResult struct {
	Accepted   bool     `json:",omitempty"` // this node leads the queue; the other fields are set only then
	Subscribed bool     `json:",omitempty"`
	Void       bool     `json:",omitempty"` // all sequence numbers were ignored; see localQueue.recognizes
	Refused    []uint64 `json:",omitempty"` // held entries that are gone or with another consumer, ascending
	FirstTag   uint64   `json:",omitempty"` // on a relay, the other held entries have consecutive tags from here
	Unsettled  bool     `json:",omitempty"` // a durable claim's settlements may not all have taken effect
}

// Refuses reports whether a held entry was not given back.
func (r *ClaimResult) Refuses(seq uint64) bool {
	_, found := slices.BinarySearch(r.Refused, seq)
	return found || r.Void
}
