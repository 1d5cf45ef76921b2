package broker

import "sync"

// worker runs background tasks in order, in a goroutine that exists only while there are tasks. It
// takes work from goroutines that must not block, such as that of the timers.
type worker[B any] struct {
	batches batchSource[B]

	mu      sync.Mutex
	list    []func(t B) // guarded by mu
	running bool        // guarded by mu
	ended   bool        // guarded by mu
	work    sync.WaitGroup
}

// init prepares a zero worker for use.
func (s *worker[B]) init(batches batchSource[B]) { s.batches = batches }

// add queues f, and returns false if the worker is stopped. The worker provides the batch and ends it.
func (s *worker[B]) add(f func(t B)) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return false
	}
	s.list = append(s.list, f)
	if !s.running {
		s.running = true
		s.work.Go(s.run)
	}
	return true
}

// run runs tasks until the queue is empty.
func (s *worker[B]) run() {
	t := s.batches.Acquire()
	defer s.batches.Release(t)
	for {
		s.mu.Lock()
		list := s.list
		s.list = nil
		if len(list) == 0 || s.ended {
			s.running = false
			s.mu.Unlock()
			return
		}
		s.mu.Unlock()
		for _, f := range list {
			s.batches.Tick(t)
			f(t)
		}
		s.batches.End(t)
	}
}

// stop waits for the tasks in progress and drops the rest.
func (s *worker[B]) stop() {
	s.mu.Lock()
	s.ended = true
	s.mu.Unlock()
	s.work.Wait()
}
