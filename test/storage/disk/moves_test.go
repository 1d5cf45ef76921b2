package disk

import (
	"path/filepath"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// A backlog that is larger than the free space moves to another queue all at once, and is consumed from there.
func TestBacklogMovesOnAFullDisk(t *testing.T) {
	const messages = 1500
	for exchange, release := range map[string]func(t *testing.T, n *node.Node, disk string){
		"later": func(t *testing.T, _ *node.Node, disk string) { fill(t, disk, 0) },
		"amq.direct": func(t *testing.T, n *node.Node, disk string) {
			fill(t, disk, 3<<20) // dead letters are written again, a segment or two ahead of what they free
			n.Ask("PUT", "/api/policies/%2F/none", `{"pattern":"^source$","definition":{"max-length":0,"dead-letter-exchange":"amq.fanout"}}`)
		},
	} {
		t.Run(exchange, func(t *testing.T) {
			disk := mount(t)
			n := amqpd.StartAt(t, filepath.Join(disk, "data"), small("--disk-free-limit", "0")...)
			n.Ask("PUT", "/api/exchanges/%2F/later", `{"type":"x-delayed-message","durable":true,"arguments":{"x-delayed-type":"fanout"}}`)
			n.DeclareQueues([]string{"source", queueName})
			for _, binding := range []string{"amq.direct/q/source", "amq.fanout/q/" + queueName, "later/q/" + queueName} {
				n.Ask("POST", "/api/bindings/%2F/e/"+binding, `{}`)
			}
			ch := n.Channel()
			if err := ch.Tx(); err != nil { // so that all are due together
				t.Fatal(err)
			}
			for i := range int64(messages) {
				m := amqp.Publishing{DeliveryMode: amqp.Persistent, Headers: amqp.Table{"x-delay": 2000}, Body: body(i)}
				if err := ch.Publish(exchange, "", false, false, m); err != nil {
					t.Fatal(err)
				}
			}
			if err := ch.TxCommit(); err != nil {
				t.Fatal(err)
			}
			release(t, n, disk)
			must.Eventually(t, "all messages have moved", func() bool {
				q, err := ch.QueueDeclarePassive(queueName, true, false, false, false, nil)
				return err == nil && q.Messages == messages
			})
			consume(t, n, 0, messages)
		})
	}
}
