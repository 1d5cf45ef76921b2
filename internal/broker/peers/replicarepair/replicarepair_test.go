package replicarepair

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/broker/parttest"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// recorder is a host without queues.
type recorder struct {
	Host
	applied []meta.Command
}

func (r *recorder) Apply(c meta.Command) { r.applied = append(r.applied, c) }

func TestHealer_ReplacesOnlyAFencedNodeThatStaysDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := parttest.NewCluster(t, 3)
		c.Apply(t, meta.FenceNode{ID: "2", Process: 1})
		longAgo := time.Now().Add(-replaceAfter)
		for _, row := range []struct {
			member cluster.Member
			want   []meta.Command
		}{
			{cluster.Member{ID: "1", Since: longAgo}, nil},
			{cluster.Member{ID: "2", Since: longAgo.Add(time.Second)}, nil},
			{cluster.Member{ID: "2", Since: longAgo, Present: true}, nil},
			{cluster.Member{ID: "2", Since: longAgo}, []meta.Command{meta.ReplaceNode{ID: "2"}}},
		} {
			var host recorder
			New(c.Members[0].Node, &host).Check([]cluster.Member{row.member})
			if !slices.Equal(host.applied, row.want) {
				t.Errorf("%+v: applied %v, want %v", row.member, host.applied, row.want)
			}
		}
	})
}

func TestHealer_ExpiresANodeThatHasLostItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := parttest.NewCluster(t, 3)
		check := func(when string, want ...meta.Command) {
			t.Helper()
			var host recorder
			New(c.Members[0].Node, &host).Check(nil)
			if !slices.Equal(host.applied, want) {
				t.Fatalf("%s: applied %v, want %v", when, host.applied, want)
			}
			c.Apply(t, want...)
		}
		c.Apply(t, meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: "q", Kind: "classic", Exclusive: true, Home: "2"}})
		c.Apply(t, meta.SuspendNode{ID: "2", Process: 1})
		check("while it may return")
		c.Apply(t, meta.RegisterNode{ID: "new", Name: "node2", Process: 1})
		check("once it is replaced", meta.ExpireNode{ID: "2", Process: 1})
		check("once its queue is gone", meta.ForgetNode{ID: "2"})
	})
}

// promoting is a host whose queues have the given ha-promote-on-failure.
type promoting struct {
	Host
	when string
}

func (p promoting) Settings(uint64) (policy.Settings, bool) {
	return policy.Settings{HAPromoteOnFailure: p.when}, true
}

func TestHealer_PromotesAnUnsyncedReplicaOnlyByPolicy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := parttest.NewCluster(t, 2).Members[0].Node
		for when, want := range map[string]bool{"": false, "when-synced": false, "always": true} {
			got := New(node, promoting{when: when}).mayPromoteUnsynced(node.View(), &meta.Placement{InSync: meta.Nodes(2)})
			if got != want {
				t.Errorf("with %q it promotes: %t", when, got)
			}
		}
	})
}
