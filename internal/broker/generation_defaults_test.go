package broker

import (
	"fmt"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// publishPrioritized publishes a message for each word, with a high priority if it begins with H.
func (k *client) publishPrioritized(queue, words string) {
	k.t.Helper()
	k.channel(9)
	k.confirms(9)
	for word := range strings.FieldsSeq(words) {
		p := &amqp.PropertyList{Priority: 4}
		if word[0] == 'H' {
			p.Priority = 5
		}
		k.publish(9, "", queue, p, word)
		want[amqp.BasicAck](k, 9)
	}
	call[amqp.ChannelCloseOk](k, 9, &amqp.ChannelClose{})
}

// fetches takes messages and checks their bodies.
func (k *client) fetches(queue, words string) {
	k.t.Helper()
	var got []string
	for range strings.FieldsSeq(words) {
		d, _ := k.get(1, queue, true)
		got = append(got, d.body)
	}
	if strings.Join(got, " ") != words {
		k.t.Errorf("got %q, want %s", got, words)
	}
}

// A queue keeps all its messages when the generation is switched. Those that were stored with a high
// priority have it whenever the generation is 4, and those from generation 3 never have.
func TestGeneration_SwitchKeepsMessages(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for i, run := range []struct {
		generation       int
		publish, fetched string
	}{
		{4, "n0 n1 n2 n3 H0 H1 H2 H3 H4", ""},
		{4, "", "H0 H1 n0"},
		{3, "H5", "n1 n2"},
		{4, "H6", "H2 H3 n3 H4 H6 H5"},
	} {
		b := open(t, Options{DataDir: dir, Generation: run.generation})
		k := dial(t, b).guest()
		if i == 0 {
			k.durable(1, "q", replicated(nil))
		}
		k.publishPrioritized("q", run.publish)
		k.fetches("q", run.fetched)
		k.bye()
		stop(t, b)
	}
}

// A message that generation 3 has requeued more often than the default limit gets another delivery.
func TestGeneration_SwitchDropsNoRequeuedMessage(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest()
	k.durable(1, "q", replicated(nil))
	k.publishPrioritized("q", "m")
	for range 30 {
		d, _ := k.get(1, "q", false)
		k.send(1, &amqp.BasicReject{DeliveryTag: d.DeliveryTag, Requeue: true})
	}
	k.bye()
	stop(t, b)
	k = dial(t, open(t, Options{DataDir: b.initial.DataDir, Generation: 4})).guest()
	k.fetches("q", "m")
	k.bye()
}

func TestGeneration_PrioritiesSurviveAFailover(t *testing.T) {
	t.Parallel()
	nodes := (&testCluster{generation: 4}).settle(t, 3)
	k := dial(t, nodes[2]).guest()
	k.durable(1, "q", replicated(nil))
	k.publishPrioritized("q", "n0 n1 n2 n3 H0 H1 H2 H3 H4")
	handOver(t, nodes[2], nodes[0], "q")
	k.fetches("q", "H0 H1 n0")
	stop(t, nodes[0])
	eventually(t, "a replica leads", func() bool { return nodes[1].queue("/", "q") != nil || nodes[2].queue("/", "q") != nil })
	k.fetches("q", "H2 H3 n1 H4 n2 n3")
	k.bye()
}

// A consumer that yields keeps the others waiting across a failover, until it has settled all.
func TestGeneration_ActiveConsumerYieldsAcrossAFailover(t *testing.T) {
	t.Parallel()
	nodes := (&testCluster{generation: 4}).settle(t, 3)
	home := dial(t, nodes[0]).guest()
	home.durable(1, "q", replicated(amqp.Table{{Key: "x-single-active-consumer", Value: amqp.Bool(true)}}))
	var ks []*client
	for i, b := range nodes { // each has a higher priority than the one before
		k := dial(t, b).guest()
		call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: 5})
		call[amqp.BasicConsumeOk](k, 1, &amqp.BasicConsume{
			Queue: "q", ConsumerTag: fmt.Sprint(i), Arguments: amqp.Table{{Key: "x-priority", Value: amqp.Long(int64(i))}},
		})
		home.publishPrioritized("q", fmt.Sprint("m", i))
		if ks = append(ks, k); i < 2 {
			k.deliver(1)
		}
		if i == 0 {
			k.send(1, &amqp.BasicAck{DeliveryTag: 1})
		}
	}
	handOver(t, nodes[0], nodes[1], "q")
	if n := call[amqp.QueueDeclareOk](home, 1, &amqp.QueueDeclare{Queue: "q", Passive: true}).MessageCount; n != 1 {
		t.Errorf("%d messages wait while the second consumer holds one, want 1", n)
	}
	ks[1].send(1, &amqp.BasicAck{DeliveryTag: 1})
	if d := ks[2].deliver(1); d.body != "m2" {
		t.Errorf("the third consumer got %q", d.body)
	}
	for _, k := range append(ks, home) {
		k.bye()
	}
}

func putPolicy(t testing.TB, b *Broker, pattern string, d policy.Definition) {
	t.Helper()
	put(t, b, meta.PutPolicy{Policy: policy.Policy{Vhost: "/", Name: pattern, Pattern: pattern, ApplyTo: "queues", Definition: d}})
}

