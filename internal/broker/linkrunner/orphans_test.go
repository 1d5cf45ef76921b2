package linkrunner

import (
	"sync/atomic"
	"testing"
	"time"

	"amqpd/internal/cluster/meta"
)

// A search visits all queues, so only changes that can remove a link may cause one.
func TestOrphans_AreSearchedOnlyAfterChangesOfLinks(t *testing.T) {
	withLinks(t, 1, func(t *testing.T, k *testLinks, nodes []*fakeHost) {
		var searches atomic.Int32
		nodes[0].runner.Add(LinkKind{Name: "searching", Orphans: func(*meta.View, []LinkSpec) []Orphan {
			searches.Add(1)
			return nil
		}})
		for _, step := range []struct {
			command  meta.Command
			searched bool
		}{
			{meta.PutVhost{Vhost: meta.Vhost{Name: "other"}}, false},
			{meta.ProtectVhost{Name: "other"}, false},
			{meta.DeleteVhost{Name: "other"}, true},
			{putTestLink("l", "1"), true},
		} {
			<-time.After(time.Second)
			before := searches.Load()
			k.apply(nodes[0], step.command)
			<-time.After(time.Second)
			if before == 0 || searches.Load() > before != step.searched {
				t.Errorf("%T: %d searches before, %d after", step.command, before, searches.Load())
			}
		}
	})
}
