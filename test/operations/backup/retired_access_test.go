package backup

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

func TestRetired_IsNoDefinition(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	n.Ask(http.MethodPost, "/api/definitions", `{"queues":[{"vhost":"/","name":"amq.retired.9","arguments":{"x-amqpd-retired-from":"old"}}]}`)
	must.Equal(t, len(retiredQueues(n)), 0)
	retire(t, n, "pay", 1)
	for _, path := range []string{"/api/definitions", "/api/definitions/%2F"} {
		exported := string(n.Ask(http.MethodGet, path, ""))
		must.Equal(t, strings.Contains(exported, "retired"), false)
		n.Ask(http.MethodPost, path, exported)
	}
	must.Equal(t, deliverRetired(t, n), 1)
}

func permitGuest(n *node.Node, pattern string) {
	n.Ask(http.MethodPut, "/api/permissions/%2F/guest", fmt.Sprintf(`{"configure":%q,"write":%[1]q,"read":%[1]q}`, pattern))
}

// requestsFor returns the codes of AMQP's answers to requests for a queue, of which the last deletes it. 0 is success.
func requestsFor(n *node.Node, queue string) map[string]int {
	codes := map[string]int{}
	note := func(request string, err error) {
		codes[request] = 0
		if err != nil {
			codes[request] = err.(*amqp.Error).Code
		}
	}
	_, _, err := n.Channel().Get(queue, true)
	note("get", err)
	_, err = n.Channel().Consume(queue, "", true, false, false, false, nil)
	note("consume", err)
	note("bind", n.Channel().QueueBind(queue, "", "amq.fanout", false, nil))
	_, err = n.Channel().QueuePurge(queue, false)
	note("purge", err)
	_, err = n.Channel().QueueDelete(queue, false, false, false)
	note("delete", err)
	return codes
}

func TestRetired_KeepsThePermissionsOfItsDeclaredName(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 3).Nodes
	retire(t, nodes[0], "pay", 1)
	name := retiredQueues(nodes[0])[0]
	path := "/api/queues/%2F/" + name
	for _, n := range nodes {
		permitGuest(n, `^(amq\.|own$)`)
		fill(t, n, "own", nil, 0, 0)
		must.Equal(t, requestsFor(n, name), map[string]int{"get": 403, "consume": 403, "bind": 403, "purge": 403, "delete": 403})
		for _, r := range []struct{ method, path, body string }{
			{http.MethodDelete, "", ""},
			{http.MethodDelete, "?if-empty=true&strict=true", ""},
			{http.MethodDelete, "/contents", ""},
			{http.MethodPut, "/pause", ""},
			{http.MethodGet, "/browse", ""},
			{http.MethodPatch, "/arguments", `{"arguments":{"x-max-length":1}}`},
			{http.MethodPost, "/get", `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`},
			{http.MethodPost, "/transfers", `{"action":"move","destination":{"queue":"own"}}`},
		} {
			_, answer := n.Request(r.method, path+r.path, r.body)
			if !strings.Contains(string(answer), "refused") {
				t.Errorf("%s %s: %s", r.method, r.path, answer)
			}
		}
	}
	permitGuest(nodes[1], `^(pay|amq\.fanout)$`)
	nodes[1].Shows(path, `"messages_dlx":1`)
	must.Equal(t, requestsFor(nodes[1], name), map[string]int{"get": 404, "consume": 404, "bind": 404, "purge": 0, "delete": 0})
	must.Equal(t, len(retiredQueues(nodes[1])), 0)
}
