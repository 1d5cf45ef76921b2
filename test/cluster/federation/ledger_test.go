package federation

import (
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/faults"
	"amqpd/test/internal/ledger"
	"amqpd/test/internal/must"
	"amqpd/test/internal/proxy"
	"amqpd/test/node"
)

const (
	ledgerPrefetch = 20
	perRound       = 10 * ledgerPrefetch
)

var withPrefetch = fmt.Sprintf(`,"prefetch-count":%d`, ledgerPrefetch)

// traffic publishes numbered messages to the exchange x upstream, and checks that the queue q downstream gets them all.
type traffic struct {
	t *testing.T
	*ledger.Ledger
}

func newTraffic(t *testing.T) *traffic { return &traffic{t, ledger.New(t.Errorf, 0)} }

// send publishes persistent messages, and waits for their confirms.
func (l *traffic) send(up site, n int) {
	l.t.Helper()
	ch := up.Channel()
	defer ch.Close()
	must.OK(l.t, ch.Confirm(false))
	var confirms []*amqp.DeferredConfirmation
	first := l.Totals().Sent
	for i := range n {
		l.Sent(ledger.Message{Queue: "q", Number: first + i})
		c, err := ch.PublishWithDeferredConfirm("x", "k", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: fmt.Append(nil, first+i)})
		must.OK(l.t, err)
		confirms = append(confirms, c)
	}
	for i, c := range confirms {
		if !c.Wait() {
			l.t.Fatal("a publish was not confirmed")
		}
		l.Answered(ledger.Message{Queue: "q", Number: first + i}, true)
	}
}

// audit consumes until every message has arrived, and then one more that it sends, which is behind any duplicate.
// The test fails if more than most are doubled.
func (l *traffic) audit(fault string, up, down site, most int) {
	l.t.Helper()
	ch, before := down.Channel(), l.Totals().Doubled
	deliveries := consume(l.t, ch, 0)
	for more := range 2 {
		l.send(up, more)
		for l.Missing("q") > 0 {
			d := receive(l.t, deliveries)
			l.Settled(ledger.Parse("q", string(d.Body)))
			must.OK(l.t, d.Ack(false))
		}
	}
	down.await(func(a activity) bool { return a.Counters.Pending == 0 })
	must.OK(l.t, ch.Close())
	doubled := l.Totals().Doubled - before
	l.t.Logf("%s: %d doubled", fault, doubled)
	if doubled > most {
		l.t.Errorf("%s: more than %d are doubled", fault, most)
	}
}

// synced waits until the upstream has handled all acknowledgements. The confirm of a later message implies that it has stored them.
func (l *traffic) synced(up site, queue string) {
	l.t.Helper()
	must.Await(l.t, func() (bool, any) {
		q := get[struct{ Messages int }](up, "/api/queues/%2F/"+url.PathEscape(queue))
		return q.Messages == 0, q
	})
}

// Each fault hits a link that has forwarded a whole prefetch, whose acknowledgements have not reached the upstream.
func TestLedger_TwoNodes(t *testing.T) {
	t.Parallel()
	for federated, source := range map[string]string{"x": backlog, "q": "q"} {
		t.Run(federated, func(t *testing.T) {
			t.Parallel()
			up, down := start(t, "up"), start(t, "down")
			wire, l := proxy.New(t, up.Addr), newTraffic(t)
			if down.subscribe("q", "k", nil); source == "q" {
				up.subscribe("q", "k", nil)
			}
			down.upstream("u", wire.URI(), withPrefetch)
			down.federate("^" + federated + "$")
			kinds := []struct {
				name string
				do   func()
			}{
				{"the link is cut", func() {}},
				{"the downstream is killed", func() { down.Kill(); wire.Redirect(up.Addr); down.Restart() }},
				{"the upstream is killed", func() { up.Kill(); up.Restart() }},
				{"the downstream blocks publishers", func() {
					down.alarm(true)
					wire.Redirect(up.Addr)
					down.await(blocked)
					down.alarm(false)
				}},
				{"the downstream is full", func() {
					down.Ask("PUT", "/api/operator-policies/%2F/full", `{"pattern":"^q$","definition":{"max-length":1,"overflow":"reject-publish"}}`)
					wire.Redirect(up.Addr)
					down.await(blocked)
					down.Ask("DELETE", "/api/operator-policies/%2F/full", "")
				}},
			}
			if source == "q" {
				kinds = kinds[:4] // a queue link fetches nothing for a queue that has messages
			}
			for round := range int(node.Setting(t, "FEDERATION_FAULTS", uint64(len(kinds)))) {
				fault := kinds[round%len(kinds)]
				down.running(1)
				l.synced(up, source)
				far, local := up.Channel(), down.Channel()
				if source == "q" { // it takes the messages without acknowledging them
					consume(t, local, 0)
				}
				must.Await(t, func() (bool, any) { q := inspect(t, far, source); return q.Consumers == 1, q })
				before := get[[]activity](down, "/api/links")[0].Counters.Forwarded
				wire.DropRequests()
				l.send(up, perRound)
				down.await(func(a activity) bool { return a.Counters.Forwarded == before+ledgerPrefetch })
				fault.do()
				if wire.Dropping() {
					wire.Redirect(up.Addr)
				}
				local.Close()
				l.audit(fault.name, up, down, ledgerPrefetch)
			}
		})
	}
}

