package broker

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/broker/limits/quota"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/plumbing/tick"
	"amqpd/internal/stream"
)

// The names of a stream's producers and stored offsets are bounded by the stream (stream.Log.Crowded) and by the node's
// quota. A new name arrives under the lock of its own stream, where no other stream can be changed. So one goroutine
// forgets expired names shortly before a bound is reached. If too few have expired, new names are refused.

const (
	// sweepEighths is the use of the quota from which expired names are forgotten. Refusals begin at six eighths.
	sweepEighths = 5
	// sweepInterval is the longest time between two sweeps. Followers, new leaders and new settings rely on it.
	sweepInterval = 5 * time.Second
	// After a sweep the goroutine rests for sweepRestFactor times as long as that took, within these limits.
	minSweepRest    = 10 * time.Millisecond
	maxSweepRest    = time.Second
	sweepRestFactor = 20
	// sweepAskTimeout limits a request to another leader.
	sweepAskTimeout = time.Second
)

// nameSweeper is the state of watchNames.
type nameSweeper struct {
	due                chan struct{}
	forgotten, refused atomic.Uint64 // names, since the start

	mu      sync.Mutex              // a leaf
	streams map[*streamRef]struct{} // guarded by mu
}

func (s *nameSweeper) add(r *streamRef) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.streams == nil {
		s.streams = map[*streamRef]struct{}{}
	}
	s.streams[r] = struct{}{}
}

func (s *nameSweeper) remove(r *streamRef) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.streams, r)
}

func (s *nameSweeper) wake() {
	select {
	case s.due <- struct{}{}:
	default:
	}
}

// namedReplica is a replica on this node, with the memory of its names in bytes.
type namedReplica struct {
	ref    *streamRef
	log    *stream.Log
	memory int64
}

// replicas returns the replicas that have names, largest first, and the memory of all.
func (s *nameSweeper) replicas() (list []namedReplica, memory int64) {
	s.mu.Lock()
	refs := slices.Collect(maps.Keys(s.streams))
	s.mu.Unlock()
	for _, r := range refs {
		if l := r.log.Load(); l != nil && l.NameMemory() > 0 {
			list = append(list, namedReplica{r, l, l.NameMemory()})
			memory += list[len(list)-1].memory
		}
	}
	slices.SortFunc(list, func(a, b namedReplica) int { return cmp.Compare(b.memory, a.memory) })
	return list, memory
}

// watchNames is the goroutine that forgets expired names.
func (b *Broker) watchNames() {
	for {
		began := time.Now()
		b.sweepNames()
		select {
		case <-b.life.done:
			return
		case <-time.After(min(max(sweepRestFactor*time.Since(began), minSweepRest), maxSweepRest)):
		}
		select {
		case <-b.life.done:
			return
		case <-b.streams.names.due:
		case <-tick.Next(sweepInterval):
		}
	}
}

// sweepNames forgets expired names until no bound is near, or none is left.
func (b *Broker) sweepNames() {
	replicas, used := b.streams.names.replicas()
	if len(replicas) == 0 {
		return
	}
	limit := quotaSource{b, quotaStreamNames}.Limit()
	for _, r := range replicas {
		for (limit > 0 && used > limit/8*sweepEighths) || (r.ref.here() != nil && r.log.Crowded()) {
			if b.node.Context().Err() != nil || !r.log.HasExpiredNames() {
				break
			}
			r.ref.askToForgetExpired()
			freed := r.memory - r.log.NameMemory()
			if freed <= 0 { // the names are in use, or this replica is behind
				break
			}
			used -= freed
			r.memory -= freed
			b.access.quotas.pools[quotaStreamNames].Invalidate()
		}
	}
}

// askToForgetExpired makes the stream's leader call forgetExpired. A follower's names count towards its own node's quota.
func (r *streamRef) askToForgetExpired() {
	if q := r.here(); q != nil {
		t := r.b.acquire()
		defer r.b.release(t)
		q.lockFor(toPublish)
		defer q.mu.Unlock()
		if !q.gone {
			q.write(t, q.forgetExpired)
			t.perform(q)
		}
		return
	}
	if leader, _ := r.reading.FlushOffsets(); leader != "" && leader != r.b.node.ID() {
		request := streamQuery{Kind: queryForgetExpired, Queue: r.id}
		_, _ = peer.AskWhileUp[streamAnswer](r.b.node, leader, serviceQuery, sweepAskTimeout, request) // the next sweep asks again
	}
}

// forgetExpired forgets the older half of the expired names. REQUIRES mu.
func (q *localQueue) forgetExpired(w *stream.Writer) {
	if !q.stream.reading.CountGroups() {
		return // the next sweep tries again
	}
	n := w.ForgetExpired(q.stream.groupsInUse())
	q.b.streams.names.forgotten.Add(uint64(n))
	if n > 0 && q.b.node.MayWarn(q.id, "names forgotten") {
		q.b.log.Info("a stream forgets offsets and producer names that retention has passed", q.stream.LogAttrs(slog.Int("names", n))...)
	}
}

// answerForget is answerQuery for the kinds that remove names.
func (q *localQueue) answerForget(ctx context.Context, request *streamQuery) streamAnswer {
	var a streamAnswer
	if !q.stream.reading.CountGroups() {
		return a // the caller asks again
	}
	a.Answered = q.commit(ctx, func(w *stream.Writer) {
		if request.Kind == queryForgetExpired {
			q.forgetExpired(w)
		} else {
			a.Forgotten, a.InUse = w.Forget(request.Names, q.stream.groupsInUse())
		}
	})
	q.b.access.quotas.pools[quotaStreamNames].Invalidate()
	q.touch()
	return a
}

// groupsInUse returns the names of the groups that have members.
func (r *streamRef) groupsInUse() map[string]bool {
	names := map[string]bool{}
	r.reading.EachGroup(func(name string, _ *stream.Group) { names[name] = true })
	return names
}

// afterRetention is called when retention has removed segments, so that names may have expired.
func (q *localQueue) afterRetention() {
	q.touch()
	if q.led.log.NameMemory() > 0 {
		q.b.streams.names.wake()
	}
}

// admitName reports whether the node's quota allows another producer or offset. REQUIRES mu.
func (q *localQueue) admitName(name string) bool {
	q.b.streams.names.wake()
	admitted := q.b.takeQuota(quotaStreamNames, &quota.Account{Taken: q.led.log.NameMemory()}, stream.MemoryOfName(name), q.name)
	if !admitted {
		q.reportRefusedName(name, quotaStreamNames.setting())
	}
	return admitted
}

// hasRoomForOffset reports whether an offset under a new name would displace none that is still needed. REQUIRES mu.
func (q *localQueue) hasRoomForOffset(name string) bool {
	oldest, full := q.led.log.Displaced()
	if !full {
		return true
	}
	if _, inUse := q.stream.reading.GroupPartition(oldest.Name); oldest.Expired && !inUse {
		return true
	}
	q.b.streams.names.wake()
	q.reportRefusedName(name, "offsets of one stream")
	return false
}

func (q *localQueue) reportRefusedName(name, limit string) {
	q.b.streams.names.refused.Add(1)
	if q.b.node.MayWarn(q.id, "name refused") {
		q.b.log.Warn("a stream refuses a new offset or producer name: remove unused ones with amqpd ctl delete_stream_names",
			q.stream.LogAttrs(slog.String("name", name), slog.String("limit", limit))...)
	}
}
