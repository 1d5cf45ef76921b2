package alarm

import (
	"sync"
	"sync/atomic"
	"time"
)

// Set is a set of alarms. Nodes send it to each other.
type Set uint8

// The alarms.
const (
	Memory Set = 1 << iota
	Disk
)

// Reason returns the text for connection.blocked.
func (a Set) Reason() string { return reasons[a] }

// reasons maps a set of alarms to the reason in connection.blocked.
var reasons = map[Set]string{
	Memory:        "low on memory",
	Disk:          "low on disk",
	Memory | Disk: "low on disk & memory",
}

// State tracks the active alarms. Publishers check active once per read and wait on cleared.
type State struct {
	active atomic.Uint32 // the alarms that are on anywhere in the cluster

	mu          sync.Mutex
	own         Set           // guarded by mu: this node's alarms, from Switch
	memorySince time.Time     // guarded by mu: when this node's memory alarm last went on
	full        bool          // guarded by mu: the store is out of space, which counts as a disk alarm
	others      Set           // guarded by mu: the other nodes' alarms
	cleared     chan struct{} // guarded by mu: closed when the last alarm clears; nil while none is on
	ended       bool          // guarded by mu: the broker is stopping, so alarms stay off
}

// local returns this node's alarms. REQUIRES mu.
func (s *State) local() Set {
	if s.full {
		return s.own | Disk
	}
	return s.own
}

// End clears all alarms permanently, so that blocked connections notice the shutdown.
func (s *State) End() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
	s.update()
}

// update updates active and cleared from the local and remote alarms. REQUIRES mu.
func (s *State) update() {
	now := s.local() | s.others
	if s.ended {
		now = 0
	}
	was := Set(s.active.Swap(uint32(now)))
	if was == 0 && now != 0 {
		s.cleared = make(chan struct{})
	}
	if was != 0 && now == 0 {
		close(s.cleared)
		s.cleared = nil
	}
}

// Wait returns the reason for the active alarms and a channel that is closed when all have cleared. ok
// is false if no alarm is on.
func (s *State) Wait() (reason string, cleared <-chan struct{}, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cleared == nil {
		return "", nil, false
	}
	return reasons[Set(s.active.Load())], s.cleared, true
}

// Active returns the alarms that are on anywhere in the cluster. It takes no lock.
func (s *State) Active() Set { return Set(s.active.Load()) }

// Own returns this node's alarms, and when its memory alarm last went on.
func (s *State) Own() (own Set, memorySince time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.local(), s.memorySince
}

// Switch turns one of this node's alarms on or off, and reports whether it was on. It takes effect with Apply.
func (s *State) Switch(a Set, on bool) (was bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	was = s.own&a != 0
	s.own &^= a
	if on {
		s.own |= a
	}
	if a == Memory && on && !was {
		s.memorySince = time.Now()
	}
	return was
}

// SetFull records whether the store is out of space. It takes effect with Apply.
func (s *State) SetFull(full bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.full = full
}

// Apply puts this node's alarms into effect, and returns them.
func (s *State) Apply() Set {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.update()
	return s.local()
}

// SetOthers puts the alarms of the other nodes into effect.
func (s *State) SetOthers(others Set) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.others = others
	s.update()
}