// cluster is three nodes with the replicated queue q, which federate from a single node.
type cluster struct {
	*faults.Cluster[site]
	t *testing.T
}

func newCluster(t *testing.T, on *faults.Cluster[site]) cluster {
	c := cluster{on, t}
	for _, n := range binary.StartClusterOn(t, c.Hosts, "--loopback-users", "none").Nodes {
		c.Nodes = append(c.Nodes, site{Node: n, t: t})
	}
	c.Nodes[0].rename("down")
	c.Nodes[0].subscribe("q", "k", amqp.Table{"x-queue-type": "quorum"})
	return c
}

// owner waits until the nodes, except the one with the given index, agree that another runs the only link.
func (c cluster) owner(except int) (at int) {
	c.t.Helper()
	must.Await(c.t, func() (bool, any) {
		var rows []status
		for i, s := range c.Nodes {
			if i != except {
				rows = append(rows, s.links()...)
			}
		}
		if rows = slices.Compact(rows); len(rows) != 1 || rows[0].Status != "running" {
			return false, rows
		}
		_, err := fmt.Sscanf(rows[0].Node, "amqpd@n%d", &at)
		at--
		return err == nil && at != except, rows
	})
	return at
}

// whole waits until q has all its replicas, and returns the index of the link's node.
func (c cluster) whole() int {
	c.t.Helper()
	for _, s := range c.Nodes {
		must.Await(c.t, func() (bool, any) {
			code, text := s.Request("GET", "/api/health/checks/node-is-quorum-critical", "")
			return code == 200, string(text)
		})
	}
	return c.owner(-1)
}

// metric reports whether a node's own metrics have a line that begins and ends like this.
func (s site) metric(name, value string) bool {
	return slices.ContainsFunc(strings.Split(string(node.Ask(s.t, s.Metrics, "GET", "/metrics/per-object", "")), "\n"), func(line string) bool {
		return strings.HasPrefix(line, name) && strings.HasSuffix(line, " "+value)
	})
}

// A killed owner has forwarded a prefetch. One that is frozen or cut off gets a prefetch after it has lost the link,
// and must not publish that when it returns.
func TestLedger_OwnerFails(t *testing.T) {
	t.Parallel()
	on, kinds := faults.OnLoopback[site](t, 3), []string{"kill", "freeze"}
	long := os.Getenv("FEDERATION_FAULTS") != ""
	if long {
		on = faults.OnNetwork[site](t, 3)
	}
	if on.Network != nil {
		kinds = append(kinds, "partition")
	}
	up, c, l := start(t, "up"), newCluster(t, on), newTraffic(t)
	wire := proxy.Options{Host: c.Outside}.New(t, up.Addr)
	c.Nodes[0].upstream("u", wire.URI()+"?heartbeat=0", withPrefetch)
	c.Nodes[0].federate("^x$")
	for round := range int(node.Setting(t, "FEDERATION_FAULTS", 2)) {
		at, fault := c.whole(), kinds[round%len(kinds)]
		victim, other := c.Nodes[at], c.Nodes[(at+1)%3]
		l.synced(up, backlog)
		if fault == "kill" {
			before := get[[]activity](other, "/api/links")[0].Counters.Forwarded
			wire.DropRequests()
			l.send(up, perRound)
			other.await(func(a activity) bool { return a.Counters.Forwarded == before+ledgerPrefetch })
			began := time.Now()
			c.Kill(at)
			wire.Redirect(up.Addr)
			c.owner(at)
			took := time.Since(began)
			if t.Logf("the link ran again after %v", took); long && took > 5*time.Second {
				t.Error("that is more than 5 s")
			}
			c.Heal()
			c.whole()
			l.audit(fault, up, other, ledgerPrefetch)
			continue
		}
		strand := wire.Strand()
		began := time.Now()
		if fault == "freeze" {
			c.Freeze(at)
		} else {
			c.CutOff(at)
		}
		c.owner(at)
		t.Logf("the link ran again after %v", time.Since(began))
		if fault == "partition" && victim.metric("amqpd_link_blocked", "0") {
			t.Error("the former owner has not paused")
		}
		l.send(up, perRound)
		strand() // the new owner gets what the former one holds
		c.Heal()
		c.whole()
		l.audit(fault, up, other, 0)
	}
}

// The link of a queue follows its leader, and serves a consumer on any node.
func TestLedger_QueueLeaderFails(t *testing.T) {
	t.Parallel()
	up, c, l := start(t, "up"), newCluster(t, faults.OnLoopback[site](t, 3)), newTraffic(t)
	up.subscribe("q", "k", nil)
	c.Nodes[0].upstream("u", up.uri(), withPrefetch)
	c.Nodes[0].federate("^q$")
	at := c.whole()
	other := c.Nodes[(at+1)%3]
	l.send(up, perRound)
	holder := other.Channel()
	receive(t, consume(t, holder, 1))
	c.Nodes[at].Kill()
	c.owner(at)
	holder.Close()
	l.audit("kill", up, other, ledgerPrefetch)
}