// The argument spreads classic queues in both generations, and the policy only in generation 4.
func TestGeneration_LeaderLocatorOfClassicQueues(t *testing.T) {
	t.Parallel()
	for generation, byPolicy := range map[int]int{3: 1, 4: 3} {
		nodes := (&testCluster{generation: generation}).settle(t, 3)
		putPolicy(t, nodes[0], "policy", policy.Definition{"queue-leader-locator": "balanced"})
		k := dial(t, nodes[0]).guest()
		spread := func(prefix string, args amqp.Table) int {
			homes := map[string]bool{}
			for i := range 3 {
				k.durable(1, fmt.Sprint(prefix, i), args)
				homes[nodes[0].vhost("/").queue(fmt.Sprint(prefix, i)).home().node] = true
			}
			return len(homes)
		}
		if n := spread("argument", amqp.Table{{Key: "x-queue-leader-locator", Value: amqp.LongStr("balanced")}}); n != 3 {
			t.Errorf("generation %d: the argument uses %d nodes", generation, n)
		}
		if n := spread("policy", nil); n != byPolicy {
			t.Errorf("generation %d: the policy uses %d nodes, want %d", generation, n, byPolicy)
		}
		k.bye()
	}
}

func TestLocalRandom_InACluster(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	var ks []*client
	for i, b := range nodes {
		k := dial(t, b).guest()
		call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: "x", Type: "x-local-random"})
		if ks = append(ks, k); i < 2 {
			k.durable(1, fmt.Sprint(i), nil)
			call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: fmt.Sprint(i), Exchange: "x"})
		}
	}
	for i, k := range ks[:2] {
		for range 20 {
			k.publish(1, "x", "any", nil, fmt.Sprint(i))
		}
		k.fetches(fmt.Sprint(i), strings.TrimSpace(strings.Repeat(fmt.Sprint(i, " "), 20)))
	}
	ks[2].write(publishing(1, "x", "", true, nil, "no queue is local"))
	want[amqp.BasicReturn](ks[2], 1)
	ks[2].content()
	for _, k := range ks {
		k.bye()
	}
}

func TestTargetGroupSize(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 3)
	k := dial(t, nodes[0]).guest()
	k.durable(1, "q", replicated(amqp.Table{{Key: "x-quorum-initial-group-size", Value: amqp.Long(1)}}))
	k.publishPrioritized("q", "m")
	replicas := func(n int) {
		t.Helper()
		eventually(t, fmt.Sprint(n, " replicas in sync"), func() bool {
			(&clusterMonitor{b: nodes[0]}).growQueues()
			p, _ := nodes[0].state.View().Placement(nodes[0].vhost("/").queue("q").id)
			return p.InSync.Len() == n && p.Target == p.InSync
		})
	}
	for _, step := range []struct{ size, replicas int }{{2, 2}, {1, 2}, {5, 3}} {
		putPolicy(t, nodes[0], "q", policy.Definition{"target-group-size": int64(step.size)})
		replicas(step.replicas)
	}
	w.open(t, "amqpd@4", t.TempDir())
	replicas(4)
	k.fetches("q", "m")
	k.bye()
}

func TestQuorum_HeldMessagesReturnInTheOrderOfDelivery(t *testing.T) {
	t.Parallel()
	timed(t, Options{Generation: 4}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "q", replicated(nil))
		k.publishPrioritized("q", "1 2 3")
		k.channel(2)
		for range 3 {
			k.get(2, "q", false)
		}
		k.send(2, &amqp.BasicReject{DeliveryTag: 3, Requeue: true})
		k.get(2, "q", false)
		for _, body := range []string{"4", "H5"} {
			k.publishPrioritized("q", body)
			k.get(2, "q", false)
		}
		call[amqp.ChannelCloseOk](k, 2, &amqp.ChannelClose{})
		k.fetches("q", "1 2 3 4 H5")
	})
}

func TestGeneration_PassiveDeclareNeedsAPermission(t *testing.T) {
	t.Parallel()
	for _, number := range []int{4, 43} {
		timed(t, Options{Generation: number}, func(t *testing.T, b *Broker, k *client) {
			k.guest()
			for _, name := range []string{"c", "w", "r", "none"} {
				k.durable(1, name, nil)
			}
			put(t, b, meta.PutPermission{Permission: meta.Permission{User: "guest", Vhost: "/", Configure: "^c$", Write: "^w$", Read: "^r$"}})
			for _, name := range []string{"c", "w", "r"} {
				call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: name, Passive: true})
			}
			k.channel(2)
			for i, m := range []amqp.Method{&amqp.QueueDeclare{Queue: "none", Passive: true}, &amqp.ExchangeDeclare{Exchange: "amq.topic", Passive: true}} {
				k.send(uint16(i+1), m)
				_, reply := k.method()
				if closed, is := reply.(*amqp.ChannelClose); (is && closed.ReplyCode == 403) != (number == 43) {
					t.Errorf("generation %d: %+v", number, reply)
				}
			}
		})
	}
}
