package membership

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

// defaultReplicated is the number of replicated queues if MANY_COPIED is not set.
const defaultReplicated = 2000

// Kills a node that is the Raft leader and leads many replicated queues. All queues must accept
// messages again and keep those that they had.
func TestFailover(t *testing.T) { failOver(t, "classic") }

// The same with streams.
func TestFailover_Streams(t *testing.T) { failOver(t, "stream") }

func failOver(t *testing.T, kind string) {
	t.Parallel()
	total := int(node.Setting(t, "MANY_COPIED", defaultReplicated))
	nodes := amqpd.StartCluster(t, 3).Nodes
	awaitVotes(t, nodes)
	nodes[0].Ask(http.MethodPut, "/api/policies/%2F/ha", `{"pattern":"","definition":{"ha-mode":"all"},"apply-to":"queues"}`)
	first := leaderOf(t, nodes)
	leader, others := nodes[first], slices.Delete(slices.Clone(nodes), first, first+1)
	var names []string
	for i := range total {
		names = append(names, fmt.Sprint("copied.", i))
	}
	began := time.Now()
	leader.DeclareQueuesOfType(kind, names)
	must.Await(t, func() (bool, any) { return allInSync(t, leader, total) })
	t.Logf("%d queues: declared, with replicas in sync, after %v", total, time.Since(began))
	publishAll(t, others, names, time.Now())
	logUsage(t, "before", nodes)

	leader.Kill()
	killed := time.Now()
	waits := publishAll(t, others, names, killed)
	slices.Sort(waits)
	at := func(percent int) time.Duration { return waits[(total*percent+99)/100-1].Round(time.Millisecond) }
	t.Logf("they take messages again %v after the node was killed (median), %v (p99), %v (all)", at(50), at(99), at(100))
	logUsage(t, "after", others)

	began = time.Now()
	leader.Restart()
	t.Logf("the node is ready again after %v", time.Since(began))
	must.Await(t, func() (bool, any) { return allInSync(t, leader, total) })
	t.Logf("its replicas are in sync after %v", time.Since(began))
	logUsage(t, "at the end", nodes)
	for _, name := range []string{names[0], names[total/2], names[total-1]} {
		q, err := leader.Channel().QueueDeclarePassive(name, true, false, false, false, nil)
		must.OK(t, err)
		if q.Messages != 2 {
			t.Errorf("%s has %d messages", name, q.Messages)
		}
	}
}

// publishAll publishes a persistent message to each queue concurrently, and returns the time from
// began to each confirm.
func publishAll(t *testing.T, nodes []*node.Node, queues []string, began time.Time) (waits []time.Duration) {
	t.Helper()
	const perChannel = 50 // a channel's confirms wait for earlier ones
	var mu sync.Mutex
	var work sync.WaitGroup
	i := 0
	for some := range slices.Chunk(queues, perChannel) {
		ch := nodes[i%len(nodes)].Channel()
		i++
		must.OK(t, ch.Confirm(false))
		work.Go(func() {
			var confirms []*amqp.DeferredConfirmation
			for _, q := range some {
				c, err := ch.PublishWithDeferredConfirm("", q, true, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(q)})
				if err != nil {
					t.Error(err)
					return
				}
				confirms = append(confirms, c)
			}
			for k, c := range confirms {
				if !c.Wait() {
					t.Errorf("a message to %s was nacked", some[k])
				}
				mu.Lock()
				waits = append(waits, time.Since(began))
				mu.Unlock()
			}
		})
	}
	work.Wait()
	if len(waits) < len(queues) {
		t.Fatalf("%d of %d queues took a message", len(waits), len(queues))
	}
	return waits
}

// allInSync reports whether each node has total replicas in sync, or describes one that has fewer.
func allInSync(t *testing.T, n *node.Node, total int) (bool, any) {
	t.Helper()
	var s struct {
		Nodes []struct {
			Name         string
			CopiesInSync int `json:"copies_in_sync"`
		}
	}
	must.OK(t, json.Unmarshal(n.Ask(http.MethodGet, "/api/cluster", ""), &s))
	for _, n := range s.Nodes {
		if n.CopiesInSync < total {
			return false, fmt.Sprintf("%s has %d replicas in sync", n.Name, n.CopiesInSync)
		}
	}
	return true, nil
}

// logUsage logs the CPU time and memory of the nodes.
func logUsage(t *testing.T, when string, nodes []*node.Node) {
	t.Helper()
	if !system.HasProc {
		return
	}
	for _, n := range nodes {
		t.Logf("%s: %v of CPU time, %d MB, %d MB at most", when, n.CPU(), n.RSS()/node.MB, n.Peak()/node.MB)
	}
}
