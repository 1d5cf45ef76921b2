package disk

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// Each way in brings 12 MiB at once to a disk with 4 MiB left. It has to wait, while the log goes on for the others.
func TestRoomIsClaimedWhereBytesEnter(t *testing.T) {
	const copies = 24
	large := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, 512<<10)}
	for name, enter := range map[string]func(t *testing.T, n *node.Node, ch *amqp.Channel){
		"fan-out": func(t *testing.T, n *node.Node, ch *amqp.Channel) {
			must.OK(t, ch.Publish("amq.fanout", "", false, false, large))
			n.AwaitLog("do not fit on the disk")
		},
		"transaction": func(t *testing.T, n *node.Node, ch *amqp.Channel) {
			must.OK(t, ch.Tx())
			for i := range copies {
				must.OK(t, ch.Publish("", fmt.Sprint("s", i), false, false, large))
			}
			go ch.TxCommit()
			n.AwaitLog("do not fit on the disk")
		},
		"dead letter": func(t *testing.T, n *node.Node, ch *amqp.Channel) {
			_, err := ch.QueueDeclare("source", true, false, false, false, amqp.Table{"x-max-length": 0, "x-dead-letter-exchange": "amq.fanout"})
			must.OK(t, err)
			must.OK(t, ch.Publish("", "source", false, false, large))
			n.AwaitLog("disk almost full")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			disk := mount(t)
			n := amqpd.StartAt(t, filepath.Join(disk, "data"), small("--disk-free-limit", "0")...)
			ch := n.Channel()
			for i := range copies {
				q, err := ch.QueueDeclare(fmt.Sprint("s", i), true, false, false, false, amqp.Table{"x-queue-type": "stream"})
				must.OK(t, err)
				must.OK(t, ch.QueueBind(q.Name, "", "amq.fanout", false, nil))
			}
			p := publish(t, n, 0)
			p.awaitConfirms(t, 10)
			p.end()
			filler := fill(t, disk, 4<<20)
			enter(t, n, n.Channel())

			if name != "dead letter" { // which may use the disk up to the alarm
				p = publish(t, n, 0)
				p.awaitConfirms(t, 1)
				p.end()
			}
			n.Ask("DELETE", "/api/queues/%2F/"+queueName+"/contents", "")
			if strings.Contains(n.Log(), "confirms are delayed") {
				t.Error("the log has run out of space")
			}
			must.OK(t, os.Remove(filler))
			for i := range copies {
				must.Eventually(t, "each stream has the message", func() bool {
					q, err := ch.QueueDeclarePassive(fmt.Sprint("s", i), true, false, false, false, nil)
					return err == nil && q.Messages == 1
				})
			}
		})
	}
}
