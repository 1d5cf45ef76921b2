package replication

import (
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/broker"
	"amqpd/test/node/memcluster"
)

// A node with a damaged replica can lead the queue without losing messages, because it repairs them
// from the other replicas. The repair persists when the other nodes become unreachable.
func TestDamagedReplica(t *testing.T) {
	memcluster.Run(t, 3, func(w *memcluster.Cluster) {
		w.Mirror()
		first := w.Dial(0)
		w.Must(first.Confirm(false))
		_, err := first.QueueDeclare(keptQueue, true, false, false, false, nil)
		w.Must(err)
		for i := range kept {
			c, err := first.PublishWithDeferredConfirm("", keptQueue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(keptBody(i))})
			w.Must(err)
			if i == kept-1 && !c.Wait() {
				t.Fatal("not confirmed")
			}
		}
		w.Stop(1)
		corruptStore(t, w.Dir(1))
		w.Open(1)
		queue, _ := w.Brokers[0].Definitions().Queue("/", keptQueue)
		w.Eventually("the damaged replica leads", func() bool {
			_ = w.Brokers[0].MoveLead(broker.Actor{}, queue, memcluster.Name(1))
			_, leads := w.Brokers[1].Queue("/", keptQueue)
			return leads
		})
		look := func() {
			t.Helper()
			ch := w.Dial(1)
			deliveries, err := ch.Consume(keptQueue, "", false, false, false, false, nil)
			w.Must(err)
			if complete, err := checkKept(deliveries); !complete || err != nil {
				t.Fatalf("complete: %t, %v", complete, err)
			}
			w.Must(ch.Close())
		}
		look()
		if !strings.Contains(w.Log(1), "repairing a damaged message from a replica") {
			t.Error("nothing was damaged")
		}
		w.CutOff(1)
		look()
	})
}
