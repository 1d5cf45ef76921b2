package broker

import (
	"maps"
	"testing"
	"time"

	"amqpd/amqp"
)

// dropped returns the reasons for which b has dropped messages, with their counts.
func dropped(b *Broker) map[string]uint64 {
	b.Totals()
	counts := maps.Collect(b.Dropped)
	maps.DeleteFunc(counts, func(_ string, n uint64) bool { return n == 0 })
	return counts
}

func awaitDropped(t *testing.T, b *Broker, reason string, n uint64) {
	t.Helper()
	eventually(t, "the drops are counted as "+reason, func() bool { return dropped(b)[reason] == n })
}

func TestDropped_ByTheRulesOfAQueue(t *testing.T) {
	t.Parallel()
	const ttl, dlx, key = "x-message-ttl", "x-dead-letter-exchange", "x-dead-letter-routing-key"
	for _, c := range []struct {
		arguments amqp.Table
		want      map[string]uint64
	}{
		{fields(ttl, 1000, dlx, "", key, "work"), nil},
		{fields(ttl, 61_000), nil},
		{fields(ttl, 1000), map[string]uint64{"expired": 3}},
		{fields("x-max-length", 2), map[string]uint64{"maxlen": 1}},
		{fields(ttl, 1000, dlx, ""), map[string]uint64{"cycle": 3}},
		{fields(ttl, 1000, dlx, "amq.direct"), map[string]uint64{"unroutable": 3}},
		{fields(ttl, 1000, dlx, "missing"), map[string]uint64{"expired": 3, "no_exchange": 3}},
		{fields("x-queue-type", "stream", "x-max-age", "5s"), map[string]uint64{"retention": 3}},
		{fields("x-queue-type", "stream", "x-max-age", "70s"), nil},
	} {
		timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
			k.guest().durable(1, "work", nil)
			k.durable(1, "q", c.arguments)
			for range 3 {
				k.publish(1, "", "q", persistent, "m")
			}
			elapse(time.Minute)
			got := dropped(b)
			if !maps.Equal(got, c.want) {
				t.Errorf("%v: counted %v, want %v", c.arguments, got, c.want)
			}
		})
	}
}

func TestDropped_Reports(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	var x reports
	x.init(b, traceExchange)
	x.add(&report{v: b.vhost("/")}, 1<<20)
	x.add(&report{v: b.vhost("/")}, reportMaxBytes+1)
	got := dropped(b)
	if got["no_room"] != 1 {
		t.Errorf("counted %v", got)
	}
}

func TestDropped_OnTheWayToAnotherNode(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	overtake := doomedQueue(t, nodes[1], "doomed")
	declareOn(t, nodes[1], "q")
	k := dial(t, nodes[0]).guest()
	k.confirms(1)
	k.publish(1, "", "doomed", persistent, "m")
	overtake()
	want[amqp.BasicAck](k, 1)
	awaitDropped(t, nodes[1], "missed_queue", 1)

	stop(t, nodes[1])
	k.publish(1, "", "q", persistent, "m")
	f := nodes[0].peers.forwarders.to(nodes[1].node.ID())
	eventually(t, "the forwarder gives up", func() bool {
		f.mu.Lock()
		if f.unreachable() {
			f.downSince = time.Now().Add(-2 * remoteTimeout)
		}
		f.mu.Unlock()
		return dropped(nodes[0])["node_down"] == 1
	})
	want[amqp.BasicNack](k, 1)
	k.bye()
}

// A deposed leader drops what it has only in memory, and keeps the rest of its replica.
func TestDropped_UnloggedByADeposedLeader(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	k := dial(t, nodes[0]).guest()
	k.durable(1, "q", nil)
	k.publish(1, "", "q", nil, "transient")
	k.publish(1, "", "q", persistent, "persistent")
	k.bye()
	q := nodes[0].queue("/", "q")
	h := nodes[0].acquire()
	defer nodes[0].release(h)
	nodes[0].definitions.Lock()
	q.depose(h)
	nodes[0].definitions.Unlock()
	if q.core.Ready() != 1 || dropped(nodes[0])["unlogged"] != 1 {
		t.Errorf("%d messages stay, and it has counted %v", q.core.Ready(), dropped(nodes[0]))
	}
}

func TestDropped_DuplicatesOnlyWhileTheirKeyIsKnown(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "q", fields("x-message-deduplication", true, "x-cache-ttl", 60_000))
		for _, want := range []bool{true, false, true} {
			k.publish(1, "", "q", withHeaders("x-deduplication-header", "key"), "m")
			_, got := k.get(1, "q", true)
			if got != want {
				t.Fatalf("the queue takes it: %t", got)
			}
			elapse(40 * time.Second)
		}
		awaitDropped(t, b, "duplicate", 1)
	})
}
