package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/policy"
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
				if took := time.Since(start); took < c.want || took > c.want+2*min(c.want, consumerTimeoutTick) {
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
	eventually(t, "the policy applies", func() bool { return nodes[1].vhost("/").queue("q").consumerTimeout(0) == time.Hour })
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
