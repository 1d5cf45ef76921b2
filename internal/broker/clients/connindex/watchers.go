package connindex

import "sync"

// Watchers let the broker tell connections of the events that concern them, without a visit to all other connections.

// Watchers holds functions by the key of their event. The zero value is ready, and it is safe for concurrent use.
type Watchers[K comparable] struct {
	mu    sync.Mutex
	byKey map[K]map[*func()]struct{}
}

// Add lists f until stop is called.
func (s *Watchers[K]) Add(key K, f func()) (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey == nil {
		s.byKey = map[K]map[*func()]struct{}{}
	}
	if s.byKey[key] == nil {
		s.byKey[key] = map[*func()]struct{}{}
	}
	s.byKey[key][&f] = struct{}{}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.byKey[key], &f)
		if len(s.byKey[key]) == 0 {
			delete(s.byKey, key)
		}
	}
}

// Notify calls the functions of a key. They must not block or use the set.
func (s *Watchers[K]) Notify(key K) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for f := range s.byKey[key] {
		(*f)()
	}
}

// Count returns the number of functions of a key.
func (s *Watchers[K]) Count(key K) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.byKey[key])
}
