package queue

import "slices"

// Filter selects messages for a consumer. It must be safe for concurrent use.
type Filter interface {
	// Key is equal only for filters that select the same messages.
	Key() string
	// Matches tests the message with the given content header.
	Matches(header []byte, now int64) bool
}

// IndexedFilter is a Filter that can be tested together with others of its type.
type IndexedFilter interface {
	Filter
	// NewIndex returns an empty index.
	NewIndex() FilterIndex
}

// FilterIndex finds the filters that a message passes without testing each. It need not be safe for concurrent use.
type FilterIndex interface {
	// Add adds the filter of a new owner. It returns false for a filter of another type, or nil.
	Add(owner any, f Filter) bool
	// Remove removes an owner's filter, if it has one.
	Remove(owner any)
	// Match returns the owners of the filters that a message passes. The next call may overwrite the result.
	Match(header []byte, now int64) []any
}

// ProbingFilter is a Filter that may demand certain values of one property.
type ProbingFilter interface {
	Filter
	// Probe returns that demand, or nil.
	Probe() Probe
}

// Probe rules out messages by the hash of one property. It must be safe for concurrent use.
type Probe interface {
	// Property is equal only for probes whose Hash is the same function.
	Property() string
	// Hash hashes the property of the message with the given content header. All its bits are used.
	Hash(header []byte) uint64
	// Wanted lists the hashes of all messages that pass the filter.
	Wanted() []uint64
}

// filterSet holds a filter for each of its owners. A nil filter passes all messages.
type filterSet[T comparable] struct {
	index  FilterIndex      // nil until there is an IndexedFilter
	others []ownedFilter[T] // those that are not in the index
}

type ownedFilter[T comparable] struct {
	owner  T
	filter Filter
}

func (s *filterSet[T]) add(owner T, f Filter) {
	if indexed, is := f.(IndexedFilter); is && s.index == nil {
		s.index = indexed.NewIndex()
	}
	if s.index == nil || !s.index.Add(owner, f) {
		s.others = append(s.others, ownedFilter[T]{owner, f})
	}
}

func (s *filterSet[T]) remove(owner T) {
	if s.index != nil {
		s.index.Remove(owner)
	}
	s.others = slices.DeleteFunc(s.others, func(o ownedFilter[T]) bool { return o.owner == owner })
}

// match appends the owners of the filters that a message passes.
func (s *filterSet[T]) match(owners []T, header []byte, now int64) []T {
	if s.index != nil {
		for _, owner := range s.index.Match(header, now) {
			owners = append(owners, owner.(T))
		}
	}
	for _, o := range s.others {
		if o.filter == nil || o.filter.Matches(header, now) {
			owners = append(owners, o.owner)
		}
	}
	return owners
}
