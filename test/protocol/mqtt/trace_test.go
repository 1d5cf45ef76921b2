package mqtt

import "testing"

func TestTrace(t *testing.T) {
	t.Parallel()
	nodes, at := startCluster(t)
	await := nodes[0].Trace("exchange=amq.topic")
	sender, receiver := dial(t, at[1], hello{id: "sender"}), dial(t, at[2], hello{id: "receiver"}).subscribe("a", 0).subscribe("b", 1)
	sender.publish(message{topic: "a", payload: "m"})
	receiver.receive("m")
	await("published mqtt", "delivered mqtt")
	sender.publish(message{topic: "b", qos: 1, payload: "m"})
	receiver.receive("m")
	await("published mqtt", "enqueued", "delivered mqtt", "acknowledged mqtt")
	sender.publish(message{topic: "no/one", payload: "m"})
	await("unroutable dropped mqtt")
	nodes[0].Shows("/api/exchanges/%2F/amq.topic", `"routing_key":"no.one"`, `"connection_name":"sender"`, `"drop_unroutable":1,`)
	nodes[0].Shows("/api/connections?page=1&name=receiver", `"filtered_count":1,`)
}
