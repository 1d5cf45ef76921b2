package nodes

import (
	"testing"

	"amqpd/internal/broker"
	"amqpd/test/node/memcluster"
)

func TestKeepsPace(t *testing.T) {
	for p, want := range map[broker.CopyProgress]bool{
		{Node: "a", Behind: 49}:               true,
		{Node: "a", Behind: 50}:               false,
		{Node: "a", Behind: 1, Syncing: true}: false,
		{Node: "a", Behind: 1, Partial: true}: false,
		{Node: "b"}:                           false,
	} {
		var v broker.QueueView
		v.Copies = []broker.CopyProgress{p}
		if keepsPace(&v, "a") != want {
			t.Errorf("%+v: want %t", p, want)
		}
	}
}

// Look keeps the last answer of a leader that is slow, but the replica may have fallen behind since.
func TestCurrentElsewhere_NeedsARecentAnswer(t *testing.T) {
	inCluster(t, 3, func(w *testCluster) {
		w.Mirror()
		w.queue(1, "q", 1)
		w.Eventually("the replica keeps pace", func() bool {
			v, _ := w.shown(0, "q")
			return keepsPace(&v, memcluster.Name(2))
		})
		d, _ := w.Brokers[0].Definitions().Queue("/", "q")
		current := func() int {
			w.all[0].Stale()
			w.all[0].Look(0)
			return w.all[0].CurrentElsewhere(d, Copies{{Node: memcluster.Name(2), Alive: true}})
		}
		if current() != 1 {
			t.Error("a replica that keeps pace does not count")
		}
		w.Network.Cut(memcluster.Host(1), memcluster.Host(0))
		w.Pass(reportLife)
		if current() != 0 {
			t.Error("the replica counts although its leader is silent")
		}
	})
}
