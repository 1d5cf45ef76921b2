package metrics

import (
	"cmp"
	"net"
	"net/http"
	"strings"
	"testing"

	"amqpd/internal/broker"
	wire "amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp091"
)

// subscriber is a codec that subscribes to all topics without a queue when its client sends anything.
type subscriber struct {
	wire.Codec
	c    wire.Conn
	done chan error
}

func (s *subscriber) Decode(b []byte) (wire.Progress, error) {
	err := cmp.Or(s.c.Login("PLAIN", []byte("\x00guest\x00guest")), s.c.Open("/", wire.Client{ID: "id", Protocol: "Web MQTT 5-0"}))
	if err == nil {
		err = cmp.Or(s.c.Sessions().Claim(), s.c.Sessions().Listen("q", "amq.topic", "#"))
	}
	s.done <- err
	return wire.Progress{Used: len(b)}, err
}

func (*subscriber) AppendDelivery(b []byte, _ uint16, d *wire.Delivery) []byte {
	return append(b, d.Body...)
}

func TestQueuelessSubscribers(t *testing.T) {
	b, s := open(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		_ = b.ServeProtocol(l, wire.Protocol{Name: "mqtt", NewCodec: func(c wire.Conn) wire.Codec {
			return &subscriber{amqp091.Protocol().NewCodec(c), c, done}
		}})
	}()
	nc, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if _, err = nc.Write([]byte{0}); err == nil {
		err = <-done
	}
	for dropped := uint64(0); err == nil && dropped == 0; _, dropped = b.QueuelessCounts() { // the client does not read
		_, err = agent(t, b).Publish(broker.Message{Exchange: "amq.topic", Body: make([]byte, 1<<20)})
	}
	if err != nil {
		t.Fatal(err)
	}
	text := get(t, s, http.MethodGet, "/metrics").Body.String()
	for _, line := range []string{
		`dead_lettered_maxlen_total{queue_type="rabbit_mqtt_qos0_queue",dead_letter_strategy="disabled"} 1` + "\n",
		`delivered_total{protocol="mqtt50",queue_type="rabbit_mqtt_qos0_queue"} `,
	} {
		if !strings.Contains(text, "\nrabbitmq_global_messages_"+line) {
			t.Errorf("no sample %s", line)
		}
	}
	found := families(t, s, "/metrics")
	want(t, found, 1, "rabbitmq_global_consumers", "protocol", "mqtt50")
	want(t, found, 0, "rabbitmq_global_consumers", "protocol", "amqp091")
}
