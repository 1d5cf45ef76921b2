package broker

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
)

// A queue that one node knows can be used there, even if its leader has not learned of it yet.
func TestCluster_QueueThatIsNewToItsNode(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	k := dial(t, nodes[0]).guest()
	for _, use := range []struct {
		name string
		do   func(queue string)
	}{
		{"declare", func(q string) { k.durable(1, q, nil) }},
		{"get", func(q string) {
			if _, some := k.get(1, q, true); some {
				t.Error("there is a message")
			}
		}},
		{"purge", func(q string) { call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: q}) }},
		{"consume", func(q string) { k.consume(1, q, true) }},
		{"delete", func(q string) {
			call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: q})
			if nodes[0].vhost("/").queue(q) != nil {
				t.Error("it is still there")
			}
		}},
	} {
		t.Run(use.name, func(t *testing.T) {
			w.leave(nodes[1])
			put(t, nodes[0], meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: use.name, Durable: true, Kind: "classic", Home: nodes[1].node.ID()}})
			use.do(use.name)
		})
	}
}

// A node that was cut off catches up before it replies about definitions.
func TestCluster_CutOffNodeAsksFirst(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	a, b := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	b.durable(1, "old", nil)
	w.cutOff(nodes[1])
	a.durable(1, "new", nil)
	put(t, nodes[0], meta.DeleteQueue{Vhost: "/", Name: "old", ID: nodes[0].vhost("/").queue("old").id})
	look := func(queue string) bool {
		b.send(1, &amqp.QueueDeclare{Queue: queue, Passive: true})
		_, m := b.method()
		if _, there := m.(*amqp.QueueDeclareOk); there {
			return true
		}
		b.send(1, &amqp.ChannelCloseOk{})
		b.channel(1)
		return false
	}
	if !look("old") || look("new") {
		t.Error("without the others it does not say what it knows")
	}
	w.reach(nodes[1], true)
	if look("old") || !look("new") {
		t.Error("it says what was")
	}
}

// A node that was cut off routes nothing until it knows the bindings that were added meanwhile.
func TestCluster_CutOffNodeRoutesLater(t *testing.T) {
	t.Parallel()
	const hour = 3_600_000 // ms
	for _, c := range []struct {
		name string
		// prepare runs while the node is connected. route runs while it is cut off: it makes the node
		// route a message from amq.fanout or "later", and returns once that has to wait. again, if not
		// nil, runs after the node reconnects.
		prepare func(t *testing.T, b *Broker, k *client) (route func(waits func() bool), again func())
	}{
		{"publish", func(t *testing.T, b *Broker, k *client) (func(func() bool), func()) {
			return func(waits func() bool) {
				k.publish(1, "amq.fanout", "", persistent, "m")
				eventually(t, "the publish waits", waits)
			}, nil
		}},
		{"transaction", func(t *testing.T, b *Broker, k *client) (func(func() bool), func()) {
			call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
			return func(waits func() bool) {
				k.publish(1, "amq.fanout", "", persistent, "m")
				k.send(1, &amqp.TxCommit{})
				eventually(t, "the transaction waits", waits)
			}, nil
		}},
		{"HTTP", func(t *testing.T, b *Broker, k *client) (func(func() bool), func()) {
			return func(waits func() bool) {
				a, published := agentOf(t, b, "guest"), make(chan error, 1)
				t.Cleanup(func() {
					if err := <-published; err != nil {
						t.Error(err)
					}
				})
				go func() {
					_, err := a.Publish(Message{Exchange: "amq.fanout"})
					published <- err
				}()
				eventually(t, "the publish waits", waits)
			}, nil
		}},
		{"dead letter", func(t *testing.T, b *Broker, k *client) (func(func() bool), func()) {
			k.durable(1, "mortal", amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("amq.fanout")}})
			k.publish(1, "", "mortal", persistent, "m")
			d := k.awaitUnsettled(1, "mortal")
			return func(func() bool) {
				k.send(1, &amqp.BasicReject{DeliveryTag: d.DeliveryTag})
				eventually(t, "the letter waits", func() bool { return b.DeadLettersWaiting() == 1 })
			}, nil
		}},
		{"delayed message", func(t *testing.T, b *Broker, k *client) (func(func() bool), func()) {
			k.publish(1, "later", "", delay(hour), "m")
			eventually(t, "the message is kept", func() bool { return b.Delayed() == 1 })
			due := func() {
				s := b.acquire()
				s.now += 2 * hour
				b.vhost("/").delayedExchange("later").own.tick(s)
				b.release(s)
			}
			return func(func() bool) {
					due()
					if b.Delayed() != 1 {
						t.Error("it is gone")
					}
				}, func() {
					eventually(t, "it is released", func() bool { b.vhost("/").delayedExchange("later").own.retryIn(2 * hour); return b.Delayed() == 0 })
				}
		}},
		{"transfer", func(t *testing.T, b *Broker, k *client) (func(func() bool), func()) {
			k.durable(1, "from", nil)
			k.publish(1, "", "from", persistent, "m")
			eventually(t, "the message is there", func() bool {
				q := b.queue("/", "from")
				q.mu.Lock()
				defer q.mu.Unlock()
				return q.core.Ready() == 1
			})
			return func(func() bool) {
				if _, err := agentOf(t, b, "guest").Transfer(TransferRequest{Queue: "from", Action: TransferMove, ToExchange: ptr("amq.fanout")}); err != nil {
					t.Error(err)
				}
				looks := &b.cluster.(*testNode).looks
				before := looks.Load()
				eventually(t, "the transfer waits", func() bool { return looks.Load() > before+1 })
			}, nil
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := new(testCluster)
			nodes := w.settle(t, 2)
			other, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
			declareDelayed(other)
			keepDelayedMessages(t, nodes[1]) // so that the message is on the node that is cut off
			bind := func(queue string) {
				other.durable(1, queue, nil)
				for _, x := range []string{"amq.fanout", "later"} {
					call[amqp.QueueBindOk](other, 1, &amqp.QueueBind{Queue: queue, Exchange: x})
				}
			}
			bind("old")
			route, again := c.prepare(t, nodes[1], k)
			w.silence(nodes[1])
			bind("new")
			route(func() bool { return nodes[1].cluster.(*testNode).asking.Load() > 0 })
			w.reach(nodes[1], true)
			if again != nil {
				again()
			}
			other.awaitGet(1, "old")
			other.awaitGet(1, "new")
		})
	}
}

