package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/overdue"
	"amqpd/internal/policy"
)

func consumerTimeoutOf(d time.Duration) amqp.Table {
	return amqp.Table{{Key: "x-consumer-timeout", Value: amqp.Long(d.Milliseconds())}}
}

// timesOut waits until the consumer timeout closes channel 1.
func (k *client) timesOut(timeout time.Duration) {
	k.t.Helper()
	if m := want[amqp.ChannelClose](k, 1); !strings.Contains(m.ReplyText, fmt.Sprintf("used: %d ms", timeout.Milliseconds())) {
		k.t.Errorf("%q, want a timeout of %v", m.ReplyText, timeout)
	}
}

func TestConsumerTimeout_OfAQueue(t *testing.T) {
	t.Parallel()
	const node = 30 * time.Minute
	for name, c := range map[string]struct {
		node   time.Duration
		args   amqp.Table
		policy time.Duration // set after the delivery
		want   time.Duration
	}{
		"longer":             {node, consumerTimeoutOf(5 * time.Hour), 0, 5 * time.Hour},
		"shorter":            {node, consumerTimeoutOf(3 * time.Second), 0, 3 * time.Second},
		"the node has none":  {-1, consumerTimeoutOf(time.Minute), 0, time.Minute},
		"a later policy":     {node, nil, 2 * time.Hour, 2 * time.Hour},
		"a smaller policy":   {node, consumerTimeoutOf(5 * time.Hour), time.Hour, time.Hour},
		"a smaller argument": {node, consumerTimeoutOf(time.Hour), 5 * time.Hour, time.Hour},
		"not a number":       {node, amqp.Table{{Key: "x-consumer-timeout", Value: amqp.LongStr("1000")}}, 0, node},
	} {
		t.Run(name, func(t *testing.T) {
			timed(t, Options{ConsumerTimeout: c.node}, func(t *testing.T, b *Broker, k *client) {
				k.guest().durable(1, "q", c.args)
				k.publish(1, "", "q", nil, "job")
				k.get(1, "q", false)
				start := time.Now()
				if c.policy != 0 {
					putPolicy(t, b, "q", policy.Definition{"consumer-timeout": c.policy.Milliseconds()})
				}
				k.timesOut(c.want)
				if took := time.Since(start); took < c.want || took > c.want+2*min(c.want, overdue.MaxInterval) {
					t.Errorf("closed after %v, want %v", took, c.want)
				}
			})
		})
	}
}

// An older delivery with a long timeout does not shield one with a short timeout.
func TestConsumerTimeout_TwoQueuesOnAChannel(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest()
		for _, timeout := range []time.Duration{time.Hour, time.Minute} {
			k.durable(1, timeout.String(), consumerTimeoutOf(timeout))
			k.publish(1, "", timeout.String(), nil, "job")
			k.get(1, timeout.String(), false)
		}
		k.timesOut(time.Minute)
	})
}

// Both the client's node and the queue's use the queue's timeout.
func TestConsumerTimeout_OfAQueueOnAnotherNode(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	home.durable(1, "q", nil)
	putPolicy(t, nodes[0], "q", policy.Definition{"consumer-timeout": time.Hour.Milliseconds()})
	eventually(t, "the policy applies", func() bool { return (&source{ref: nodes[1].vhost("/").queue("q")}).timeout() == time.Hour })
	k.consume(1, "q", false)
	home.publish(1, "", "q", nil, "job")
	k.deliver(1)
	now := time.Now()
	for _, b := range nodes {
		b.checkConsumers(now)
		b.checkConsumers(now.Add(59 * time.Minute))
	}
	call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "q", Passive: true})
	nodes[1].checkConsumers(now.Add(time.Hour))
	k.timesOut(time.Hour)
	home.bye()
	k.bye()
}

func TestConsumerTimeout_OfAConsumer(t *testing.T) {
	t.Parallel()
	for _, number := range []int{3, 43} { // the client cannot be told of a cancellation
		timed(t, Options{Generation: number}, func(t *testing.T, b *Broker, k *client) {
			k.caps = nil
			k.guest().durable(1, "q", replicated(consumerTimeoutOf(time.Second)))
			call[amqp.BasicConsumeOk](k, 1, &amqp.BasicConsume{Queue: "q", Arguments: consumerTimeoutOf(time.Minute)})
			k.publish(1, "", "q", nil, "job")
			k.deliver(1)
			k.timesOut(time.Minute)
		})
	}
}

