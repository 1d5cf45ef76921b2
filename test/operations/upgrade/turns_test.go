package upgrade

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/mixed"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// The last release stores these arguments and ignores them.
var turnArguments = map[string]amqp.Table{"slow": {"x-max-delivery-rate": "1/h"}, "fair": {"x-fair-by": "correlation_id"}}

func declareWithTurns(t *testing.T, n *node.Node) {
	t.Helper()
	for name, arguments := range turnArguments {
		_, err := n.Channel().QueueDeclare(name, true, false, false, false, arguments)
		must.OK(t, err)
	}
}

// passKeyed publishes a1, a2 and b1, whose first letters are their keys, and returns what basic.get then finds.
func passKeyed(t *testing.T, n *node.Node, queue string) string {
	t.Helper()
	ch := n.Channel()
	must.OK(t, ch.Confirm(false))
	_, err := ch.QueuePurge(queue, false)
	must.OK(t, err)
	for _, body := range []string{"a1", "a2", "b1"} {
		confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{DeliveryMode: 2, CorrelationId: body[:1], Body: []byte(body)})
		must.OK(t, err)
		must.Equal(t, confirm.Wait(), true)
	}
	var got []string
	for {
		d, found, err := ch.Get(queue, true)
		must.OK(t, err)
		if !found {
			must.OK(t, ch.Close())
			return strings.Join(got, " ")
		}
		got = append(got, string(d.Body))
	}
}

// turnsAreOff checks that the queues of turnArguments are plain, and that new settings are refused for a reason.
func turnsAreOff(t *testing.T, n *node.Node, reason string) {
	t.Helper()
	declareWithTurns(t, n) // applications go on declaring the queues that exist
	for name, arguments := range turnArguments {
		must.Equal(t, passKeyed(t, n, name), "a1 a2 b1")
		n.Shows("/api/queues/%2F/"+name, "has no effect, because an upgrade is not final")
		_, err := n.Channel().QueueDeclare("new", true, false, false, false, arguments)
		if err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("a declare with %v: %v", arguments, err)
		}
	}
	for _, kind := range []string{"policies", "operator-policies"} {
		status, text := n.Request(http.MethodPut, "/api/"+kind+"/%2F/p", `{"pattern":"^new$","definition":{"fair-by":"tenant"}}`)
		if status != http.StatusBadRequest || !strings.Contains(string(text), reason) {
			t.Errorf("%s: %d %s", kind, status, text)
		}
	}
}

func turnsComeOn(t *testing.T, n *node.Node) {
	t.Helper()
	must.Eventually(t, "the keys take turns", func() bool { return passKeyed(t, n, "fair") == "a1 b1 a2" })
	must.Eventually(t, "the rate holds", func() bool { return passKeyed(t, n, "slow") == "" })
	n.Ask(http.MethodPut, "/api/policies/%2F/p", `{"pattern":"^new$","definition":{"fair-by":"tenant"}}`)
}

func TestTurnsWaitForAHeldUpgrade(t *testing.T) {
	t.Parallel()
	definitions := filepath.Join(t.TempDir(), "definitions.json")
	must.OK(t, os.WriteFile(definitions, []byte(`{"policies":[{"vhost":"/","name":"loaded","pattern":"^loaded$","definition":{"max-delivery-rate":"1/s"}}]}`), 0o600))
	release := mixed.Release(t)
	n := release.Start(t)
	declareWithTurns(t, n)
	restart := func(binary *node.Binary, flags ...string) {
		n.Stop()
		n.SetBinary(binary)
		n.SetFlags(flags...)
		n.Restart()
	}
	restart(amqpd, holdUpgrade, "--definitions", definitions)
	n.Ask(http.MethodGet, "/api/policies/%2F/loaded", "")
	turnsAreOff(t, n, "is held: run amqpd ctl finalize_upgrade")

	restart(release)
	must.Equal(t, passKeyed(t, n, "fair"), "a1 a2 b1")

	restart(amqpd, holdUpgrade)
	n.Ask(http.MethodPost, "/api/upgrade/finalize", "")
	turnsComeOn(t, n)
}

func TestMixedVersions_TurnsWaitForTheLastNode(t *testing.T) {
	t.Parallel()
	nodes := mixed.Release(t).StartCluster(t, 2).Nodes
	declareWithTurns(t, nodes[0])
	upgrade := func(n *node.Node) {
		n.Stop()
		n.SetBinary(amqpd)
		n.Restart()
	}
	upgrade(nodes[0])
	turnsAreOff(t, nodes[0], "nodes still run "+mixed.Last+": upgrade amqpd@n2")
	upgrade(nodes[1])
	turnsComeOn(t, nodes[0])
}
