package cluster

import (
	"context"
	"slices"
	"testing"
	"time"
)

// Closing a node unblocks the callers that are waiting for a cluster without a majority.
func TestClose_EndsWaiting(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		w.cut("c")
		pass(10 * time.Second)
		ended := make(chan error)
		waits := map[string]func(context.Context) error{
			"propose": func(ctx context.Context) error { _, err := c.Propose(ctx, []byte("x")); return err },
			"barrier": c.Barrier,
			"serve":   c.Serve,
			"forget":  func(ctx context.Context) error { return c.Forget(ctx, "id-a") },
		}
		for what, wait := range waits {
			go func() {
				err := wait(context.Background())
				if err == nil {
					t.Errorf("%s is done", what)
				}
				ended <- err
			}()
		}
		pass(time.Second)
		c.Close()
		for range waits {
			select {
			case <-ended:
			case <-time.After(time.Minute):
				t.Fatal("a caller is still waiting on a closed node")
			}
		}
	})
}

// Forget succeeds even during a leader change.
func TestForget_WhileTheLeaderChanges(t *testing.T) {
	for wait := range 8 {
		situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
			leader := w.leader(a, b, c)
			gone := c
			if leader == c {
				gone = b
			}
			gone.kill()
			w.until("it is away", func() bool { return !w.member(leader, gone.config.Name).Present })
			leader.consensus().LeadershipTransfer()
			pass(time.Duration(wait) * time.Millisecond)
			if err := leader.Forget(t.Context(), gone.config.ID); err != nil {
				t.Errorf("after %d ms: %v", wait, err)
			}
		})
	}
}

// Three nodes shrink to one without a pause, so the second stops while it has just got a leader and lost a member.
func TestClose_HandsOverTheVoteRightAfterARemoval(t *testing.T) {
	for wait := range 4 {
		situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
			first := w.leader(a, b, c)
			rest := slices.DeleteFunc([]*testNode{a, b, c}, func(n *testNode) bool { return n == first })
			first.Close()
			last, second := w.leader(rest...), rest[0]
			if last == second {
				second = rest[1]
			}
			if err := last.Forget(t.Context(), first.config.ID); err != nil {
				t.Fatal(err)
			}
			pass(time.Duration(wait*wait) * time.Millisecond)
			second.Close()
			if voters := last.voters(); !slices.Equal(voters, []string{last.config.ID}) {
				t.Errorf("after %d ms, the voters are %v", wait*wait, voters)
			}
		})
	}
}
