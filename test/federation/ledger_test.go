package federation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

const ledgerPrefetch = 20

// ledger publishes numbered messages upstream, and checks that the queue q downstream gets them all.
type ledger struct {
	t            *testing.T
	sent, faults int
}

// round publishes persistent messages with confirms, and causes a fault while the link moves them.
func (l *ledger) round(up site, fault func()) {
	l.t.Helper()
	ch := up.Channel()
	must(l.t, ch.Confirm(false))
	var confirms []*amqp.DeferredConfirmation
	for range 1000 {
		c, err := ch.PublishWithDeferredConfirm("x", "k", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: fmt.Append(nil, l.sent)})
		must(l.t, err)
		confirms, l.sent = append(confirms, c), l.sent+1
	}
	for _, c := range confirms {
		if ok, err := c.WaitContext(context.Background()); !ok {
			l.t.Fatalf("a publish was not confirmed: %v", err)
		}
	}
	fault()
	l.faults++
}

// settle consumes until every message has arrived, and returns the number of duplicates.
func (l *ledger) settle(down site) (doubled int) {
	l.t.Helper()
	deliveries, seen := consume(l.t, down.Channel(), 0), map[int]bool{}
	for len(seen) < l.sent {
		d := receive(l.t, deliveries)
		n, err := strconv.Atoi(string(d.Body))
		must(l.t, errors.Join(err, d.Ack(false)))
		if seen[n] {
			doubled++
		}
		seen[n] = true
	}
	l.t.Logf("%d messages, %d faults, %d doubled", l.sent, l.faults, doubled)
	return doubled
}

func TestLedger_CutsAndKills(t *testing.T) {
	t.Parallel()
	up, down := start(t, "up"), start(t, "down")
	wire := newCable(t, up.Addr)
	down.subscribe("q", "k", nil)
	down.upstream("u", wire.uri, fmt.Sprintf(`,"prefetch-count":%d`, ledgerPrefetch))
	down.federate("^x$")
	l := &ledger{t: t}
	for _, fault := range []func(){
		func() { wire.cut(up.Addr) },
		func() { down.Kill(); down.Restart() },
		func() { wire.cut(up.Addr) },
	} {
		down.running(1)
		l.round(up, fault)
	}
	if doubled := l.settle(down); doubled > l.faults*ledgerPrefetch {
		t.Errorf("%d messages were doubled", doubled)
	}

	// A killed upstream may forget any number of acknowledgements, because it does not sync them.
	down.Ask("DELETE", "/api/queues/%2F/q", "")
	down.subscribe("q", "k", nil)
	down.running(1)
	must(t, down.Channel().QueueBind("q", "later", "x", false, nil))
	up.bound("k", "later")
	l = &ledger{t: t}
	l.round(up, func() { wire.cut(""); up.Kill(); up.Restart(); wire.cut(up.Addr) })
	l.settle(down)
}

func TestLedger_OwnerInAClusterFails(t *testing.T) {
	t.Parallel()
	up := start(t, "up")
	var nodes []site
	for _, n := range binary.StartCluster(t, 3).Nodes {
		nodes = append(nodes, site{n, t})
	}
	var names []string
	for _, s := range nodes {
		names = append(names, get[struct{ Node string }](s, "/api/overview").Node)
	}
	nodes[0].subscribe("q", "k", amqp.Table{"x-queue-type": "quorum"})
	nodes[0].upstream("u", up.uri(), fmt.Sprintf(`,"prefetch-count":%d`, ledgerPrefetch))
	nodes[0].federate("^x$")

	// owner waits until the nodes, except the one with the given index, agree that another runs the link.
	owner := func(except int) (at int) {
		eventually(t, func() (bool, any) {
			var rows []status
			for i, s := range nodes {
				if i != except {
					rows = append(rows, s.links()...)
				}
			}
			rows = slices.Compact(rows)
			at = slices.Index(names, rows[0].Node)
			return len(rows) == 1 && rows[0].Status == "running" && at != except, rows
		})
		return at
	}
	inSync := func() {
		eventually(t, func() (bool, any) {
			q := get[struct{ Online []string }](nodes[0], "/api/queues/%2F/q")
			return len(q.Online) == 3, q
		})
	}
	l := &ledger{t: t}
	inSync()
	at := owner(-1)
	l.round(up, nodes[at].Kill)
	owner(at)
	nodes[at].Restart()
	inSync()

	at = owner(-1)
	l.round(up, func() { must(t, syscall.Kill(nodes[at].Pid(), syscall.SIGSTOP)) })
	owner(at)
	must(t, syscall.Kill(nodes[at].Pid(), syscall.SIGCONT))
	at = owner(-1)
	if doubled := l.settle(nodes[at]); doubled > l.faults*ledgerPrefetch {
		t.Errorf("%d messages were doubled", doubled)
	}
}
