package federation

import (
	"fmt"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/node"
)

// TestRates measures the processor time of an exchange link that moves a backlog, and of idle links.
func TestRates(t *testing.T) {
	messages := int(node.Setting(t, "FEDERATION_MESSAGES", 0))
	if messages == 0 {
		t.Skip("make federation-rates runs it")
	}
	up, down := start(t, "up"), start(t, "down")
	wire := newCable(t, up.Addr)
	local, far := down.subscribe("q", "k", nil), up.Channel()
	down.upstream("u", wire.uri, "")
	down.federate("^x$|^idle")
	for _, size := range []int{16, 1024} {
		down.running(1)
		wire.cut("")
		m := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, size)}
		for range messages {
			must(t, far.Publish("x", "k", false, false, m))
		}
		eventually(t, func() (bool, any) { q := inspect(t, far, backlog); return q.Messages == messages, q })
		near, remote := down.CPU(), up.CPU()
		wire.cut(up.Addr)
		eventually(t, func() (bool, any) { q := inspect(t, local, "q"); return q.Messages == messages, q })
		each := time.Duration(messages)
		t.Logf("%d bytes: %v a message on the link's node, %v upstream", size, (down.CPU()-near)/each, (up.CPU()-remote)/each)
		_, err := local.QueuePurge("q", false)
		must(t, err)
	}

	const idle, span = 1000, 10 * time.Second
	down.upstream("u", up.uri(), "")
	var queues []string
	for i := range idle / 2 {
		must(t, local.ExchangeDeclare(fmt.Sprint("idle", i), "fanout", false, false, false, false, nil))
		queues = append(queues, fmt.Sprint("idle", i))
	}
	down.DeclareQueues(queues)
	down.running(idle + 1)
	before := down.CPU()
	time.Sleep(span)
	t.Logf("%d idle links, half of them of queues: %.1f %% of a core, %d MB resident", idle, 100*float64(down.CPU()-before)/float64(span), down.RSS()/node.MB)
}
