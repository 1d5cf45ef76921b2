package metrics

import (
	"net/http"
	"strings"
	"testing"

	"amqpd/internal/broker"
	"amqpd/test/node/memcluster"
)

// A bucket includes its bound, and is labelled as in RabbitMQ. Unroutable messages count too.
func TestMessageSizes(t *testing.T) {
	b, s := open(t)
	declare(t, b, "q", nil)
	for size, key := range map[int]string{0: "q", 100: "q", 101: "nowhere", 1000001: "q"} {
		if _, err := agent(t, b).Publish(broker.Message{RoutingKey: key, Body: make([]byte, size)}); err != nil {
			t.Fatal(err)
		}
	}
	text := get(t, s, http.MethodGet, "/metrics").Body.String()
	for _, line := range []string{
		`_bucket{protocol="amqp091",le="100"} 2`, `_bucket{protocol="amqp091",le="1000"} 3`, `_bucket{protocol="amqp091",le="1000000"} 3`,
		`_bucket{protocol="amqp091",le="10000000"} 4`, `_bucket{protocol="amqp091",le="+Inf"} 4`, `_sum{protocol="amqp091"} 1.000202e+06`,
	} {
		if !strings.Contains(text, "\nrabbitmq_message_size_bytes"+line+"\n") {
			t.Errorf("no sample %s", line)
		}
	}
	found := families(t, s, "/metrics")
	want(t, found, 4, "rabbitmq_exchange_messages_published_total")
	want(t, found, 1, "rabbitmq_exchange_messages_unroutable_returned_total")
	want(t, found, 3, "rabbitmq_queue_exchange_messages_published_total")
}

// A message counts on its publisher's node alone, and a stopped node as unreachable.
func TestCluster_SizesAndPeers(t *testing.T) {
	memcluster.Run(t, 3, func(w *memcluster.Cluster) {
		w.Mirror()
		declare(w.T, w.Brokers[0], "q", nil)
		_, err := agent(w.T, w.Brokers[1]).Publish(broker.Message{RoutingKey: "q", Body: []byte("12345")})
		w.Must(err)
		for i, bytes := range []uint64{0, 5, 0} {
			if got := w.Brokers[i].Node().MessageSizes.Bytes; got != bytes {
				w.T.Errorf("node %d has counted %d bytes", i, got)
			}
		}
		s := New(Options{Broker: w.Brokers[0]})
		unreachable := func() float64 {
			n, _ := sample(families(w.T, s, "/metrics")["rabbitmq_unreachable_cluster_peers_count"])
			return n
		}
		w.Eventually("all are reachable", func() bool { return unreachable() == 0 })
		w.Stop(2)
		w.Eventually("one is unreachable", func() bool { return unreachable() == 1 })
	})
}
