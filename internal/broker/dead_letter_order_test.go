package broker

import (
	"fmt"
	"testing"

	"amqpd/amqp"
)

// Three batches expire one message each, and publish their dead letters in any order.
func TestDeadLetters_LeaveInOrder(t *testing.T) {
	t.Parallel()
	for _, order := range [][]int{{2, 1, 0}, {1, 0, 2}, {2, 0, 1}} {
		timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
			k.guest().durable(1, "work", nil)
			k.durable(1, "delay", lettersToWork.With("x-message-ttl", amqp.Long(3_600_000)))
			q := b.queue("/", "delay")
			var batches []*batch
			for i := range order {
				k.publish(1, "", "delay", persistent, fmt.Sprint(i))
				call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "delay", Passive: true})
				w := b.acquire()
				q.mu.Lock()
				q.core.Tick(w.now+7_200_000, &w.fx)
				w.perform(q)
				q.mu.Unlock()
				batches = append(batches, w)
			}
			for _, i := range order {
				b.release(batches[i])
			}
			for i := range order {
				if d := k.awaitGet(1, "work"); d.body != fmt.Sprint(i) {
					t.Errorf("%v: got %s, want %d", order, d.body, i)
				}
			}
			nothingLeft(t, b, "delay")
		})
	}
}
