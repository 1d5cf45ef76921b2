package cluster

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestHoldHeartbeat(t *testing.T) {
	const term, pause = 7, 100 * time.Millisecond
	for name, c := range map[string]struct {
		by           raft.ServerID
		term         uint64
		at, from, to time.Duration // of the response, and of the hold, since the previous heartbeat
		accepted     bool
	}{
		"a response in time":   {"a", term, leaderTick, pause, leaderTick, true},
		"an earlier response":  {"a", term, pause / 2, pause, heartbeatHold, false},
		"a late response":      {"a", term, time.Second, pause, heartbeatHold, false},
		"another node":         {"b", term, leaderTick, pause, heartbeatHold, false},
		"another term":         {"a", term + 1, leaderTick, pause, heartbeatHold, false},
		"a slow link's return": {"a", term, time.Second, 3 * pause, 3 * pause, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, began := newQuorum(), time.Now()
				q.holdHeartbeat(t.Context(), "a", term)
				time.AfterFunc(c.at, func() { q.accept(c.by, acceptance{c.term, 1}) })
				time.Sleep(c.from)
				accepted := q.holdHeartbeat(t.Context(), "a", term)
				if accepted != c.accepted || time.Since(began) != c.to {
					t.Errorf("accepted is %v after %v, want %v after %v", accepted, time.Since(began), c.accepted, c.to)
				}
			})
		})
	}
}

// A full verifyCh would block the library's heartbeats and its shutdown.
func TestAlignHeartbeats_QueuesNothingBehindASlowDisk(t *testing.T) {
	gray(t, 3, func(t *testing.T, g *grayCluster, nodes []*testNode) {
		pass(2 * time.Second)
		g.syncs[0].Store(int64(4 * time.Second))
		go func() { _, _ = nodes[0].Propose(t.Context(), []byte("slow")) }()
		pass(3 * time.Second)
		queued := reflect.ValueOf(nodes[0].consensus()).Elem().FieldByName("verifyCh").Len()
		if queued > 1 {
			t.Errorf("%d requests wait for the library", queued)
		}
		g.syncs[0].Store(0)
		pass(2 * time.Second)
	})
}
