package migrate

import (
	"strings"
	"testing"

	"amqpd/test/node"
)

// operatorPolicy sets an operator policy for all queues through the control socket, which no setting restricts.
func operatorPolicy(t *testing.T, n *node.Node, vhost, definition string) {
	t.Helper()
	out, code := amqpd.Run(t, "ctl", "--data-dir", n.Data(), "set_operator_policy", "-p", vhost, "host", ".*", definition)
	if code != 0 {
		t.Fatal(out)
	}
}

func TestWayBack_LockedOperatorPolicies(t *testing.T) {
	host := amqpd.Start(t, "--sync", "os", "--http-no-operator-policy-changes")
	w := startWayBack(t, "amqp://guest:guest@"+host.Addr, "http://guest:guest@"+host.HTTP).wayBack(t)
	w.here.fill("q", false, nil, numbered(20))
	w.here.policy("operator-policies", "own", 0, object{"message-ttl": 3_600_000})

	operatorPolicy(t, host, w.there.vhost, `{"message-ttl":7200000}`)
	for _, flags := range [][]string{dryRun, nil} {
		w.expect(exitLeft, flags, "operator policy 'host' on the target could drop the record of its progress")
	}
	operatorPolicy(t, host, w.there.vhost, `{"max-length":1000}`)
	for _, flags := range [][]string{dryRun, nil} {
		w.expect(0, flags, "operator policy 'own' in vhost '"+w.here.vhost+"' is left out", "20 messages.")
	}
	w.holds(nil, numbered(20))
	w.awaitCleanUp()
}

// The command reaches a node that requires a PROXY header in both directions, through its socket and with --url. With --url
// the node's lock on operator policies applies too.
func TestProxyProtocol(t *testing.T) {
	t.Setenv("MIGRATE_FROM", "")
	n := startNodes(t, "--proxy-protocol", "--http-no-operator-policy-changes")
	p := n.pair(t)
	p.source.fill("q", false, nil, numbered(20))
	for _, flags := range [][]string{nil, {"--url", p.target.api}} {
		for _, p.flag = range []string{"--from", "--to"} {
			p.expect(0, flags, "Moved 20 messages")
		}
	}
	if got := p.source.drain("q"); strings.Join(got, " ") != strings.Join(numbered(20), " ") {
		t.Errorf("the queue has %v after two round trips", got)
	}
}

// The other broker's PROXY header is its load balancer's job. Without one the command stops before the import.
func TestProxyProtocol_OnTheSource(t *testing.T) {
	source := amqpd.Start(t, "--sync", "os", "--proxy-protocol")
	p := nodes{"amqp://guest:guest@" + source.Addr, "http://guest:guest@" + source.HTTP, amqpd.Start(t, "--sync", "os")}.pair(t)
	p.source.ask("PUT", "queues/{}/q", object{"durable": true}, nil)
	p.expect(exitLeft, nil, "proxy_protocol")
	var queues []object
	p.target.ask("GET", "queues/{}", nil, &queues)
	if len(queues) > 0 {
		t.Errorf("the target has %v", queues)
	}
}