// A node that stays cut off cancels the consumers of unreplicated queues that it cannot reach. Those of
// replicated queues wait, and continue when it is back.
func TestCluster_CutOffNodeEndsConsumers(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 3)
	home, remote := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	home.durable(1, "alone", nil)
	home.durable(1, "copied", replicated(nil))
	inSync(t, nodes[0], "copied", len(nodes))
	remote.consume(1, "alone", true)
	remote.consume(1, "copied", false) // with acks, so that the old relay cannot take a message for good
	w.cutOff(nodes[1])
	eventually(t, "the isolation has timed out", nodes[1].node.CutOff)
	nodes[1].peers.relays.disconnectUnreachable(nodes[1])
	home.publish(1, "", "alone", persistent, "m")
	if d := remote.deliver(1); d.body != "m" {
		t.Errorf("got %q", d.body)
	}
	nodes[1].cluster.(*testNode).unreachable.Store(true)
	if m := want[amqp.BasicCancel](remote, 1); m.ConsumerTag != "alone" {
		t.Errorf("%+v", m)
	}
	nodes[1].cluster.(*testNode).unreachable.Store(false)
	w.catchUp(t, nodes[1], nodes[0])
	home.publish(1, "", "copied", persistent, "later")
	if d := remote.deliver(1); d.body != "later" {
		t.Errorf("got %q", d.body)
	}
}

// With PauseMinority, a node without a majority closes its connections, confirms nothing and refuses
// new connections until it reaches the others again.
func TestCluster_NodeWithoutMajorityPauses(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	timed(t, Options{PauseMinority: true, Join: w.join}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "q", nil)
		k.confirms(1)
		idle := pipe(t, b)
		idle.timeout = 0
		idle.guest()
		w.silence(b)
		k.publish(1, "", "q", persistent, "m")
		began := time.Now()
		for _, c := range []*client{k, idle} {
			if m := c.closed(); m.ReplyCode != amqp.CodeConnectionForced || m.ReplyText != "CONNECTION_FORCED - "+pausedText {
				t.Errorf("the client is told %+v", m)
			}
		}
		if d := time.Since(began); d < peer.CommitTimeout || d > peer.CommitTimeout+2*pauseTick {
			t.Errorf("it pauses after %s", d)
		}
		if _, err := b.As(Actor{User: "guest"}, "/"); !errors.Is(err, cluster.ErrNoLeader) || !b.Paused() {
			t.Errorf("an agent is told %v", err)
		}
		late := pipe(t, b)
		late.timeout = 0
		late.tune("guest", "guest")
		late.send(0, &amqp.ConnectionOpen{VirtualHost: "/"})
		if m := late.closed(); m.ReplyCode != amqp.CodeConnectionForced {
			t.Errorf("a new client is told %+v", m)
		}
		w.reach(b, true)
		time.Sleep(pauseTick)
		synctest.Wait()
		again := pipe(t, b)
		again.timeout = 0
		if _, some := again.guest().get(1, "q", true); some || b.Paused() {
			t.Error("what was not confirmed is there, or the node still pauses")
		}
	})
}
