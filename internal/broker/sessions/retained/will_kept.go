package retained

import (
	"log/slog"

	"amqpd/internal/broker/timer"
	"amqpd/internal/plumbing/budget"
	"amqpd/internal/plumbing/steady"
)

const (
	// maxKept limits the wills that wait in memory, in bytes. On a small node the limit is 1/keptShare of its memory.
	maxKept   = 64 << 20
	keptShare = 16
	// keptOverhead is about the memory of such a will besides its content, in bytes.
	keptOverhead = 256
)

// KeepWill keeps a will that the disk has no room for in memory, until the queues in w.Owed have it. It returns false if too
// many are waiting.
func (x *Table) KeepWill(w *Will) bool {
	s := &x.wills
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.keptBytes+w.memory() > budget.Fit(maxKept, keptShare) {
		return false
	}
	s.keptBytes += w.memory()
	s.kept = append(s.kept, w)
	if len(s.kept) == 1 {
		s.retryKept()
	}
	return true
}

func (w *Will) memory() int {
	return keptOverhead + len(w.Key) + len(w.Header) + len(w.Body) + 8*len(w.Owed)
}

// retryKept schedules publishKept. One call of that is scheduled or running for as long as kept is not empty.
func (s *wills) retryKept() {
	retry := timer.New(func(timer.NoBatch) { s.worker.Add(s.publishKept) })
	s.timers.Set(&retry, steady.Now().UnixMilli()+willRetry)
}

// publishKept publishes the kept wills in order, up to one that is still owed.
func (s *wills) publishKept(timer.NoBatch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.kept) > 0 {
		w := s.kept[0]
		before := w.memory()
		s.mu.Unlock()
		s.x.store.Throttle()
		s.x.host.Publish([]*Will{w})
		s.mu.Lock()
		s.keptBytes -= before
		if w.Owed != nil {
			s.keptBytes += w.memory()
			s.retryKept()
			return
		}
		s.kept[0] = nil
		s.kept = s.kept[1:]
	}
}

// FlushWills makes a last attempt to publish the kept wills, because the node stops. Its connections have ended.
func (x *Table) FlushWills() {
	s := &x.wills
	s.mu.Lock()
	none := len(s.kept) == 0
	s.mu.Unlock()
	if none {
		return
	}
	done := make(chan struct{})
	s.worker.Add(func(timer.NoBatch) { // so that publishKept does not run meanwhile
		defer close(done)
		s.flushKept()
	})
	<-done
}

func (s *wills) flushKept() {
	s.mu.Lock()
	kept := s.kept
	s.kept, s.keptBytes = nil, 0
	s.mu.Unlock()
	lost := 0
	for _, w := range kept {
		s.x.host.Publish([]*Will{w})
		if w.Owed != nil {
			lost++
		}
	}
	if lost > 0 {
		s.x.node.Log().Warn("wills are lost, because the node stops and their queues cannot store them", slog.Int("wills", lost))
	}
}
