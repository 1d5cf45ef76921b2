package backup

import (
	"net/http"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// expectStream reads a stream from its start, and checks the offsets and the IDs that fill gave.
func expectStream(t *testing.T, n *node.Node, stream string, count, cycle int) {
	t.Helper()
	ch := n.Channel()
	defer ch.Close()
	must.OK(t, ch.Qos(count, 0, false))
	deliveries, err := ch.Consume(stream, "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
	must.OK(t, err)
	jump := int64(0) // each cycle has come with a restore, after which the offsets jump
	for i := range count {
		select {
		case d := <-deliveries:
			offset, _ := d.Headers["x-stream-offset"].(int64)
			if i > 0 && i%cycle == 0 {
				jump = max(jump, offset-int64(i))
			}
			if offset != int64(i)+jump || d.MessageId != strconv.Itoa(i%cycle) {
				t.Fatalf("%s: message %d is %s at offset %v", stream, i, d.MessageId, d.Headers["x-stream-offset"])
			}
		case <-time.After(must.Timeout):
			t.Fatalf("%s has only %d of %d messages", stream, i, count)
		}
	}
}

func TestStreamsMoveBetweenClustersOfOtherSizes(t *testing.T) {
	const count = 300
	stream := amqp.Table{"x-queue-type": "stream"}
	single, file := amqpd.Start(t), filepath.Join(t.TempDir(), "backup")
	fill(t, single, "s", stream, count, 10_000)
	ch := single.Channel()
	must.OK(t, ch.ExchangeDeclare("super", "direct", true, false, false, false, amqp.Table{"x-super-stream": true}))
	for i, partition := range []string{"super-0", "super-1"} {
		fill(t, single, partition, stream, 2, 10)
		must.OK(t, ch.QueueBind(partition, strconv.Itoa(i), "super", false, amqp.Table{"x-stream-partition-order": i}))
	}
	run(t, single, 0, args("backup", file), "304 messages")

	nodes := amqpd.StartCluster(t, 3).Nodes
	run(t, nodes[1], 0, args("restore", file), "Restored 304 messages")
	expectStream(t, nodes[2], "s", count, count)
	run(t, nodes[0], 65, args("restore", file), "stream 's' in vhost '/' already has had messages")
	run(t, nodes[0], 0, args("restore", "--append", "--again", file))
	run(t, nodes[2], 0, args("backup", file), "608 messages")

	run(t, single, 0, args("restore", "--replace", "--yes", file), "Restored 608 messages")
	expectStream(t, single, "s", 2*count, count)
	must.OK(t, single.Channel().Publish("super", "1", false, false, amqp.Publishing{MessageId: "0"}))
	expectStream(t, single, "super-1", 5, 2)

	single.Ask(http.MethodDelete, "/api/queues/%2F/s", "")
	fill(t, single, "s", nil, 1, 10)
	run(t, single, 65, args("restore", "--replace", file), "the archive has stream 's' in vhost '/', but the node has queue 's'")
}
