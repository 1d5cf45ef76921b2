package streams

import (
	"net/http"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

func TestPause_StopsReadersThroughARestart(t *testing.T) {
	n := amqpd.Start(t, listen...)
	n.DeclareQueuesOfType("stream", []string{"s"})
	n.Ask(http.MethodPut, "/api/queues/%2F/s/pause", "")
	n.Stop()
	n.Restart()
	address, ch := addressOf(t, n, ""), n.Channel()
	must.OK(t, ch.Qos(10, 0, false))
	deliveries, err := ch.Consume("s", "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
	must.OK(t, err)
	publisher, reader := dial(t, address), dial(t, address)
	reader.subscribeAt("s")
	publisher.call(declarePublisher, uint8(0), "", "s")
	publisher.write(newBatch(2, 100).from(0))
	must.Eventually(t, "the messages are stored", func() bool {
		return string(n.Ask(http.MethodGet, "/api/queues/%2F/s?columns=messages", "")) == `{"messages":2}`
	})
	if got := string(n.Ask(http.MethodGet, "/api/stream/consumers?columns=consumed", "")); got != `[{"consumed":0}]` {
		t.Errorf("subscriptions during the pause: %s", got)
	}
	select {
	case <-deliveries:
		t.Fatal("a delivery during the pause")
	default:
	}
	n.Ask(http.MethodPut, "/api/queues/%2F/s/resume", "")
	reader.read(0, 2)
	select {
	case <-deliveries:
	case <-time.After(must.Timeout):
		t.Fatal("no delivery after the pause")
	}
}
