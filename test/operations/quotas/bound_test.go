package quotas

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/internal/native"
	"amqpd/test/node"
)

const (
	sizeLimit = "vhost-limits/%2F/max-stored-bytes"
	fitting   = 40 // messages
	sizeQuota = fitting * messageSize
)

// limited starts a node with sizeQuota, and queues that are bound to amq.fanout.
func limited(t *testing.T, queues ...string) (*node.Node, *client) {
	n := amqpd.Start(t)
	c := dial(t, n, "/")
	for _, q := range queues {
		c.declare(q, nil)
		must.OK(t, c.QueueBind(q, "", "amq.fanout", false, nil))
	}
	limit(n, sizeLimit, sizeQuota)
	return n, c
}

func (c *client) declare(queue string, arguments amqp.Table) {
	_, err := c.QueueDeclare(queue, true, false, false, false, arguments)
	must.OK(c.t, err)
}

func (c *client) put(key string, count, size int, headers amqp.Table) {
	for range count {
		must.OK(c.t, c.Publish("", key, false, false, amqp.Publishing{DeliveryMode: 2, Body: make([]byte, size), Headers: headers}))
	}
}

func expectBound(t *testing.T, n *node.Node) {
	t.Helper()
	if k := stored(t, n, "%2F"); k.Queues+k.Streams+k.Delayed > sizeQuota*5/4 {
		t.Errorf("stored under a quota of %d: %+v", sizeQuota, k)
	}
}

func TestBound_Commits(t *testing.T) {
	t.Parallel()
	n, first := limited(t, "q")
	second := dial(t, n, "/")
	for _, c := range []*client{first, second} {
		must.OK(t, c.Tx())
		c.put("q", 30, bodySize, nil)
		c.declare("q", nil) // the node has read them
	}
	must.OK(t, first.TxCommit())
	committed := make(chan error)
	go func() { committed <- second.TxCommit() }()
	second.awaitBlocked(true)
	expectBound(t, n)
	n.Ask(http.MethodDelete, "/api/queues/%2F/q/contents", "")
	second.awaitBlocked(false)
	must.OK(t, <-committed)

	closed := second.NotifyClose(make(chan *amqp.Error, 1))
	second.put("q", fitting+2, bodySize, nil)
	must.Eventually(t, "a transaction above the quota is refused", func() bool { return len(closed) > 0 })
	if e := <-closed; !strings.Contains(e.Reason, "max-stored-bytes") {
		t.Error(e)
	}
	first.put("q", 30, bodySize, nil)
	go first.TxCommit()
	first.awaitBlocked(true)
	awaitStored(t, n, kinds{Queues: 30 * messageSize})
	n.Stop()
}

func TestBound_FanOutWaitsUntilItFits(t *testing.T) {
	t.Parallel()
	n, c := limited(t, "a", "b", "c", "d")
	go c.send("amq.fanout", "", 1, sizeQuota/2-32)
	c.awaitBlocked(true)
	expectBound(t, n)
	limit(n, sizeLimit, 2*sizeQuota)
	awaitStored(t, n, kinds{Queues: 2 * sizeQuota})
}

func TestBound_CopyWaitsAndMovePasses(t *testing.T) {
	t.Parallel()
	n, c := limited(t, "a", "b", "c")
	c.send("", "a", fitting, bodySize)
	transfer := func(from, action, to, want string) {
		n.Ask(http.MethodPost, "/api/queues/%2F/"+from+"/transfers", `{"action":"`+action+`","destination":{"queue":"`+to+`"}}`)
		must.Eventually(t, want, func() bool { return strings.Contains(string(n.Ask(http.MethodGet, "/api/transfers", "")), want) })
	}
	transfer("a", "move", "b", `"done"`)
	transfer("b", "copy", "c", "max-stored-bytes")
	expectBound(t, n)
	limit(n, sizeLimit, 9*sizeQuota)
	awaitStored(t, n, kinds{Queues: 2 * sizeQuota})
}

