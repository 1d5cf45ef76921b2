package membership

import (
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/plumbing/rollback"
	"amqpd/test/internal/faults"
	"amqpd/test/internal/mixed"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// Upgrades a cluster node by node under load.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	for _, from := range []struct {
		release string
		flags   []string // without any, the old nodes send plain text and the upgraded ones encrypt
	}{{mixed.Last, nil}, {mixed.Last, []string{"--cluster-encrypt=true"}}, {"0.2.0", []string{"--cluster-encrypt=false"}}} {
		t.Run(from.release+strings.Join(from.flags, ""), func(t *testing.T) {
			s := newScenario(t, mixed.Release(t, from.release), faults.OnLoopback[*node.Node](t, 3), 0, from.flags...)
			beforeKeys := from.release == "0.2.0"
			s.Nodes[0].Ask("PUT", "/api/queues/%2F/keyed", keyedQueue) // such a release stores the arguments unread
			for round, n := range s.Nodes {
				s.load = startLoad(s.Nodes, s.ledger, uint64(round))
				s.run(time.Second)
				n.Stop()
				n.SetBinary(amqpd)
				n.Restart()
				s.run(2 * time.Second)
				s.load.stop()
				s.audit()
				everyPair(t, s.Nodes, strconv.Itoa(round))
				if beforeKeys {
					protectionWaitsForAll(t, s.Nodes, round+1)
					keysWaitForAll(t, s.Nodes, round+1)
				}
			}
			t.Log(s.ledger)
		})
	}
}

// everyPair makes each node forward a publish, a get and an HTTP request to every other node.
func everyPair(t *testing.T, nodes []*node.Node, prefix string) {
	t.Helper()
	for i, home := range nodes {
		name := prefix + "-on-" + strconv.Itoa(i)
		queue(t, home, name)
		for _, n := range nodes {
			publish(t, n, name, "1")
			expect(t, n, name, "1")
			n.Ask("DELETE", "/api/queues/%2F/"+name+"/contents", "")
		}
		home.Ask("DELETE", "/api/queues/%2F/"+name, "")
	}
}

// protectionWaitsForAll checks that a virtual host can be protected only once all nodes are upgraded, and
// that until then definitions with the flag load without it. It also checks that the API
// tells the upgraded nodes from the others.
func protectionWaitsForAll(t *testing.T, nodes []*node.Node, upgraded int) {
	t.Helper()
	n, protect, remove := nodes[0], http.StatusBadRequest, http.StatusNoContent
	if upgraded == len(nodes) {
		protect, remove = http.StatusNoContent, http.StatusPreconditionFailed
	}
	n.Ask("POST", "/api/definitions", `{"vhosts":[{"name":"kept","metadata":{"protected_from_deletion":true}}]}`)
	if status, text := n.Request("POST", "/api/vhosts/kept/deletion/protection", ""); status != protect {
		t.Errorf("with %d nodes upgraded, protecting gives %d %s", upgraded, status, text)
	}
	if status, text := n.Request("DELETE", "/api/vhosts/kept", ""); status != remove {
		t.Errorf("with %d nodes upgraded, deleting gives %d %s", upgraded, status, text)
	}
	must.Await(t, func() (bool, any) {
		if text := string(n.Ask("GET", "/api/nodes?columns=rabbitmq_version", "")); strings.Count(text, "3.13.7") != upgraded {
			return false, "the versions are " + text
		}
		return true, nil
	})
}

const keyedQueue = `{"durable":true,"arguments":{"x-queue-type":"quorum","x-message-deduplication":true,"x-cache-ttl":600000}}`

// keysWaitForAll checks that deduplication begins only once all nodes are upgraded, and that until then every
// data directory can go back.
func keysWaitForAll(t *testing.T, nodes []*node.Node, upgraded int) {
	t.Helper()
	repeat := func(n *node.Node) {
		ch := n.Channel()
		must.OK(t, ch.Confirm(false))
		c, err := ch.PublishWithDeferredConfirm("", "keyed", false, false, amqp.Publishing{Headers: amqp.Table{"x-deduplication-header": "k"}, Body: []byte("1")})
		must.OK(t, err)
		if !c.Wait() {
			t.Fatal("a message with a key was not confirmed")
		}
		must.OK(t, ch.Close())
	}
	kept, format, declare := []string{"1", "1", "1"}, "format 2", http.StatusBadRequest
	if upgraded == len(nodes) {
		kept, format, declare = kept[:1], "format "+strconv.Itoa(rollback.Format+1), http.StatusCreated
	}
	for _, n := range nodes {
		repeat(n)
	}
	expect(t, nodes[0], "keyed", kept...)
	if status, text := nodes[0].Request("PUT", "/api/queues/%2F/keyed-too", keyedQueue); status != declare {
		t.Errorf("with %d nodes upgraded, declaring gives %d %s", upgraded, status, text)
	}
	must.Await(t, func() (bool, any) {
		for _, n := range nodes {
			if text, _ := os.ReadFile(filepath.Join(n.Data(), "FORMAT")); !strings.Contains(string(text), format) {
				return false, "a directory has " + string(text)
			}
		}
		return true, nil
	})
}
