package statekinds

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/api"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

const inService = "health/checks/is-in-service"

// onNodeAndCluster runs a test with a single node, and with two nodes of a cluster: home declares and so leads the
// queues, and the clients of away reach them through relays.
func onNodeAndCluster(t *testing.T, test func(t *testing.T, home, away *node.Node)) {
	t.Parallel()
	t.Run("node", func(t *testing.T) {
		n := amqpd.Start(t, withMQTT)
		test(t, n, n)
	})
	t.Run("cluster", func(t *testing.T) {
		nodes := amqpd.StartCluster(t, 3, withMQTT).Nodes
		test(t, nodes[0], nodes[1])
	})
}

func (c *client) answers(status int, text, method, path, body string) {
	c.t.Helper()
	got, answer := c.Request(method, "/api/"+path, body)
	if got != status || !strings.Contains(string(answer), text) {
		c.t.Fatalf("%s %s: got %d %s, want %d with %q", method, path, got, answer, status, text)
	}
}

func (c *client) closeCluster(reason string) {
	c.t.Helper()
	c.answers(http.StatusNoContent, "", http.MethodPut, "closed", fmt.Sprintf(`{"reason":%q}`, reason))
}

func (c *client) reopen() {
	c.t.Helper()
	c.answers(http.StatusNoContent, "", http.MethodDelete, "closed", "")
}

func (c *client) closure() (s api.Closure) {
	c.get("closed", &s)
	return s
}

func (c *client) refusesClients() {
	c.t.Helper()
	_, err := c.Dial()
	if err == nil {
		c.t.Fatal("a closed cluster admits a client")
	}
	c.answers(http.StatusServiceUnavailable, api.Closed, http.MethodGet, inService, "")
}

func TestClosed_DepartureOfClientsRemovesNothing(t *testing.T) {
	onNodeAndCluster(t, func(t *testing.T, home, away *node.Node) {
		c, worker := connect(t, home), connect(t, away)
		_, err := c.ch.QueueDeclare("auto", true, true, false, false, nil)
		must.OK(t, err)
		c.declare("limited", amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 0})
		c.declare("retried", amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 1})
		c.declare("expiring", amqp.Table{"x-expires": 2000})
		queues := []string{"expiring", "auto", "limited", "retried"}
		for _, queue := range queues {
			deliveries, err := worker.ch.Consume(queue, "", false, false, false, false, nil)
			must.OK(t, err)
			c.put(queue, "held", nil)
			worker.next(deliveries)
		}
		c.declare("wills", nil)
		must.OK(t, c.ch.QueueBind("wills", "gone", "amq.topic", false, nil))
		sensor := worker.connectWithWill()
		c.put("wills", "first", nil)
		ended := worker.ch.NotifyClose(make(chan *amqp.Error, 1))

		worker.closeCluster("test")
		why := <-ended
		c.equal("the code", why.Code, amqp.ConnectionForced)
		c.equal("the reason "+why.Reason, strings.Contains(why.Reason, api.Closed), true)
		farewell, _ := io.ReadAll(sensor)
		c.equal("the MQTT client is told", strings.Contains(string(farewell), api.Closed), true)
		time.Sleep(3 * time.Second) // longer than x-expires, and than the wait for a consumer that may reattach
		c.reopen()

		c = connect(t, home)
		must.OK(t, c.hold("retried").Reject(true)) // its one counted return is still left
		for _, queue := range queues {
			c.take(queue, "held")
		}
		c.take("wills", "first")

		// Both kinds of queue still end in their usual way.
		_, err = c.ch.Consume("auto", "last", false, false, false, false, nil)
		must.OK(t, err)
		must.OK(t, c.ch.Cancel("last", false))
		c.shows("queues/%2F/auto", "Not Found")
		c.shows("queues/%2F/expiring", "Not Found")
	})
}

// connectWithWill connects with MQTT 5, and a will to the topic "gone" that has no delay.
func (c *client) connectWithWill() net.Conn {
	conn, err := net.Dial("tcp", c.Listener("mqtt"))
	must.OK(c.t, err)
	c.t.Cleanup(func() { conn.Close() })
	must.OK(c.t, conn.SetDeadline(time.Now().Add(node.Patience)))
	rest := field("MQTT") + "\x05\xce\x00\x00\x00" + field("sensor") + "\x00" + field("gone") + field("will") + field("guest") + field("guest")
	_, err = conn.Write(append([]byte{0x10, byte(len(rest))}, rest...))
	must.OK(c.t, err)
	_, err = conn.Read(make([]byte, 1))
	must.OK(c.t, err)
	return conn
}

func TestClosed_NothingIsConfirmedAfterTheAnswer(t *testing.T) {
	onNodeAndCluster(t, func(t *testing.T, home, away *node.Node) {
		c := connect(t, home)
		c.declare("q", amqp.Table{"x-queue-type": "quorum"})
		var confirmed atomic.Int64
		var publishing sync.WaitGroup
		for _, n := range []*node.Node{home, away} {
			ch := connect(t, n).ch
			publishing.Go(func() {
				for {
					confirm, err := ch.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{DeliveryMode: 2})
					if err != nil || !confirm.Wait() {
						return
					}
					confirmed.Add(1)
				}
			})
		}
		must.Eventually(t, "traffic", func() bool { return confirmed.Load() > 50 })
		c.closeCluster("")
		file := c.backup()
		publishing.Wait()

		other := connect(t, amqpd.Start(t))
		other.run(0, "restore", file)
		c.equal("the restored cluster", other.closure(), api.Closure{})
		q, err := other.ch.QueueDeclarePassive("q", true, false, false, false, nil)
		must.OK(t, err)
		if int64(q.Messages) < confirmed.Load() {
			t.Fatalf("the backup has %d messages, but %d were confirmed", q.Messages, confirmed.Load())
		}
	})
}

