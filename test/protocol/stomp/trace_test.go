package stomp

import "testing"

func TestTrace(t *testing.T) {
	t.Parallel()
	n := start(t)
	await, c := n.Trace("header=order=17"), connect(t, n)
	c.call("SEND", "destination:q", "order:17", "amqp-message-id:a17")
	n.Shows("/api/queues/%2F/q/browse?message_id=a17", `"order"`)
	c.call("SUBSCRIBE", "id:1", "destination:q", "ack:client")
	m := c.expect("MESSAGE")
	n.Shows("/api/queues/%2F/q", `"oldest_message_age_seconds":[1-9]`, `"oldest_unacked_age_seconds":[1-9]`)
	c.call("NACK", "id:"+m.headers["ack"], "requeue:false")
	await("published stomp", "enqueued", "delivered stomp", "discarded rejected")
	n.Shows("/api/queues?columns=discarded", `"rejected":1,`)
}
