package broker

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/peers/relaywire"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
	"amqpd/mirror"
	"amqpd/store"
)

// filledQueue returns three nodes, of which the first leads the replicated queue "q" with the messages
// "0" to n-1.
func filledQueue(t *testing.T, n int, args amqp.Table) []*Broker {
	t.Helper()
	nodes := new(testCluster).settle(t, 3)
	mirrorAll(t, nodes[0])
	k := dial(t, nodes[0]).guest()
	k.durable(1, "q", args)
	inSync(t, nodes[0], "q", 3)
	k.confirms(1)
	for i := range n {
		k.publish(1, "", "q", persistent, fmt.Sprint(i))
	}
	answers(t, k, uint64(n))
	k.bye()
	return nodes
}

// leaderOf waits until one of the nodes leads "q" and delivers, and returns the queue.
func leaderOf(t *testing.T, nodes []*Broker) (q *localQueue) {
	t.Helper()
	eventually(t, "a node leads the queue", func() bool {
		for _, b := range nodes {
			if q = b.vhost("/").queue("q").here(); q != nil {
				q.mu.Lock()
				defer q.mu.Unlock()
				return !q.gone && !q.core.Suspended()
			}
		}
		return false
	})
	return q
}

// awaitCounts waits until the leader of "q" has the given numbers of messages.
func awaitCounts(t *testing.T, nodes []*Broker, ready, unacked int) {
	t.Helper()
	eventually(t, fmt.Sprintf("%d messages are ready and %d unacknowledged", ready, unacked), func() bool {
		q := leaderOf(t, nodes)
		q.mu.Lock()
		defer q.mu.Unlock()
		return !q.gone && q.core.Ready() == ready && q.core.Unacked() == unacked
	})
}

// fresh reads a delivery, which must have the given body and no redelivered flag.
func (k *client) fresh(body string) delivery {
	k.t.Helper()
	d := k.deliver(1)
	if d.body != body || d.Redelivered {
		k.t.Fatalf("got %q with redelivered %t, want %q for the first time", d.body, d.Redelivered, body)
	}
	return d
}

// nothingMore fails if a delivery or a cancel precedes the reply to a request.
func (k *client) nothingMore() {
	k.t.Helper()
	call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "q", Passive: true})
}

var clientPlaces = []string{"old leader", "new leader", "third node"}

// What a client holds stays its own through a handover, and what nobody has seen is not flagged.
func TestTakeover_ClientKeepsWhatItHolds(t *testing.T) {
	t.Parallel()
	for at, place := range clientPlaces {
		for kind, args := range map[string]amqp.Table{"classic": nil, "quorum": replicated(nil)} {
			t.Run(place+"/"+kind, func(t *testing.T) {
				nodes := filledQueue(t, 10, args)
				k := dial(t, nodes[at]).guest()
				got, _ := k.get(1, "q", false)
				call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: 2})
				k.consume(1, "q", false)
				first, second := k.fresh("1"), k.fresh("2")
				handOver(t, nodes[0], nodes[1], "q")
				awaitCounts(t, nodes, 7, 3)
				k.nothingMore()
				k.send(1, &amqp.BasicAck{DeliveryTag: second.DeliveryTag})
				k.fresh("3")
				handOver(t, nodes[1], nodes[2], "q")
				awaitCounts(t, nodes, 6, 3)
				k.send(1, &amqp.BasicAck{DeliveryTag: got.DeliveryTag}, &amqp.BasicAck{DeliveryTag: first.DeliveryTag})
				k.fresh("4")
				k.bye()
				awaitCounts(t, nodes, 7, 0)
			})
		}
	}
}

// The deliveries of a cancelled consumer are claimed too.
func TestTakeover_CancelledConsumer(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 2, nil)
	k := dial(t, nodes[2]).guest()
	k.consume(1, "q", false)
	k.fresh("0")
	last := k.fresh("1")
	call[amqp.BasicCancelOk](k, 1, &amqp.BasicCancel{ConsumerTag: "q"})
	handOver(t, nodes[0], nodes[1], "q")
	awaitCounts(t, nodes, 0, 2)
	k.send(1, &amqp.BasicNack{DeliveryTag: last.DeliveryTag, Requeue: true})
	awaitCounts(t, nodes, 1, 1)
	if d, _ := k.get(1, "q", true); d.body != "1" || !d.Redelivered {
		t.Errorf("got %q with redelivered %t", d.body, d.Redelivered)
	}
	k.bye()
}

