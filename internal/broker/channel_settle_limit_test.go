package broker

import (
	"slices"
	"testing"

	"amqpd/amqp"
)

// The busy queues take turns, and an acknowledgement does not touch the idle one, whose lock the test holds.
func TestChannelLimit_WakesOnlyRefusedConsumers(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	c := dial(t, b).guest()
	call[amqp.BasicQosOk](c, 1, &amqp.BasicQos{PrefetchCount: 1, Global: true})
	for _, name := range []string{"idle", "a", "b", "c"} {
		c.durable(1, name, nil)
		c.consume(1, name, false)
	}
	c.publish(1, "", "a", persistent, "first")
	d := c.deliver(1)
	for _, name := range "aabbcc" {
		c.publish(1, "", string(name), persistent, string(name))
	}
	idle := b.queue("/", "idle")
	idle.mu.Lock()
	defer idle.mu.Unlock()
	got := ""
	for range 6 {
		c.send(1, &amqp.BasicAck{DeliveryTag: d.DeliveryTag})
		d = c.deliver(1)
		got += d.body
	}
	if got != "abcabc" {
		t.Errorf("the order is %s", got)
	}
}

// The only room is reserved for a message that turns out to be unreadable, so no acknowledgement will follow.
func TestChannelLimit_FailedReadPassesItsRoomOn(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	c := dial(t, b).guest()
	call[amqp.BasicQosOk](c, 1, &amqp.BasicQos{PrefetchCount: 1, Global: true})
	for _, name := range []string{"damaged", "sound"} {
		c.durable(1, name, nil)
		c.consume(1, name, false)
	}
	damaged := b.queue("/", "damaged")
	damaged.mu.Lock()
	defer damaged.mu.Unlock()
	k := slices.Collect(damaged.core.EachConsumer)[0].Owner.(*consumer)
	if !k.withinLimit() {
		t.Fatal("an idle channel has no room")
	}
	c.publish(1, "", "sound", persistent, "waits")
	call[amqp.QueueDeclareOk](c, 1, &amqp.QueueDeclare{Queue: "sound", Passive: true})
	k.undo(0, false)
	k.missed = 0 // the queue has assigned no message that it could set aside
	if d := c.deliver(1); d.body != "waits" {
		t.Errorf("got %q", d.body)
	}
}
