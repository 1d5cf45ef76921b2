package backlog

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// TestLargeMessages publishes two messages of LARGE_MIB and consumes them, at once or afterwards. No node may grow by more
// than 2.5 times their size. Without LARGE_MIB it only checks that they arrive intact, because a peak depends on timing.
func TestLargeMessages(t *testing.T) {
	size := int(node.Setting(t, "LARGE_MIB", 0)) << 20
	full := size > 0
	if !full {
		size = 24 << 20
	}
	for _, c := range []struct {
		name, kind string
		nodes      int
		mode       uint8
	}{
		{"transient", "classic", 1, amqp091.Transient},
		{"persistent", "classic", 1, amqp091.Persistent},
		{"through another node", "classic", 2, amqp091.Persistent},
		{"replicated", "quorum", 3, amqp091.Persistent},
	} {
		for _, when := range []string{"at once", "afterwards"} {
			if !full && (when == "at once") != (c.nodes == 3) {
				continue
			}
			t.Run(c.name+", consumed "+when, func(t *testing.T) {
				var nodes []*node.Node
				if c.nodes == 1 {
					nodes = append(nodes, amqpd.Start(t))
				} else {
					nodes = amqpd.StartCluster(t, c.nodes).Nodes
				}
				_, err := nodes[0].Channel().QueueDeclare("q", true, false, false, false, amqp091.Table{"x-queue-type": c.kind})
				must.OK(t, err)
				var before []int64
				for _, n := range nodes {
					n.ResetPeak()
					before = append(before, n.RSS())
				}
				passTwo(t, nodes[len(nodes)-1], size, c.mode, when == "at once")
				peaks := ""
				for i, n := range nodes {
					peaks += fmt.Sprintf(" %d", n.Peak()/node.MB)
					if grown := n.Peak() - before[i]; full && grown > int64(5*size) {
						t.Errorf("node %d grew by %d MB", i, grown/node.MB)
					}
				}
				t.Log("peak resident memory of each node in MB:" + peaks)
			})
		}
	}
}

// passTwo publishes two messages to the queue q, and consumes them.
func passTwo(t *testing.T, n *node.Node, size int, mode uint8, atOnce bool) {
	publisher, consumer := n.Channel(), n.Channel()
	must.OK(t, publisher.Confirm(false))
	confirms := publisher.NotifyPublish(make(chan amqp091.Confirmation, 2))
	var deliveries <-chan amqp091.Delivery
	consume := func() {
		var err error
		deliveries, err = consumer.Consume("q", "", false, false, false, false, nil)
		must.OK(t, err)
	}
	if atOnce {
		consume()
	}
	bodies := [][]byte{bytes.Repeat([]byte("the 1st"), size/7+1)[:size], bytes.Repeat([]byte("the 2nd"), size/7+1)[:size]}
	for _, body := range bodies {
		must.OK(t, publisher.Publish("", "q", false, false, amqp091.Publishing{DeliveryMode: mode, Body: body}))
	}
	for range bodies {
		if !(<-confirms).Ack {
			t.Fatal("not confirmed")
		}
	}
	if !atOnce {
		consume()
	}
	for i, body := range bodies {
		d := <-deliveries
		if !bytes.Equal(d.Body, body) {
			t.Fatalf("message %d is %.10q, of %d bytes; redelivered: %t", i, d.Body, len(d.Body), d.Redelivered)
		}
		must.OK(t, d.Ack(false))
	}
}
