package broker

import (
	"slices"
	"sync"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/peers/relaywire"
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

// closedSettlements keeps the recentSettlements of a node's closed channels, which can claim nothing. The node passes them
// to a queue's next leader in its takeoverAnswer, so a close does not have to wait for that leader.
type closedSettlements struct {
	mu   sync.Mutex         // taken after out.Mu
	list []closedSettlement // guarded by mu: oldest first
}

// closedSettlement has no pointer to its source, which would keep a connection and a queue in memory.
type closedSettlement struct {
	origin  settlementOrigin
	seqs    store.Range
	how     queue.Settlement
	expires int64 // unix ms
}

// settlementOrigin is a queue's ID, and the process that has delivered from it.
type settlementOrigin struct {
	queue  uint64
	issuer peer.Process
}

const (
	// closedPeriod is how long a closed channel's settlements count, in milliseconds. It outlasts a failover.
	closedPeriod = 30_000
	// closedMax limits the ranges in closedSettlements, to about a megabyte.
	closedMax = 4 * recentMax
)

// adopt copies the recent settlements of a closing channel. The channel keeps them, because a commit may still wait for them.
// REQUIRES out.Mu.
func (s *closedSettlements) adopt(ch *channel) {
	b, recent := ch.c.b, ch.failover.recent.list
	if len(recent) == 0 {
		return
	}
	now := b.clock()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range recent {
		if !r.src.lost() {
			origin := settlementOrigin{r.src.ref.id, b.issuerOf(r.src)}
			s.list = append(s.list, closedSettlement{origin, r.seqs, r.how, now + closedPeriod})
		}
	}
	for len(s.list) > closedMax || (len(s.list) > 0 && s.list[0].expires < now) {
		s.list = s.list[1:]
	}
}

// claims returns the settlements for the queues with the given IDs.
func (s *closedSettlements) claims(now int64, queues map[uint64]bool) (claims []*relaywire.Claim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	byOrigin := map[settlementOrigin]*relaywire.Claim{}
	for _, r := range s.list {
		if r.expires < now || !queues[r.origin.queue] {
			continue
		}
		c := byOrigin[r.origin]
		if c == nil {
			c = &relaywire.Claim{Queue: r.origin.queue, Issuer: r.origin.issuer}
			byOrigin[r.origin] = c
			claims = append(claims, c)
		}
		c.AddSettled(r.seqs, r.how)
	}
	return claims
}
