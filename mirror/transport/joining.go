package transport

import "amqpd/mirror"

// This file handles mirrors joining the queues that this node leads. A mirror may learn of a placement
// before this node does, and its Want is then deferred.

// want joins a mirror, now or once this node knows its placement.
func (s *Sender) want(w *mirror.Want) {
	s.joining.Lock()
	defer s.joining.Unlock()
	if s.options.Deleted != nil && s.options.Deleted(w.Queue) {
		return // the Want has crossed the deletion, and nothing would remove it
	}
	s.wants[w.Queue] = w
	s.join(w)
}

// join tries to join a mirror. The caller holds joining.
func (s *Sender) join(w *mirror.Want) {
	s.leads.Leader(w.Queue, func(now int64, l *mirror.Leader, fx *mirror.Effects) {
		if l.Join(now, s.node, s.process, w, fx) {
			delete(s.wants, w.Queue)
			s.joined[w.Queue] = struct{}{}
		}
	})
}

// Placed retries a deferred Want after this node has learned a newer placement of the queue. The
// caller must not hold the queue's lock.
func (s *Sender) Placed(queue uint64) {
	s.joining.Lock()
	defer s.joining.Unlock()
	if w := s.wants[queue]; w != nil {
		s.join(w)
	}
}

// Forget discards the state for a deleted queue.
func (s *Sender) Forget(queue uint64) {
	s.joining.Lock()
	defer s.joining.Unlock()
	delete(s.wants, queue)
	delete(s.joined, queue)
}
