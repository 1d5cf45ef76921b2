package stomp

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"amqpd/test/internal/ledger"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// flood sends the numbers from 0 with receipts, at most window ahead, and calls halfway after half of count. It returns how
// many were confirmed before the connection ended.
func flood(c *client, count int, halfway func(), headers ...string) (confirmed int) {
	const window = 200
	for sent := 0; confirmed < count; confirmed++ {
		for ; sent < min(confirmed+window, count); sent++ {
			c.send("SEND", append(headers, "persistent:true", fmt.Sprint("receipt:", sent), fmt.Sprint("=", sent))...)
		}
		if confirmed == count/2 {
			halfway()
		}
		if f, err := c.read(); err != nil {
			break
		} else if f.command != "RECEIPT" || f.headers["receipt-id"] != strconv.Itoa(confirmed) {
			c.t.Fatalf("got %q for message %d", f, confirmed)
		}
	}
	return confirmed
}

func TestReceiptsSurviveAKill(t *testing.T) {
	t.Parallel()
	n := start(t)
	subscription := []string{"id:1", "destination:/topic/kept", "durable:true", "auto-delete:false", "ack:client"}
	c := connect(t, n)
	c.call("SUBSCRIBE", subscription...)
	c.call("DISCONNECT")
	confirmed := flood(connect(t, n), 4000, n.Kill, "destination:/topic/kept")
	n.Restart()
	c = connect(t, n)
	c.call("SUBSCRIBE", subscription...)
	ledger.Audit(t, func() {
		for i := range max(confirmed, 2000) {
			c.expect("MESSAGE", fmt.Sprint("=", i))
		}
	})
}

func TestCluster(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 3, listen...).Nodes
	t.Run("queues on another node", func(t *testing.T) { onOtherNodes(t, nodes) })
	t.Run("more subscriptions than channel-max", func(t *testing.T) { manyOnAnotherNode(t, nodes) })
	t.Run("failover", func(t *testing.T) { failover(t, nodes) })
}

func onOtherNodes(t *testing.T, nodes []*node.Node) {
	home, worker, caller := connect(t, nodes[0]), connect(t, nodes[1]), connect(t, nodes[2])
	home.call("SEND", "destination:jobs", "=first")
	home.call("SUBSCRIBE", "id:1", "destination:/topic/done")
	worker.call("SUBSCRIBE", "id:1", "destination:jobs", "ack:client", "prefetch-count:1")
	first := worker.expect("MESSAGE", "=first")
	caller.call("SEND", "destination:jobs", "reply-to:/temp-queue/r")
	worker.call("BEGIN", "transaction:t")
	worker.call("SEND", "transaction:t", "destination:/topic/done", "=done")
	worker.call("ACK", "transaction:t", "id:"+first.headers["ack"])
	worker.send("COMMIT", "transaction:t")
	home.expect("MESSAGE", "=done")
	worker.send("SEND", "destination:"+worker.expect("MESSAGE").headers["reply-to"], "=reply")
	caller.expect("MESSAGE", "=reply")
	worker.call("UNSUBSCRIBE", "id:1")
	caller.call("SUBSCRIBE", "id:1", "destination:jobs")
	caller.expect("MESSAGE", "redelivered:true")
	nodes[0].Ask("DELETE", "/api/queues/%2F/jobs", "")
	caller.expect("ERROR", "message:Server cancelled subscription", "subscription:1")
	caller.call("SEND", "destination:jobs", "=again")
	worker.call("SUBSCRIBE", "id:1", "destination:jobs")
	worker.expect("MESSAGE", "=again")
}

func manyOnAnotherNode(t *testing.T, nodes []*node.Node) {
	const count = 2100
	home, c := connect(t, nodes[0]), connect(t, nodes[1])
	home.call("SUBSCRIBE", "id:1", "destination:shared")
	home.call("UNSUBSCRIBE", "id:1")
	for i := range count {
		c.send("SUBSCRIBE", fmt.Sprint("id:", i), "destination:shared", "ack:client", "prefetch-count:1")
		if i%100 == 0 {
			c.idle() // each takes round trips between the nodes, so no single wait should cover them all
		}
	}
	c.idle()
	home.write(strings.Repeat(encode("SEND", "destination:shared"), count))
	for range count {
		c.expect("MESSAGE")
	}
	c.call("DISCONNECT")
}