// Acknowledgements that the lost leader never replicated are repeated.
func TestTakeover_RepeatsLostAcknowledgements(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 5, nil)
	k := dial(t, nodes[2]).guest()
	k.consume(1, "q", false)
	for i := range 5 {
		k.fresh(fmt.Sprint(i))
	}
	old := leaderOf(t, nodes)
	old.mu.Lock()
	old.deleting = toPublish // settlements wait, as on a frozen node
	old.updateBarrier()
	old.mu.Unlock()
	k.send(1, &amqp.BasicAck{DeliveryTag: 2, Multiple: true}, &amqp.BasicNack{DeliveryTag: 4})
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{})
	fence(t, nodes[1], nodes[0])
	awaitCounts(t, nodes[1:], 0, 2)
	k.nothingMore()
	k.send(1, &amqp.BasicAck{DeliveryTag: 5, Multiple: true})
	awaitCounts(t, nodes[1:], 0, 0)
	k.bye()
}

// The messages of a client that does not come back are flagged.
func TestTakeover_UnclaimedDeliveriesAreFlagged(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 2, nil)
	gone, k := dial(t, nodes[0]).guest(), dial(t, nodes[2]).guest()
	cancels := amqp.Table{{Key: "x-cancel-on-ha-failover", Value: amqp.Bool(true)}}
	call[amqp.BasicQosOk](gone, 1, &amqp.BasicQos{PrefetchCount: 1})
	call[amqp.BasicConsumeOk](gone, 1, &amqp.BasicConsume{Queue: "q", Arguments: cancels})
	held := gone.fresh("0")
	handOver(t, nodes[0], nodes[1], "q")
	want[amqp.BasicCancel](gone, 1)
	k.consume(1, "q", false)
	if d := k.deliver(1); d.body != "0" || !d.Redelivered {
		t.Errorf("got %q with redelivered %t", d.body, d.Redelivered)
	}
	k.fresh("1")
	gone.send(1, &amqp.BasicAck{DeliveryTag: held.DeliveryTag})
	gone.bye()
	awaitCounts(t, nodes, 0, 2)
	k.bye()
}

// The active consumer stays active, and the others keep their order, wherever their nodes are.
func TestTakeover_SingleActiveConsumer(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 1, amqp.Table{{Key: "x-single-active-consumer", Value: amqp.Bool(true)}})
	var ks []*client
	for _, at := range []int{2, 0, 1} {
		ks = append(ks, dial(t, nodes[at]).guest())
		ks[len(ks)-1].consume(1, "q", false)
	}
	ks[0].fresh("0")
	handOver(t, nodes[0], nodes[1], "q")
	awaitCounts(t, nodes, 0, 1)
	ks[2].publish(1, "", "q", persistent, "1")
	ks[0].send(1, &amqp.BasicAck{DeliveryTag: ks[0].fresh("1").DeliveryTag, Multiple: true})
	ks[0].bye()
	ks[2].publish(1, "", "q", persistent, "2")
	ks[1].fresh("2")
	ks[2].bye()
	ks[1].bye()
}

// A held message does not expire at the new leader.
func TestTakeover_HeldMessageDoesNotExpire(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 0, amqp.Table{{Key: "x-message-ttl", Value: amqp.Long(0)}})
	k := dial(t, nodes[2]).guest()
	k.consume(1, "q", false)
	announced(t, nodes[0], "q")
	k.publish(1, "", "q", persistent, "m")
	k.fresh("m")
	handOver(t, nodes[0], nodes[1], "q")
	awaitCounts(t, nodes, 0, 1)
	k.bye()
}

// A client that is not reading is reattached all the same, and gets each message once.
func TestTakeover_ClientThatIsBehind(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 0, nil)
	k, home := dial(t, nodes[2]).guest(), dial(t, nodes[0]).guest()
	k.consume(1, "q", false)
	home.confirms(1)
	const n = 200
	padding := strings.Repeat("x", 100_000)
	for i := range n {
		home.publish(1, "", "q", persistent, fmt.Sprint(i, padding))
	}
	answers(t, home, n)
	handOver(t, nodes[0], nodes[1], "q")
	leaderOf(t, nodes)
	for i := range n {
		if d := k.deliver(1); d.body != fmt.Sprint(i, padding) || d.Redelivered {
			t.Fatalf("message %d is %.5q with redelivered %t", i, d.body, d.Redelivered)
		}
	}
	home.bye()
	k.bye()
}

