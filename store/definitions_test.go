package store

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
)

// TestDefinitionsArePendingUpToTheirRecord checks that pending changes are keyed by the exact end of
// their record, despite concurrent appends. With a later LSN, a segment that ends with the record
// could drop out of the replay before the changes are folded.
func TestDefinitionsArePendingUpToTheirRecord(t *testing.T) {
	s := open(t, testOptions(t, t.TempDir()))
	s.RecoveryDone()
	var ends []LSN // end of each record, as seen by the committer
	s.index.mu.Lock()
	s.index.definitions = func(lsn LSN, _ []Change) { ends = append(ends, lsn) }
	s.index.mu.Unlock()
	var done atomic.Bool
	var begun, others sync.WaitGroup
	for queue := range uint64(2) {
		begun.Add(1)
		others.Go(func() {
			begun.Done()
			for upTo := uint64(0); upTo < 500_000 && !done.Load(); upTo++ {
				s.Delivered(queue+1, upTo)
			}
		})
	}
	begun.Wait()
	var told []LSN
	for range 5000 {
		told = append(told, s.WriteDefinitions([]Change{{Key: "k", Value: []byte("v")}}))
	}
	done.Store(true)
	others.Wait()
	s.Wait(s.End())
	s.index.mu.Lock()
	defer s.index.mu.Unlock()
	if !slices.Equal(told, ends) {
		i := 0
		for told[i] == ends[i] {
			i++
		}
		t.Errorf("change %d is pending up to %d, its record ends at %d", i, told[i], ends[i])
	}
}

// TestDefinitionsAreReadWhileTheyAreFolded reads all definitions, as a node does when it joins a
// cluster, while the compactor folds changes into the table.
func TestDefinitionsAreReadWhileTheyAreFolded(t *testing.T) {
	s := open(t, testOptions(t, t.TempDir()))
	s.RecoveryDone()
	s.WriteDefinitions([]Change{{Key: "stays", Value: []byte("v")}})
	var folding sync.WaitGroup
	folding.Go(func() {
		for i := range 3 * maxRuns { // enough to merge the runs several times
			s.Wait(s.WriteDefinitions([]Change{{Key: "changes", Value: []byte{byte(i)}}}))
			if err := s.definitions.fold(s.compactor.synced()); err != nil {
				t.Error(err)
			}
		}
	})
	for range 100 {
		pairs := map[string]string{}
		if err := s.Definitions(func(key string, value []byte) error { pairs[key] = string(value); return nil }); err != nil {
			t.Fatal(err)
		}
		if pairs["stays"] != "v" {
			t.Fatalf("the table has %q", pairs)
		}
	}
	folding.Wait()
}