func TestClosed_RefusesMessagesButCanBeRestored(t *testing.T) {
	onNodeAndCluster(t, func(t *testing.T, home, away *node.Node) {
		c, other := connect(t, home), connect(t, away)
		for _, queue := range []string{"q", "from", "to"} {
			c.declare(queue, nil)
		}
		c.put("q", "saved", nil)
		c.shovel("s", "amqp://", "from", "to")
		file := c.backup()
		c.put("q", "later", nil)

		c.closeCluster("first")
		first := c.closure()
		other.closeCluster("second")
		c.equal("the state", c.closure(), api.Closure{Closed: true, Reason: "second", User: "guest", Since: first.Since})
		other.refusesClients()
		other.answers(http.StatusOK, "ok", http.MethodGet, inService+"?closed=ok", "")
		other.shows("shovels", api.Closed)
		for path, body := range map[string]string{
			"exchanges/%2F/amq.default/publish": `{"routing_key":"q","payload":"x","payload_encoding":"string","properties":{}}`,
			"queues/%2F/q/get":                  `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`,
			"queues/%2F/q/messages":             `{"action":"commit","positions":[1]}`,
		} {
			other.answers(http.StatusServiceUnavailable, api.Closed, http.MethodPost, path, body)
		}
		for _, path := range []string{"/api/definitions", "/api/global-parameters"} {
			c.equal(path+" has the record", strings.Contains(string(c.Ask(http.MethodGet, path, "")), "internal_closed"), false)
		}

		other.run(0, "restore", "--replace", "--yes", file)
		c.shows("audit?action=cluster.close", "first")
		home.Kill()
		home.Restart()
		c.refusesClients()
		c.reopen()
		c.reopen()
		c.answers(http.StatusOK, "ok", http.MethodGet, inService, "")
		c = connect(t, home)
		c.take("q", "saved")
		c.put("from", "moved", nil)
		c.equal("the shovel's message", string(c.hold("to").Body), "moved")
		c.shows("audit?action=cluster.reopen", "guest")
	})
}

func TestClosed_NodeThatWasDownComesBackClosed(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 3).Nodes
	c, late := connect(t, nodes[0]), connect(t, nodes[2])
	late.Kill()
	must.Eventually(t, "the cluster closes", func() bool { // the first requests may meet an election
		status, _ := c.Request(http.MethodPut, "/api/closed", "{}")
		return status == http.StatusNoContent
	})
	late.Restart()
	late.refusesClients()
	late.reopen()
	connect(t, late.Node)
}

// The clients must learn that they can try again: a refusal for good makes many libraries give up.
func TestClosed_RefusesOtherProtocolsForNow(t *testing.T) {
	t.Parallel()
	c := connect(t, amqpd.Start(t, withMQTT, "--stomp-listen=127.0.0.1:0"))
	session10, err := amqp10.Dial(t.Context(), "amqp://guest:guest@"+c.Listener("amqp"), nil)
	must.OK(t, err)
	defer session10.Close()
	c.closeCluster("")
	<-session10.Done()
	c.equal(fmt.Sprint(session10.Err(), " is forced"), strings.Contains(session10.Err().Error(), "amqp:connection:forced"), true)

	exchange := func(protocol, greeting string) string {
		conn, err := net.Dial("tcp", c.Listener(protocol))
		must.OK(t, err)
		defer conn.Close()
		must.OK(t, conn.SetDeadline(time.Now().Add(must.Timeout)))
		_, err = io.WriteString(conn, greeting)
		must.OK(t, err)
		must.OK(t, conn.(*net.TCPConn).CloseWrite())
		answer, _ := io.ReadAll(conn)
		return string(answer)
	}
	rest := field("MQTT") + "\x04\xc2\x00\x00" + field("sensor") + field("guest") + field("guest")
	c.equal("MQTT's server unavailable", exchange("mqtt", string([]byte{0x10, byte(len(rest))})+rest), "\x20\x02\x00\x03")
	answer := exchange("stomp", "CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest\n\n\x00")
	c.equal("STOMP's answer "+answer, strings.Contains(answer, api.Closed), true)
}

func TestClosed_OnlyThroughItsOwnRoute(t *testing.T) {
	t.Parallel()
	c := connect(t, amqpd.Start(t))
	c.answers(http.StatusBadRequest, "not_string", http.MethodPut, "closed", `{"reason":{}}`)
	c.answers(http.StatusBadRequest, "longer than", http.MethodPut, "closed", `{"reason":"`+strings.Repeat("x", api.MaxClosureReason+1)+`"}`)
	c.answers(http.StatusBadRequest, "/api/closed", http.MethodPut, "global-parameters/internal_closed", `{"value":{}}`)
	c.answers(http.StatusBadRequest, "reserved", http.MethodPost, "definitions", `{"global_parameters":[{"name":"internal_closed","value":{}}]}`)
	c.answers(http.StatusOK, `{"closed":false,"reason":"","user":"","since":null}`, http.MethodGet, "closed", "")
	c.closeCluster("")
	c.answers(http.StatusBadRequest, "/api/closed", http.MethodDelete, "global-parameters/internal_closed", "")
	c.refusesClients()
}
