package incidents

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

const guest = "guest:guest"

// The queues, the workers and the reader of the findings each have their own node.
func TestPoison_IsFoundOnAnyNode(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 3).Nodes
	fill(t, nodes[0], "classic", 200)
	fill(t, nodes[0], "quorum", 5)
	keepRunning(t, guest, nodes[1:2], worker("classic", 10, func(d *amqp.Delivery) error {
		if string(d.Body) == "3" {
			return errors.New("crash")
		}
		return d.Ack(false)
	}))
	keepRunning(t, guest, nodes[1:2], worker("quorum", 1, func(d *amqp.Delivery) error {
		time.Sleep(50 * time.Millisecond)
		return d.Nack(false, true)
	}))
	await(t, nodes[2], "redelivery classic: .*connection ends.*“guest”")
	all := await(t, nodes[2], "redelivery quorum: .*requeues it")
	lags := func(f *finding) bool { return f.Kind == "replicas_behind" } // true on an overloaded machine, and no cause of the loop
	if slices.ContainsFunc(all, func(f *finding) bool { return f.Subject == "queue" && f.Kind != "redelivery" && !lags(f) }) {
		t.Errorf("a second cause is named: %v", all)
	}
}

func TestOldPassword_StandsBesideTheIdleQueue(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	n.Ask(http.MethodPut, "/api/users/billing", `{"password": "old", "tags": ""}`)
	n.Ask(http.MethodPut, "/api/permissions/%2F/billing", `{"configure": "", "write": "", "read": ".*"}`)
	fill(t, n, "classic", 2000)
	keepRunning(t, "billing:old", []*node.Node{n}, worker("classic", 1, diligent))
	n.Shows("/api/queues/%2F/classic", `"consumers":1`)
	n.Ask(http.MethodPut, "/api/users/billing", `{"password": "new", "tags": ""}`)
	n.Ask(http.MethodDelete, "/api/connections/username/billing", "")
	await(t, n, "no_consumers classic: .*last consumer had the user “billing”.*“billing”.*(?i:refused)")
}

func TestMaintenance_BlamesNoClient(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 3).Nodes
	nodes[0].Ask(http.MethodPut, "/api/policies/%2F/ha", `{"pattern": "^classic$", "definition": {"ha-mode": "all"}}`)
	queues := []string{"classic", "quorum"}
	var jobs atomic.Int64
	deploy := func(i int) (stop func()) {
		return keepRunning(t, guest, slices.Concat(nodes[i%3:], nodes[:i%3]), worker(queues[i%2], 50, func(d *amqp.Delivery) error {
			jobs.Add(1)
			return diligent(d)
		}))
	}
	// watch reads the findings until the workers have done more jobs.
	watch := func(phase string, n *node.Node, more int64) {
		goal := jobs.Load() + more
		must.Await(t, func() (bool, any) {
			for _, f := range findingsOf(t, n) {
				if blames(f) {
					t.Fatalf("%s: %v", phase, f)
				}
			}
			time.Sleep(200 * time.Millisecond)
			return jobs.Load() >= goal, "more jobs after " + phase
		})
	}
	awaitSync := func(n *node.Node) {
		for _, q := range queues {
			n.Shows("/api/queues/%2F/"+q+"?columns=copies", `("running":true,"in_sync":true.*){3}`)
		}
	}
	for _, q := range queues {
		fill(t, nodes[0], q, 10_000)
	}
	var workers []func()
	for i := range 12 {
		workers = append(workers, deploy(i))
	}
	for i, stop := range workers {
		watch("a deployment", nodes[i%3], 30)
		stop()
		deploy(i)
	}
	awaitSync(nodes[0])
	nodes[0].Kill()
	watch("a failover", nodes[1], 900)
	nodes[0].Restart()
	awaitSync(nodes[1])
	for i, n := range nodes {
		other := nodes[(i+1)%3]
		n.Stop()
		watch("a stop", other, 120)
		n.Restart()
		watch("a restart", n, 120)
		awaitSync(other)
	}
}

// blames reports whether a finding holds something against a client.
func blames(f *finding) bool {
	return f.Subject == "client" && f.Severity != "info" || strings.Contains(f.Advice, "Add consumers") ||
		slices.Contains([]string{"redelivery", "stuck", "held", "slow_consumer"}, f.Kind)
}
