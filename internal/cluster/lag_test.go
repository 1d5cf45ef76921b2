package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// A slow node sets the pace only briefly, whether it leads or not. It keeps its lease, never trusts a
// machine that lacks a change, and is waited for again once it has recovered.
func TestLag_SlowNodeIsNotWaitedFor(t *testing.T) {
	for _, c := range []struct {
		what string
		node int
	}{{"disk", 1}, {"disk", 0}, {"link", 1}, {"link", 0}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			gray(t, 3, func(t *testing.T, g *grayCluster, nodes []*testNode) {
				slow, fast := nodes[c.node], nodes[2]
				extra := &g.syncs[slow.config.Name[0]-'a']
				if c.what == "link" {
					extra = &g.delays[slow.config.Name[0]-'a']
				}
				extra.Store(int64(200 * time.Millisecond))
				for began := time.Now(); time.Since(began) < 20*time.Second; pass(200 * time.Millisecond) {
					settled, line := time.Since(began) > 8*time.Second, fmt.Sprint(time.Now().UnixNano())
					took := fast.took(t, line)
					held, current := slow.Lease()
					if settled && (took > 50*time.Millisecond || !held) {
						t.Fatalf("after %s a proposal takes %s; the slow node has a lease: %t", time.Since(began), took, held)
					}
					if !current && slow.CatchUp(t.Context()) != nil || !slices.Contains(slow.recorder.lines(), line) {
						t.Fatalf("the slow node lacks a change; it is current: %t", current)
					}
				}
				extra.Store(0)
				pass(longestHold + time.Second)
				fast.propose(t, "after")
				if !slow.Leased() || !slices.Contains(slow.recorder.lines(), "after") {
					t.Error("it is not waited for again")
				}
			})
		})
	}
}

// Nodes that are all slow gain nothing by not waiting for each other, or by changing the leader.
func TestLag_EquallySlowNodes(t *testing.T) {
	gray(t, 3, func(t *testing.T, g *grayCluster, nodes []*testNode) {
		term := nodes[0].Status().Term
		for i := range nodes {
			g.syncs[i].Store(int64(time.Duration(150+50*i) * time.Millisecond))
		}
		for range 20 {
			nodes[2].propose(t, "line")
			if slices.ContainsFunc(nodes, func(n *testNode) bool { return n.behind.Load() || n.Status().Term != term }) {
				t.Fatal("a node counts as slow")
			}
		}
	})
}

// A node that is late again and again sits out for longer each time.
func TestLag_Hysteresis(t *testing.T) {
	gray(t, 3, func(t *testing.T, g *grayCluster, nodes []*testNode) {
		g.syncs[nodes[1].config.Name[0]-'a'].Store(int64(500 * time.Millisecond))
		delayed := 0
		for range 20 {
			if nodes[2].took(t, "line") > lagLimit {
				delayed++
			}
			pass(5 * time.Second)
		}
		if delayed > 4 {
			t.Errorf("%d of 20 proposals waited for the slow node", delayed)
		}
	})
}

// A node that was not waited for trusts its machine again only after it has caught up.
func TestLag_RecoveryCatchesUpFirst(t *testing.T) {
	gray(t, 3, func(t *testing.T, g *grayCluster, nodes []*testNode) {
		slow := nodes[1]
		g.syncs[slow.config.Name[0]-'a'].Store(int64(300 * time.Millisecond))
		nodes[0].propose(t, "late")
		g.cut(slow.config.Name)
		nodes[0].propose(t, "missed")
		for range 30 {
			if pass(100 * time.Millisecond); slow.Leased() {
				t.Fatal("it is current without the change")
			}
		}
	})
}