func TestConsumerTimeout_CancelsOneConsumer(t *testing.T) {
	t.Parallel()
	single, nodes := open(t, Options{Generation: 43}), (&testCluster{generation: 43}).settle(t, 2)
	for _, pair := range [][2]*Broker{{single, single}, {nodes[0], nodes[1]}} {
		home, k := dial(t, pair[0]).guest(), dial(t, pair[1])
		k.caps = fields("consumer_cancel_notify", true)
		home.durable(1, "quorum", replicated(fields("x-delivery-limit", 0)))
		home.durable(1, "classic", nil)
		k.guest()
		for _, name := range []string{"quorum", "classic"} {
			call[amqp.BasicConsumeOk](k, 1, &amqp.BasicConsume{Queue: name, ConsumerTag: name})
			for _, body := range []string{"1", "2"} {
				home.publish(1, "", name, nil, body)
				k.deliver(1)
			}
		}
		for _, b := range slices.Compact(pair[:]) {
			b.checkConsumers(time.Now())
			b.checkConsumers(time.Now().Add(time.Hour))
		}
		if m := want[amqp.BasicCancel](k, 1); m.ConsumerTag != "quorum" {
			t.Errorf("%s is cancelled", m.ConsumerTag)
		}
		k.send(1, &amqp.BasicAck{DeliveryTag: 1}) // too late, but no error
		home.publish(1, "", "classic", nil, "3")
		k.deliver(1)
		k.fetches("quorum", "1 2")
		call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
		k.send(1, &amqp.BasicAck{DeliveryTag: 2})
		call[amqp.ChannelClose](k, 1, &amqp.TxCommit{})
		home.bye()
		k.bye()
	}
}

// A consumer keeps its message while the connection between the nodes is lost, and can acknowledge it afterwards.
func TestDisconnectedTimeout(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	putPolicy(t, nodes[0], "q", policy.Definition{"consumer-disconnected-timeout": time.Hour.Milliseconds()})
	home.durable(1, "q", replicated(nil))
	k.consume(1, "q", false)
	home.publishPrioritized("q", "1")
	k.deliver(1)
	c, ended := holderOn(nodes[0]), make(chan struct{})
	c.post(func() { // the leader notices first, as in a partition
		c.retire()
		c.endChannels(c.channels[1])
		c.nc.Close()
		close(ended)
	})
	<-ended
	home.publishPrioritized("q", "2")
	if d := k.deliver(1); d.body != "2" {
		t.Fatalf("message %s is delivered again", d.body)
	}
	k.send(1, &amqp.BasicAck{DeliveryTag: 1})
	call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "q", Passive: true})
	_ = k.nc.Close() // a client that has crashed is not waited for
	if d := home.awaitGet(1, "q"); d.body != "2" {
		t.Errorf("message %s has returned", d.body)
	}
	nothingLeft(t, nodes[0], "q")
	home.bye()
}

// The queue's node takes a delivery back while the commit that acknowledges it is on its way there.
func TestConsumerTimeout_DuringACommit(t *testing.T) {
	t.Parallel()
	nodes := (&testCluster{generation: 43}).settle(t, 2)
	home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1])
	k.caps = fields("consumer_cancel_notify", true)
	home.durable(1, "q", replicated(nil))
	call[amqp.TxSelectOk](k.guest(), 1, &amqp.TxSelect{})
	k.consume(1, "q", false)
	home.publishPrioritized("q", "job")
	k.deliver(1)
	relay, front := holderOn(nodes[0]), holderOn(nodes[1])
	blocked := make(chan struct{})
	relay.post(func() {
		close(blocked)
		for holderOn(nodes[1]) == front && t.Context().Err() == nil { // until the commit has passed its checks
			time.Sleep(time.Millisecond)
		}
		relay.overdue(time.Now())
		relay.timeOut(relay.overdue(time.Now().Add(time.Hour)))
	})
	<-blocked
	k.send(1, &amqp.BasicAck{DeliveryTag: 1})
	call[amqp.BasicCancel](k, 1, &amqp.TxCommit{})
	want[amqp.ChannelClose](k, 1)
	home.fetches("q", "job")
	home.bye()
	k.bye()
}

// holderOn returns a connection with unacknowledged deliveries, or nil.
func holderOn(b *Broker) *conn {
	for _, c := range b.connections() {
		c.out.Mu.Lock()
		holds := slices.ContainsFunc(c.lists.channels, func(ch *channel) bool { return ch.unacked.live > 0 })
		c.out.Mu.Unlock()
		if holds {
			return c
		}
	}
	return nil
}

func TestConsumerTimeout_OfEverySingleActiveConsumer(t *testing.T) {
	t.Parallel()
	timed(t, Options{Generation: 43, ConsumerTimeout: time.Second}, func(t *testing.T, b *Broker, k *client) {
		k.caps = fields("consumer_cancel_notify", true)
		k.guest().durable(1, "q", replicated(fields("x-single-active-consumer", true)))
		k.consume(1, "q", false)
		call[amqp.BasicConsumeOk](k, 1, &amqp.BasicConsume{Queue: "q", ConsumerTag: "standby"})
		k.publish(1, "", "q", nil, "job")
		k.deliver(1)
		k.deliver(1)
		want[amqp.BasicCancel](k, 1)
		want[amqp.BasicCancel](k, 1)
		k.consume(1, "q", false)
		k.send(1, &amqp.BasicAck{DeliveryTag: k.deliver(1).DeliveryTag, Multiple: true})
		nothingLeft(t, b, "q")
	})
}
