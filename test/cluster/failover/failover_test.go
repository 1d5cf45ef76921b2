package failover

import (
	"os"
	"strconv"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/ledger"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

func TestMirroredQueueSurvivesItsNode(t *testing.T) {
	const path, each = "/api/queues/%2F/orders", 20
	nodes := amqpd.StartCluster(t, 3).Nodes
	leader, survivor := nodes[0], nodes[1]
	published := 0
	publish := func(n *node.Node) {
		ch := n.Channel()
		must.OK(t, ch.Confirm(false))
		for range each {
			m := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(strconv.Itoa(published))}
			confirm, err := ch.PublishWithDeferredConfirm("", "orders", false, false, m)
			must.OK(t, err)
			if !confirm.Wait() {
				t.Fatalf("message %d was not confirmed", published)
			}
			published++
		}
	}

	leader.Ask("PUT", path, `{"durable":true}`)
	publish(leader)
	survivor.Ask("PUT", "/api/policies/%2F/ha", `{"pattern":"^orders$","definition":{"ha-mode":"all","ha-sync-mode":"automatic"}}`)
	survivor.Shows(path+"?columns=node,synchronised_slave_nodes", `"node":"amqpd@n1"`, `"synchronised_slave_nodes":\["[^"]+","[^"]+"\]`)
	publish(leader)
	leader.Kill()
	survivor.Shows(path+"?columns=node,state", `"node":"amqpd@n[23]"`, `"state":"running"`)
	publish(survivor)

	ch := survivor.Channel()
	ledger.Audit(t, func() {
		for want := range published {
			d, _, err := ch.Get("orders", true)
			must.OK(t, err)
			if string(d.Body) != strconv.Itoa(want) {
				t.Fatalf("got message %q, want %d", d.Body, want)
			}
		}
	})
}
