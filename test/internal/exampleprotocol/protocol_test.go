package exampleprotocol

import (
	"bufio"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"amqpd/internal/broker"
	"amqpd/test/node/memcluster"

	amqp "github.com/rabbitmq/amqp091-go"
)

type client struct {
	t     *testing.T
	conn  net.Conn
	lines *bufio.Reader
}

func dial(w *memcluster.Cluster, node int) *client {
	w.T.Helper()
	address := memcluster.Host(node) + ":7000"
	if l, err := w.Network.Host(memcluster.Host(node)).Listen(address); err == nil { // the node's first client
		go func() { _ = w.Brokers[node].ServeProtocol(l, Protocol) }()
	}
	conn, err := w.Network.Host("10.0.1.2").Dial(w.T.Context(), address)
	w.Must(err)
	w.AtEnd(func() { _ = conn.Close() })
	return &client{t: w.T, conn: conn, lines: bufio.NewReader(conn)}
}

func login(w *memcluster.Cluster, node int) *client {
	w.T.Helper()
	c := dial(w, node)
	c.say("login guest guest")
	c.expect("welcome")
	return c
}

func (c *client) say(lines ...string) {
	c.t.Helper()
	if _, err := fmt.Fprintln(c.conn, strings.Join(lines, "\n")); err != nil {
		c.t.Fatal(err)
	}
}

func (c *client) expect(lines ...string) {
	c.t.Helper()
	for _, want := range lines {
		_ = c.conn.SetReadDeadline(time.Now().Add(time.Minute))
		if got, err := c.lines.ReadString('\n'); err != nil || got != want+"\n" {
			c.t.Fatalf("got %.100q, %v; want %.100q", got, err, want)
		}
	}
}

// declare creates the durable queue "q" on a node, and returns the AMQP channel that did it.
func declare(w *memcluster.Cluster, node int) *amqp.Channel {
	ch := w.Dial(node)
	_, err := ch.QueueDeclare("q", true, false, false, false, nil)
	w.Must(err)
	return ch
}

// depth returns the number of ready and unacknowledged messages in "q", wherever its leader is.
func depth(w *memcluster.Cluster, nodes ...int) (n int) {
	for _, node := range nodes {
		if q, ok := w.Brokers[node].Queue("/", "q"); ok && q.Node == memcluster.Name(node) {
			n += q.Ready + q.Unacked
		}
	}
	return n
}

func TestFailover(t *testing.T) {
	memcluster.Run(t, 3, func(w *memcluster.Cluster) {
		w.Mirror()
		declare(w, 0)
		definitions := w.Brokers[0].Definitions
		q, _ := definitions().Queue("/", "q")
		w.Eventually("all replicas are in sync", func() bool {
			p, _ := definitions().Placement(q.ID)
			return p.InSync.Len() == 3
		})

		large := strings.Repeat("x", 600<<10) // more than an AMQP frame, and than a read buffer
		c := login(w, 2)
		c.say("send q first", "send q "+large)
		c.expect("confirmed 1", "confirmed 2")
		c.say("subscribe q")
		c.expect("subscribed q", "message 1 false first", "message 2 false "+large)
		c.say("ack 2")
		w.Eventually("the ack reaches the leader", func() bool { return depth(w, 0) == 1 })
		w.Pass(time.Second)

		w.CutOff(0)
		publisher := login(w, 1)
		publisher.say("send q after")
		publisher.expect("confirmed 1")
		c.expect("message 3 false after")
		if n := depth(w, 1, 2); n != 2 {
			t.Fatalf("the new leader has %d messages, want 2", n)
		}
		c.say("ack 1", "ack 3")
		w.Eventually("the acks reach the new leader", func() bool { return depth(w, 1, 2) == 0 })
	})
}

func TestMessagesCrossProtocols(t *testing.T) {
	memcluster.Run(t, 2, func(w *memcluster.Cluster) {
		ch, c := declare(w, 0), login(w, 1)
		c.say("send q from toy")
		c.expect("confirmed 1")
		if d, ok, err := ch.Get("q", true); err != nil || !ok || string(d.Body) != "from toy" || d.DeliveryMode != amqp.Persistent {
			t.Fatalf("got %+v, %t, %v", d, ok, err)
		}
		c.say("subscribe q")
		c.expect("subscribed q")
		w.Must(ch.Publish("", "q", false, false, amqp.Publishing{Body: []byte("from amqp")}))
		c.expect("message 1 false from amqp")
		_, err := ch.QueueDelete("q", false, false, false)
		w.Must(err)
		c.expect("cancelled q")
	})
}

func TestOperatorsSeeAndCloseTheConnection(t *testing.T) {
	memcluster.Run(t, 1, func(w *memcluster.Cluster) {
		b := w.Brokers[0]
		refused := dial(w, 0)
		refused.say("login guest wrong")
		refused.expect("error 403 Login was refused using authentication mechanism PLAIN. For details see the broker logfile.")
		c := login(w, 0)

		var views []broker.ConnectionView
		b.EachConnection(func(v *broker.ConnectionView) bool { views = append(views, *v); return true })
		if len(views) != 1 || views[0].Protocol != "Toy 1" || views[0].User != "guest" || views[0].Channels != 1 {
			t.Fatalf("connections: %+v", views)
		}
		if want := (broker.LoginCounts{Protocol: "toy", Succeeded: 1, Failed: 1}); !slices.Contains(b.Logins(), want) {
			t.Errorf("logins: %+v", b.Logins())
		}
		if !slices.ContainsFunc(b.Listeners(), func(l broker.Listener) bool { return l.Protocol == "toy" && l.Port == 7000 }) {
			t.Errorf("listeners: %+v", b.Listeners())
		}
		if !strings.Contains(w.Log(0), "via=toy") {
			t.Errorf("the audit log does not name the protocol:\n%s", w.Log(0))
		}
		b.CloseConnection(views[0].Name, "maintenance")
		c.expect("error 320 maintenance")
	})
}

func TestAlarmBlocksPublishers(t *testing.T) {
	memcluster.Run(t, 1, func(w *memcluster.Cluster) {
		declare(w, 0)
		c := login(w, 0)
		w.Brokers[0].SetAlarm(broker.AlarmMemory, true)
		c.say("send q held")
		if w.Pass(10 * time.Second); depth(w, 0) != 0 {
			t.Fatal("a message was published during the alarm")
		}
		w.Brokers[0].SetAlarm(broker.AlarmMemory, false)
		c.expect("confirmed 1")
	})
}

func TestErrorsCloseOnlyTheirConnection(t *testing.T) {
	memcluster.Run(t, 1, func(w *memcluster.Cluster) {
		for command, want := range map[string]string{
			"subscribe none":               "error 404 no queue 'none' in vhost '/'",
			"ack 7":                        "error 406 unknown delivery tag 7",
			"dance":                        "error 502 invalid command",
			strings.Repeat("x", maxLine+1): "error 501 line too long",
		} {
			c := login(w, 0)
			c.say(command)
			c.expect(want)
		}
	})
}