// keepMoving hands "q" from node to node until the returned function is called, which returns the
// number of handovers. It pauses when none are left, because on a slow machine endless ones leave no time to serve.
func keepMoving(nodes []*Broker, left *atomic.Int32) (stop func() int) {
	done, moves := make(chan struct{}), 0
	var moving sync.WaitGroup
	moving.Go(func() {
		for at := 0; ; {
			select {
			case <-done:
				return
			case <-time.After(3 * time.Millisecond):
			}
			next := (at + 1) % len(nodes)
			if nodes[next].vhost("/").queue("q").here() != nil {
				at, moves = next, moves+1
				left.Add(-1)
				continue
			}
			if left.Load() <= 0 {
				continue
			}
			_ = nodes[at].MoveLead(Actor{}, nodes[at].vhost("/").queue("q").def.Load(), nodes[next].NodeName())
		}
	})
	return func() int { close(done); moving.Wait(); return moves }
}

// While the leader keeps changing, every way to consume gets each message once and in order.
func TestTakeover_EachMessageOnce(t *testing.T) {
	t.Parallel()
	ways := map[string]func(k *client, body string){
		"ack": func(k *client, body string) { k.send(1, &amqp.BasicAck{DeliveryTag: k.fresh(body).DeliveryTag}) },
		"transaction": func(k *client, body string) {
			k.send(1, &amqp.BasicAck{DeliveryTag: k.got(body).DeliveryTag})
			call[amqp.TxCommitOk](k, 1, &amqp.TxCommit{})
		},
		"get": func(k *client, body string) { k.send(1, &amqp.BasicAck{DeliveryTag: k.got(body).DeliveryTag}) },
	}
	for name, take := range ways {
		t.Run(name, func(t *testing.T) {
			const n = 600
			nodes := filledQueue(t, n, nil)
			k := dial(t, nodes[2]).guest()
			switch name {
			case "ack":
				call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: 3})
				k.consume(1, "q", false)
			case "transaction":
				call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
			}
			var moves atomic.Int32
			stop := keepMoving(nodes, &moves)
			defer func() { t.Log(stop(), "handovers") }()
			for i := range n {
				if i%5 == 0 {
					moves.Store(2)
				}
				take(k, fmt.Sprint(i))
				if i%50 == 0 {
					from := leaderOf(t, nodes)
					moves.Store(3)
					eventually(t, "the leader changes", from.deposed)
				}
			}
			awaitCounts(t, nodes, 0, 0)
			k.bye()
		})
	}
}

// got runs basic.get, which must return the given body without the redelivered flag.
func (k *client) got(body string) delivery {
	k.t.Helper()
	d, _ := k.get(1, "q", false)
	if d.body != body || d.Redelivered {
		k.t.Fatalf("got %q with redelivered %t, want %q for the first time", d.body, d.Redelivered, body)
	}
	return d
}

// A commit publishes nothing if its acknowledgement can no longer take effect.
func TestTakeover_CommitOfALostDelivery(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 1, nil)
	k := dial(t, nodes[2]).guest()
	call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
	cancels := amqp.Table{{Key: "x-cancel-on-ha-failover", Value: amqp.Bool(true)}}
	call[amqp.BasicConsumeOk](k, 1, &amqp.BasicConsume{Queue: "q", Arguments: cancels})
	k.send(1, &amqp.BasicAck{DeliveryTag: k.fresh("0").DeliveryTag})
	k.publish(1, "", "q", persistent, "result")
	handOver(t, nodes[0], nodes[1], "q")
	want[amqp.BasicCancel](k, 1)
	if m := call[amqp.ChannelClose](k, 1, &amqp.TxCommit{}); m.ReplyCode != amqp.CodePreconditionFailed {
		t.Errorf("%+v", m)
	}
	awaitCounts(t, nodes, 1, 0)
}

// Numbers from before a restart may mean other messages, unless they are from a replicated epoch.
func TestClaim_NumbersOfAnEarlierProcess(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 0, nil)
	q, process := leaderOf(t, nodes), nodes[0].node.ProcessOf(nodes[0].node.ID())
	for _, c := range []struct {
		process, seq uint64
		want         bool
	}{{process, 5, true}, {process - 1, 5, false}, {process - 1, mirror.FirstNumber(1), true}} {
		got := q.recognizes(&relaywire.Claim{Issuer: peer.Process{Node: nodes[0].node.ID(), Process: c.process}, Acked: []store.Range{{From: c.seq, To: c.seq}}})
		if got != c.want {
			t.Errorf("%+v: recognized %t", c, got)
		}
	}
}

