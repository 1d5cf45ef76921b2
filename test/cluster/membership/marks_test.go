package membership

import (
	"slices"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// overtaken is the backlog of the busy key, which one message of another key overtakes.
const overtaken = 500

var overtakingQueues = map[string]amqp.Table{
	"grouped":         {"x-group-by": "key"},
	"fair":            {"x-fair-by": "key"},
	"grouped-quorum":  {"x-group-by": "key", "x-queue-type": "quorum"},
	"fair-quorum":     {"x-fair-by": "key", "x-queue-type": "quorum"},
	"fair-mirrored":   {"x-fair-by": "key"},
	"priority-quorum": {"x-queue-type": "quorum"},
}

// overtake fills each queue, and leaves two of its messages with a client: the first and the last.
func overtake(t *testing.T, n *node.Node) *amqp.Channel {
	t.Helper()
	ch := n.Channel()
	must.OK(t, ch.Confirm(false))
	for name, arguments := range overtakingQueues {
		_, err := ch.QueueDeclare(name, true, false, false, false, arguments)
		must.OK(t, err)
		publish := func(i int, key string, priority uint8) *amqp.DeferredConfirmation {
			m := amqp.Publishing{DeliveryMode: amqp.Persistent, Priority: priority, Headers: amqp.Table{"key": key}, Body: []byte(strconv.Itoa(i))}
			confirm, err := ch.PublishWithDeferredConfirm("", name, false, false, m)
			must.OK(t, err)
			return confirm
		}
		get := func(want int) {
			d, _, err := ch.Get(name, false)
			if err != nil || string(d.Body) != strconv.Itoa(want) {
				t.Fatalf("%s: got %q and %v, want %d", name, d.Body, err, want)
			}
		}
		for i := range overtaken - 1 {
			publish(i, "busy", 0)
		}
		publish(overtaken-1, "busy", 0).Wait()
		get(0)
		publish(overtaken, "quiet", 9).Wait()
		get(overtaken)
	}
	return ch
}

// markedIn consumes a whole queue, and returns the messages that are marked as redelivered.
func markedIn(t *testing.T, n *node.Node, queue string) (marked []int) {
	t.Helper()
	deliveries, err := n.Channel().Consume(queue, "", true, false, false, false, nil)
	must.OK(t, err)
	timeout := time.After(20 * time.Second)
	for i := range overtaken + 1 {
		var d amqp.Delivery
		select {
		case d = <-deliveries:
		case <-timeout:
			t.Fatalf("%s has delivered only %d messages", queue, i)
		}
		number, err := strconv.Atoi(string(d.Body))
		must.OK(t, err)
		if d.Redelivered {
			marked = append(marked, number)
		}
	}
	slices.Sort(marked)
	return marked
}

func wantExactMarks(t *testing.T, n *node.Node) {
	t.Helper()
	for name := range overtakingQueues {
		marked := markedIn(t, n, name)
		if !slices.Equal(marked, []int{0, overtaken}) {
			t.Errorf("%s marks %d messages, of which the first are %v", name, len(marked), marked[:min(len(marked), 5)])
		}
	}
}

var withPriorities = []string{"--rabbitmq-generation", "4"}

func TestMarks_AreExactAfterCleanStops(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, withPriorities...)
	overtake(t, n)
	for range 2 {
		n.Stop()
		n.Restart()
	}
	wantExactMarks(t, n)
}

// What a clean stop has recorded must not spare a message that was delivered after the next start.
func TestMarks_CoverEveryDeliveryAfterACrash(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, withPriorities...)
	overtake(t, n)
	n.Stop()
	n.Restart()
	ch := n.Channel()
	for range 5 {
		_, _, err := ch.Get("fair", false)
		must.OK(t, err)
	}
	n.Kill()
	n.Restart()
	n.Stop()
	n.Restart()
	marked := markedIn(t, n, "fair")
	if len(marked) < 5 || !slices.Equal(marked[:4], []int{0, 1, 2, 3}) {
		t.Errorf("the marked messages are %v", marked)
	}
}

func TestMarks_AreExactInACluster(t *testing.T) {
	t.Parallel()
	scenarios := map[string]func(t *testing.T, nodes []*node.Node){
		"a drain": func(t *testing.T, nodes []*node.Node) {
			out, code := amqpd.Run(t, "rabbitmq-upgrade", "--data-dir", nodes[0].Data(), "drain", "--move-queues")
			if code != 0 {
				t.Fatal(out)
			}
		},
		"a rolling restart": func(_ *testing.T, nodes []*node.Node) {
			for _, n := range nodes {
				n.Stop()
				n.Restart()
				awaitOvertakingReplicas(n)
			}
		},
		"a restart of all nodes": func(_ *testing.T, nodes []*node.Node) {
			nodes[0].Stop()
			for _, name := range replicatedOvertaking {
				nodes[1].Shows("/api/queues/%2F/"+name+"?columns=copies", `"node":"amqpd@n1"[^}]*"in_sync":false`)
			}
			// A node that is left alone may never learn that the queues have failed over to it, so it gets them while it has a majority.
			for _, name := range replicatedOvertaking {
				nodes[2].Ask("POST", "/api/queues/%2F/"+name+"/actions", `{"action":"lead","node":"amqpd@n3"}`)
				nodes[2].Shows("/api/queues/%2F/"+name+"?columns=node,messages", `"node":"amqpd@n3"`, `"messages":501`)
			}
			nodes[1].Stop()
			nodes[2].Stop()
			// Only the node that has stopped last knows what was delivered last. The second would take its queues if it came first.
			nodes[2].Launch()
			nodes[0].Restart()
			nodes[2].AwaitReady()
			nodes[1].Restart()
		},
	}
	for name, scenario := range scenarios {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := amqpd.StartCluster(t, 3, withPriorities...).Nodes
			nodes[0].Ask("PUT", "/api/policies/%2F/ha", `{"pattern":"-mirrored$","definition":{"ha-mode":"all","ha-sync-mode":"automatic"}}`)
			holder := overtake(t, nodes[0])
			awaitOvertakingReplicas(nodes[0])
			scenario(t, nodes)
			_ = holder.Close() // a stop has closed the channel already
			wantExactMarks(t, nodes[1])
		})
	}
}

var replicatedOvertaking = []string{"fair-mirrored", "fair-quorum", "grouped-quorum", "priority-quorum"}

func awaitOvertakingReplicas(n *node.Node) {
	for _, name := range replicatedOvertaking {
		n.Shows("/api/queues/%2F/"+name+"?columns=copies", `("in_sync":true.*){3}`)
	}
}
