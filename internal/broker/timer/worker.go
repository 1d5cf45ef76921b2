package timer

import "sync"

// Worker runs background tasks in order, in a goroutine that exists only while there are tasks. It
// takes work from goroutines that must not block, such as that of the timers.
type Worker[B any] struct {
	batches Batches[B]

	mu      sync.Mutex
	list    []func(t B) // guarded by mu
	running bool        // guarded by mu
	ended   bool        // guarded by mu
	work    sync.WaitGroup
}

// Init prepares a zero worker for use.
func (s *Worker[B]) Init(batches Batches[B]) { s.batches = batches }

// Add queues f, and returns false if the worker is stopped. The worker provides the batch and ends it.
func (s *Worker[B]) Add(f func(t B)) bool {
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
func (s *Worker[B]) run() {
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

// Stop waits for the tasks in progress and drops the rest.
func (s *Worker[B]) Stop() {
	s.mu.Lock()
	s.ended = true
	s.mu.Unlock()
	s.work.Wait()
}