func TestRecentSettlements_AreBounded(t *testing.T) {
	t.Parallel()
	ch := &channel{}
	src := &source{ref: &queueRef{}, claimable: true}
	src.ref.hadReplicas.Store(true)
	for seq := uint64(2); seq < 20*recentMax; seq += 2 {
		ch.forgetOld(0)
		ch.remember(src, seq, 0)
	}
	if n := len(ch.failover.recent.list); n < recentMax || n > 2*recentMax {
		t.Errorf("%d settlements are remembered, want %d to %d", n, recentMax, 2*recentMax)
	}
}

// A consumer that has lost its permission is cancelled, and can still settle what it holds.
func TestTakeover_ConsumerIsRefused(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 1, nil)
	k := dial(t, nodes[2]).guest()
	k.consume(1, "q", false)
	held := k.fresh("0")
	put(t, nodes[0], meta.PutPermission{Permission: meta.Permission{User: "guest", Vhost: "/", Configure: ".*", Write: ".*", Read: "other"}})
	handOver(t, nodes[0], nodes[1], "q")
	want[amqp.BasicCancel](k, 1)
	awaitCounts(t, nodes, 0, 1)
	k.send(1, &amqp.BasicAck{DeliveryTag: held.DeliveryTag})
	awaitCounts(t, nodes, 0, 0)
	k.bye()
}

// Even a crash flags no message of a quiet quorum queue that nobody has seen.
func TestTakeover_CrashFlagsNothingUnseen(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 50, replicated(nil))
	k := dial(t, nodes[2]).guest()
	k.got("0")
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: 5})
	k.consume(1, "q", false)
	for i := 1; i <= 5; i++ {
		k.fresh(fmt.Sprint(i))
	}
	nodes[0].cluster.(*testNode).cluster.cutOff(nodes[0])
	fence(t, nodes[1], nodes[0])
	awaitCounts(t, nodes[1:], 44, 6)
	for i := 6; i < 50; i++ {
		k.send(1, &amqp.BasicAck{DeliveryTag: uint64(i - 4)})
		k.fresh(fmt.Sprint(i))
	}
	k.bye()
}

// A leader that hands over drops the settlements that come too late. They count although their channel has closed.
func TestTakeover_RepeatsSettlementsOfClosedChannels(t *testing.T) {
	t.Parallel()
	for at, place := range clientPlaces {
		for _, closes := range []string{"channel", "connection"} {
			t.Run(place+"/"+closes, func(t *testing.T) {
				nodes := filledQueue(t, 3, nil)
				k := dial(t, nodes[at]).guest()
				for range 3 {
					k.awaitHeld(1, "q")
				}
				old := leaderOf(t, nodes)
				dropSettlements := func(drop bool) {
					old.mu.Lock()
					defer old.mu.Unlock()
					old.gone = drop
				}
				dropSettlements(true)
				k.send(1, &amqp.BasicAck{DeliveryTag: 1}, &amqp.BasicReject{DeliveryTag: 3})
				if closes == "channel" {
					call[amqp.ChannelCloseOk](k, 1, &amqp.ChannelClose{})
				} else {
					k.bye()
				}
				dropSettlements(false)
				handOver(t, nodes[0], nodes[1], "q")
				got := drainBodies(dial(t, nodes[1]).guest(), "q")
				if len(got) != 1 || got[0] != "1" {
					t.Errorf("the queue has %q", got)
				}
			})
		}
	}
}

var browseQ = &amqp.BasicConsume{Queue: "q", NoAck: true, Arguments: amqp.Table{{Key: protocol.BrowseArgument, Value: amqp.Bool(true)}}}

// A browser gets each message once, also an older one that a consumer held at first, and removes none.
func TestTakeover_BrowserKeepsItsPosition(t *testing.T) {
	t.Parallel()
	for at, place := range clientPlaces {
		t.Run(place, func(t *testing.T) {
			nodes := filledQueue(t, 2, nil)
			k, worker := dial(t, nodes[at]).guest(), dial(t, nodes[2]).guest()
			sees := func(body string) {
				t.Helper()
				d := k.deliver(1)
				if d.body != body {
					t.Fatalf("got %q, want %q", d.body, body)
				}
			}
			worker.awaitHeld(1, "q")
			call[amqp.BasicConsumeOk](k, 1, browseQ)
			sees("1")
			for i, body := range []string{"2", "3"} {
				handOver(t, nodes[i], nodes[i+1], "q")
				worker.publish(1, "", "q", persistent, body)
				sees(body)
			}
			worker.bye()
			sees("0")
			awaitCounts(t, nodes, 4, 0)
		})
	}
}
