package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// The Raft library would repeat it only after a second or two.
func TestCommitNotifier_MissedCommitIsRepeated(t *testing.T) {
	gray(t, 3, func(t *testing.T, _ *grayCluster, nodes []*testNode) {
		pass(5 * time.Second)
		leader, member := nodes[0], nodes[1]
		withhold := func(on bool) {
			leader.commits.mu.Lock()
			defer leader.commits.mu.Unlock()
			leader.commits.sending[raft.ServerID(member.config.ID)] = on
		}
		const withheld = 100 * time.Millisecond
		withhold(true)
		time.AfterFunc(withheld, func() { withhold(false) })
		if took := member.took(t, "missed"); took < withheld || took > 2*withheld+leaderTick {
			t.Errorf("the member learns of the commit after %v", took)
		}
	})
}

// Barriers and lease renewals wait for every committed entry, also for one that only changes the members.
func TestCommitNotifier_AnnouncesAChangeOfMembers(t *testing.T) {
	gray(t, 3, func(t *testing.T, _ *grayCluster, nodes []*testNode) {
		pass(5 * time.Second)
		id := nodes[2].config.ID
		change := nodes[0].consensus().AddVoter(raft.ServerID(id), raft.ServerAddress(id), 0, raftTimeout)
		if err := change.Error(); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		for _, member := range nodes[1:] {
			err := member.Barrier(t.Context())
			if took := time.Since(began); err != nil || took > leaderTick {
				t.Errorf("a barrier ends after %v: %v", took, err)
			}
		}
	})
}

func TestCommitNotifier_ProposalsDoNotWaitForATick(t *testing.T) {
	gray(t, 3, func(t *testing.T, _ *grayCluster, nodes []*testNode) {
		for _, size := range []int{1, 1 << 20} {
			nodes[0].propose(t, "%s", strings.Repeat("x", size))
			for _, n := range nodes {
				took := n.took(t, "line")
				if took > leaderTick/5 {
					t.Errorf("after %d bytes, a proposal of %s takes %v", size, n.config.Name, took)
				}
			}
		}
	})
}
