package timebase

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/plumbing/steady"
)

const (
	service = "clock"
	// askTimeout is that of the first request. It doubles up to maxAskTimeout while no node answers.
	askTimeout    = time.Second
	maxAskTimeout = 8 * time.Second
	// maxDifference is the largest difference between two nodes that counts as agreement, as in the health check.
	maxDifference = 10 * time.Second
)

// rank says how much depends on a node's clock. The highest decides.
type rank uint8

const (
	startingEmpty rank = iota
	startingWithTimes
	running
)

// answer is the reply of service.
type answer struct {
	Steady int64 // in Unix ns
	Rank   rank
	Joined int64 `json:",omitempty"` // see Keeper.joinedAt
}

// sample compares a node's clock with this one.
type sample struct {
	ahead time.Duration
	rank  rank
	// outlasted means that the node was running before this one went down, so no wall clock has set its clock since.
	outlasted bool
}

// Serve tells starting nodes the time. Call it before the node waits for its cluster, so that nodes that start together
// hear of each other.
func (k *Keeper) Serve() {
	peer.Answer(k.node, service, maxAskTimeout, func(bool) answer {
		own := k.rank() // first, so that a running node never tells the time from before its step
		return answer{k.clock.Read().Steady, own, k.joinedAt.Load()}
	})
}

func (k *Keeper) rank() rank {
	switch {
	case k.joinedAt.Load() != 0:
		return running
	case k.host.HasTimes():
		return startingWithTimes
	}
	return startingEmpty
}

// Join adopts the clock of the other nodes. Call it once the node has reached a majority, before its queues start.
//
// A step forward ages what the node has stored. It is therefore taken only if those times came from the cluster's clock,
// and what that shows now is certain. It would also age the messages of other nodes in this process.
func (k *Keeper) Join() {
	by, certain := choose(append(k.askOthers(), sample{rank: k.rank()}))
	mayAge := k.first && (!k.host.HasTimes() || (k.last.Shared && certain))
	safe := by <= steady.Tolerance || mayAge
	if safe {
		k.step(by, "the other nodes")
	} else {
		k.node.Log().Warn("timers stay behind those of other nodes: a failover from this node can expire messages early",
			"behind", by.Round(time.Second))
	}
	k.joinedAt.Store(k.clock.Read().Steady)
	if by != 0 || safe != k.last.Shared {
		k.last.Shared = safe
		k.save()
	}
}

// askOthers returns the samples of the nodes that answer.
func (k *Keeper) askOthers() []sample {
	for timeout := askTimeout; ; timeout *= 2 {
		samples, asked := k.askOnce(timeout)
		if len(samples) > 0 || !asked || timeout >= maxAskTimeout || k.node.Context().Err() != nil {
			return samples
		}
	}
}

// askOnce is one attempt of askOthers. Unlike peer.AskAll, it includes the nodes that have not registered yet.
func (k *Keeper) askOnce(timeout time.Duration) (samples []sample, asked bool) {
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, m := range k.node.Members() {
		if m.ID == k.node.ID() || (!m.Present && !m.Heard) {
			continue
		}
		asked = true
		asking.Go(func() {
			before := k.clock.Read().Steady
			a, err := peer.Ask[answer](k.node, m.ID, service, timeout, true)
			if err != nil {
				return
			}
			// The answer is from some instant of the request. With the closest one, a delay never looks like a difference.
			own := min(max(a.Steady, before), k.clock.Read().Steady)
			mu.Lock()
			defer mu.Unlock()
			samples = append(samples, sample{time.Duration(a.Steady - own), a.Rank, a.Joined != 0 && a.Joined <= own})
		})
	}
	asking.Wait()
	return samples, asked
}

// choose returns the step to the clock to adopt. Of running nodes it is the closest, so that one that has drifted attracts
// nobody. Of starting nodes it is the earliest, which each of them chooses. The clock is certain if two nodes have it, or one
// that has outlasted this node's downtime.
func choose(samples []sample) (by time.Duration, certain bool) {
	best := slices.MinFunc(samples, func(a, b sample) int {
		if a.rank == running && b.rank == running {
			return cmp.Compare(a.ahead.Abs(), b.ahead.Abs())
		}
		return cmp.Or(cmp.Compare(b.rank, a.rank), cmp.Compare(a.ahead, b.ahead))
	})
	agreeing := 0
	for _, s := range samples {
		if (s.ahead - best.ahead).Abs() <= maxDifference {
			agreeing++
		}
	}
	return best.ahead, agreeing >= 2 || best.outlasted
}
