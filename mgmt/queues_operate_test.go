package mgmt

import (
	"testing"

	"amqpd/test/town"
)

func TestPause_ThroughAnotherNode(t *testing.T) {
	inCluster(t, 2, func(w *town.Town, apis []*fixture) {
		const q, get = "/api/queues/%2F/q", `{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}`
		a, b := apis[0], apis[1]
		a.want(201, "", "PUT", q, `{"durable":true}`)
		b.want(204, "", "PUT", q+"/pause", "")
		b.want(204, "", "PUT", q+"/pause", "")
		a.want(200, "", "POST", "/api/exchanges/%2F/amq.default/publish", `{"properties":{},"routing_key":"q","payload":"m","payload_encoding":"string"}`)
		b.want(200, `{"arguments":{},"state":"paused"}`, "GET", q+"?columns=arguments,state", "")
		b.want(200, "[]", "POST", q+"/get", get)
		b.want(204, "", "PUT", q+"/resume", "")
		if b.want(200, "", "POST", q+"/get", get).Body.String() == "[]" {
			w.T.Error("still paused")
		}
	})
}

func TestOperate_Refusals(t *testing.T) {
	const q = "/api/queues/%2F/q"
	n := newNode(t)
	n.addUser("stranger", []string{"management"})
	n.want(201, "", "PUT", q, `{"durable":true}`)
	n.want(201, "", "PUT", "/api/queues/%2F/s", `{"durable":true,"arguments":{"x-queue-type":"stream"}}`)
	n.want(404, "", "PUT", "/api/queues/%2F/none/pause", "")
	n.want(400, "", "POST", "/api/queues/%2F/s/messages", `{"action":"delete","positions":[1]}`)
	n.want(401, "", "PUT", q+"/pause", "", as("stranger"))
	n.want(401, "", "POST", q+"/messages", `{"action":"delete","positions":[1]}`, as("stranger"))
	for _, body := range []string{
		`{}`, `{"action":"eat","positions":[1]}`, `{"action":"delete"}`, `{"action":"delete","positions":[-1]}`, `{"action":"delete","positions":[1],"all":true}`,
	} {
		n.want(400, "", "POST", q+"/messages", body)
	}
	n.want(200, "", "POST", "/api/exchanges/%2F/amq.default/publish", `{"properties":{},"routing_key":"q","payload":"m","payload_encoding":"string"}`)
	n.want(200, `{"done":[1],"skipped":[2]}`, "POST", q+"/messages", `{"action":"delete","positions":[2,"1",1]}`)
}