// A publisher that waits for an alarm to end is not taken for silent, and subscribers go on.
func TestAlarm(t *testing.T) {
	t.Parallel()
	n := start(t)
	worker := connect(t, n)
	ids := filled(worker, "q", "client", 2, 1)
	n.Ask("PUT", "/api/settings/disk-free-limit", `{"value":"1000000GB"}`)
	must.Eventually(t, "the alarm is on", func() bool { status, _ := n.Request("GET", "/api/health/checks/alarms", ""); return status != 200 })
	publisher := connect(t, n, "heart-beat:1000,1000")
	publisher.send("SEND", "destination:q", "receipt:late")
	worker.send("ACK", ids[0])
	worker.expect("MESSAGE", "=1")
	if beats, err := publisher.in.Peek(5); err != nil || string(beats) != "\n\n\n\n\n" {
		t.Fatalf("during the alarm: %q, %v", beats, err)
	}
	n.Ask("PUT", "/api/settings/disk-free-limit", `{"value":"0"}`)
	publisher.expect("RECEIPT", "receipt-id:late")
}

// A publisher and a subscriber on other nodes outlast the death of a quorum queue's leader.
func failover(t *testing.T, nodes []*node.Node) {
	const count = 2000
	connect(t, nodes[0]).call("SEND", "destination:orders", "x-queue-type:quorum", "=start")
	must.Eventually(t, "three replicas are in sync", func() bool {
		return fmt.Sprint(get[struct {
			Copies []struct {
				InSync bool `json:"in_sync"`
			}
		}](t, nodes[0], "/api/queues/%2F/orders")) == "{[{true} {true} {true}]}"
	})
	var unreplicated []*client // these must not stay connected without their subscription
	for _, durable := range []string{"true", "false"} {
		connect(t, nodes[0]).call("SEND", "destination:"+durable, "durable:"+durable, "exclusive:false")
		c := connect(t, nodes[2])
		c.call("SUBSCRIBE", "id:1", "destination:/amq/queue/"+durable)
		c.expect("MESSAGE")
		unreplicated = append(unreplicated, c)
	}
	reader := connect(t, nodes[2])
	reader.call("SUBSCRIBE", "id:1", "destination:/amq/queue/orders", "ack:client-individual", "prefetch-count:50")
	if confirmed := flood(connect(t, nodes[1]), count, nodes[0].Kill, "destination:/amq/queue/orders"); confirmed != count {
		t.Fatalf("%d receipts", confirmed)
	}
	for _, c := range unreplicated {
		c.expect("ERROR", "message:Server cancelled subscription")
		c.expect("ERROR", "message:not_found")
		c.expectEnd()
	}
	ledger.Audit(t, func() {
		for seen := map[string]bool{}; len(seen) <= count; {
			m := reader.expect("MESSAGE")
			seen[m.body] = true
			reader.send("ACK", "id:"+m.headers["ack"])
		}
	})
}

// A COMMIT that fails neither publishes nor acknowledges, on the node of the queues or another.
func TestFailedCommitChangesNothing(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 3, listen...).Nodes
	home := connect(t, nodes[0])
	for i, n := range nodes[:2] {
		in, out, full := fmt.Sprint("destination:in", i), fmt.Sprint("destination:out", i), fmt.Sprint("full", i)
		nodes[0].Ask("PUT", "/api/queues/%2F/"+full, `{"durable":true,"arguments":{"x-max-length":0,"x-overflow":"reject-publish"}}`)
		for _, body := range []string{"=committed", "=plain", "=kept"} {
			home.call("SEND", in, body)
		}
		home.call("SUBSCRIBE", "id:"+full, out)
		c := connect(t, n)
		c.call("SUBSCRIBE", "id:1", in, "ack:client-individual")
		next := func() string { return "id:" + c.expect("MESSAGE").headers["ack"] }
		committed, plain, kept := next(), next(), next()
		c.call("BEGIN", "transaction:t")
		c.call("ACK", "transaction:t", committed)
		c.call("COMMIT", "transaction:t")
		c.call("ACK", plain)
		c.call("BEGIN", "transaction:t")
		c.call("ACK", "transaction:t", kept)
		c.call("SEND", "transaction:t", out)
		c.call("SEND", "transaction:t", "destination:/amq/queue/"+full)
		c.send("COMMIT", "transaction:t")
		c.expect("ERROR", "message:precondition_failed")
		home.call("SUBSCRIBE", fmt.Sprint("id:", i), in)
		home.expect("MESSAGE", "=kept", "redelivered:true")
		home.idle()
	}
}
