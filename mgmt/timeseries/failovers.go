package timeseries

import (
	"cmp"
	"math"
	"slices"

	"amqpd/internal/cluster/meta"
)

// maxFailovers limits the changes of leader that are kept for one queue, and likewise its gaps.
const maxFailovers = 16

// LeaderChange is the first sample at which a queue had another leader.
type LeaderChange struct {
	At   int64 // Unix time
	Node string
}

// failovers is the recent history of a queue's leader. Only queues that have lost or changed their leader have one, and it
// is not saved. Readers share the elements of its slices, so those are never modified.
type failovers struct {
	changes     []LeaderChange
	gaps        gaps
	silentAfter int64 // Unix time of the last sample before a gap that has not ended, or 0
	updated     int64 // Unix time
	leader      uint8 // the number of the last node that led the queue, or 0
}

// noteLeader records which node leads the queue at Unix time now.
func (f *failovers) noteLeader(now int64, number uint8, name string) {
	if f.leader != 0 && f.leader != number {
		f.changes = newest(append(f.changes, LeaderChange{now, name}))
	}
	f.leader = number
}

// noteReport records whether the queue's counts are known at Unix time now.
func (f *failovers) noteReport(now int64, reported bool) {
	f.updated = now
	switch {
	case !reported && f.silentAfter == 0:
		f.silentAfter = now - Interval
	case reported && f.silentAfter != 0:
		f.gaps = newest(f.gaps.with(gap{f.silentAfter, now}))
		f.silentAfter = 0
	}
}

func newest[T any](list []T) []T { return list[max(0, len(list)-maxFailovers):] }

// allGaps includes the gap that has not ended.
func (f failovers) allGaps() gaps {
	if f.silentAfter == 0 {
		return f.gaps
	}
	return append(slices.Clip(f.gaps), gap{f.silentAfter, math.MaxInt64})
}

// sampleFailovers records the queues that have a new leader, or none that reports. It visits no queue while the definitions
// stay the same and all leaders report.
func (s *Sampler) sampleFailovers(view *meta.View, now int64) {
	if now == baseline {
		s.placed, s.unreported = view, true // so that the first sample visits all
		return
	}
	before, allReport := s.placed, s.all.AllReport()
	if view == before && allReport && !s.unreported {
		return
	}
	s.placed, s.unreported = view, false
	for p := range view.Placements() {
		f := s.failovers[p.Queue]
		was, existed := before.Placement(p.Queue)
		if existed {
			f.leader = cmp.Or(was.Leader, f.leader)
		}
		reported := s.all.IsReported(p.Queue)
		if reported && f.silentAfter == 0 && (!existed || f.leader == p.Leader) {
			continue
		}
		s.unreported = s.unreported || !reported
		f.noteReport(now, reported)
		if leader, led := view.NodeNumbered(p.Leader); led {
			f.noteLeader(now, p.Leader, view.NameOf(leader))
		}
		s.mu.Lock()
		s.failovers[p.Queue] = f
		s.mu.Unlock()
	}
}

// expireFailovers drops those that are older than a queue's samples. The caller holds mu.
func (s *Sampler) expireFailovers(view *meta.View, now int64) {
	for id, f := range s.failovers {
		_, exists := view.Placement(id)
		if !exists || f.updated < now-weekAge {
			delete(s.failovers, id)
		}
	}
}

func (s *Sampler) failoversOf(queue uint64) failovers {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.failovers[queue]
}

// LeaderChanges returns a queue's recent changes of leader, oldest first. The caller must not modify them.
func (s *Sampler) LeaderChanges(queue uint64) []LeaderChange { return s.failoversOf(queue).changes }
