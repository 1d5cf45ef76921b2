package meta

import (
	"errors"
	"iter"
	"sync"
	"sync/atomic"
)

// State is the state machine. Writers are serialized, and any number of goroutines may read
// concurrently with them.
type State struct {
	view atomic.Pointer[View]

	// writing is held while a command is applied or a record is loaded. Readers never take it.
	writing sync.Mutex
	loading *load // set between the first Load and Loaded
}

// New returns an empty state, without even the virtual host "/". Initialize it with the commands from
// [First], or restore a stored state with Load.
func New() *State {
	s := &State{}
	s.view.Store(newView())
	return s
}

// View returns an immutable snapshot of the current state. Hold it only while a consistent view is
// needed, because it keeps deleted objects from being garbage-collected.
func (s *State) View() *View { return s.view.Load() }

// Apply applies a command atomically: on error, nothing changes. The errors are those listed by
// Reasons. The state takes ownership of the command's slices, tables and definitions, which must not
// be modified afterwards. Apply must not be called between Load and Loaded.
func (s *State) Apply(c Command) (Result, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.loading != nil {
		panic("BUG: meta: Apply between Load and Loaded")
	}
	t := begin(s.view.Load())
	if err := c.apply(t); err != nil {
		return Result{QueueID: t.result.QueueID}, err
	}
	s.view.Store(t.end())
	return t.result, nil
}

// Load adds one pair from a Change, Dump or DumpAll to a state returned by New. Pairs may be loaded in
// any order, and are invisible to readers until Loaded. Load does not retain value. An error wrapping
// ErrDecode means that the pair is damaged or unknown, and the state is then unusable.
func (s *State) Load(key string, value []byte) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.loading == nil {
		if !s.view.Load().empty() {
			return errors.New("load into a state that is not empty")
		}
		s.loading = newLoad(s.view.Load())
	}
	return s.loading.pair(key, value)
}

// Loaded finishes loading. It checks that every object the records refer to exists, and then publishes
// the state. An error names the first record with a dangling reference. Loaded does nothing if Load
// was not called.
func (s *State) Loaded() error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.loading == nil {
		return nil
	}
	view, err := s.loading.finish()
	if err != nil {
		return err
	}
	s.view.Store(view)
	s.loading = nil
	return nil
}

// Replace replaces the state with the pairs from DumpAll, in any order, and returns the old and new
// views; see [Diff]. On error, nothing changes. Replace does not retain the values.
func (s *State) Replace(pairs iter.Seq2[Change, error]) (old, now *View, err error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	l := newLoad(newView())
	for c, err := range pairs {
		if err == nil {
			err = l.pair(c.Key, c.Value)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	if now, err = l.finish(); err != nil {
		return nil, nil, err
	}
	return s.view.Swap(now), now, nil
}

// Dump calls f for every durable record in a deterministic order, and stops at the first error from f.
// See [View.Dump].
func (s *State) Dump(f func(Change) error) error { return s.View().Dump(f) }
