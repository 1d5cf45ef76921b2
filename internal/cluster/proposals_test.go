package cluster

import (
	"testing"
	"testing/synctest"
)

// A restored snapshot clears the bundles in flight, whether or not they were applied. Otherwise
// sending would stop after a few snapshots.
func TestProposals_ContinueAfterSnapshots(t *testing.T) {
	for _, applied := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			p := newProposals("a", 1)
			p.setRegistered(true)
			for n := range 2 * maxInFlight {
				go p.propose(t.Context(), item{kind: itemEntry})
				synctest.Wait()
				if p.next() == nil {
					t.Fatalf("applied %t: nothing is sent after %d snapshots", applied, n)
				}
				p.restored(func(uint64) bool { return applied })
			}
		})
	}
}