func TestBound_DeadLettersWaitAndAllArrive(t *testing.T) {
	t.Parallel()
	n, c := limited(t, "a", "b", "c")
	c.declare("source", amqp.Table{"x-dead-letter-exchange": "amq.fanout"})
	c.send("", "source", fitting, bodySize)
	n.Ask(http.MethodPut, "/api/policies/%2F/none", `{"pattern":"source","definition":{"max-length":0}}`)
	n.AwaitLog("dead letters wait")
	expectBound(t, n)
	arrived := 0
	must.Eventually(t, "consumers get all copies", func() bool {
		for _, q := range []string{"a", "b", "c"} {
			if _, ok, _ := c.Get(q, true); ok {
				arrived++
			}
		}
		return arrived == 3*fitting
	})
	awaitStored(t, n, kinds{})
}

func TestBound_FirehoseAndHistory(t *testing.T) {
	t.Parallel()
	n, c := limited(t, "q", "traces")
	must.OK(t, c.ExchangeDeclare("recent", "x-recent-history", true, false, false, false, nil))
	must.OK(t, c.QueueBind("traces", "#", "amq.rabbitmq.trace", false, nil))
	c.send("recent", "", 15, bodySize)
	for i := range 5 {
		must.OK(t, c.QueueBind("q", strconv.Itoa(i), "recent", false, nil))
	}
	n.AwaitLog("did not get a message of an exchange's history")
	n.Ask(http.MethodPut, "/api/vhosts/%2F", `{"tracing":true}`)
	for range fitting {
		d, _, err := c.Get("q", false)
		must.OK(t, err)
		must.OK(t, d.Reject(true))
	}
	n.AwaitLog("did not get a message of the firehose")
	expectBound(t, n)
}

func TestBound_HeadersCountAfterARestart(t *testing.T) {
	t.Parallel()
	n, c := limited(t, "q")
	c.put("q", 20, 0, amqp.Table{"h": make([]byte, bodySize)})
	c.declare("q", nil)
	before := stored(t, n, "%2F")
	if before.Queues < 19*bodySize {
		t.Fatalf("stored: %+v", before)
	}
	n.Stop()
	n.Restart()
	awaitStored(t, n, before)
}

func TestFull_DecisionsPass(t *testing.T) {
	t.Parallel()
	n, c := limited(t)
	c.declare("q", amqp.Table{"x-prepared-messages": true})
	for _, id := range []string{"plain", "http", "amqp10", "tx", "kept"} {
		c.put("q", 1, bodySize, amqp.Table{"x-prepare": id})
	}
	awaitStored(t, n, kinds{Queues: 5 * messageSize})
	limit(n, sizeLimit, 1)
	n.Ask(http.MethodPost, "/api/exchanges/%2F/amq.default/publish",
		`{"properties":{"headers":{"x-rollback":"http"}},"routing_key":"q","payload":"","payload_encoding":"string"}`)
	const properties, data = "\x00\x53\x74\xc1\x15\x02\xa1\x0ax-rollback\xa1\x06amqp10", "\x00\x53\x75\xa0\x00"
	native.Put(t, n.Addr, "/queues/q", []byte(properties+data))
	tx := dial(t, n, "/")
	must.OK(t, tx.Tx())
	tx.put("q", 1, 0, amqp.Table{"x-rollback": "tx"})
	go tx.TxCommit()
	c.put("q", 1, 10, amqp.Table{"x-rollback": "plain"})
	c.put("q", 1, 10, nil)
	c.awaitBlocked(true)
	awaitStored(t, n, kinds{Queues: messageSize})
}

// A shovel is a worker with two connections, whose results are as large as its jobs. The producer gets none of its reserve.
func TestFull_WorkerWithTwoConnectionsPasses(t *testing.T) {
	t.Parallel()
	n, c := limited(t, "jobs", "results")
	c.send("", "jobs", fitting, bodySize)
	limit(n, sizeLimit, sizeQuota*3/4)
	c.put("jobs", 1, bodySize, nil)
	c.awaitBlocked(true)
	n.Ask(http.MethodPut, "/api/parameters/shovel/%2F/work", `{"value":{"src-uri":"amqp://","src-queue":"jobs","dest-uri":"amqp://","dest-queue":"results"}}`)
	observer := dial(t, n, "/")
	must.Eventually(t, "all jobs are done", func() bool {
		q, err := observer.QueueDeclarePassive("results", true, false, false, false, nil)
		return err == nil && q.Messages == fitting
	})
	awaitStored(t, n, kinds{Queues: sizeQuota})
}
