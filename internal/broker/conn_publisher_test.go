package broker

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/connindex"
)

// A connection that publishes to ever new queues does not remember the deleted ones.
func TestPublishers_ForgetDeletedQueues(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	c := dial(t, b).guest()
	c.durable(1, "kept", nil)
	c.publish(1, "", "kept", persistent, "m")
	for i := range 3 * connindex.MinPruneAt {
		name := fmt.Sprint("reply", i)
		call[amqp.QueueDeclareOk](c, 1, &amqp.QueueDeclare{Queue: name})
		c.publish(1, "", name, persistent, "m")
		call[amqp.QueueDeleteOk](c, 1, &amqp.QueueDelete{Queue: name})
	}
	var ids []uint64
	b.EachPublisher(func(v *PublisherView) bool { ids = v.Queues; return true })
	if !slices.Contains(ids, b.queue("/", "kept").id) || len(ids) > connindex.MinPruneAt {
		t.Errorf("the connection remembers the queues %v", ids)
	}
	c.publish(1, "", "kept", persistent, "m")
	if len(cachedRoutes(c, b)) > 1 {
		t.Error("the connection has routes to deleted queues")
	}
}

// cachedRoutes returns the routes of b's only client, once its publishes so far are routed.
func cachedRoutes(c *client, b *Broker) map[string]*route {
	call[amqp.BasicQosOk](c, 1, &amqp.BasicQos{})
	routes, its := make(chan map[string]*route), b.theOnly(c.t)
	its.post(func() { routes <- maps.Clone(its.routes.m) })
	return <-routes
}

// There are too many routes for a sweep, so each is checked as it is used.
func TestRoutes_OutlastOnlyUnrelatedChanges(t *testing.T) {
	t.Parallel()
	const keys = 10 * sweepShare
	b := open(t, Options{})
	c := dial(t, b).guest()
	publish := func() map[string]*route {
		c.publish(1, "", "q", persistent, "m")
		for i := range keys {
			c.publish(1, "amq.fanout", fmt.Sprint(i), persistent, "m")
		}
		return cachedRoutes(c, b)
	}
	bind := func(queue, exchange string) {
		c.durable(1, queue, nil)
		call[amqp.QueueBindOk](c, 1, &amqp.QueueBind{Queue: queue, Exchange: exchange})
	}
	remove := func(queue string, want uint32) {
		t.Helper()
		if got := call[amqp.QueueDeleteOk](c, 1, &amqp.QueueDelete{Queue: queue}).MessageCount; got != want {
			t.Errorf("%s had %d messages, want %d", queue, got, want)
		}
	}
	bind("q", "amq.fanout")
	before := publish()
	bind("other", "amq.direct")
	remove("other", 0)
	if len(before) != keys+1 || !maps.Equal(before, publish()) {
		t.Error("the routes were not kept")
	}
	bind("other", "amq.fanout")
	publish()
	remove("other", keys)
	remove("q", 3*(keys+1))
	c.durable(1, "q", nil)
	publish()
	remove("q", 1)
}
