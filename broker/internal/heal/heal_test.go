package heal

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/broker/internal/parttest"
	"amqpd/cluster"
	"amqpd/cluster/meta"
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
