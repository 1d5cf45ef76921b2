package broker

import (
	"bytes"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/wire"
)

// A full queue drops no message that a consumer has room for, whatever the size of the batch and of
// earlier messages.
func TestFullQueueServesBeforeItDrops(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"classic", "quorum"} {
		t.Run(kind, func(t *testing.T) {
			const n = 400
			b := open(t, Options{})
			k := dial(t, b).guest()
			k.durable(1, "q", amqp.Table{{Key: "x-max-length", Value: amqp.Int32(1)}, {Key: "x-queue-type", Value: amqp.LongStr(kind)}})
			k.consume(1, "q", false)
			k.publish(1, "", "q", nil, strings.Repeat("b", wire.OutputHigh*3/4)) // raises the estimated message size
			k.deliver(1)
			k.write(bytes.Repeat(publishing(1, "", "q", false, nil, "m"), n))
			for range n {
				k.deliver(1)
			}
			k.send(1, &amqp.BasicRecover{Requeue: true})
			for range n + 1 {
				k.deliver(1)
			}
			want[amqp.BasicRecoverOk](k, 1)
			k.bye()
			if ready, _ := b.queue("/", "q").counters(); ready != 1 {
				t.Errorf("%d are left of more than the queue may hold", ready)
			}
		})
	}
}
