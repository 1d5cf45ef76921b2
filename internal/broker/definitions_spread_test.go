package broker

import (
	"testing"

	"amqpd/amqp"
)

// A declare that changes nothing waits for the other nodes only if they may lack that very object.
func TestCluster_RedeclareWaitsOnlyForItsObject(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	n, k := nodes[0].cluster.(*testNode), dial(t, nodes[0]).guest()
	declare := func(name string) (waits int32) {
		before := n.spreads.Load()
		k.durable(1, name, nil)
		call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: name, Passive: true})
		call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: name, Type: "direct"})
		call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: name, Passive: true})
		return n.spreads.Load() - before
	}
	declare("old")
	w.turn.Lock()
	n.everywhere.Store(uint64(len(w.entries)))
	w.turn.Unlock()
	declare("new")
	if old, young := declare("old"), declare("new"); old != 0 || young != 4 {
		t.Errorf("%d waits for objects that all nodes have and %d for new ones, want 0 and 4", old, young)
	}
}
