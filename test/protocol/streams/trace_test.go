package streams

import (
	"slices"
	"testing"
)

// The chunk is large enough to be sent straight from its file if it were not traced.
func TestTrace(t *testing.T) {
	n := amqpd.Start(t, listen...)
	c, load := dial(t, addressOf(t, n, "")), newBatch(3, 200_000)
	c.call(create, "s", uint32(0))
	c.call(declarePublisher, uint8(0), "producer", "s")
	await := n.Trace("queue=s")
	c.fill(load, 0, 3, 3)
	c.fill(load, 0, 3, 3)
	c.subscribeAt("s")
	c.read(0, 3)
	await(slices.Repeat([]string{"published stream", "enqueued", "discarded duplicate", "delivered stream"}, 3)...)
	n.Shows("/api/queues/%2F/s", `"duplicate":3,`, `"oldest_message_age_seconds":[1-9]`)
}
