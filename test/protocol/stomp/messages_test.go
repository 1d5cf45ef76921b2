package stomp

import (
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

func destinations(t *testing.T, n *node.Node) {
	for _, c := range [][3]string{ // subscribed, sent to, shown
		{"/queue/d1", "d1", "/queue/d1"},
		{"/queue/d2", "/amq/queue/d2", "/queue/d2"},
		{"/queue/d%2F3", "/queue/d/3", "/queue/d%2F3"},
		{"/topic/d.*", "/exchange/amq.topic/d.ü", "/topic/d.ü"},
		{"/topic/d/a/b", "/topic/d/a/b", "/topic/d/a/b"},
		{"/exchange/amq.fanout", "/exchange/amq.fanout", "/exchange/amq.fanout"},
		{"/exchange/amq.direct/k", "/exchange/amq.direct/k", "/exchange/amq.direct/k"},
	} {
		s := connect(t, n)
		s.call("SUBSCRIBE", "id:1", "destination:"+c[0])
		s.send("SEND", "destination:"+c[1])
		s.expect("MESSAGE", "destination:"+c[2], "redelivered:false", "ack")
		s.call("DISCONNECT")
	}
	c := connect(t, n)
	c.call("SUBSCRIBE", "id:1", "destination:/topic/d", "x-queue-name:named", "x-max-length: 5", "x-dead-letter-exchange:dead", "x-other:1")
	got := get[struct {
		Durable    bool
		AutoDelete bool `json:"auto_delete"`
		Arguments  map[string]any
	}](t, n, "/api/queues/%2F/named")
	if fmt.Sprint(got) != "{false true map[x-dead-letter-exchange:dead x-max-length:5]}" {
		t.Errorf("the queue is %+v", got)
	}
	c.call("UNSUBSCRIBE", "id:1")
	must.Eventually(t, "the queue is deleted", func() bool { return !hasQueue(n, "named") })
}

var (
	allProperties = amqp.Publishing{
		ContentType: "a/b", ContentEncoding: "gzip", DeliveryMode: 2, Priority: 4, CorrelationId: "c", ReplyTo: "/queue/r", Expiration: "600000",
		MessageId: "m", Timestamp: time.Unix(5, 0), Type: "t", UserId: "guest", AppId: "app", Body: []byte("a\x00b"),
	}
	allHeaders = []string{
		"content-type:a/b", "content-encoding:gzip", "persistent:true", "priority:4", "correlation-id:c", "reply-to:/queue/r", "expiration:600000",
		"amqp-message-id:m", "timestamp:5", "type:t", "user-id:guest", "app-id:app", "content-length:3", "=a\x00b", `a\cb:c\nd`,
	}
)

func toAMQP(t *testing.T, n *node.Node) {
	connect(t, n).call("SEND", append([]string{"destination:/queue/to-amqp"}, allHeaders...)...)
	d, _, err := n.Channel().Get("to-amqp", true)
	got := amqp.Publishing{
		ContentType: d.ContentType, ContentEncoding: d.ContentEncoding, DeliveryMode: d.DeliveryMode, Priority: d.Priority, CorrelationId: d.CorrelationId,
		ReplyTo: d.ReplyTo, Expiration: d.Expiration, MessageId: d.MessageId, Timestamp: d.Timestamp, Type: d.Type, UserId: d.UserId, AppId: d.AppId, Body: d.Body,
	}
	if err != nil || !reflect.DeepEqual(got, allProperties) || !reflect.DeepEqual(d.Headers, amqp.Table{"a:b": "c\nd"}) {
		t.Errorf("%+v, %v", d, err)
	}
}

func fromAMQP(t *testing.T, n *node.Node) {
	c, m := connect(t, n), allProperties
	c.call("SUBSCRIBE", "id:1", "destination:/queue/from-amqp")
	m.Headers = amqp.Table{
		"a:b": "c\nd", "n": int16(-7), "flag": true, "table": amqp.Table{}, "nul": "a\x00b",
		"content-length": "99", "subscription": "other", "type": "other", // these must not confuse the client
	}
	if err := n.Channel().Publish("", "from-amqp", false, false, m); err != nil {
		t.Fatal(err)
	}
	c.expect("MESSAGE", append([]string{"subscription:1", "n:-7", "flag", "table", "nul:ab"}, allHeaders...)...)
}

func temporaryQueues(t *testing.T, n *node.Node) {
	c, server, ch := connect(t, n), connect(t, n), n.Channel()
	for range 2 {
		c.call("SEND", "destination:/queue/rpc", "reply-to:/temp-queue/me")
	}
	request, _, _ := ch.Get("rpc", true)
	if err := ch.Publish("", request.ReplyTo, false, false, amqp.Publishing{Body: []byte("one")}); err != nil {
		t.Fatal(err)
	}
	c.expect("MESSAGE", "subscription:/temp-queue/me", "=one")
	server.call("SUBSCRIBE", "id:1", "destination:/queue/rpc")
	server.expect("MESSAGE", "reply-to:/reply-queue/"+request.ReplyTo)
	server.send("SEND", "destination:/reply-queue/"+request.ReplyTo, "=two")
	c.expect("MESSAGE", "subscription:/temp-queue/me", "=two")
	c.call("DISCONNECT")
	if hasQueue(n, request.ReplyTo) {
		t.Error("the queue outlives its connection")
	}
}

// The names are those that RabbitMQ 4.2.5 gives.
func durableSubscriptions(t *testing.T, n *node.Node) {
	for _, s := range [][4]string{
		{"/topic/nm", "mine", "Pjus5EaFs7b4dkGKrKj0TA", "durable:true"}, {"/exchange/amq.match", "f", "0SdpufMLQ_SP1xzv4ETemA", "persistent:true"},
	} {
		headers, queue := []string{"destination:" + s[0], "id:" + s[1], s[3], "auto-delete:false"}, "stomp-subscription-"+s[2]
		c := connect(t, n)
		c.call("SUBSCRIBE", headers...)
		c.call("UNSUBSCRIBE", "id:"+s[1])
		c.call("DISCONNECT")
		c = connect(t, n)
		c.call("SEND", "destination:"+s[0], "=meanwhile")
		c.call("SUBSCRIBE", headers...)
		c.expect("MESSAGE", "=meanwhile")
		had := hasQueue(n, queue)
		if c.call("UNSUBSCRIBE", headers...); !had || hasQueue(n, queue) {
			t.Errorf("%s: it had its queue: %t", s[0], had)
		}
	}
}

func selectors(t *testing.T, n *node.Node) {
	for destination, left := range map[string]int{"/queue/selected": 1, "/topic/colors": 0} {
		c, sender, queue := connect(t, n), connect(t, n), []string{"of-topic", "selected"}[left]
		c.call("SUBSCRIBE", "id:s", "destination:"+destination, "selector:color = 'red'", "x-queue-name:of-topic")
		for _, color := range []string{"blue", "red"} {
			sender.call("SEND", "destination:"+destination, "color:"+color, "="+color)
		}
		c.expect("MESSAGE", "=red")
		if q := get[struct{ Messages int }](t, n, "/api/queues/%2F/"+queue); q.Messages != left {
			t.Errorf("%s keeps %d messages", destination, q.Messages)
		}
		c.call("UNSUBSCRIBE", "id:s")
		c.send("SUBSCRIBE", "id:bad", "destination:"+destination, "selector:color =")
		c.expect("ERROR")
	}
	for _, x := range get[[]struct{ Name, Type string }](t, n, "/api/exchanges") {
		if x.Type == "x-jms-topic" {
			t.Errorf("the exchange %s is left", x.Name)
		}
	}
}

// filled subscribes to a new queue with the messages 0 to count-1, and returns the ack headers of the first window.
func filled(c *client, queue, mode string, count, window int) (ids []string) {
	c.t.Helper()
	for i := range count {
		c.call("SEND", "destination:"+queue, fmt.Sprint("=", i))
	}
	c.call("SUBSCRIBE", "id:"+queue, "destination:"+queue, "ack:"+mode, fmt.Sprint("prefetch-count:", window))
	for i := range window {
		ids = append(ids, "id:"+c.expect("MESSAGE", fmt.Sprint("=", i)).headers["ack"])
	}
	c.idle()
	return ids
}

func acknowledgements(t *testing.T, n *node.Node) {
	c := connect(t, n)
	single, all := filled(c, "ack1", "client-individual", 3, 2), filled(c, "ack2", "client", 4, 2)
	c.send("ACK", all[1]) // covers nothing of the other subscription
	c.expect("MESSAGE", "subscription:ack2", "=2")
	c.expect("MESSAGE", "subscription:ack2", "=3")
	c.call("NACK", single[1])
	again := c.expect("MESSAGE", "subscription:ack1", "=1", "redelivered:true")
	c.send("NACK", "id:"+again.headers["ack"], "requeue:False")
	c.expect("MESSAGE", "subscription:ack1", "=2")

	c.call("UNSUBSCRIBE", "id:ack1")
	c.call("SUBSCRIBE", "id:ack1", "destination:ack1", "ack:client", "prefetch-count:1")
	first := c.expect("MESSAGE", "=0", "redelivered:true")
	c.send("ACK", single[0]) // is late, and must not settle the new delivery
	c.expect("ERROR", "message:Subscription not found")
	c.send("UNSUBSCRIBE", "id:none")
	c.expect("ERROR", "message:No subscription found")
	c.send("ACK", "message-id:"+first.headers["message-id"]) // the header of STOMP 1.1
	c.expect("MESSAGE", "=2")
	c.send("ACK", all[1])
	c.expect("ERROR", "message:precondition_failed")
}

func transactions(t *testing.T, n *node.Node) {
	c, watcher := connect(t, n), connect(t, n)
	watcher.call("SUBSCRIBE", "id:1", "destination:tx-out")
	ids := filled(c, "tx-in", "client-individual", 2, 2)
	for i, name := range []string{"kept", "dropped", "open"} {
		c.call("BEGIN", "transaction:"+name)
		c.call("SEND", "transaction:"+name, "destination:tx-out", "persistent:true", "="+name)
		c.call("ACK", "transaction:"+name, ids[min(i, 1)])
	}
	watcher.idle()
	c.call("UNSUBSCRIBE", "id:tx-in")
	c.call("ABORT", "transaction:dropped")
	c.call("COMMIT", "transaction:kept")
	watcher.expect("MESSAGE", "=kept", "transaction")
	c.call("BEGIN", "transaction:kept")
	c.call("SEND", "transaction:kept", "destination:tx-out")
	c.call("SEND", "transaction:kept", "destination:/exchange/none")
	c.send("COMMIT", "transaction:kept")
	c.expect("ERROR", "message:not_found")
	watcher.call("SUBSCRIBE", "id:2", "destination:tx-in")
	watcher.expect("MESSAGE", "=1", "redelivered:true")
	watcher.idle()
}

// RabbitMQ declares a queue once per connection, and then gives receipts for lost messages.
func deletedQueue(t *testing.T, n *node.Node) {
	c := connect(t, n)
	for _, ack := range []string{"auto", "client", "auto"} {
		c.call("SEND", "destination:/queue/deleted", "=kept")
		c.call("SUBSCRIBE", "id:1", "destination:/queue/deleted", "ack:"+ack)
		c.expect("MESSAGE", "=kept")
		n.Ask(http.MethodDelete, "/api/queues/%2F/deleted", "")
		c.expect("ERROR", "message:Server cancelled subscription", "subscription:1")
	}
	c.call("BEGIN", "transaction:t")
	c.call("SEND", "destination:/queue/deleted", "transaction:t", "=late")
	n.Ask(http.MethodDelete, "/api/queues/%2F/deleted", "")
	c.call("COMMIT", "transaction:t")
	c.call("SUBSCRIBE", "id:1", "destination:/queue/deleted")
	c.expect("MESSAGE", "=late")
}

func streams(t *testing.T, n *node.Node) {
	c := connect(t, n)
	for _, colour := range []string{"red", "green", "blue"} {
		c.call("SEND", "destination:/queue/log", "x-queue-type:stream", "x-max-age:1D", "x-stream-filter-value:"+colour)
	}
	for _, s := range [][3]string{{"first", "x:", "0"}, {"offset=1", "x:", "1"}, {"timestamp=1", "x:", "0"}, {"first", "x-stream-filter:pink,blue", "2"}} {
		r := connect(t, n)
		r.call("SUBSCRIBE", "id:1", "destination:/amq/queue/log", "ack:client", "prefetch-count:1", "x-stream-offset:"+s[0], s[1])
		r.expect("MESSAGE", "x-stream-offset:"+s[2])
	}
}

func TestManySubscriptions(t *testing.T) {
	t.Parallel()
	const count = 10_000
	const burst = 128 << 10 // bytes of SUBSCRIBE frames that share one timeout
	n := start(t, "--sync", "os")
	c := connect(t, n)
	var subscribe, send, end strings.Builder
	for i := range count {
		id, destination := fmt.Sprint("id:", i), fmt.Sprint("destination:/topic/many.", i)
		subscribe.WriteString(encode("SUBSCRIBE", id, destination, "ack:"+[]string{"auto", "client"}[i%2]))
		if subscribe.Len() > burst {
			c.write(subscribe.String())
			c.idle()
			subscribe.Reset()
		}
		send.WriteString(encode("SEND", destination, fmt.Sprint("=", i)))
		if i < count/10 {
			end.WriteString(encode("UNSUBSCRIBE", id))
		}
	}
	go c.write(subscribe.String() + send.String())
	for range count {
		if m := c.expect("MESSAGE"); m.body != m.headers["subscription"] {
			t.Fatalf("got %q", m)
		}
	}
	c.write(end.String())
	c.call("DISCONNECT")
	if left := get[[]any](t, n, "/api/queues"); len(left) > 0 {
		t.Errorf("%d queues are left", len(left))
	}
}

func TestSendToASubscribersQueue(t *testing.T) {
	t.Parallel()
	n := start(t)
	for queue, header := range map[string]string{"a": "auto-delete:true", "b": "exclusive:true", "c": "x-expires:600000"} {
		browser, server := connect(t, n), connect(t, n)
		browser.call("SUBSCRIBE", "id:1", "destination:"+queue, header)
		server.call("SEND", "destination:"+queue, "=hello")
		browser.expect("MESSAGE", "=hello")
		strict := connect(t, n)
		strict.send("SEND", "destination:"+queue, "auto-delete:false")
		strict.expect("ERROR")
	}
}
