package seqrange

import (
	"testing"

	"amqpd/internal/plumbing/testseed"
	"amqpd/store"
)

// One number that comes late or never does not make the set remember every later one.
func TestSet(t *testing.T) {
	t.Parallel()
	var s Set
	order := testseed.New().Perm(1000)
	for _, i := range order {
		s.Add(store.Range{From: uint64(2*i + 2), To: uint64(2*i + 3)})
	}
	if len(s.Early) != 1 || s.UpTo != 0 {
		t.Errorf("%d ranges, complete up to %d", len(s.Early), s.UpTo)
	}
	s.Add(store.Range{From: 1, To: 1})
	if len(s.Early) != 0 || s.UpTo != 2001 {
		t.Errorf("%d ranges, complete up to %d, want 2001", len(s.Early), s.UpTo)
	}
}
