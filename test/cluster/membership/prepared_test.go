package membership

import (
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// burst publishes a message for each number in [from, to), with the number as its body and as the value of
// header, and returns how many were nacked.
func burst(t testing.TB, n *node.Node, queue, header string, from, to int, others amqp.Table) (nacked int) {
	t.Helper()
	ch := n.Channel()
	must.OK(t, ch.Confirm(false))
	var waiting []*amqp.DeferredConfirmation
	for i := from; i < to; i++ {
		id := strconv.Itoa(i)
		headers := amqp.Table{header: id}
		for name, value := range others {
			headers[name] = value
		}
		c, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{Headers: headers, Body: []byte(id)})
		must.OK(t, err)
		waiting = append(waiting, c)
	}
	for _, c := range waiting {
		if !c.Wait() {
			nacked++
		}
	}
	must.OK(t, ch.Close())
	return nacked
}

// receive consumes from a queue until f has returned n different values.
func receive(t testing.TB, at *node.Node, queue string, n int, f func(amqp.Delivery) string) {
	t.Helper()
	ch := at.Channel()
	deliveries, err := ch.Consume(queue, "", true, false, false, false, nil)
	must.OK(t, err)
	late := time.After(time.Minute)
	for seen := map[string]bool{}; len(seen) < n; {
		select {
		case d, open := <-deliveries:
			if !open {
				t.Fatalf("the consumer of %s has ended", queue)
			}
			seen[f(d)] = true
		case <-late:
			t.Fatalf("%d of %d came from %s", len(seen), n, queue)
		}
	}
	go func() {
		for range deliveries { // the client blocks on deliveries that no one takes
		}
	}()
	must.OK(t, ch.Close())
}

// Kills the leader of queues with undecided and delayed messages, and then all nodes. The next leader asks
// about the undecided ones and no others, every decision holds, and delayed messages move on when they are
// due. BURST sets the number of messages of each sort.
func TestPreparedAndDelayed_ThroughKills(t *testing.T) {
	t.Parallel()
	n := int(node.Setting(t, "BURST", 500))
	nodes := amqpd.StartCluster(t, 3).Nodes
	awaitVotes(t, nodes)
	ch := nodes[0].Channel()
	for name, args := range map[string]amqp.Table{
		"orders":    {"x-prepared-messages": true, "x-prepare-timeout": 1000, "x-prepare-check-exchange": "", "x-prepare-check-routing-key": "questions"},
		"timer":     {"x-delayed-delivery": true, "x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "due"},
		"questions": {}, "due": {},
	} {
		args["x-queue-type"] = "quorum"
		_, err := ch.QueueDeclare(name, true, false, false, false, args)
		must.OK(t, err)
	}
	must.Await(t, func() (bool, any) { return allInSync(t, nodes[0], 4) })
	// The first n are committed, the next n rolled back, and the last n undecided.
	want := func(at *node.Node, header string, from, to, nacked int) {
		t.Helper()
		if got := burst(t, at, "orders", header, from*n, to*n, nil); got != nacked*n {
			t.Fatalf("%s: %d were nacked, want %d", header, got, nacked*n)
		}
	}
	want(nodes[1], "x-prepare", 0, 3, 0)
	want(nodes[2], "x-commit", 0, 1, 0)
	want(nodes[0], "x-rollback", 1, 2, 0)
	due := time.Now().Add(2 * time.Second).Truncate(time.Millisecond)
	if nacked := burst(t, nodes[1], "timer", "n", 0, n, amqp.Table{"x-opt-delivery-time": due.UnixMilli()}); nacked > 0 {
		t.Fatalf("%d delayed messages were nacked", nacked)
	}

	nodes[0].Kill()
	receive(t, nodes[2], "due", n, func(d amqp.Delivery) string {
		if time.Now().Before(due) {
			t.Fatalf("%s came %v early", d.Body, time.Until(due))
		}
		return string(d.Body)
	})
	_, err := nodes[1].Channel().QueuePurge("questions", false) // the old leader's
	must.OK(t, err)
	receive(t, nodes[1], "questions", n, func(d amqp.Delivery) string {
		id, _ := d.Headers["x-check"].(string)
		if i, _ := strconv.Atoi(id); i < 2*n {
			t.Fatalf("asked about %s, which is decided", id)
		}
		return id
	})
	want(nodes[1], "x-prepare", 0, 3, 1)
	want(nodes[2], "x-commit", 0, 3, 1)

	nodes[0].Restart()
	node.KillAll(nodes)
	want(nodes[0], "x-rollback", 0, 3, 2)
	next := 0
	receive(t, nodes[0], "orders", 2*n, func(d amqp.Delivery) string {
		if next == n {
			next = 2 * n
		}
		if string(d.Body) != strconv.Itoa(next) {
			t.Fatalf("got %s, want %d", d.Body, next)
		}
		next++
		return string(d.Body)
	})
	expect(t, nodes[1], "orders")
}
