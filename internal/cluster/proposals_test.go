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

// An applied bundle wakes the sender only if a proposal may have had to wait for its place.
func TestProposals_OutcomeWakesOnlyABlockedSender(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProposals("a", 1)
		p.setRegistered(true)
		for range maxInFlight + 1 {
			go p.propose(t.Context(), item{kind: itemEntry})
			synctest.Wait()
			p.next()
		}
		<-p.wake
		p.outcome(1, outcome{})
		if len(p.wake) == 0 || p.next() == nil {
			t.Fatal("the proposal that has waited is not sent")
		}
		p.outcome(2, outcome{})
		<-p.wake
		p.outcome(3, outcome{})
		if len(p.wake) > 0 {
			t.Error("the sender is woken although there was room")
		}
	})
}
