package quotas

import (
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// waitingLetters returns a full node, whose queue "source" has only dead letters that wait for room in three queues.
func waitingLetters(t *testing.T) (*node.Node, *client) {
	n, c := limited(t, "a", "b", "c")
	c.declare("source", amqp.Table{"x-dead-letter-exchange": "amq.fanout"})
	c.send("", "source", fitting, bodySize)
	n.Ask(http.MethodPut, "/api/policies/%2F/none", `{"pattern":"source","definition":{"max-length":0}}`)
	n.AwaitLog("dead letters wait")
	return n, c
}

func TestWaitingLetters_OutlastTheExpiryOfTheirQueue(t *testing.T) {
	t.Parallel()
	n, c := waitingLetters(t)
	n.Ask(http.MethodPut, "/api/policies/%2F/none", `{"pattern":"source","definition":{"expires":100}}`)
	c.declare("later", amqp.Table{"x-expires": 500})
	awaitGone(t, n, "later")
	n.Ask(http.MethodDelete, "/api/"+sizeLimit, "")
	awaitGone(t, n, "source")
	expectAllIn(t, n, "a", "b", "c")
}

func TestWaitingLetters_QueueIsNotEmpty(t *testing.T) {
	t.Parallel()
	_, c := waitingLetters(t)
	_, err := c.QueueDelete("source", false, true, false)
	if err == nil || !strings.Contains(err.Error(), "not empty") {
		t.Errorf("delete with if-empty: %v", err)
	}
}

func TestWaitingLetters_OutlastTheirQueue(t *testing.T) {
	t.Parallel()
	for _, exclusive := range []bool{false, true} {
		n, c := limited(t, "a", "b", "c")
		conn, err := amqp.Dial("amqp://" + n.Addr)
		must.OK(t, err)
		ch, err := conn.Channel()
		must.OK(t, err)
		_, err = ch.QueueDeclare("source", !exclusive, false, exclusive, false, amqp.Table{"x-dead-letter-exchange": "amq.fanout"})
		must.OK(t, err)
		c.send("", "source", fitting, bodySize)
		n.Ask(http.MethodPut, "/api/policies/%2F/none", `{"pattern":"source","definition":{"max-length":0}}`)
		n.AwaitLog("dead letters wait")
		must.OK(t, conn.Close())
		if !exclusive {
			n.Ask(http.MethodDelete, "/api/queues/%2F/source", "")
		}
		for _, name := range []string{"a", "b", "c"} {
			must.Eventually(t, "all arrive in "+name, func() bool {
				q, err := c.QueueDeclarePassive(name, true, false, false, false, nil)
				return err == nil && q.Messages >= fitting
			})
		}
	}
}

func TestWaitingLetters_OutlastARestart(t *testing.T) {
	t.Parallel()
	n, _ := waitingLetters(t)
	n.Stop()
	n.Restart()
	n.Ask(http.MethodDelete, "/api/"+sizeLimit, "")
	c := dial(t, n, "/")
	c.send("", "source", 1, 0) // which applies max-length again
	for _, name := range []string{"a", "b", "c"} {
		must.Eventually(t, "all arrive in "+name, func() bool {
			q, err := c.QueueDeclarePassive(name, true, false, false, false, nil)
			return err == nil && q.Messages > fitting
		})
	}
}

func TestWaitingLetters_OutlastTheLastConsumer(t *testing.T) {
	t.Parallel()
	n, c := limited(t, "a", "b", "c")
	_, err := c.QueueDeclare("source", true, true, false, false, amqp.Table{"x-dead-letter-exchange": "amq.fanout"})
	must.OK(t, err)
	c.send("", "source", fitting, bodySize)
	deliveries, err := c.Consume("source", "only", false, false, false, false, nil)
	must.OK(t, err)
	for range fitting {
		must.OK(t, (<-deliveries).Reject(false))
	}
	must.OK(t, c.Close())
	n.Ask(http.MethodDelete, "/api/"+sizeLimit, "")
	awaitGone(t, n, "source")
	expectAllIn(t, n, "a", "b", "c")
}

func awaitGone(t *testing.T, n *node.Node, queue string) {
	must.Eventually(t, queue+" expires", func() bool {
		status, _ := n.Request(http.MethodGet, "/api/queues/%2F/"+queue, "")
		return status == http.StatusNotFound
	})
}

func expectAllIn(t *testing.T, n *node.Node, queues ...string) {
	t.Helper()
	must.Eventually(t, "no retired queue is left", func() bool {
		status, body := n.Request(http.MethodGet, "/api/queues", "")
		return status == http.StatusOK && !strings.Contains(string(body), "amq.retired.")
	})
	c := dial(t, n, "/")
	for _, name := range queues {
		q, err := c.QueueDeclarePassive(name, true, false, false, false, nil)
		if err != nil || q.Messages != fitting {
			t.Errorf("%s has %d of %d messages: %v", name, q.Messages, fitting, err)
		}
	}
}
