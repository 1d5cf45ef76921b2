package retry

import "slices"

// Lists is what the lists share that one letter is on. nil stands for a single list.
type Lists struct {
	// Unbound means that the letter has left a list without reaching its queue. Another queue may have replaced that
	// one, so the letter must be routed again after its last list.
	Unbound bool

	n       int
	reached []uint64 // the queues that have the letter, as far as the lists know that it has left
}

// OnLists returns the state of a letter that is on n lists.
func OnLists(n int) *Lists { return &Lists{n: n} }

// Several reports whether the letter is still on more than one list.
func (l *Lists) Several() bool { return l != nil && l.n > 1 }

// Leave takes the letter off one list, and reports whether that was its last. It adds to reached what the other lists
// have reached.
func (l *Lists) Leave(reached *[]uint64) (last bool) {
	if l == nil {
		return true
	}
	l.reached = slices.Compact(slices.Sorted(slices.Values(append(l.reached, *reached...))))
	*reached = l.reached
	l.n--
	return l.n == 0
}

// MissingRoute remembers the first letter of a queue that found no target, among those that are offered together.
type MissingRoute struct {
	source     uint64 // the queue's ID
	generation uint64 // of the router, before that attempt
}

// HoldsBack notes the outcome of routing a letter, with the router's generation before and after. It reports whether
// the letter must wait, because a binding that was made meanwhile would let it overtake an earlier one.
func (r *MissingRoute) HoldsBack(source, before, after uint64, routed bool) bool {
	if r.source == source {
		return r.generation != after
	}
	if !routed {
		*r = MissingRoute{source, before}
	}
	return false
}

// Stuck describes the longest list of dead letters that wait in a queue for a retry. Nodes exchange it, so its fields keep
// their names.
type Stuck struct {
	Messages int
	Target   string // the queue that does not accept them, or "" if no binding matches them
	Key      string // without a Target: the routing key of the last one that was tried
	Since    int64  // when the list began, or a dead letter last left it, in unix ms
}
