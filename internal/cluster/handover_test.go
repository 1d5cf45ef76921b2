package cluster

import (
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"amqpd/internal/plumbing/disk"
)

// drainingPair returns the leader of two nodes, which wants to stop and has just made the other a voter.
func drainingPair(w *testCluster) (leader, other *testNode) {
	a, b := w.start("a", expect(2)), w.start("b", expect(2))
	w.ready(a, b)
	leader = w.leader(a, b)
	other = others(leader, a, b)[0]
	leader.draining.Store(true)
	w.until("both vote", func() bool {
		s := leader.Status()
		return s.Voters == 2 && s.Committed == s.Last
	})
	return leader, other
}

func TestHandOver_LeaderNeverDemotesItself(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		leader, other := drainingPair(w)
		w.cut("a")
		leader.leadershipNow().changeVoters()
		leader.kill()
		other.kill()
		w.network.Mend()
		w.ready(w.start("a", nil), w.start("b", nil))
	})
}

func TestHandOver_NextLeaderDemotesTheFormer(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		_, other := drainingPair(w)
		w.until("only the other votes", func() bool { return slices.Equal(other.voters(), []string{other.config.ID}) })
		other.propose(t, "after")
	})
}

func TestHandOver_TwoVotersStopTogether(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		leader, other := drainingPair(w)
		term := leader.Status().Term
		var closing sync.WaitGroup
		closing.Go(func() { leader.Close() })
		closing.Go(func() { other.Close() })
		closing.Wait()
		if elections := leader.Status().Term - term; elections > 5 {
			t.Errorf("%d elections", elections)
		}
	})
}

// Both followers have a full disk while the leader tries to hand over, and only one of them recovers.
func TestHandOver_StuckVotersBlockNoProposal(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		full := map[string]*atomic.Bool{"id-a": {}, "id-b": {}, "id-c": {}}
		w.adjust = func(c *Config) {
			isFull := full[c.ID]
			c.FS = &disk.FaultyFS{FS: c.FS, Before: func(op disk.Op) error {
				if op.Kind == disk.OpWrite && isFull.Load() {
					return syscall.ENOSPC
				}
				return nil
			}}
		}
		leader := w.leader(w.three())
		pass(2 * time.Second)
		followers := leader.otherVoters("")
		for _, id := range followers {
			full[id].Store(true)
			defer full[id].Store(false)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*electionTimeout)
		defer cancel()
		go func() { _, _ = leader.Propose(ctx, []byte("not stored yet")) }()
		pass(leaderTick)
		if leader.Drain(ctx) == nil {
			t.Fatal("a node with a full disk has taken over")
		}
		full[followers[1]].Store(false)
		leader.propose(t, "with a majority")
	})
}

// The successor fails after it was chosen, twice in one term.
func TestHandOver_IsRepeatedAfterAFailure(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		leader := w.leader(a, b, c)
		next := others(leader, a, b, c)[0]
		next.kill()
		leader.propose(t, "missed")
		for range 2 {
			if leader.transferTo(t.Context(), next.config.ID) == nil {
				t.Fatal("a node that is down has taken over")
			}
			pass(retryPause)
		}
		leader.propose(t, "after the failures")
		next = w.start(next.config.Name, nil)
		w.ready(next)
		w.until("it has taken over", func() bool {
			_ = leader.handOver(next.config.ID)
			return next.leadershipNow() != nil
		})
	})
}

// The choice of voters depends on who leads, so leaders could hand over to each other without end.
func TestHandOver_VotersSettle(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for range 500 {
		all := make([]possibleVoter, 2+r.IntN(7))
		for i := range all {
			draining := r.IntN(6) == 0
			all[i] = possibleVoter{
				id: strconv.Itoa(i), host: strconv.Itoa(r.IntN(4)), zone: strconv.Itoa(r.IntN(3)), witness: r.IntN(6) == 0,
				leader: i == 0, voter: i == 0 || r.IntN(2) == 0, ready: !draining, gone: draining,
			}
		}
		leader := "0"
		for steps := 0; ; steps++ {
			promote, demote := changeOfVoters(all)
			if promote == "" && demote == "" {
				break
			}
			if steps > 20 {
				t.Fatalf("%+v never settles", all)
			}
			if demote == leader {
				successors := lastingVoters(all)
				leader = successors[r.IntN(len(successors))]
				demote = ""
			}
			for i, c := range all {
				all[i].voter = (c.voter || c.id == promote) && c.id != demote
				all[i].leader = c.id == leader
			}
		}
	}
}
