package broker

import (
	"slices"

	"amqpd/queue"
	"amqpd/store"
)

// recentSettlements lists a channel's latest acknowledgements and rejections for replicated queues. A
// leader replicates them without telling the channel, so the channel repeats them after a failover.
// One that is forgotten too early only causes a flagged redelivery.
//
// The list has two generations, and the older is dropped when the newer is complete.
type recentSettlements struct {
	list  []recentSettlement
	older int   // length of the older generation
	since int64 // when the newer generation began, in unix ms
}

type recentSettlement struct {
	src  *source
	seqs store.Range
	how  queue.Settlement
}

const (
	// recentPeriod is the length of a generation in milliseconds, far longer than replication takes.
	recentPeriod = 1000
	// recentMax is the number of ranges that complete a generation early, to limit the memory.
	recentMax = 4096
)

// remember records the settlement of a delivery, if a new leader may need it. REQUIRES out.Mu.
func (ch *channel) remember(src *source, seq uint64, how queue.Settlement) {
	if how.Requeues() || src.stranded == nil && !(src.claimable && src.ref.hadReplicas.Load()) {
		return
	}
	r := &ch.failover.recent
	if n := len(r.list); n > r.older {
		if last := &r.list[n-1]; last.src == src && last.how == how && last.seqs.To+1 == seq {
			last.seqs.To = seq
			return
		}
	}
	r.list = append(r.list, recentSettlement{src, store.Range{From: seq, To: seq}, how})
}

// forgetOld drops the older generation if the newer is complete. A client may settle all that it holds
// while its leader is down, however long that takes, so a generation has room for that many. REQUIRES
// out.Mu.
func (ch *channel) forgetOld(now int64) {
	r := &ch.failover.recent
	newer := len(r.list) - r.older
	if newer <= cap(ch.unacked.list) || newer < recentMax && now-r.since < recentPeriod || len(ch.failover.waiting) > 0 {
		return
	}
	r.list = slices.Delete(r.list, 0, r.older)
	r.older, r.since = len(r.list), now
}
