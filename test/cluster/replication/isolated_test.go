package replication

import (
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/node/memcluster"
)

// An isolated leader confirms nothing, and nacks its publishes after 30 s. Meanwhile another node
// takes over. After the partition heals, the queue has the confirmed messages and not the nacked one.
func TestIsolatedLeader(t *testing.T) {
	memcluster.Run(t, 3, func(w *memcluster.Cluster) {
		w.Mirror()
		alone, other := w.Dial(0), w.Dial(1)
		_, err := alone.QueueDeclare("q", true, false, false, false, nil)
		w.Must(err)
		publish := func(ch *amqp.Channel, body string) *amqp.DeferredConfirmation {
			t.Helper()
			c, err := ch.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(body)})
			w.Must(err)
			return c
		}
		w.Must(alone.Confirm(false))
		w.Must(other.Confirm(false))
		if !publish(alone, "before").Wait() {
			t.Fatal("not confirmed")
		}
		w.CutOff(0)
		cut := time.Now()
		lonely, safe := publish(alone, "alone"), publish(other, "meanwhile")
		if !safe.Wait() {
			t.Error("the other nodes did not take over")
		}
		if took := time.Since(cut); took > 10*time.Second { // if it was also the Raft leader, an election precedes the fence
			t.Errorf("the other nodes took over after %v", took)
		}
		if lonely.Wait() {
			t.Error("an isolated node confirmed a message")
		}
		if took := time.Since(cut); took < 29*time.Second || took > 35*time.Second {
			t.Errorf("the message was nacked after %v", took)
		}
		w.Network.Mend()
		w.Eventually("the node follows", func() bool { _, leads := w.Brokers[0].Queue("/", "q"); return !leads })
		for _, want := range []string{"before", "meanwhile", ""} {
			if d, ok, err := other.Get("q", true); err != nil || ok != (want != "") || string(d.Body) != want {
				t.Errorf("got %q, %v; want %q", d.Body, err, want)
			}
		}
	})
}
