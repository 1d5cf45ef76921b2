package mqtt

import (
	"fmt"
	"testing"

	azure "github.com/Azure/go-amqp"

	"amqpd/test/internal/must"
)

func TestRequestFromAMQP10(t *testing.T) {
	t.Parallel()
	n, address := start(t)
	ctx, device := t.Context(), dial(t, address, hello{id: "device"}).subscribe("request", 0)
	conn, err := azure.Dial(ctx, "amqp://guest:guest@"+n.Addr, nil)
	must.OK(t, err)
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	must.OK(t, err)
	replies, err := session.NewReceiver(ctx, "/topic/r.t", nil)
	must.OK(t, err)
	requests, err := session.NewSender(ctx, "/exchanges/amq.topic/request", nil)
	must.OK(t, err)
	must.OK(t, requests.Send(ctx, &azure.Message{
		Value: "v", ApplicationProperties: map[string]any{"k": "v"},
		Properties: &azure.MessageProperties{ReplyTo: new("/exchanges/amq.topic/r.t"), CorrelationID: []byte("id")},
	}, nil))
	const value, contentType = "\x00\x53\x77\xa1\x01v", "message/vnd.rabbitmq.amqp"
	same(t, "properties", string(device.receive(value).got), string(encode(0x03, contentType, 0x09, "id", 0x08, "r/t", 0x26, "k", "v")))

	device.publish(message{topic: "r/t", payload: value, props: props{0x03, contentType, 0x09, "id", 0x26, "k", "v"}})
	m, err := replies.Receive(ctx, nil)
	must.OK(t, err)
	same(t, "reply", fmt.Sprint(m.Value, m.Properties.CorrelationID, m.ApplicationProperties), "v[105 100] map[k:v]")
}
